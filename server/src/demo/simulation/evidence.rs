//! The tables of docs/databases/EVIDENCE.md and the session samples of a simulated database.

use unum_sdk::Value;
use unum_sdk::Value::Timestamp;
use xxhash_rust::xxh3::xxh3_64;

use super::database::{Activity, Database, Summary};
use super::rows::{Row, row};

/// The wait class and event.
fn wait(database: &Database, activity: &Activity) -> (&'static str, Option<&'static str>) {
    let engine = database.service.engine;
    match database.summaries[activity.statement].statement.is_read() {
        _ if activity.is_blocked => ("lock", Some(engine.pick("InnoDB row lock", "Lock: transactionid"))),
        true => ("cpu", engine.pick(Some("executing"), None)),
        false => ("commit", Some(engine.pick("waiting for handler commit", "IO: WALSync"))),
    }
}

/// `session_samples` and `session_activity`. They have the same rows, because each wait of a statement has one client.
pub(super) fn samples(database: &Database) -> (Vec<Row>, Vec<Row>) {
    let engine = database.service.engine;
    let rows = database.activity.iter().map(|(activity, time)| {
        let (statement, (class, event)) = (database.summaries[activity.statement].statement, wait(database, activity));
        let common = row! {
            schema_name: database.service.name, digest: statement.digest(engine), wait_class: class, wait_event: event,
            samples: time.total_s as u64, db_time_s: time.total_s, first_seen: Timestamp(time.first_seen_us),
        };
        let client = row! {
            user: activity.client.user, application: activity.client.application, client: activity.client.host,
            digest_text: statement.text(engine),
        };
        let rate = row! { db_time_per_second: time.recent_s / database.interval_s };
        ([common.clone(), rate].concat(), [common, client].concat())
    });
    rows.unzip()
}

/// Builds the rows of error counts, which simulate duplicate-key errors from the few inserts that clients repeat.
pub(super) fn errors(database: &Database) -> Vec<Row> {
    let engine = database.service.engine;
    let row = |summary: &Summary| {
        row! {
            code: engine.pick("1062", "23505"), error_name: engine.pick("ER_DUP_ENTRY", "unique_violation"),
            schema_name: database.service.name, user: database.service.name, error_count: summary.errors(),
            digest: summary.statement.digest(engine), digest_text: summary.statement.text(engine),
            first_seen: Timestamp(database.started_us), last_seen: Timestamp(database.now_us),
        }
    };
    database.summaries.iter().filter(|summary| summary.errors() > 0).map(row).collect()
}

pub(super) fn log(database: &Database) -> Vec<Row> {
    let row = |at_us, severity: &str, message: &str| {
        row! { time: Timestamp(at_us), severity: severity, message: message, repeats: 1u64 }
    };
    let crash = database.crashed_us.map(|at_us| {
        vec![row(at_us, "fatal", "mysqld got signal 11"), row(database.started_us, "info", "ready for connections")]
    });
    crash.unwrap_or_default()
}

pub(super) fn events(database: &Database) -> Vec<Row> {
    let engine = database.service.engine;
    let mut rows = Vec::new();
    for Summary { statement, sequential_since_us, .. } in &database.summaries {
        rows.extend(sequential_since_us.map(|at_us| {
            row! {
                time: Timestamp(at_us), kind: "plan_change", message: "A statement has a new plan",
                digest: statement.digest(engine), digest_text: statement.text(engine),
            }
        }));
    }
    if let Some(at_us) = database.crashed_us {
        let restarted_us = database.failure.is_none().then_some(database.started_us);
        rows.push(row! { time: Timestamp(at_us), kind: "crash", message: "the server got signal 11" });
        rows.push(row! {
            time: Timestamp(at_us), kind: "outage", message: "The agent could not read the database: connection refused",
            duration_s: restarted_us.map(|until_us| (until_us - at_us) as f64 / 1e6),
        });
        rows.extend(
            restarted_us.map(|at_us| row! { time: Timestamp(at_us), kind: "restart", message: "The server restarted" }),
        );
    }
    rows
}

/// Builds the rows of query plans. Only the statement whose plan depends on the settings is reported.
pub(super) fn plans(database: &Database) -> Vec<Row> {
    let (engine, mut rows) = (database.service.engine, Vec::new());
    for Summary { statement, sequential_since_us, .. } in &database.summaries {
        let indexed_since_us = statement.sequential_plan.map(|_| database.agent_started_us);
        for (plan, since_us, is_sequential) in [
            ("Index Scan using invoices_customer_id_idx on public.invoices", indexed_since_us, false),
            ("Seq Scan on public.invoices", *sequential_since_us, true),
        ] {
            rows.extend(since_us.map(|since_us| {
                row! {
                    schema_name: database.service.name, digest: statement.digest(engine), digest_text: statement.text(engine),
                    plan: plan, plan_digest: format!("{:016x}", xxh3_64(plan.as_bytes())), first_seen: Timestamp(since_us),
                    is_current: is_sequential == database.settings.avoids_indexes(), cut: false,
                }
            }));
        }
    }
    rows
}

/// Builds the rows of the replication topology. `peers` holds the primary of a replica, or the replicas of a primary.
pub(super) fn topology(database: &Database, peers: &[&Database]) -> Vec<Row> {
    let (engine, is_primary) = (database.service.engine, database.is_primary());
    let server_id = |server: &Database| engine.pick(server.node.ip.rsplit('.').next().map(str::to_owned), None);
    let own = row! {
        server_id: server_id(database), server_role: if is_primary { "primary" } else { "replica" },
        group_id: engine.pick(None, Some(xxh3_64(database.service.name.as_bytes()).to_string())),
        port: u64::from(engine.port()), timeline: engine.pick(None, Some(1u64)),
    };
    let link = |peer: &&Database| {
        let link = row! {
            direction: if is_primary { "downstream" } else { "upstream" }, peer_id: server_id(peer),
            channel: engine.pick(None, is_primary.then_some(peer.node.key.id.as_str())),
            peer_host: peer.node.ip.as_str(), peer_port: (!is_primary).then_some(u64::from(engine.port())),
            sync_state: "async", is_synchronous: false, is_connected: true,
        };
        [own.clone(), link].concat()
    };
    let links: Vec<_> = peers.iter().filter(|peer| peer.failure.is_none()).map(link).collect();
    if links.is_empty() { vec![own] } else { links }
}
