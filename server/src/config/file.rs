//! The replica's configuration file. Each setting is declared on one line, with its default.

use std::ops::RangeInclusive;
use std::path::Path;

use serde::{Deserialize, Serialize};
use unum_catalog::nodes::pace;
use unum_catalog::{NODES_MAX, TABLES_MAX};
use unum_proto::io_error;
use unum_proto::model::Invalid;
use unum_proto::model::limits::{TABLE_BYTES_MAX, TABLE_ROWS_MAX};
use unum_service::alerts;

/// The definition of a replica setting.
pub(super) struct Setting {
    /// The key, as `section.name`.
    pub(super) key: &'static str,
    /// Whether a change takes effect without a restart.
    pub(super) dynamic: bool,
    /// The range that SET CONFIG accepts. Other values could make the cluster impossible to repair through SQL, so only
    /// the configuration file may set them.
    pub(super) by_sql: RangeInclusive<u64>,
    /// The description shown to users.
    pub(super) description: &'static str,
}

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
const GIB: u64 = 1024 * MIB;
const MINUTE_MS: u64 = 60_000;
const PACE_MAX: u64 = (pace::PERCENT_MAX / pace::UNPACED_PERCENT) as u64;

/// The key of the heartbeat interval setting. Its values must be compatible with those of `ELECTION_TIMEOUT_MIN` across
/// all replicas.
pub(super) const HEARTBEAT: &str = "raft.heartbeat_interval_ms";
pub(super) const ELECTION_TIMEOUT_MIN: &str = "raft.election_timeout_min_ms";

/// The largest TOML integer.
pub(super) const NUMBER_MAX: u64 = i64::MAX as u64;

/// Generates each setting's field, default and entry in [`SETTINGS`] from a one-line declaration.
macro_rules! settings {
    ($($section:ident: $type:ident {
        $($name:ident: $value:ty = $default:expr, $by_sql:expr, $change:ident, $description:literal;)*
    })*) => {
        /// The file that `--config` names. Every key is optional.
        #[derive(Debug, Clone, Default, Serialize, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub(crate) struct File {
            $(pub(super) $section: $type,)*
            /// Defaults for the flags of `unumd serve`. The argument parser reads this section.
            #[serde(skip_serializing)]
            pub replica: toml::Table,
            #[serde(skip_serializing)]
            alerts: alerts::AlertsSection,
            #[serde(skip_serializing)]
            alertmanager: alerts::AlertmanagerSection,
            #[serde(skip_serializing)]
            webhook: alerts::WebhookSections,
        }

        $(
            #[derive(Debug, Clone, Serialize, Deserialize)]
            #[serde(deny_unknown_fields, default)]
            pub(super) struct $type {
                $(pub(super) $name: $value,)*
            }

            impl Default for $type {
                fn default() -> Self {
                    Self { $($name: $default,)* }
                }
            }
        )*

        /// All settings. See docs/operate/SETTINGS.md for details.
        pub(super) static SETTINGS: &[Setting] = &[$($(Setting {
            key: concat!(stringify!($section), ".", stringify!($name)),
            dynamic: settings!(@$change),
            by_sql: $by_sql,
            description: $description,
        },)*)*];
    };
    (@at_once) => { true };
    (@at_start) => { false };
}

