//! Tests of node liveness, removal and name leases, and of session consistency.

use std::time::Duration;

use unum_chaos_tests::counter::{counter, no_quorum_error, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, run, until};
use unum_client::collect::HostTables;
use unum_client::rows::{self, Format};
use unum_client::{Client, Consistency, DataType, Error, NodeDescription, NodeKey, Program, Table};

async fn status(client: &Client, id: &str) -> Option<String> {
    let result = client.query(&format!("SELECT status FROM last_known.nodes WHERE id = '{id}'")).await.ok()?;
    result.rows().next()?.get("status").ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn down_node_keeps_its_rows_and_status_across_failover() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    let mut node = NodeDescription::new(NodeKey::parse("test", "silent")?);
    node.ttl_ms = 600;
    let mut silent = client.publisher(node);
    silent.push(counter(7)).await?;
    assert_eq!(status(&client, "silent").await.as_deref(), Some("up"));
    until("the node is stale", async || status(&client, "silent").await.filter(|status| status == "stale")).await?;
    until("the node is down", async || status(&client, "silent").await.filter(|status| status == "down")).await?;

    // The rows remain, marked as down, and the result's node counts reflect that.
    let result = client.query("SELECT value, status FROM cluster_counter").await?;
    let row = result.rows().next().expect("the row is retained");
    assert_eq!((row.get::<i64>("value")?, row.get::<String>("status")?), (7, "down".into()));
    assert_eq!((result.nodes_up, result.nodes_total), (0, 1));

    // The status is replicated, so it survives a failover.
    cluster.kill(cluster.leader(1).await?)?;
    assert_eq!(status(&client, "silent").await.as_deref(), Some("down"));
    silent.push(counter(8)).await?;
    assert_eq!(status(&client, "silent").await.as_deref(), Some("up"));
    Ok(())
}

/// Unchanged pushes write only occasional heartbeat entries to the log, and the rows stay visible.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn unchanged_pushes_keep_rows_fresh_with_few_log_entries() -> anyhow::Result<()> {
    const PUSHES: u32 = 200;
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?.with_timeout(WAIT_TIMEOUT);
    let mut publisher = publisher(&client, "a");
    publisher.push(counter(7)).await?;
    let heard_of = async || -> Result<String, Error> {
        let rows = client.query("SELECT received_at FROM cluster_counter WHERE node_id = 'a' AND value = 7").await?;
        rows.rows().next().ok_or_else(|| Error::Protocol("the row is missing".to_owned()))?.get("received_at")
    };
    let first = heard_of().await?;
    for _ in 0..PUSHES {
        publisher.push(counter(7)).await?;
    }
    let repeated = (1..=3).filter_map(|id| cluster.metric(id, "unum_pushes_repeated_total")).sum::<f64>();
    assert!(repeated > f64::from(PUSHES / 2), "{repeated} of {PUSHES} pushes had no entry of their own");

    // Kill the leader that received the heartbeats.
    cluster.kill(cluster.leader(1).await?)?;
    publisher.push(counter(7)).await?;
    until("the row shows the heartbeat", async || heard_of().await.ok().filter(|at| *at > first)).await?;

    // An unchanged push recreates a dropped table.
    client.query("DROP TABLE cluster_counter").await?;
    publisher.push(counter(7)).await?;
    assert_eq!(read_counter(&client, "a").await?, 7);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn removed_node_needs_a_new_epoch_to_push_again() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    let mut first = publisher(&client, "a");
    first.push(counter(7)).await?;
    let endpoints = cluster.endpoints().join(",");
    let removed = run(&binary("unum")?, &["node", "remove", "test/a", "--endpoints", &endpoints], "")?;
    assert_eq!(removed.code, Some(0), "{removed:?}");
    assert_eq!(client.query("SELECT * FROM cluster_counter").await?.row_count(), 0);
    assert_eq!(status(&client, "a").await.as_deref(), Some("removed"));

    let refused = first.push(counter(8)).await.unwrap_err();
    assert!(matches!(refused, Error::Refused(_)), "{refused}");
    assert!(refused.to_string().contains("node test/a was removed"), "{refused}");

    // The removal survives a restart of all replicas.
    for id in 1..=3 {
        assert_eq!(cluster.stop(id)?, Some(0));
    }
    for id in 1..=3 {
        cluster.spawn(id)?;
    }
    for id in 1..=3 {
        cluster.wait_until_answers(id).await?;
    }
    let refused = first.push(counter(9)).await.unwrap_err();
    assert!(matches!(refused, Error::Refused(_)), "{refused}");
    assert_eq!(client.query("SELECT * FROM cluster_counter").await?.row_count(), 0);
    publisher(&client, "a").push(counter(10)).await?;
    assert_eq!(read_counter(&client, "a").await?, 10);
    assert_eq!(status(&client, "a").await.as_deref(), Some("up"));
    Ok(())
}

