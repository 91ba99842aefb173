//! The status variables of a simulated database, under the names that the agent publishes.

use super::database::{CACHE_MISS_RATIO, Database, Session, Work};
use super::services::Engine;

pub(super) struct Variable {
    pub name: String,
    /// The name without PostgreSQL's database prefix.
    pub metric: &'static str,
    pub number: f64,
    pub unit: Option<&'static str>,
}

impl Variable {
    fn new(metric: &'static str, number: f64) -> Self {
        let unit = match metric {
            "statements.time_s" | "Uptime" => Some("seconds"),
            "Innodb_row_lock_time" | "active_time" => Some("milliseconds"),
            _ => None,
        };
        Self { name: metric.to_owned(), metric, number: number.floor(), unit }
    }

    fn in_database(self, database: &Database) -> Self {
        Self { name: format!("{}.{}", database.service.name, self.metric), ..self }
    }
}

/// The total work of the statements that start with `keyword`, or of all.
fn total(database: &Database, keyword: Option<&str>) -> Work {
    let mut work = Work::default();
    for summary in database.summaries.iter().filter(|summary| keyword.is_none_or(|it| summary.statement.kind() == it)) {
        work += summary.total;
    }
    work
}

pub(super) fn counters(database: &Database) -> Vec<Variable> {
    let all = total(database, None);
    let [selects, inserts, updates, deletes] =
        ["SELECT", "INSERT", "UPDATE", "DELETE"].map(|keyword| total(database, Some(keyword)));
    match database.service.engine {
        Engine::Mysql => vec![
            Variable::new("Questions", all.executions as f64),
            Variable::new("Com_select", selects.executions as f64),
            Variable::new("Com_insert", inserts.executions as f64),
            Variable::new("Com_update", updates.executions as f64),
            Variable::new("Com_delete", deletes.executions as f64),
            Variable::new("Connections", database.connections as f64),
            Variable::new("Innodb_buffer_pool_read_requests", all.pages()),
            Variable::new("Innodb_buffer_pool_reads", all.pages() * CACHE_MISS_RATIO),
            Variable::new("Innodb_rows_read", all.rows_examined as f64),
            Variable::new("Innodb_row_lock_waits", database.lock_waits as f64),
            Variable::new("Innodb_row_lock_time", 1000.0 * all.lock_s),
            Variable::new("statements.count", all.executions as f64),
            Variable { number: all.seconds, ..Variable::new("statements.time_s", 0.0) },
        ],
        Engine::Postgres => [
            ("xact_commit", all.executions as f64),
            ("active_time", 1000.0 * all.seconds),
            ("blks_hit", all.pages() * (1.0 - CACHE_MISS_RATIO)),
            ("blks_read", all.pages() * CACHE_MISS_RATIO),
            ("tup_returned", all.rows_examined as f64),
            ("tup_inserted", inserts.rows as f64),
            ("tup_updated", updates.rows as f64),
            ("tup_deleted", deletes.rows as f64),
            ("sessions", database.connections as f64),
        ]
        .map(|(metric, number)| Variable::new(metric, number).in_database(database))
        .into(),
    }
}

pub(super) fn gauges(database: &Database) -> Vec<Variable> {
    let count = |is_counted: fn(&&Session) -> bool| database.sessions.iter().filter(is_counted).count() as f64;
    match database.service.engine {
        Engine::Mysql => vec![
            Variable::new("Uptime", database.seconds_since(database.started_us)),
            Variable::new("Threads_connected", count(|_| true)),
            Variable::new("Threads_running", count(|session| session.running.is_some())),
            Variable::new("Innodb_row_lock_current_waits", count(|session| session.blocked_by.is_some())),
        ],
        Engine::Postgres => vec![
            Variable::new("connections", count(|_| true)),
            Variable::new("numbackends", count(|_| true)).in_database(database),
        ],
    }
}
