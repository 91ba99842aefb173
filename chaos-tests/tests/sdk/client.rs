//! The SDK's error codes, unknown outcomes and example programs.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, run, until};
use unum_client::{Error, ErrorCode};

#[tokio::test(flavor = "multi_thread")]
async fn sdk_errors_carry_error_codes() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[sql]\nresult_rows_max = 100").await?;
    let client = cluster.client(1)?;
    for (sql, code) in [
        ("SELEC 1", ErrorCode::Syntax),
        ("SELECT (1", ErrorCode::Syntax),
        ("SELECT * FROM nowhere.nodes", ErrorCode::UnknownDatabase),
        ("SELECT * FROM nothing", ErrorCode::UnknownTable),
        ("SELECT nothing FROM nodes", ErrorCode::UnknownColumn),
        ("SELECT nothing()", ErrorCode::UnknownFunction),
        ("SELECT * FROM information_schema.columns", ErrorCode::LimitExceeded),
        (&format!("SELECT '{}'", "x".repeat(2 << 20)), ErrorCode::LimitExceeded),
    ] {
        let failure = client.query(sql).await.unwrap_err();
        assert_eq!(failure.code(), code, "{failure}");
        assert!(matches!(failure, Error::Statement(_)), "{failure:?}");
    }
    let failure = client.query_with("SELECT LENGTH(?)", ["x".repeat(1_100_000).into()]).await.unwrap_err();
    assert!(failure.code() == ErrorCode::LimitExceeded && failure.to_string().contains("1048576"), "{failure}");

    let kill = until("the query is killed", async || {
        let running =
            client.query("SELECT id FROM information_schema.processlist WHERE info = 'SELECT SLEEP(60)'").await.ok()?;
        let id: u64 = running.rows().next()?.get("id").ok()?;
        client.query(&format!("KILL QUERY {id}")).await.ok()
    });
    let (slept, killed) = tokio::join!(client.query("SELECT SLEEP(60)"), kill);
    killed?;
    assert_eq!(slept.unwrap_err().code(), ErrorCode::Killed);

    client.query("SET max_execution_time = 50").await?;
    assert_eq!(client.query("SELECT SLEEP(60)").await.unwrap_err().code(), ErrorCode::Timeout);
    Ok(())
}

/// The arguments for `env` that run an example against the cluster.
fn example(cluster: &Cluster, name: &str) -> anyhow::Result<[String; 2]> {
    Ok([
        format!("UNUM_ENDPOINTS={}", cluster.endpoints().join(",")),
        binary(&format!("examples/{name}"))?.display().to_string(),
    ])
}

fn output(cluster: &Cluster, name: &str, variables: &[&str]) -> anyhow::Result<String> {
    let [endpoints, program] = example(cluster, name)?;
    let finished = run(Path::new("env"), &[variables, &[&endpoints, &program]].concat(), "")?;
    assert_eq!(finished.code, Some(0), "{name}: {}", finished.stderr);
    Ok(finished.stdout)
}

#[tokio::test(flavor = "multi_thread")]
async fn examples_run() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.make_leader(3).await?;
    assert_eq!(output(&cluster, "parameters", &[])?, "no node has pushed a backlog yet\n");
    assert_eq!(output(&cluster, "publish_and_query", &[])?, "tikv_1 Some(0.25)\n");
    assert_eq!(output(&cluster, "parameters", &[])?, "tikv_1 has a backlog\n");

    let (client, log) = (cluster.client(3)?, tempfile::NamedTempFile::new()?);
    let _handler = Process::spawn(Path::new("env"), &example(&cluster, "config_handler")?, log.path())?;
    until("the setting is published", async || client.query("SET CONFIG web log.level = 'debug' WAIT 30s").await.ok())
        .await?;
    let level = client.query("SELECT value FROM cluster_config WHERE node_id = 'web_1'").await?;
    assert_eq!(level.rows().next().context("no row")?.get::<String>("value")?, "debug");

    cluster.kill(1)?;
    assert!(output(&cluster, "failover", &[])?.starts_with("linearizable read"));
    cluster.kill(2)?;
    assert!(output(&cluster, "failover", &[])?.starts_with("stale read from replica 3"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_example_authenticates() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    cluster.client(1)?.query("CREATE USER analyst IDENTIFIED BY 'correct horse battery'").await?;
    let certs = format!("UNUM_CERTS={}", authority.issue("user/root")?.display());
    assert!(output(&cluster, "tls", &[&certs])?.starts_with("authenticated as root"));
    let password = [&certs, "UNUM_USER=analyst", "UNUM_PASSWORD=correct horse battery"];
    assert!(output(&cluster, "tls", &password)?.starts_with("authenticated as analyst"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn push_outcome_stays_unknown_until_the_cluster_is_reachable_again() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let mut publisher = publisher(&cluster.client(1)?.with_timeout(Duration::from_secs(1)), "a");
    until("the first push succeeds", async || publisher.push(counter(1)).await.ok()).await?;
    cluster.signal(1, "STOP")?;
    let pushed = publisher.push(counter(2)).await;
    assert!(matches!(pushed, Err(Error::OutcomeUnknown { .. })), "{pushed:?}");
    cluster.kill(1)?;
    for _ in 0..2 {
        let settled = publisher.settle().await;
        assert!(matches!(settled, Err(Error::OutcomeUnknown { .. })), "{settled:?}");
    }
    cluster.spawn(1)?;
    assert!(until("the push is settled", async || publisher.settle().await.ok()).await?.is_some());
    Ok(())
}
