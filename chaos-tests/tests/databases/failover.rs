//! Failovers behind one address. Expected increases are the numbers of statements that the test ran through it.

use std::net::Ipv4Addr;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use unum_chaos_tests::harness::cluster::WAIT_TIMEOUT;
use unum_chaos_tests::harness::databases::{Database, Kind};

use super::{Monitor, mysql, node, postgres};

/// Selects the statement that [`execute`] runs.
const IS_COUNTED: &str = "(UPPER(digest_text) LIKE '%BIT_LENGTH%' OR digest_text = 'BITCOUNT')";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_redis_failover_behind_a_proxy_invents_no_load() -> anyhow::Result<()> {
    fail_over(Kind::Redis).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_failover_invents_no_load_on_any_sql_server() -> anyhow::Result<()> {
    for kind in [Kind::Postgres, Kind::Mysql, Kind::Mariadb] {
        fail_over(kind).await.map_err(|error| error.context(format!("{kind:?}")))?;
    }
    Ok(())
}

/// Starts a TCP forwarder to the port in `target`, and returns its own port. A new target ends all connections.
async fn forward(target: watch::Receiver<u16>) -> anyhow::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut target = target.clone();
            let port = *target.borrow_and_update();
            tokio::spawn(async move {
                let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.expect("the server is running");
                client.set_nodelay(true).and(server.set_nodelay(true)).expect("the sockets are open");
                tokio::select! {
                    _ = tokio::io::copy_bidirectional(&mut client, &mut server) => {}
                    _ = target.changed() => {}
                }
            });
        }
    });
    Ok(port)
}

/// Two servers with the documented monitoring account, and the URL of the first.
async fn servers(kind: Kind) -> anyhow::Result<Option<(Database, Database, String)>> {
    match kind {
        Kind::Redis => {
            let Some(first) = Database::start_current(kind, &[]).await? else { return Ok(None) };
            let Some(second) = Database::start_current(kind, &[]).await? else { return Ok(None) };
            for server in [&first, &second] {
                server.query("ACL SETUSER unum on >hush +info +client|list +slowlog|get +config|get")?;
            }
            let url = format!("redis://unum:hush@127.0.0.1:{}", first.port);
            Ok(Some((first, second, url)))
        }
        Kind::Postgres => {
            let Some((first, url)) = postgres::start(&[]).await? else { return Ok(None) };
            let copy = first.replica().await?;
            copy.query("SELECT pg_promote()")?;
            Ok(Some((first, copy, url)))
        }
        Kind::Mysql | Kind::Mariadb => {
            let Some((first, url)) = mysql::start(kind, &[]).await? else { return Ok(None) };
            Ok(mysql::start(kind, &[]).await?.map(|(second, _)| (first, second, url)))
        }
    }
}

fn execute(kind: Kind, server: &Database, times: usize) -> anyhow::Result<()> {
    let statements = match kind {
        Kind::Redis => format!("-r {times} BITCOUNT key"),
        _ => "SELECT BIT_LENGTH('a');".repeat(times),
    };
    server.query(&statements).map(drop)
}

/// Takes a sample once the agent has published this total, and waits for a later reading.
async fn sample_at(monitor: &mut Monitor, executions: &str) -> anyhow::Result<()> {
    monitor.expect(&format!("SELECT exec_count FROM cluster_statements_summary WHERE {IS_COUNTED}"), executions).await;
    monitor.client.query("CREATE SAMPLE").await?;
    let is_read_again = "SELECT COUNT(*) > 0 FROM cluster_statements_summary \
        WHERE collected_at > (SELECT MAX(sampled_at) FROM information_schema.history_samples)";
    monitor.expect(is_read_again, "1").await;
    Ok(())
}

async fn fail_over(kind: Kind) -> anyhow::Result<()> {
    let Some((first, second, url)) = servers(kind).await? else { return Ok(()) };
    execute(kind, &first, 10)?;
    execute(kind, &second, 200)?;
    for _ in 0..3 {
        second.query("NO_SUCH_COMMAND").expect_err("the server refuses it");
    }
    let (target, receiver) = watch::channel(first.port);
    let url = url.replace(&format!(":{}", first.port), &format!(":{}", forward(receiver).await?));
    let nodes = node("n", &url, "local = false").replace("'1s'", "'300ms'");
    let mut monitor = Monitor::start(&nodes).await?;
    sample_at(&mut monitor, "10").await?;
    execute(kind, &first, 5)?;
    sample_at(&mut monitor, "15").await?;

    target.send(second.port)?;
    sample_at(&mut monitor, "200").await?;
    // The interval after the switch is unknown too if its first reading is older than that of `status`.
    monitor.client.query("CREATE SAMPLE").await?;
    execute(kind, &second, 7)?;
    sample_at(&mut monitor, "207").await?;
    monitor.expect("SELECT kind FROM cluster_database_events WHERE kind <> 'outage'", "server_change").await;

    // No agent sees the switch back.
    monitor.agent.take().expect("the agent is running").terminate(WAIT_TIMEOUT)?;
    execute(kind, &first, 500)?;
    target.send(first.port)?;
    monitor.restart(&nodes)?;
    sample_at(&mut monitor, "515").await?;

    let all = |function: &str, table: &str| format!("{function}('{table}', NOW() - INTERVAL 1 HOUR, NOW(6))");
    for function in ["deltas", "totals"] {
        let from = all(function, "statements_summary");
        let sql = format!(
            "SELECT SUM(exec_count) AS n, SUM(IF(is_lower_bound, 1, 0)) > 0 AS is_marked FROM {from} WHERE {IS_COUNTED}"
        );
        monitor.expect(&sql, "12 1").await;
    }
    // PostgreSQL's errors come from its log, which is not read through a proxy.
    if kind != Kind::Postgres {
        monitor
            .expect(&format!("SELECT COALESCE(SUM(error_count), 0) FROM {}", all("deltas", "database_errors")), "0")
            .await;
    }
    monitor.finish()
}
