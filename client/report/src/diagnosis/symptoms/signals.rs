//! The per-node, per-sample metrics that reveal symptoms, and their thresholds.

use unum_proto::schemas::measures::{MAY_BE_APPLICATION, Measure};
use unum_sdk::NodeDescription;

use super::Class;
use super::episodes::{self, Episode, Point, Threshold};
use crate::diagnosis::case::{Case, Evidence, Outcome};
use crate::diagnosis::evidence::DATABASE_KINDS;
use crate::model::Range;
use crate::sql::quote_all;

/// The locks that applications take for their own purposes, such as electing a leader.
pub(in crate::diagnosis) const APPLICATION_LOCKS: [&str; 2] = ["advisory", "USER LEVEL LOCK"];

const MIB: f64 = 1024.0 * 1024.0;

/// A query that computes several signals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Feed {
    Nodes,
    Sources,
    Events,
    Status,
    Gauges,
    Errors,
    Statements,
    Sessions,
    Locks,
    Replication,
    /// Separate from `Replication`, which must also work for publishers without `lag_bytes`.
    Backlogs,
}

#[derive(Debug, Clone, Copy)]
enum Input {
    /// For status variables, a list of their names. Otherwise, an expression.
    Sql(&'static str),
    Measure(Measure),
}

impl Input {
    fn sql(self) -> String {
        match self {
            Self::Sql(sql) => sql.to_owned(),
            Self::Measure(measure) => measure.sql_list(),
        }
    }
}

#[derive(Debug)]
pub(super) struct Signal {
    pub(super) name: &'static str,
    pub(super) class: Class,
    pub(super) feed: Feed,
    input: Input,
    pub(super) threshold: Threshold,
}

/// The threshold is given as factor, margin and total.
const fn signal(name: &'static str, class: Class, feed: Feed, input: Input, threshold: [f64; 3]) -> Signal {
    let [factor, margin, total] = threshold;
    Signal { name, class, feed, input, threshold: Threshold { factor, margin, total } }
}

const ANY: [f64; 3] = [0.0, 1.0, 0.0];
const FAILURES: [f64; 3] = [3.0, 0.1, 10.0];
const RARE_FAILURES: [f64; 3] = [3.0, 0.03, 3.0];
const TRAFFIC: [f64; 3] = [3.0, 50.0, 2000.0];

macro_rules! input {
    ($measure:ident) => {
        Input::Measure(Measure::$measure)
    };
    ($sql:literal) => {
        Input::Sql($sql)
    };
}

macro_rules! signals {
    ($($constant:ident = $name:literal, $class:ident, $feed:ident, $threshold:expr, $input:tt;)*) => {
        $(pub(super) const $constant: Signal = signal($name, Class::$class, Feed::$feed, input!($input), $threshold);)*
        const SIGNALS: &[Signal] = &[$($constant),*];
    };
}

signals! {
    ABSENT = "absent", Down, Nodes, ANY, "IF(status IN ('stale', 'stopped', 'down') AND expects_pushes, 1, 0)";
    UNREADABLE = "unreadable", Down, Sources, ANY, "IF(state = 'failing', 1, 0)";
    LIFECYCLE = "lifecycle", Crash, Events, ANY, "1";
    REFUSED = "refused", Connections, Status, RARE_FAILURES, RefusedConnections;
    CONNECTED = "connected", Connections, Gauges, [1.1, 3.0, 0.0], Connections;
    STATEMENT_ERRORS = "statement_errors", Errors, Statements, FAILURES, "sum_errors";
    CODED_ERRORS = "coded_errors", Errors, Errors, FAILURES, "error_count";
    SERVER_ERRORS = "server_errors", Errors, Status, FAILURES, Errors;
    ROLLBACKS = "rollbacks", Errors, Status, FAILURES, Rollbacks;
    ABORTS = "aborts", Errors, Status, RARE_FAILURES, Aborts;
    TIMEOUTS = "timeouts", Errors, Status, FAILURES, Timeouts;
    FAILED_LOGINS = "failed_logins", Errors, Status, FAILURES, FailedLogins;
    DENIALS = "denials", Errors, Status, FAILURES, Denials;
    DISCONNECTS = "disconnects", Errors, Status, [3.0, 0.05, 5.0], TerminatedSessions;
    LOST_CLIENTS = "lost_clients", Errors, Status, [5.0, 0.3, 30.0], LostClients;
    STOPPED = "stopped", Stopped, Replication, ANY, "IF(role = 'replica' AND is_running IS FALSE, 1, 0)";
    LAG = "lag", Lag, Replication, [1.5, 30.0, 0.0], "IF(role = 'replica', lag_s, 0)";
    PEER_LAG = "peer_lag", Retention, Backlogs, [1.5, 30.0, 0.0], "IF(role = 'source' AND lag_bytes > 0, lag_s, 0)";
    RESYNCS = "resyncs", Resyncs, Status, [3.0, 0.01, 2.5], "'sync_full'";
    UNACKNOWLEDGED = "unacknowledged", Unprotected, Status, FAILURES, "'Rpl_semi_sync_master_no_tx', 'Rpl_semi_sync_source_no_tx'";
    RETAINED = "retained", Retention, Backlogs, [1.2, 512.0 * MIB, 0.0], "IF(role = 'source', lag_bytes, 0)";
    UNARCHIVED = "unarchived", Archiving, Status, [0.0, 0.03, 3.0], "'archiver.failed_count'";
    UNPURGED = "unpurged", Purge, Gauges, [3.0, 100_000.0, 0.0], "'Innodb_history_list_length'";
    MEMORY = "memory", Memory, Gauges, [2.0, 128.0 * MIB, 0.0], "'used_memory'";
    EVICTIONS = "evictions", Evictions, Status, [5.0, 2.0, 200.0], Evictions;
    MISSES = "misses", Misses, Status, [4.0, 3.0, 200.0], "'keyspace_misses'";
    LOCKED = "locked", Locks, Sessions, [2.0, 0.15, 3.0], "IF(wait_class = 'lock', db_time_s, 0)";
    BLOCKED = "blocked", Locks, Locks, [0.0, 10.0, 0.0], "seconds";
    STALLED = "stalled", Waits, Sessions, [4.0, 0.25, 15.0], "IF(wait_class IN ('cpu', 'lock', 'sleep'), 0, db_time_s)";
    ACTIVE = "active", Waits, Sessions, [3.0, 0.7, 20.0], "IF(wait_class IN ('lock', 'sleep'), 0, db_time_s)";
    RUNNING = "running", Waits, Sessions, [1.25, 0.7, 50.0], "IF(wait_class IN ('cpu', 'io'), db_time_s, 0)";
    EVENT_LOOP_US = "event_loop_us", Waits, Status, [4.0, 250e3, 15e6], "'eventloop_duration_sum'";
    DELAYED_WRITES = "delayed_writes", Waits, Status, RARE_FAILURES, "'aof_delayed_fsync'";
    STATEMENT_TIME = "statement_time", Slower, Statements, [1.5, 0.003, 0.0], "sum_latency / 1e9";
    SERVER_TIME = "server_time", Slower, Status, [3.0, 0.03, 2.0], "'statements.time_s'";
    EXECUTIONS = "executions", Surge, Statements, TRAFFIC, "exec_count";
    SERVER_REQUESTS = "requests", Surge, Status, TRAFFIC, Requests;
    CONNECTS = "connects", Churn, Status, [5.0, 5.0, 300.0], "'Connections', 'sessions', 'total_connections_received'";
}

/// Replication lag that is high regardless of the reference period.
pub(super) const HIGH_LAG: Signal = Signal { threshold: Threshold { factor: 0.0, margin: 60.0, total: 0.0 }, ..LAG };

/// Traffic has collapsed if it falls below this fraction of the quietest interval of the reference period, provided
/// that this interval had a rate of at least `DROP_RATE_MIN`.
pub(super) const DROP_RATIO: f64 = 0.25;
pub(super) const DROP_RATE_MIN: f64 = 3.0;

impl Feed {
    pub(super) const ALL: [Self; 11] = [
        Self::Nodes,
        Self::Sources,
        Self::Events,
        Self::Status,
        Self::Gauges,
        Self::Errors,
        Self::Statements,
        Self::Sessions,
        Self::Locks,
        Self::Replication,
        Self::Backlogs,
    ];

