//! Texts that are stored in the catalog or in history samples, and that code reads again. They are data formats, and
//! must not change. Add nothing here for a new message; give it a code.

/// The cause in `sources.unavailable` if the monitoring account cannot change settings.
pub const READ_ONLY_ACCOUNT: &str = "SET CONFIG lacks privileges";

/// The start of a table refusal that marks the rows as stale. Every release stores and shows the text unchanged.
pub const STALE_PREFIX: &str = "stale: ";

/// The refusal that `apply` stores for a table that a push did not update.
pub const NOT_UPDATED: &str = "stale: the node's last push did not update this table";

/// The refusal of a rollout command that was built from an outdated state.
pub const OUTDATED: &str = "the configuration changed concurrently";

/// Part of an agent's warning about a value that a restart undoes.
pub const LOST_AT_RESTART: &str = "will be lost when the database restarts";

/// Part of an agent's warning about a value with which the database may not start.
pub const START_UNTESTED: &str = "the next start is untested";

/// Whether a warning has [`LOST_AT_RESTART`].
pub fn is_lost_at_restart(warning: &str) -> bool {
    warning.contains(LOST_AT_RESTART)
}

/// Whether a warning has [`START_UNTESTED`].
pub fn is_start_untested(warning: &str) -> bool {
    warning.contains(START_UNTESTED)
}

/// Whether a table refusal marks the rows as stale.
pub fn is_stale(refusal: &str) -> bool {
    refusal.starts_with(STALE_PREFIX)
}

/// Whether a table refusal is [`NOT_UPDATED`].
pub fn is_not_updated(refusal: &str) -> bool {
    refusal == NOT_UPDATED
}

/// Whether a refusal is [`OUTDATED`].
pub fn is_outdated(refusal: &str) -> bool {
    refusal == OUTDATED
}

/// Whether `sources.unavailable` has an entry for the table.
pub fn is_unavailable(unavailable: &str, table: &str) -> bool {
    unavailable.contains(table)
}

/// The cause, remedy and exceptions of a read-only account in `sources.unavailable`.
pub fn read_only_account(unavailable: &str) -> Option<[&str; 3]> {
    let mut parts = unavailable[unavailable.find(READ_ONLY_ACCOUNT)?..].split(';');
    let (cause, remedy) = (parts.next()?, parts.next().unwrap_or_default());
    Some([cause, remedy.trim_start(), cause.split_once(", except for ").map_or("", |(_, keys)| keys)])
}

/// The cause in the entry of `sources.unavailable` about MySQL's triggers.
pub const TRIGGERS_OMITTED: &str = "triggers are omitted, because seeing them requires a privilege to write";

/// An SQL expression for the column `sources.unavailable` without the entries of a read-only account and of triggers.
pub fn unavailable_data_sql() -> String {
    let entries = format!("config: {READ_ONLY_ACCOUNT}[^;]*;[^;]*|table_definitions: {TRIGGERS_OMITTED}");
    format!("REGEXP_REPLACE(REGEXP_REPLACE(unavailable, '({entries})(; )?', ''), '; $', '')")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accounts_are_read_from_stored_texts() {
        let unavailable = "a: b; config: SET CONFIG lacks privileges, except for jit work_mem; grant it; c: d";
        let expected = ["SET CONFIG lacks privileges, except for jit work_mem", "grant it", "jit work_mem"];
        assert_eq!(read_only_account(unavailable), Some(expected));
    }
}