/// Agents of node tikv/one, each with its own log and state.
struct Agents<'a>(&'a Cluster);

impl Agents<'_> {
    /// Starts an agent whose TTL outlasts the test.
    fn start(&self, ip: &str, name: &str, more: &[&str]) -> anyhow::Result<Process> {
        let args = ["agent", "--node-type", "tikv", "--id", "one", "--interval", "50ms", "--ttl", "1h", "--ip", ip];
        let addr = self.0.member(1).addr.as_str();
        let args = args.into_iter().chain(["--endpoints", addr]).chain(more.iter().copied());
        let args: Vec<_> = args.map(str::to_owned).collect();
        Process::spawn(&binary("unum")?, &args, &self.0.dir().join(name))
    }

    /// The address and the epoch of the last push.
    async fn pushed(&self) -> anyhow::Result<(String, u64)> {
        let client = self.0.client(1)?;
        let result = client.query("SELECT ip, epoch FROM nodes WHERE id = 'one'").await?;
        let row = result.rows().next().ok_or_else(|| anyhow::anyhow!("no push yet"))?;
        Ok((row.get("ip")?, row.get("epoch")?))
    }

    async fn until_pushes(&self, ip: &str, above: u64) -> anyhow::Result<u64> {
        let is_it = async || self.pushed().await.ok().filter(|(of, epoch)| of == ip && *epoch > above);
        until("that agent pushes", is_it).await.map(|(_, epoch)| epoch)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn first_agent_keeps_the_lease_until_takeover_or_release() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let (agents, client) = (Agents(&cluster), cluster.client(1)?);
    let mut older = agents.start("10.0.0.1", "older", &[])?;
    let first = agents.until_pushes("10.0.0.1", 0).await?;
    let mut newer = agents.start("10.0.0.2", "newer", &[])?;

    // `publishers` shows the lease holder and its rival.
    let rival = async || -> Option<(String, String, i64)> {
        let sql = "SELECT ip, rival_ip, rival_since >= since AS later FROM publishers WHERE node_id = 'one' AND rival_ip > ''";
        let result = client.query(sql).await.ok()?;
        let row = result.rows().next()?;
        Some((row.get("ip").ok()?, row.get("rival_ip").ok()?, row.get("later").ok()?))
    };
    assert_eq!(until("both publishers are listed", rival).await?, ("10.0.0.1".into(), "10.0.0.2".into(), 1));
    let told = client.query("SELECT problem, message FROM cluster_agents WHERE node_id = 'one'").await?;
    let row = told.rows().next().expect("a row");
    assert_eq!(row.get::<String>("problem")?, "two publishers");
    assert!(row.get::<String>("message")?.contains("ip 10.0.0.1"), "{told:?}");
    let log =
        until("agent waits", async || Some(newer.log()).filter(|log| log.contains("holds the node's lease; waiting")))
            .await?;
    assert!(log.contains("--take-over") && log.contains("unum node remove tikv/one"), "{log}");
    assert!(older.ended()?.is_none() && newer.ended()?.is_none(), "both agents must keep running");
    assert_eq!(agents.pushed().await?, ("10.0.0.1".into(), first), "the older agent holds the lease");

    // A third agent takes over. The first exits and names the new holder.
    let third = agents.start("10.0.0.3", "third", &["--take-over"])?;
    let second = agents.until_pushes("10.0.0.3", first).await?;
    let (code, log) = until("the older agent exits", async || older.ended().ok().flatten()).await?;
    assert_eq!(code, Some(1));
    assert!(log.contains("node tikv/one is held by epoch") && log.contains("ip 10.0.0.3"), "{log}");

    // A stopping agent releases the lease, so the waiting one need not wait for the TTL.
    assert_eq!(third.terminate(WAIT_TIMEOUT)?, Some(0));
    let third = agents.until_pushes("10.0.0.2", second).await?;

    // Removing the node also frees the lease, and its agent exits.
    let removed = run(&binary("unum")?, &["node", "remove", "tikv/one", "--endpoints", &cluster.member(1).addr], "")?;
    assert_eq!(removed.code, Some(0), "{removed:?}");
    let (code, log) = until("the agent exits", async || newer.ended().ok().flatten()).await?;
    assert_eq!(code, Some(1));
    assert!(log.contains("node tikv/one was removed"), "{log}");
    let again = agents.start("10.0.0.4", "again", &[])?;
    agents.until_pushes("10.0.0.4", third).await?;
    assert_eq!(again.terminate(WAIT_TIMEOUT)?, Some(0));
    Ok(())
}