settings! {
    raft: RaftSection {
        // Much shorter than the leader lease, so that one lost heartbeat does not trigger an election.
        heartbeat_interval_ms: u64 = 100, 10..=5_000, at_start, "Interval between leader heartbeats";
        election_timeout_min_ms: u64 = 150, 20..=MINUTE_MS, at_start, "Minimum election timeout";
        // Also the leader lease. A failover takes this long, plus a random fraction of it.
        election_timeout_max_ms: u64 = 300, 30..=MINUTE_MS, at_start, "Maximum election timeout; also the duration of the leader lease";
        raft_snapshot_entries: u64 = 20_000, 100..=10_000_000, at_once, "Number of new log entries that triggers a Raft snapshot";
        raft_snapshot_log_bytes: u64 = 32 * 1024 * 1024, MIB..=16 * GIB, at_once, "Size of new log entries that triggers a Raft snapshot";
        raft_log_entries_kept: u64 = 10_000, 0..=10_000_000, at_once, "Maximum number of log entries retained after a Raft snapshot";
        // Bounds disk usage. A follower that is further behind catches up faster from a Raft snapshot.
        raft_log_bytes_kept: u64 = 64 * 1024 * 1024, 0..=16 * GIB, at_once, "Maximum size of the log entries retained after a Raft snapshot";
    }
    storage: StorageSection {
        // The reserve is needed because sled rewrites segments while it frees others, and a Raft snapshot is written as
        // one large batch.
        disk_reserve_bytes: u64 = 256 * 1024 * 1024, 0..=1024 * GIB, at_once, "Free disk space below which pushes are rejected";
        disk_spare_bytes: u64 = 16 * 1024 * 1024, MIB..=1024 * GIB, at_once, "The store is compacted when it exceeds twice its live data by this amount";
    }
    limits: LimitsSection {
        nodes_max: usize = 20_000, 100..=NODES_MAX as u64, at_once, "Maximum number of nodes";
        tables_max: usize = 500, 100..=TABLES_MAX as u64, at_once, "Maximum number of tables that contain rows";
        table_rows_max: u64 = 1_000_000, 10_000..=TABLE_ROWS_MAX, at_once, "Maximum number of rows per table per node";
        table_bytes_max: u64 = 64 * 1024 * 1024, MIB..=TABLE_BYTES_MAX, at_once, "Maximum size of the values per table per node";
        columns_max: usize = 20_000, 5_000..=1_000_000, at_once, "Maximum number of columns across all tables";
        schema_bytes_max: u64 = 16 * 1024 * 1024, MIB..=GIB, at_once, "Maximum total size of column names, types and comments";
        node_bytes_max: u64 = 256 * 1024 * 1024, MIB..=NUMBER_MAX, at_once, "Maximum data size per node";
        catalog_bytes_max: u64 = 0, 0..=NUMBER_MAX, at_once, "Maximum data size of the catalog; 0 means 1/8 of host or cgroup memory";
        node_pushes_per_second_max: u32 = 1_000, 10..=1_000_000, at_once, "Push rate limit per node";
        address_pushes_per_second_max: u32 = 50_000, 100..=1_000_000, at_once, "Push rate limit per client address on each replica";
        unused_kept_ms: u64 = 30 * 24 * 3_600_000, 0..=NUMBER_MAX, at_once, "Retention of unused tables and columns; 0 keeps them indefinitely";
    }
    nodes: NodesSection {
        reap_after_ms: u64 = 0, 0..=NUMBER_MAX, at_once, "Downtime after which a node is removed; 0 disables removal";
        pace_max: u32 = 16, 1..=PACE_MAX, at_once, "Highest factor by which an overloaded cluster slows its nodes; 1 disables pacing";
    }
    sql: SqlSection {
        query_memory_bytes_max: usize = 256 * 1024 * 1024, 16 * MIB..=NUMBER_MAX, at_once, "Memory limit for the operators of one query";
        queries_memory_bytes_max: usize = 0, 0..=NUMBER_MAX, at_once, "Memory limit for all queries on a replica; 0 means 1/8 of host or cgroup memory";
        result_rows_max: usize = 1_000_000, 100..=NUMBER_MAX, at_once, "Maximum number of rows in a result";
        result_bytes_max: usize = 256 * 1024 * 1024, MIB..=NUMBER_MAX, at_once, "Maximum size of a result";
        queries_max: usize = 512, 8..=100_000, at_once, "Maximum number of concurrent queries per replica";
        // The same default as in TiDB.
        slow_query_threshold_ms: u64 = 300, 0..=NUMBER_MAX, at_once, "Minimum duration for a query to be recorded in slow_query";
        redact_statements: u8 = 1, 0..=1, at_once, "If 1, the replica publishes its own statements without literals";
        hide_history_schemas: u8 = 0, 0..=1, at_start, "If 1, SHOW DATABASES omits history and inspection";
    }
    publish: PublishSection {
        interval_ms: u64 = 2_000, 50..=MINUTE_MS, at_once, "Interval at which the replica publishes its own tables";
    }
}

/// Describes a parser error by its line number and key. Any line or string may be a secret, so neither is quoted.
fn without_secrets(mut error: toml::de::Error, text: &str) -> String {
    let before = error.span().and_then(|span| text.get(..span.start));
    let line = before.map(|before| format!(" at line {}", before.matches('\n').count() + 1)).unwrap_or_default();
    error.set_input(None);
    let mut message = error.to_string();
    if let Some((start, end)) = message.find("string \"").zip(message.rfind('"')) {
        message.replace_range(start..=end, "string");
    }
    // The examples in Unum's own messages use the placeholder HOST.
    let is_url = |word: &str| {
        word.contains("://") && !word.trim_end_matches(|c: char| c.is_ascii_digit() || c == ',').ends_with("://HOST:")
    };
    let words: Vec<_> = message.split_whitespace().map(|word| if is_url(word) { "***" } else { word }).collect();
    format!("TOML parse error{line}: {}", words.join(" "))
}

