//! The settings of a simulated database. Only the two in [`Settings::avoids_indexes`] affect its workload.

use unum_proto::model::config::parse_boolean;
use unum_sdk::config::ConfigType::{Boolean, Duration, Integer, Number, Size};
use unum_sdk::config::{ConfigEntry, ConfigOutcome, ConfigType};

use super::services::Engine;

/// From this `random_page_cost` on, the planner prefers sequential scans.
const SEQUENTIAL_FROM_COST: f64 = 10.0;

/// The key, type, value and description.
type Setting = (&'static str, ConfigType, &'static str, &'static str);

const MYSQL: &[Setting] = &[
    ("innodb_buffer_pool_size", Integer, "21474836480", "Size of the InnoDB cache in bytes"),
    ("innodb_flush_log_at_trx_commit", Integer, "1", "When the redo log is flushed"),
    ("innodb_io_capacity", Integer, "10000", "I/O operations per second for background tasks"),
    ("innodb_lock_wait_timeout", Integer, "86400", "Seconds that a statement waits for a row lock"),
    ("innodb_read_io_threads", Integer, "4", "Threads for read requests"),
    ("long_query_time", Number, "1", "Seconds from which a statement is logged as slow"),
    ("max_connections", Integer, "500", "Maximum number of connections"),
    ("slow_query_log", Boolean, "ON", "Whether slow statements are logged"),
    ("sync_binlog", Integer, "1", "Commits between syncs of the binary log"),
    ("table_open_cache", Integer, "4000", "Maximum number of open tables"),
];

const POSTGRES: &[Setting] = &[
    ("autovacuum", Boolean, "on", "Whether tables are vacuumed automatically"),
    ("effective_cache_size", Size, "24GB", "Cache size that the planner assumes"),
    ("enable_indexscan", Boolean, "on", "Whether the planner uses index scans"),
    ("fsync", Boolean, "on", "Whether writes are synced to disk"),
    ("log_min_duration_statement", Duration, "1s", "Time from which a statement is logged as slow"),
    ("max_connections", Integer, "200", "Maximum number of connections"),
    ("random_page_cost", Number, "1.1", "Cost that the planner assumes for a random page read"),
    ("shared_buffers", Size, "8GB", "Size of the shared cache"),
    ("work_mem", Size, "16MB", "Memory for each sort or hash table"),
];

#[derive(Debug)]
pub(crate) struct Settings(pub Vec<ConfigEntry>);

impl Settings {
    /// Creates the settings of a service's node `number`. The third node differs in one setting, so that the demo shows
    /// configuration drift.
    pub(crate) fn new(engine: Engine, number: u32) -> Self {
        let needs_restart = engine.pick(&["innodb_read_io_threads"][..], &["max_connections", "shared_buffers"]);
        let drift = (number == 3).then_some(engine.pick(("sync_binlog", "0"), ("work_mem", "4MB")));
        let entry = |(key, data_type, value, description): &Setting| {
            let value = drift.filter(|(drifted, _)| drifted == key).map_or(*value, |(_, value)| value);
            ConfigEntry {
                dynamic: !needs_restart.contains(key),
                description: (*description).to_owned(),
                ..ConfigEntry::new(*key, value, data_type.clone())
            }
        };
        Self(engine.pick(MYSQL, POSTGRES).iter().map(entry).collect())
    }

    pub(crate) fn set(&mut self, key: &str, value: String) -> ConfigOutcome {
        let Some(entry) = self.0.iter_mut().find(|entry| entry.key == key) else {
            return ConfigOutcome::Rejected(format!("unknown setting {key}"));
        };
        if let Err(remedy) = entry.data_type.check(&value) {
            return ConfigOutcome::Rejected(format!("invalid value for {key}; {remedy}"));
        }
        if value.starts_with('-') {
            return ConfigOutcome::Rejected(format!("{key} cannot be negative"));
        }
        if !entry.dynamic && !entry.value.as_ref().is_some_and(|current| entry.data_type.same(current, &value)) {
            return ConfigOutcome::NeedsRestart;
        }
        entry.value = Some(value);
        ConfigOutcome::Applied
    }

    pub(crate) fn avoids_indexes(&self) -> bool {
        let value = |key| self.0.iter().find(|entry| entry.key == key)?.value.as_deref();
        let cost = value("random_page_cost").and_then(|cost| cost.parse::<f64>().ok());
        cost.is_some_and(|cost| cost >= SEQUENTIAL_FROM_COST)
            || value("enable_indexscan").and_then(parse_boolean) == Some(false)
    }
}