/// The TTL is an hour, so the lease cannot have expired.
#[tokio::test(flavor = "multi_thread")]
async fn killed_agent_regains_its_lease_on_restart() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let agents = Agents(&cluster);
    let mut epoch = 0;
    for _ in 0..3 {
        let agent = agents.start("10.0.0.1", "agent", &[])?;
        epoch = agents.until_pushes("10.0.0.1", epoch).await?;
        agent.kill()?;
    }
    let agent = agents.start("10.0.0.1", "agent", &[])?;
    agents.until_pushes("10.0.0.1", epoch).await?;
    // A second agent cannot use the same state directory.
    let mut copy = agents.start("10.0.0.2", "agent", &[])?;
    let (code, log) = until("the copy is refused", async || copy.ended().ok().flatten()).await?;
    assert_eq!(code, Some(1));
    assert!(log.contains("locked by another process"), "{log}");
    assert_eq!(agent.terminate(WAIT_TIMEOUT)?, Some(0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn session_reads_are_monotonic_and_stale_reads_need_no_quorum() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.leader(1).await?;
    let follower = 1 + leader % 3;
    let other = 1 + follower % 3;

    // Read-your-writes and monotonic reads hold at every consistency level and replica.
    let client = cluster.client_of_all()?.with_consistency(Consistency::Stale);
    let mut pushing = publisher(&client, "a");
    for value in 1..=20 {
        let acked = pushing.push(counter(value)).await?;
        let result = client.query("SELECT value FROM cluster_counter").await?;
        assert!(result.revision >= acked.revision);
        assert_eq!(result.rows().next().expect("a row").get::<i64>("value")?, value);
    }
    let seen = client.query("SELECT 1").await?.revision;
    assert!(client.clone().query("SELECT 1").await?.revision >= seen, "cloned clients share a session");

    // Without a quorum, stale reads succeed. Bounded reads succeed while the last confirmation is recent enough.
    let at_follower = cluster.client(follower)?;
    read_counter(&at_follower, "a").await?;
    cluster.kill(leader)?;
    cluster.kill(other)?;
    let stale = cluster.client(follower)?.with_consistency(Consistency::Stale);
    assert_eq!(read_counter(&stale, "a").await?, 20);
    let bounded = |staleness| anyhow::Ok(cluster.client(follower)?.with_consistency(Consistency::Bounded(staleness)));
    assert_eq!(read_counter(&bounded(Duration::from_secs(3_600))?, "a").await?, 20);
    let too_fresh = bounded(Duration::from_millis(1))?.with_timeout(Duration::from_millis(800));
    no_quorum_error(&too_fresh, "SELECT value FROM cluster_counter").await?;

    // A read is never older than the revision that its session has seen.
    let ahead = client;
    let revision = cluster.client(follower)?.with_consistency(Consistency::Stale).query("SELECT 1").await?.revision;
    assert!(revision >= seen);
    assert_eq!(read_counter(&ahead, "a").await?, 20);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_consistency_is_refused_with_the_value_and_the_remedy() -> anyhow::Result<()> {
    for value in ["fresh", "bounded", "bounded:5", "bounded:x"] {
        let finished = run(&binary("unum")?, &["sql", "--consistency", value, "-e", "SELECT 1"], "")?;
        assert_eq!(finished.code, Some(2), "{finished:?}");
        assert!(finished.stderr.contains(&format!("the consistency \"{value}\" is unknown")), "{finished:?}");
    }
    Ok(())
}

/// Built-in tables have fixed schemas, regardless of which publisher pushes first.
#[tokio::test(flavor = "multi_thread")]
async fn custom_push_cannot_break_a_builtin_table_schema() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let endpoint = cluster.member(1).addr.clone();
    let client = cluster.client(1)?;
    let push = |id: &str, table: &str, rows: &str| {
        let args = ["push", "--node-type", "db", "--id", id, "--table", table, "--file", "-", "--format", "csv"];
        run(&binary("unum")?, &[&args[..], &["--endpoints", &endpoint]].concat(), rows)
    };
    // Before any agent has pushed, push a subset of the columns with a narrower type.
    let pushed = push("first", "load", "name,value\nload1,1.5\n")?;
    assert_eq!(pushed.code, Some(0), "{pushed:?}");
    let refused = push("second", "load", "name,speed\nload1,1.5\n")?;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(refused.stderr.contains("load has no column speed; use its columns (device_type"), "{refused:?}");

    // Only the rejected table is omitted from the push, and the problem is reported.
    let wrong = Table::new("load", &[("speed", DataType::Int64, "")])?.row([1i64.into()]).snapshot();
    let mut agent = client.publisher(NodeDescription::new(NodeKey::parse("db", "agent")?));
    let ack = agent.push([vec![wrong.clone()], counter(7)].concat()).await?;
    assert_eq!(ack.refused.iter().map(|refused| refused.table.as_str()).collect::<Vec<_>>(), ["load"]);
    let told = client.query("SELECT node_id, table_name, message FROM cluster_agents").await?;
    let row = told.rows().next().expect("a row");
    assert_eq!((row.get::<String>("node_id")?, row.get::<String>("table_name")?), ("agent".into(), "load".into()));
    assert!(row.get::<String>("message")?.contains("load has no column speed"), "{told:?}");
    assert!(matches!(agent.push_whole([vec![wrong], counter(8)].concat()).await, Err(Error::Refused(_))));
    assert_eq!(read_counter(&client, "agent").await?, 7);

    // The real host tables are still accepted.
    let mut tables = HostTables::new(&Program::at(binary("unum")?), 0);
    let tables = tables.collect(agent.node()).await?.tables;
    assert_eq!(agent.push(tables).await?.refused, []);
    let values = client.query("SELECT value FROM cluster_load WHERE name = 'load1' AND value + 0 >= 0").await?;
    assert_eq!(values.row_count(), 2);
    assert_eq!(
        client.query("SELECT * FROM cluster_agents").await?.row_count(),
        0,
        "a resolved problem is no longer listed"
    );
    Ok(())
}

/// The first push does not fix the column types.
#[tokio::test(flavor = "multi_thread")]
async fn column_types_widen_with_later_pushes() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut publisher = client.publisher(NodeDescription::new(NodeKey::parse("db", "1")?));
    let mut other = client.publisher(NodeDescription::new(NodeKey::parse("db", "2")?));
    let table = |text: &str| rows::parse("metrics", text, Format::Csv, None).map(unum_client::Table::snapshot);
    other.push_whole(vec![table("a,b,c\n1,true,\n")?]).await?;
    publisher.push_whole(vec![table("a,b,c\n")?]).await?;
    publisher.push_whole(vec![table("a,b,c\n1.5,2,3\n")?]).await?;
    let types =
        "SELECT GROUP_CONCAT(data_type ORDER BY column_name) AS types FROM columns WHERE table_name = 'metrics'";
    let shown = |result: unum_client::QueryResult| -> anyhow::Result<String> {
        Ok(result.rows().next().expect("a row").get::<String>("types")?)
    };
    assert_eq!(shown(client.query(types).await?)?, "DOUBLE,BIGINT,BIGINT");
    let sum = "SELECT CONCAT(SUM(a), ' ', SUM(b), ' ', SUM(c)) AS types FROM cluster_metrics";
    assert_eq!(shown(client.query(sum).await?)?, "2.5 3 3");
    publisher.push_whole(vec![table("a,b,c\nx,9007199254740993,2024-03-01 12:00:00\n")?]).await?;
    assert_eq!(shown(client.query(types).await?)?, "TEXT,BIGINT,TEXT");
    let all = "SELECT GROUP_CONCAT(CONCAT(a, ' ', b) ORDER BY node_id) AS types FROM cluster_metrics";
    assert_eq!(shown(client.query(all).await?)?, "x 9007199254740993,1 1");
    let refused = client.query("ALTER TABLE cluster_metrics MODIFY a BIGINT").await.unwrap_err().to_string();
    assert!(
        refused.contains("Text(\"x\") of node db/1 in cluster_metrics.a cannot be converted to BIGINT"),
        "{refused}"
    );
    // Keep a string in `c`. Otherwise, the leader would narrow the column's type again within a second.
    publisher.push_whole(vec![table("a,b,c\n7,8,text\n")?]).await?;
    client.query("ALTER TABLE cluster_metrics MODIFY a BIGINT").await?;
    client.query("ALTER TABLE cluster_metrics DROP COLUMN b").await?;
    assert_eq!(shown(client.query(types).await?)?, "BIGINT,TEXT");
    // Restart to verify the persisted state against the state hash.
    cluster.stop(1)?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    assert_eq!(shown(client.query(types).await?)?, "BIGINT,TEXT");
    assert_eq!(shown(client.query("SELECT SUM(a) AS types FROM cluster_metrics").await?)?, "8");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_down_nodes_are_reaped_and_return_on_push() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut gone = NodeDescription::new(NodeKey::parse("tikv", "gone")?);
    gone.ttl_ms = 600;
    let mut gone = client.publisher(gone);
    gone.push(Vec::new()).await?;
    client.publisher(NodeDescription::new(NodeKey::parse("tikv", "here")?)).push(Vec::new()).await?;
    let nodes = async |status: &str| -> Option<Vec<String>> {
        let sql = format!("SELECT id FROM nodes WHERE node_type = 'tikv' AND status = '{status}' ORDER BY id");
        client.query(&sql).await.ok()?.rows().map(|row| row.get("id").ok()).collect()
    };
    let until_down = async || {
        until("the node is down", async || nodes("down").await.filter(|down| *down == ["gone"]).map(drop)).await
    };
    until_down().await?;
    let remove = |args: &[&str]| {
        let words = ["node", "remove", "--status", "down", "--endpoints", &cluster.member(1).addr];
        run(&binary("unum")?, &[&words[..], args].concat(), "")
    };
    for (args, said) in [
        (&["--older-than", "1h"][..], "removed 0 nodes\n"),
        (&["--older-than", "0s", "--type", "tidb"], "removed 0 nodes\n"),
        (&["--older-than", "0s", "--type", "tikv"], "removed 1 nodes\n"),
    ] {
        let removed = remove(args)?;
        assert_eq!((removed.code, removed.stdout.as_str()), (Some(0), said), "{removed:?}");
    }
    assert_eq!((nodes("down").await, nodes("up").await), (Some(vec![]), Some(vec!["here".into()])));

    // A node that was only partitioned can push again.
    gone.push(Vec::new()).await?;
    until_down().await?;
    client.query("SET CONFIG unum nodes.reap_after_ms = 1").await?;
    until("the node is removed automatically", async || nodes("down").await.filter(Vec::is_empty)).await?;
    assert_eq!(nodes("up").await, Some(vec!["here".into()]));
    Ok(())
}
