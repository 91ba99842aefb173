//! Collectors behind Debian's PgBouncer, which exits if a client hangs up on its own cancel request.

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::databases::Kind;
use unum_chaos_tests::harness::host::sh;

use super::{OPT_IN, server};
use crate::databases::{Monitor, node, pgbouncer};

/// More rows than `rows_max`, from a query that keeps running.
const TOO_MANY_ROWS: &str = "SELECT n, repeat('x', 100) AS filler, pg_sleep((n > 1000)::int * 60)::text AS pause \
    FROM generate_series(1, 2000) n";

async fn cancel_collectors(ssl_mode: &str, count: usize) -> Result<()> {
    if pgbouncer::is_missing() {
        return Ok(());
    }
    let Some(database) = server(Kind::Postgres, &[]).await? else { return Ok(()) };
    let [key, certificate] = ["key", "crt"].map(|name| database.path(name));
    let request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout".split(' ');
    sh("openssl", &request.chain([key.as_str(), "-out", &certificate]).collect::<Vec<_>>())?;
    sh("chmod", &["644", &key])?;
    let tls = format!(
        "client_tls_sslmode = allow\nclient_tls_ca_file = {certificate}\nclient_tls_key_file = {key}\n\
         client_tls_cert_file = {certificate}"
    );
    let (mut pooler, port) = pgbouncer::start(&database, &["postgres".into()], &["postgres", "asker"], &tls).await?;
    let url = format!("postgres://postgres@127.0.0.1:{port}/postgres?sslmode={ssl_mode}");
    let mut monitor =
        Monitor::start(&node("n", &url, &format!("tables = ['status']\nrows_max = 10\n{OPT_IN}"))).await?;
    monitor.expect("SELECT capabilities FROM cluster_sources", "collectors").await;
    for run in 0..count {
        let outcome = match run % 2 {
            0 => {
                monitor
                    .collect("TIMEOUT '100ms'", &format!("SELECT {run} AS n, pg_sleep(60)"), "failed", "finish")
                    .await
            }
            _ => monitor.collect("TIMEOUT '100ms'", TOO_MANY_ROWS, "failed", "").await,
        };
        ensure!(pooler.ended()?.is_none(), "PgBouncer has exited in run {run}: {}", pooler.log());
        outcome?;
    }
    let cancelled = std::fs::read_to_string(database.path("log"))?.matches("due to user request").count();
    ensure!(2 * cancelled >= count, "only {cancelled} requests have reached the server");
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn pgbouncer_survives_100_cancelled_collectors() -> Result<()> {
    cancel_collectors("disable", 100).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn pgbouncer_survives_cancelled_collectors_over_tls() -> Result<()> {
    cancel_collectors("prefer", 30).await
}