impl File {
    pub(crate) fn hides_history_schemas(&self) -> bool {
        self.sql.hide_history_schemas != 0
    }

    pub(crate) fn alert_settings(&self) -> alerts::Settings {
        alerts::Settings::new(&self.alerts, &self.alertmanager, &self.webhook)
    }

    /// Reads and parses the file, without validating its values.
    pub(crate) fn read(path: &Path) -> Result<Self, Invalid> {
        let invalid =
            |cause: String, remedy: &str| Invalid::new(format!("the config file {} {cause}", path.display()), remedy);
        let text = unum_proto::text::read_file(path).map_err(|e| {
            let remedy = io_error::path_remedy(path, &e).unwrap_or("set --config to a TOML file");
            invalid(format!("cannot be read: {e}"), remedy)
        })?;
        toml::from_str(&text).map_err(|e| {
            let remedy = "see docs/operate/SETTINGS.md or ALERTS.md for the valid keys";
            invalid(format!("is not valid: {}", without_secrets(e, &text)), remedy)
        })
    }

    /// Checks that the values are in range and consistent with each other.
    pub(crate) fn check(&self) -> Result<(), Invalid> {
        let RaftSection { heartbeat_interval_ms, election_timeout_min_ms, election_timeout_max_ms, .. } = self.raft;
        let ordered = 0 < heartbeat_interval_ms
            && heartbeat_interval_ms < election_timeout_min_ms
            && election_timeout_min_ms < election_timeout_max_ms;
        if !ordered {
            return Err(Invalid::new(
                format!(
                    "raft.heartbeat_interval_ms = {heartbeat_interval_ms}, election_timeout_min_ms = \
                     {election_timeout_min_ms}, election_timeout_max_ms = {election_timeout_max_ms} are not ascending"
                ),
                "set 0 < heartbeat_interval_ms < election_timeout_min_ms < election_timeout_max_ms",
            ));
        }
        // For these settings, the SQL range also applies to the file: other values could leave the cluster without a
        // leader.
        for (name, value) in [
            (HEARTBEAT, heartbeat_interval_ms),
            (ELECTION_TIMEOUT_MIN, election_timeout_min_ms),
            ("raft.election_timeout_max_ms", election_timeout_max_ms),
        ] {
            let legal = SETTINGS.iter().find(|setting| setting.key == name).map(|setting| setting.by_sql.clone());
            if let Some(legal) = legal.filter(|legal| !legal.contains(&value)) {
                let remedy = format!("use {} to {}", legal.start(), legal.end());
                return Err(Invalid::new(
                    format!("{name} = {value} is out of range and could prevent leader election"),
                    remedy,
                ));
            }
        }
        for (name, value, max) in [
            ("limits.nodes_max", self.limits.nodes_max as u64, NODES_MAX as u64),
            ("limits.tables_max", self.limits.tables_max as u64, TABLES_MAX as u64),
            ("limits.table_rows_max", self.limits.table_rows_max, TABLE_ROWS_MAX),
            ("limits.table_bytes_max", self.limits.table_bytes_max, TABLE_BYTES_MAX),
            ("nodes.pace_max", self.nodes.pace_max.into(), PACE_MAX),
        ] {
            if value > max {
                return Err(Invalid::new(format!("{name} is {value}"), format!("the maximum is {max}")));
            }
        }
        for (name, value) in [
            ("publish.interval_ms", self.publish.interval_ms),
            ("limits.node_pushes_per_second_max", self.limits.node_pushes_per_second_max.into()),
            ("limits.address_pushes_per_second_max", self.limits.address_pushes_per_second_max.into()),
            ("nodes.pace_max", self.nodes.pace_max.into()),
            ("sql.queries_max", self.sql.queries_max as u64),
            ("raft.raft_snapshot_entries", self.raft.raft_snapshot_entries),
        ] {
            if value == 0 {
                return Err(Invalid::new(format!("{name} is 0"), "use 1 or more"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{File, without_secrets};

    #[test]
    fn parser_error_has_the_line_number_but_no_secret() {
        for line in ["hunter2", "hunter2==", "password: hunter2", "password = 'hunter2'", "queries_max = 'a\"hunter2'"]
        {
            let text = format!("[sql]\n{line}\n");
            let message = without_secrets(toml::from_str::<File>(&text).unwrap_err(), &text);
            assert!(message.contains("at line 2") && !message.contains("hunter2"), "{message}");
        }
    }
}