    pub(super) fn subject(self) -> &'static str {
        match self {
            Self::Nodes | Self::Sources => "Outages",
            Self::Events => "Events",
            Self::Status => "Status counters",
            Self::Gauges => "Status values",
            Self::Errors => "Errors",
            Self::Statements => "Statements",
            Self::Sessions => "Session samples",
            Self::Locks => "Lock waits",
            Self::Replication | Self::Backlogs => "Replication",
        }
    }

    pub(super) fn signals(self) -> impl Iterator<Item = &'static Signal> {
        SIGNALS.iter().filter(move |signal| signal.feed == self)
    }

    /// Builds a query with a row per node and sample, and a column per signal. Status values are expensive to read, so
    /// only every `stride`-th sample of them is included.
    pub(super) fn sql(self, range: &Range, nodes: &str, stride: u64) -> String {
        let samples = format!("sample_id BETWEEN {} AND {}", range.first_sample + 1, range.last_sample);
        let metrics =
            format!("metric IN ({})", self.signals().map(|one| one.input.sql()).collect::<Vec<_>>().join(",\n    "));
        let sums = |table| range.call("node_totals", table);
        let from = match self {
            Self::Nodes => {
                let expects_pushes = NodeDescription::expects_pushes_sql();
                format!(
                    "(SELECT *, id AS node_id, ({expects_pushes}) AS expects_pushes FROM history.nodes) n WHERE {samples}"
                )
            }
            Self::Sources => format!("history.sources WHERE {samples} AND kind IN ({DATABASE_KINDS})"),
            Self::Events => format!(
                "{} WHERE change_type = 'added' AND node_type <> 'unum'
    AND kind IN ('outage', 'crash', 'restart', 'promotion', 'demotion', 'server_change')",
                range.call("changes", "database_events")
            ),
            Self::Status => format!("{} WHERE interval_s > 0 AND {metrics}", range.call("deltas", "status")),
            Self::Gauges => {
                let ids = (range.first_sample + 1..=range.last_sample).rev().step_by(stride as usize);
                let listed =
                    || format!("sample_id IN ({})", ids.map(|id| id.to_string()).collect::<Vec<_>>().join(", "));
                format!("history.status WHERE {} AND {metrics}", if stride > 1 { listed() } else { samples })
            }
            Self::Errors => format!("{} WHERE interval_s > 0", sums("database_errors")),
            Self::Statements => format!("{} WHERE interval_s > 0 AND {MAY_BE_APPLICATION}", sums("statements_summary")),
            Self::Sessions => format!("{} WHERE interval_s > 0", sums("session_samples")),
            Self::Locks => format!(
                "history.lock_waits WHERE {samples} AND status = 'up' AND COALESCE(object, '') NOT IN ({})",
                quote_all(APPLICATION_LOCKS)
            ),
            Self::Replication | Self::Backlogs => format!("history.replication WHERE {samples} AND status = 'up'"),
        };
        let is_rate = matches!(self, Self::Status | Self::Errors | Self::Statements | Self::Sessions);
        let column = |signal: &Signal| {
            let (name, input) = (signal.name, signal.input.sql());
            match self {
                Self::Status => format!("SUM(IF(metric IN ({input}), number, 0)) / MAX(interval_s) AS `{name}`"),
                Self::Gauges => format!("MAX(IF(metric IN ({input}), number, 0)) AS `{name}`"),
                _ if is_rate => format!("SUM({input}) / MAX(interval_s) AS `{name}`"),
                _ => format!("MAX({input}) AS `{name}`"),
            }
        };
        format!(
            "SELECT node_type, node_id, sample_id, {} AS weight,\n  {}\nFROM {from} AND {nodes}\nGROUP BY node_type, node_id, sample_id",
            if is_rate { "MAX(interval_s)" } else { "1" },
            self.signals().map(column).collect::<Vec<_>>().join(",\n  ")
        )
    }
}

