//! The only Rust code that reads Unum's own texts. Add nothing here for a new message; give it a code.
//!
//! - Replicas and agents before 0.4.0 send only texts, and old samples keep them.
//! - Some texts are stored or replicated as markers.
//! - The released `unum_sql::Error::Invalid`, `unum_sql::Error::Unknown` and `SqlSession::warnings` hold only strings.
//!
//! Earlier releases parse the same texts, so they must not change.

use crate::model::{Diagnostic, DiagnosticCode};

// The starts of warnings.
pub const CHANGE_FAILED: &str = "the change did not succeed: ";
pub const TABLE_NOT_SAMPLED: &str = "no sample in this range has table";
pub const TRUNCATED_VALUE: &str = "Truncated incorrect ";
pub const INCORRECT_VALUE: &str = "Incorrect ";
pub const DIVISION_BY_ZERO: &str = "Division by 0";

// The starts of errors.
pub const SYNTAX_ERROR: &str = "syntax error";
pub const HISTORY_UNAVAILABLE: &str = "cannot read history: ";
pub const TOO_FEW_SAMPLES: &str = "history has too few samples";

/// The cause in `sources.unavailable` if the monitoring account cannot change settings.
pub const READ_ONLY_ACCOUNT: &str = "SET CONFIG lacks privileges";

/// The start of a table refusal that marks the rows as stale. Every release stores and shows the text unchanged.
pub const STALE_PREFIX: &str = "stale: ";

/// The refusal that `apply` stores for a table that a push did not update.
pub const NOT_UPDATED: &str = "stale: the node's last push did not update this table";

/// The refusal of a rollout command that was built from an outdated state.
pub const OUTDATED: &str = "the configuration changed concurrently";

pub fn is_stale(refusal: &str) -> bool {
    refusal.starts_with(STALE_PREFIX)
}

pub fn is_not_updated(refusal: &str) -> bool {
    refusal == NOT_UPDATED
}

pub fn is_outdated(refusal: &str) -> bool {
    refusal == OUTDATED
}

/// The diagnostic of a warning that arrived without one.
pub fn warning(text: &str) -> Diagnostic {
    let starts = [
        (CHANGE_FAILED, DiagnosticCode::ChangeFailed),
        (TABLE_NOT_SAMPLED, DiagnosticCode::TableNotSampled),
        (TRUNCATED_VALUE, DiagnosticCode::InvalidValue),
        (INCORRECT_VALUE, DiagnosticCode::InvalidValue),
        (DIVISION_BY_ZERO, DiagnosticCode::DivisionByZero),
    ];
    Diagnostic::new(code_by_start(text, &starts).unwrap_or(DiagnosticCode::Other), text)
}

/// The code of a statement's error, if its text has one.
pub fn error_code(text: &str) -> Option<DiagnosticCode> {
    let starts = [
        (SYNTAX_ERROR, DiagnosticCode::Syntax),
        (HISTORY_UNAVAILABLE, DiagnosticCode::HistoryUnavailable),
        (TOO_FEW_SAMPLES, DiagnosticCode::TooFewSamples),
    ];
    code_by_start(text, &starts)
}

fn code_by_start(text: &str, starts: &[(&str, DiagnosticCode)]) -> Option<DiagnosticCode> {
    starts.iter().find(|(start, _)| text.starts_with(*start)).map(|(_, code)| *code)
}

/// The error about an unknown name, without its position and remedy.
pub fn cause(text: &str) -> &str {
    let cause = text.split(';').next().unwrap_or_default();
    cause.split(" at line ").next().unwrap_or_default()
}

/// Whether a denial is the reply of release 0.1.0 to a gRPC service that it lacks.
pub fn is_unknown_service(denial: &str, service: &str) -> bool {
    denial.contains("user/") && denial.contains(&format!(" may not call unum.v1.{service}/"))
}

/// Whether an error about a table is the reply of release 0.2.0 to a table function that it lacks.
pub fn is_unknown_function(text: &str, function: &str) -> bool {
    text.contains(function)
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

    /// The fixture has messages of release 0.3.0. Today's messages start with the constants above, so this pins them.
    #[test]
    fn released_texts_keep_their_codes() {
        for (code, text) in include_str!("fallback.tsv").lines().map(|line| line.split_once('\t').unwrap()) {
            assert_eq!(error_code(text).unwrap_or(warning(text).code).as_str(), code, "{text}");
        }
    }

    #[test]
    fn causes_and_accounts_are_read_from_released_texts() {
        assert_eq!(cause("unknown column x at line 1, column 8; did you mean y?"), "unknown column x");
        let unavailable = "a: b; config: SET CONFIG lacks privileges, except for jit work_mem; grant it; c: d";
        let expected = ["SET CONFIG lacks privileges, except for jit work_mem", "grant it", "jit work_mem"];
        assert_eq!(read_only_account(unavailable), Some(expected));
    }
}
