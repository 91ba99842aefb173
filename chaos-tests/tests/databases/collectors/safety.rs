//! Queries that a read-only transaction does not stop are refused, or leave no trace.

use std::time::Duration;

use anyhow::{Context, Result};
use unum_chaos_tests::harness::cluster::{until, until_in};
use unum_chaos_tests::harness::databases::{Database, Kind};

use super::create;
use crate::databases::Monitor;

/// Queries and a part of their errors.
const POSTGRES: &[(&str, &str)] = &[
    ("SELECT 1 AS a; COMMIT; INSERT INTO shop.t VALUES (2)", "multiple commands"),
    ("INSERT INTO shop.t VALUES (2) RETURNING n", "one query"),
    ("WITH w AS (INSERT INTO shop.t VALUES (2) RETURNING n) TABLE w", "data-modifying"),
    ("SELECT n FROM shop.t FOR SHARE", "read-only transaction"),
    ("SELECT pg_logical_emit_message(true, 'p', 'x') AS a", "wrote to the database"),
    ("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'postgres'", "to terminate"),
    ("SELECT set_config('statement_timeout', '0', false), pg_sleep(60)", "did not finish within 2s"),
    ("SELECT generate_series(1, 1000000) AS n", "more than 1000 rows"),
    ("SELECT repeat('x', 5000) AS a FROM generate_series(1, 900)", "more than 1048576 bytes"),
    ("SELECT repeat('x', 5000000) AS a", "a row has more than"),
];

const MYSQL: &[(&str, &str)] = &[
    ("SELECT 1 AS a; SET SESSION TRANSACTION READ WRITE; INSERT INTO shop.t VALUES (2)", "SQL syntax"),
    ("SET GLOBAL max_connections = 17", "one query"),
    ("SET STATEMENT max_statement_time = 0 FOR SELECT SLEEP(60) AS a", "one query"),
    ("SELECT n FROM shop.t LOCK IN SHARE MODE", "locking read"),
    ("SELECT n FROM shop.t FOR UPDATE", "READ ONLY transaction"),
    ("SELECT /*+ MAX_EXECUTION_TIME(90000) */ SLEEP(60) AS a", "did not finish within 2s"),
    (
        "WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 900) SELECT a.n FROM r a, r b, r c",
        "more than 1000 rows",
    ),
    ("SELECT REPEAT('x', 5000000) AS a", "a row has more than"),
];

pub(super) async fn check(monitor: &Monitor, kind: Kind, database: &Database) -> Result<()> {
    let pick = |postgres: &'static str, mysql: &'static str| if kind == Kind::Postgres { postgres } else { mysql };
    let returns = |sql, expected| (database.query(sql).ok()? == expected).then_some(());
    let sessions = pick(
        "SELECT count(*) FROM pg_stat_activity WHERE usename = 'asker'",
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'asker'",
    );
    let ends = async |query: &str, state: &str, message: &str| {
        monitor.collect("", query, state, message).await?;
        let ended = until_in(Duration::from_secs(2), "the session has ended", async || returns(sessions, "0"));
        ended.await.with_context(|| query.to_owned())
    };
    for (query, message) in if kind == Kind::Postgres { POSTGRES } else { MYSQL } {
        ends(query, "failed", message).await?;
    }
    assert_eq!(database.query("SELECT n FROM shop.t")?, "1");
    assert!(monitor.text("SELECT * FROM cluster_c").await.contains("its collector has no result yet"));
    let try_lock = pick("SELECT pg_try_advisory_lock(7)::int AS a", "SELECT GET_LOCK('l', 0) AS a");
    ends(try_lock, "ok", "").await?;
    assert_eq!(database.query(try_lock)?, "1");

    let sleepers = pick(
        "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'",
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'",
    );
    let slow = create("TIMEOUT '30s'", pick("SELECT pg_sleep(60)", "SELECT SLEEP(60) AS a"));
    monitor.client.query(slow.trim_end_matches("WAIT")).await?;
    until("the query runs", async || returns(sleepers, "1")).await?;
    monitor.client.query("DROP COLLECTOR c").await?;
    until_in(Duration::from_secs(15), "the query is cancelled", async || returns(sessions, "0")).await?;

    monitor.collect("EVERY '1h'", "SELECT n FROM shop.t", "ok", "").await?;
    let _holder =
        database.begin(pick("BEGIN; LOCK shop.t; SELECT pg_sleep(60)", "LOCK TABLE shop.t WRITE; DO SLEEP(60)"))?;
    until("the table is locked", async || returns(sleepers, "1")).await?;
    monitor.collect("EVERY '1h'", "SELECT n FROM shop.t", "failed", "timeout").await?;
    until_in(Duration::from_secs(2), "the waiting session has ended", async || returns(sessions, "0")).await?;
    let statuses = "SELECT DISTINCT c.n, c.status, s.status AS built_in FROM cluster_c c, cluster_status s";
    assert_eq!(monitor.text(statuses).await, "1 stale up");

    database.query(match kind {
        Kind::Postgres => "CREATE ROLE ops IN ROLE pg_signal_backend; GRANT ops TO asker",
        Kind::Mysql => {
            "CREATE ROLE ops; GRANT RELOAD ON *.* TO ops; GRANT ops TO asker@localhost; \
             SET DEFAULT ROLE ops TO asker@localhost"
        }
        _ => {
            "CREATE ROLE ops; GRANT RELOAD ON *.* TO ops; GRANT ops TO asker@localhost; \
             SET DEFAULT ROLE ops FOR asker@localhost"
        }
    })?;
    ends("SELECT 1 AS a", "failed", pick("has the role pg_signal_backend", "has RELOAD")).await
}
