//! The built-in tables of a simulated database, filled as the agent's MySQL and PostgreSQL sources fill them.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context;
use unum_host::collect::PUBLISHED_TABLES;
use unum_proto::schemas::current;
use unum_sdk::Value::Timestamp;
use unum_sdk::config::{CONFIG_TABLE, config_table};
use unum_sdk::{Invalid, TableSchema, TableSnapshot, Value};

use super::database::{CACHE_MISS_RATIO, Database, Session, Summary};
use super::evidence;
use super::rows::{Row, row};
use super::services::Engine;
use super::status::{self, Variable};

const GIB: f64 = (1u64 << 30) as f64;
const MEMORY_BYTES: f64 = 32.0 * GIB;
const DISK_BYTES: f64 = 500.0 * GIB;

/// The built-in schemas by table name.
pub(super) struct Schemas(BTreeMap<&'static str, Arc<TableSchema>>);

impl Schemas {
    pub(super) fn new() -> Result<Self, Invalid> {
        let tables = current::ALL.iter().chain(&PUBLISHED_TABLES);
        let schemas = tables.map(|table| TableSchema::of(table.name, table.columns).map(|it| (table.name, it.into())));
        schemas.collect::<Result<_, _>>().map(Self)
    }

    fn snapshot(&self, table: &str, rows: Vec<Row>, now_us: i64) -> anyhow::Result<TableSnapshot> {
        let schema = self.0.get(table).with_context(|| format!("{table} is not a built-in table"))?;
        let mut padded = Vec::new();
        for row in rows {
            let mut values = vec![Value::Null; schema.columns.len()];
            for (column, value) in row {
                values[schema.position(column).with_context(|| format!("{table} has no column {column}"))?] = value;
            }
            padded.push(values);
        }
        Ok(TableSnapshot::new(Arc::clone(schema), padded, now_us))
    }
}

/// Reads a database. `peers` are its primary or its replicas.
pub(super) fn read(schemas: &Schemas, database: &Database, peers: &[&Database]) -> anyhow::Result<Vec<TableSnapshot>> {
    let (samples, activity) = evidence::samples(database);
    let finished = database.summaries.iter().filter(|summary| summary.total.executions > 0);
    let own = [
        ("status", status(database)),
        ("statements_summary", finished.map(|summary| statement(database, summary)).collect()),
        ("session_samples", samples),
        ("session_activity", activity),
        ("database_errors", evidence::errors(database)),
        ("database_log", evidence::log(database)),
        ("statement_plans", evidence::plans(database)),
        ("replication_topology", evidence::topology(database, peers)),
        ("slow_query", slow_queries(database)),
        ("processlist", database.sessions.iter().map(|session| process(database, session)).collect()),
        ("transactions", database.sessions.iter().filter_map(|session| transaction(database, session)).collect()),
        ("lock_waits", database.sessions.iter().filter_map(|session| lock_wait(database, session)).collect()),
        ("replication", peers.iter().filter_map(|peer| replication(database, peer)).collect()),
    ];
    let names: Vec<_> = own.iter().map(|(name, _)| *name).chain([CONFIG_TABLE, "database_events"]).collect();
    let snapshot = |name, rows| schemas.snapshot(name, rows, database.now_us);
    let mut tables = vec![
        snapshot("node_info", vec![host(database)])?,
        snapshot("sources", vec![source(database, &names)])?,
        snapshot("database_events", evidence::events(database))?,
    ];
    if database.failure.is_none() {
        for (name, rows) in own {
            tables.push(snapshot(name, rows)?);
        }
        tables.push(config_table(database.settings.0.clone())?);
    }
    Ok(tables)
}

fn rounded(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

fn nanoseconds(seconds: f64) -> u64 {
    (seconds * 1e9) as u64
}

fn host(database: &Database) -> Row {
    let Database { node, load: [load1, load5, load15], .. } = database;
    let cpu = (3.0 + 100.0 * database.busy_sessions() / f64::from(database.cores())).min(100.0);
    let recent = |bytes: fn(&Summary) -> u64| database.summaries.iter().map(bytes).sum::<u64>() as f64;
    let received = (recent(|summary| 180 * summary.recent.executions) / database.interval_s).round();
    let sent = (recent(|summary| 120 * summary.recent.rows) / database.interval_s).round();
    let is_up = database.failure.is_none();
    let memory = if is_up { 0.66 + 0.01 * load1 } else { 0.04 };
    // Derive disk usage mainly from the service's name, because the nodes of a service hold the same data.
    let disk = 0.07 * database.service.name.len() as f64 + 0.01 * f64::from(database.number);
    let booted_us = database.booted_us();
    row! {
        node_type: node.key.node_type.as_str(), id: node.key.id.as_str(), ip: node.ip.as_str(),
        hostname: node.key.id.as_str().replace('_', "-"), os: "Simulated", version: node.version.as_str(),
        cpu: rounded(cpu), cpu_iowait: rounded(cpu / 25.0), cores: database.cores(),
        load1: rounded(*load1), load5: rounded(*load5), load15: rounded(*load15),
        net: received + sent, net_recv: received, net_sent: sent,
        memory: rounded(100.0 * memory), memory_total: MEMORY_BYTES as u64, memory_used: (memory * MEMORY_BYTES) as u64,
        disk: rounded(100.0 * disk), disk_total: DISK_BYTES as u64, disk_used: (disk * DISK_BYTES) as u64,
        booted_at: Timestamp(booted_us), uptime_s: database.seconds_since(booted_us) as u64,
        started_at: Timestamp(database.started_us),
    }
}

fn source(database: &Database, tables: &[&str]) -> Row {
    let engine = database.service.engine;
    let (last_success_us, failures) = database.failure.unwrap_or((database.now_us, 0));
    row! {
        source: engine.kind(), kind: engine.kind(), address: format!("{}:{}", database.node.ip, engine.port()),
        version: engine.version(), state: if database.failure.is_some() { "failing" } else { "ok" },
        message: database.connection_error(), last_success: Timestamp(last_success_us), failures: failures,
        tables: tables.join(", "),
    }
}

fn status(database: &Database) -> Vec<Row> {
    let row = |kind, Variable { name, metric, number, unit }| {
        let per_second = database.previous_status.get(&name).map(|before| (number - before) / database.interval_s);
        row! {
            schema_name: (name != metric).then_some(database.service.name), name: name, metric: metric, kind: kind,
            value: number.to_string(), number: number, per_second: per_second.map(rounded), unit: unit,
        }
    };
    let counters = status::counters(database).into_iter().map(|counter| row("counter", counter));
    counters.chain(status::gauges(database).into_iter().map(|gauge| row("gauge", gauge))).collect()
}

fn statement(database: &Database, summary: &Summary) -> Row {
    let Summary { statement, total, recent, slowest_s, .. } = summary;
    let engine = database.service.engine;
    let (returned, affected) = if statement.is_read() { (total.rows, 0) } else { (0, total.rows) };
    let mut row = row! {
        stmt_type: statement.kind(), schema_name: database.service.name, sample_user: database.service.name,
        digest: statement.digest(engine), digest_text: statement.text(engine), is_top_level: true, is_monitoring: false,
        exec_count: total.executions, sum_errors: engine.pick(Some(summary.errors()), None),
        sum_latency: nanoseconds(total.seconds),
        avg_latency: nanoseconds(total.seconds / total.executions as f64), max_latency: nanoseconds(*slowest_s),
        sum_result_rows: returned, sum_affected_rows: affected,
        first_seen: Timestamp(database.started_us), last_seen: Timestamp(database.now_us),
        db_time_per_second: recent.seconds / database.interval_s,
        exec_per_second: recent.executions as f64 / database.interval_s,
    };
    row.extend(match engine {
        Engine::Mysql => row! { sum_rows_examined: total.rows_examined, sum_lock_time: nanoseconds(total.lock_s) },
        Engine::Postgres => row! {
            sum_blocks_hit: (total.pages() * (1.0 - CACHE_MISS_RATIO)) as u64,
            sum_blocks_read: (total.pages() * CACHE_MISS_RATIO) as u64,
        },
    });
    row
}

fn slow_queries(database: &Database) -> Vec<Row> {
    let engine = database.service.engine;
    let rows = database.slow_queries.iter().map(|slow| {
        row! {
            time: Timestamp(slow.at_us), user: slow.session.client.user, host: slow.session.host(), conn_id: slow.session.id,
            db: database.service.name, digest: slow.statement.digest(engine), query: slow.statement.text(engine),
            query_time: rounded(slow.work.seconds), lock_time: rounded(slow.work.lock_s),
            rows_examined: slow.work.rows_examined, succ: true,
            result_rows: if slow.statement.is_read() { slow.work.rows.cast_signed() } else { 0 },
        }
    });
    rows.collect()
}

fn running_text(database: &Database, session: &Session) -> Option<String> {
    session.running.map(|index| database.summaries[index].statement.text(database.service.engine))
}

fn process(database: &Database, session: &Session) -> Row {
    let (engine, seconds) = (database.service.engine, database.seconds_since(session.since_us));
    let (command, state) = match (engine, session.running.is_some(), session.is_stuck) {
        (Engine::Mysql, true, true) => ("Query", "updating"),
        (Engine::Mysql, true, false) => ("Query", "executing"),
        (Engine::Mysql, false, _) => ("Sleep", ""),
        (Engine::Postgres, true, _) => ("client backend", "active"),
        (Engine::Postgres, false, true) => ("client backend", "idle in transaction"),
        (Engine::Postgres, false, false) => ("client backend", "idle"),
    };
    row! {
        id: session.id, user: session.client.user, host: session.host(), db: database.service.name, command: command,
        state: state, time: seconds as i64, info: running_text(database, session),
        digest: session.running.map(|index| database.summaries[index].statement.digest(engine)),
        transaction_s: (session.is_stuck || session.running.is_some()).then_some(rounded(seconds)),
        application: session.client.application, blocked_by: session.blocked_by.map(|id| id.to_string()),
    }
}

fn transaction(database: &Database, session: &Session) -> Option<Row> {
    let engine = database.service.engine;
    let rows = engine.pick(session.is_stuck.then_some(1u64), None);
    let state = if session.blocked_by.is_some() { "LOCK WAIT" } else { engine.pick("RUNNING", "active") };
    (session.is_stuck || session.running.is_some()).then(|| {
        row! {
            id: (session.since_us / 1000 % 100_000_000 * 100 + session.id.cast_signed() % 100).to_string(),
            session_id: session.id, user: session.client.user, state: state, started_at: Timestamp(session.since_us),
            seconds: rounded(database.seconds_since(session.since_us)), query: running_text(database, session),
            isolation: engine.pick(Some("REPEATABLE READ"), None),
            rows_locked: rows, rows_modified: rows,
        }
    })
}

fn lock_wait(database: &Database, session: &Session) -> Option<Row> {
    let blocker = database.sessions.iter().find(|other| Some(other.id) == session.blocked_by)?;
    let table = database.summaries[session.running?].statement.updated_table()?;
    // If the lock holder is idle, report the waiting session's statement, which the holder ran earlier.
    let blocking_query = running_text(database, blocker).or_else(|| running_text(database, session));
    Some(row! {
        waiting_id: session.id, blocking_id: blocker.id, seconds: rounded(database.seconds_since(session.since_us)),
        object: format!("{}.{table}", database.service.name), mode: "X,REC_NOT_GAP",
        waiting_query: running_text(database, session), blocking_query: blocking_query,
    })
}

/// A primary does not list a replica that is down. MySQL reports lag only on the replica.
fn replication(database: &Database, peer: &Database) -> Option<Row> {
    let engine = database.service.engine;
    match database.is_primary() {
        true => peer.failure.is_none().then(|| {
            row! {
                role: "source", channel: engine.pick(None, Some(peer.node.key.id.as_str())), peer: peer.node.ip.as_str(),
                state: engine.pick("Source has sent all binlog to replica", "streaming"), is_running: true,
                lag_s: engine.pick(None, Some(rounded(peer.lag_s))),
            }
        }),
        false => Some(row! {
            role: "replica", peer: format!("{}:{}", peer.node.ip, engine.port()), is_running: true,
            state: engine.pick("Waiting for source to send event", "streaming"), lag_s: rounded(database.lag_s),
        }),
    }
}