impl Signal {
    pub(super) fn evidence<'a>(&self, case: Case<'a>) -> Outcome<&'a Evidence> {
        let stride = case.range.intervals().div_ceil(crate::range::SLICE_INTERVALS).max(1);
        let sql = self.feed.sql(&case.range, &case.own(), stride);
        case.query(self.feed.subject(), format!("{sql} ORDER BY sample_id"))
    }

    pub(super) fn points(&self, case: Case<'_>) -> Outcome<Vec<Point>> {
        let rows = self.evidence(case)?.rows.iter();
        let points = rows.filter_map(|row| {
            Some(Point { sample: row.count("sample_id"), value: row.number(self.name)?, weight: row.value("weight") })
        });
        Ok(points.collect())
    }

    pub(super) fn episodes(&self, case: Case<'_>) -> Outcome<Vec<Episode>> {
        let points = self.points(case)?;
        if episodes::worst(&points, 1) < self.threshold.margin {
            return Ok(Vec::new());
        }
        let reference = if self.threshold.factor > 0.0 { self.points(case.usual())? } else { Vec::new() };
        // An empty reference can mean missing data or an idle node. `was_read` tells the two apart.
        let is_always_bad = self.threshold.factor == 0.0 || matches!(self.class, Class::Lag | Class::Connections);
        if reference.is_empty() && !is_always_bad && !self.feed.was_read(case.usual(), "Reference")? {
            return Ok(Vec::new());
        }
        Ok(episodes::find(&points, &reference, self.threshold))
    }
}

impl Feed {
    /// `subject` names the query in a caveat.
    pub(super) fn was_read(self, case: Case<'_>, subject: &'static str) -> Outcome<bool> {
        let table = match self {
            Self::Statements => "statements_summary",
            Self::Sessions => "session_samples",
            _ => "status",
        };
        Ok(!case.query(subject, case.range.covered(table, &case.own()))?.rows.is_empty())
    }
}
