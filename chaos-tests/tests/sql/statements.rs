//! Tests of statement classification: only the replica that parses a statement decides whether it may be retried and
//! whether its text is hidden.

use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT, until};
use unum_chaos_tests::harness::proxy;
use unum_chaos_tests::harness::query::number;
use unum_client::config::{ConfigEntry, ConfigType, config_table};
use unum_client::rows::{self, Format};
use unum_client::{Client, Error, NodeDescription, NodeKey};

/// Publishes a node with settings but no configuration handler.
async fn silent_node(client: &Client) -> anyhow::Result<()> {
    let mut publisher = client.publisher(NodeDescription::new(NodeKey::parse("tikv", "tikv_1")?));
    let entries = [("log.level", "warn"), ("security.password", "hush")]
        .map(|(key, value)| ConfigEntry::new(key, value, ConfigType::Text));
    publisher.push_whole(vec![config_table(entries)?]).await?;
    Ok(())
}

/// How [`lossy_proxy`] treats the replica's replies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Replies {
    Pass,
    /// Replies are dropped while the connection stays open.
    Lost,
    /// The connection is broken.
    Broken,
}

/// Starts a TCP proxy that can drop replies.
async fn lossy_proxy(to: String, replies: watch::Receiver<Replies>) -> anyhow::Result<String> {
    proxy::start(to, move |requests, mut pipe| {
        tokio::spawn(requests.copy());
        let mut replies = replies.clone();
        tokio::spawn(async move {
            let mut buffer = vec![0; 64 * 1024];
            loop {
                let read = tokio::select! {
                    read = pipe.from.read(&mut buffer) => read.unwrap_or(0),
                    _ = replies.wait_for(|replies| *replies == Replies::Broken) => 0,
                };
                if read == 0 {
                    return;
                }
                if *replies.borrow() == Replies::Pass && pipe.to.write_all(&buffer[..read]).await.is_err() {
                    return;
                }
            }
        });
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn setting_a_password_warns_while_authentication_is_disabled() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?.with_timeout(WAIT_TIMEOUT);
    for (sql, expected) in [
        ("CREATE USER ann IDENTIFIED BY 'first-password'", 1),
        ("ALTER USER ann IDENTIFIED BY 'second-password'", 1),
        ("CREATE USER bob", 0),
    ] {
        let result = client.query(sql).await?;
        assert_eq!(result.warnings.len(), expected, "{sql}");
        assert!(result.warnings.iter().all(|warning| warning.starts_with("authentication is disabled")), "{sql}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_change_applies_once_even_with_a_leading_comment() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let direct = cluster.client(1)?;
    silent_node(&direct).await?;
    let changes = "SELECT count(*) AS n FROM config_changes";
    for (made, sql) in [
        "SET CONFIG tikv log.level = 'a'",
        "-- why\nSET CONFIG tikv log.level = 'b'",
        "/* why */ UPDATE cluster_config SET value = 'c' WHERE `key` = 'log.level'",
    ]
    .into_iter()
    .enumerate()
    {
        let (switch, replies) = watch::channel(Replies::Pass);
        let through = lossy_proxy(cluster.member(1).addr.clone(), replies).await?;
        // The client retries on the direct endpoint after the proxy loses the reply.
        let client =
            Client::builder([through, cluster.member(1).addr.clone()]).timeout(Duration::from_secs(60)).build()?;
        client.query("SELECT 1").await?;
        switch.send(Replies::Lost)?;
        let asked = tokio::spawn(async move { client.query(sql).await });
        let made = made as i64 + 1;
        until("the change is committed", async || number(&direct, changes).await.filter(|n| *n == made)).await?;
        switch.send(Replies::Broken)?;
        let answer = asked.await??;
        assert_eq!(answer.row_count(), 1, "{sql}");
        assert_eq!(number(&direct, changes).await, Some(made), "{sql} was applied twice");
        let change: u64 = answer.rows().next().expect("a row").get("change_id")?;
        direct.query(&format!("CANCEL CHANGE {change}")).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn unparsable_statements_are_fully_redacted() -> anyhow::Result<()> {
    let config = "[sql]\nslow_query_threshold_ms = 0\nredact_statements = 0\n[publish]\ninterval_ms = 200\n";
    let cluster = Cluster::start_with(1, config).await?;
    let client = cluster.client(1)?;
    silent_node(&client).await?;
    let own =
        "SELECT count(*) AS n FROM cluster_config WHERE node_type = 'unum' AND `key` = 'sql.slow_query_threshold_ms'";
    until("the replica has published its settings", async || number(&client, own).await.filter(|n| *n == 1)).await?;
    let hidden = [
        // Syntax errors.
        "-- why\nSET CONFIG tikv security.password 'marked-1'",
        "/* why */ UPDATE cluster_config SET value 'marked-2' WHERE `key` = 'security.password'",
        "; SET CONFIG tikv security.password = 'marked-3' MAYBE",
        "SELECT 1 FROM (SELECT 'marked-4'",
        "SET PASSWORD = 'marked-5'",
        "CREATE USER x IDENTIFIED BY 'marked-6' MAYBE",
        "SELECT 'marked-7",
        // These parse, but are rejected with their values in the error.
        "SET CONFIG nobody security.password = 'marked-8'",
        "/* marked-9 */ SET CONFIG tikv security.passwort = marked_9 -- marked-9",
    ];
    for sql in hidden {
        client.query(sql).await.expect_err(sql);
    }
    // These succeed.
    client.query("/* marked-a */ SET CONFIG tikv security.password = 12marked_b -- marked-a").await?;
    client.query("CREATE USER x IDENTIFIED BY 'marked-c'").await?;
    // Raise the threshold, so that polling does not evict the rows under test.
    client.query("SET CONFIG unum sql.slow_query_threshold_ms = 100000 WAIT 30s").await?;
    let slow = "SELECT count(*) AS n FROM slow_query WHERE NOT succ";
    until("the statements are in the slow query log", async || {
        number(&client, slow).await.filter(|n| *n == hidden.len() as i64)
    })
    .await?;
    // The successful statement is shown redacted. It ran last, so it may be published later.
    let shown = "SELECT count(*) AS n FROM slow_query WHERE query LIKE 'SET CONFIG tikv security.password = %'";
    until("the completed statement is also listed", async || number(&client, shown).await.filter(|n| *n == 1)).await?;
    for table in
        ["slow_query", "statements_summary", "processlist", "config_changes", "config_change_nodes", "config_history"]
    {
        let result = client.query(&format!("SELECT * FROM {table}")).await?;
        let shown = format!("{:?}", result.batches());
        assert!(!shown.contains("marked"), "{table}: {shown}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_drop_table_applies_only_once() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let direct = cluster.client(1)?;
    let mut publisher = direct.publisher(NodeDescription::new(NodeKey::parse("tikv", "tikv_1")?));
    let table = |text: &str| rows::parse("metrics", text, Format::Csv, None).map(unum_client::Table::snapshot);
    publisher.push_whole(vec![table("a\n1\n2\n")?]).await?;
    let count = "SELECT count(*) AS n FROM cluster_metrics";
    let (switch, replies) = watch::channel(Replies::Pass);
    let through = lossy_proxy(cluster.member(1).addr.clone(), replies).await?;
    let client = Client::builder([through, cluster.member(1).addr.clone()]).timeout(Duration::from_secs(60)).build()?;
    client.query("SELECT 1").await?;
    switch.send(Replies::Lost)?;
    let asked = tokio::spawn(async move { client.query("DROP TABLE cluster_metrics").await });
    let listed = "SELECT count(*) AS n FROM information_schema.tables WHERE table_name = 'cluster_metrics'";
    until("the table is gone", async || number(&direct, listed).await.filter(|n| *n == 0)).await?;
    // Recreate the table with another column type, then trigger the retry.
    publisher.push_whole(vec![table("a\nx\n")?]).await?;
    switch.send(Replies::Broken)?;
    assert_eq!(asked.await??.row_count(), 0);
    assert_eq!(number(&direct, count).await, Some(1), "the table was dropped twice");
    let refused = direct.query("DROP TABLE cluster_nothing").await.expect_err("the node does not exist").to_string();
    assert!(refused.contains("unknown table cluster_nothing; see SHOW TABLES"), "{refused}");
    direct.query("DROP TABLE IF EXISTS cluster_nothing").await?;
    direct.query("DROP TABLE `cluster_METRICS`").await?;
    let error = direct.query(count).await.expect_err("the table was dropped").to_string();
    assert!(error.contains("unknown table unum.cluster_metrics"), "{error}");
    // Restart to verify the persisted state against the state hash.
    cluster.stop(1)?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    assert_eq!(number(&direct, listed).await, Some(0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_change_is_not_retried() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let direct = cluster.client(1)?;
    silent_node(&direct).await?;
    // List the replica twice, so that an immediate retry would be possible.
    let addr = cluster.member(1).addr.clone();
    let client = Client::builder([addr.clone(), addr]).timeout(Duration::from_secs(60)).build()?;
    let asked = tokio::spawn(async move { client.query("SET CONFIG tikv log.level = 'info' WAIT 1h").await });
    let made = "SELECT count(*) AS n FROM config_changes";
    until("the change is committed", async || number(&direct, made).await.filter(|n| *n == 1)).await?;
    let running = "SELECT id FROM information_schema.processlist WHERE info LIKE 'SET CONFIG%'";
    let result = direct.query(running).await?;
    let id: u64 = result.rows().next().expect("the statement waits for its node").get("id")?;
    direct.query(&format!("KILL {id}")).await?;
    let error = tokio::time::timeout(WAIT_TIMEOUT, asked).await??.unwrap_err();
    assert!(matches!(&error, Error::OutcomeUnknown { last, .. } if last.contains("was killed")), "{error}");
    until("no statement is running", async || Some(direct.query(running).await.ok()?.row_count()).filter(|n| *n == 0))
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_clause_extends_the_statement_timeout() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    silent_node(&client).await?;
    // No agent responds, so the statement waits longer than its normal timeout.
    let hasty = client.clone().with_timeout(Duration::from_secs(2));
    let asked = Instant::now();
    let error = hasty.query("SET CONFIG tikv log.level = 'info' WAIT 4s").await.unwrap_err().to_string();
    assert!(asked.elapsed() >= Duration::from_secs(4), "{:?}", asked.elapsed());
    assert!(error.starts_with("WAIT expired, but the change continues"), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_warn_of_what_they_leave_in_place() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?.with_timeout(WAIT_TIMEOUT);
    until("the replica accepts a setting", async || {
        client.query("SET CONFIG unum sql.queries_max = 300 WAIT 20s").await.ok()
    })
    .await?;
    for (sql, expected) in [
        ("RESET CONFIG unum sql.queries_max", Some("ROLLBACK CHANGE")),
        ("CREATE USER IF NOT EXISTS ann IDENTIFIED BY 'first-password'", None),
        ("CREATE USER IF NOT EXISTS ann IDENTIFIED BY 'second-password'", Some("keeps its password")),
        ("GRANT NODE_ADMIN, USER_ADMIN TO ann", None),
        ("REVOKE USER_ADMIN FROM ann", None),
        ("GRANT admin TO ann", None),
        ("REVOKE NODE_ADMIN FROM ann", Some("ann still has NODE_ADMIN")),
        ("REVOKE TOKENS", Some("keep their access")),
    ] {
        let result = client.query(sql).await?;
        let warning = result.warnings.iter().find(|warning| !warning.starts_with("authentication is disabled"));
        match expected {
            Some(text) => assert!(warning.is_some_and(|warning| warning.contains(text)), "{sql}: {warning:?}"),
            None => assert_eq!(warning, None, "{sql}"),
        }
    }
    Ok(())
}
