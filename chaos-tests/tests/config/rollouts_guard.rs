//! The guard's verdicts on scripted databases. Its unit tests cover the thresholds.

use std::time::{Duration, Instant, UNIX_EPOCH};

use futures::future::try_join_all;
use tokio::sync::watch;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::query::{self, first};
use unum_chaos_tests::harness::rollouts::{sample_quickly, until_rows, until_sampled, until_state};
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigType, ReportDetails, config_table};
use unum_client::{Client, DataType, NodeDescription, NodeKey, Table, TableSnapshot, Value};

use crate::config::rollouts::{reaches, start};
use crate::reports::analysis::table;

const PUSH_INTERVAL: Duration = Duration::from_millis(250);

/// A Redis server with the setting `mode`. It is a standby if its ID starts with `s`.
#[derive(Clone)]
struct Server {
    id: &'static str,
    has_joined: bool,
    is_up: bool,
    /// Its reply to a change.
    outcome: ConfigOutcome,
    warning: Option<&'static str>,
    started_at_us: i64,
    mode: String,
    requests_per_s: f64,
    errors_per_s: f64,
    evicted_keys: f64,
}

type Shared = watch::Sender<Server>;

fn server(id: &'static str) -> Shared {
    watch::Sender::new(Server {
        id,
        has_joined: true,
        is_up: true,
        outcome: ConfigOutcome::Applied,
        warning: None,
        started_at_us: 0,
        mode: "initial".to_owned(),
        requests_per_s: 1000.0,
        errors_per_s: 0.0,
        evicted_keys: 0.0,
    })
}

fn node_info(node: &NodeKey, started_at_us: i64) -> anyhow::Result<TableSnapshot> {
    let columns =
        [("node_type", DataType::Text, ""), ("id", DataType::Text, ""), ("started_at", DataType::Timestamp, "")];
    let row = [node.node_type.as_str().into(), node.id.as_str().into(), Value::Timestamp(started_at_us)];
    Ok(Table::new("node_info", &columns)?.row(row).snapshot())
}

fn now_us() -> i64 {
    UNIX_EPOCH.elapsed().unwrap().as_micros().try_into().unwrap()
}

/// Returns only on an error.
async fn publish(client: &Client, shared: &Shared) -> anyhow::Result<()> {
    let id = shared.subscribe().wait_for(|server| server.has_joined).await?.id;
    let (role, handled) = (if id.starts_with('s') { "replica" } else { "source" }, shared.clone());
    let mut publisher = client.publisher(NodeDescription::new(NodeKey::parse("app", id)?));
    let _subscription = publisher.on_config_updates(move |updates| {
        let (outcome, mut details) = (handled.borrow().outcome.clone(), ReportDetails::default());
        details.warning = handled.borrow().warning.map(str::to_owned);
        if outcome == ConfigOutcome::Applied {
            handled.send_modify(|server| server.mode.clone_from(&updates[0].request.value));
        }
        async move { vec![(outcome, details)] }
    });
    let (mut polled, mut requests, mut errors, mut answered_at_us) = (Instant::now(), 0.0_f64, 0.0_f64, 0_i64);
    loop {
        let server = shared.borrow().clone();
        let elapsed_s = std::mem::replace(&mut polled, Instant::now()).elapsed().as_secs_f64();
        requests += server.requests_per_s * elapsed_s;
        errors += server.errors_per_s * elapsed_s;
        if server.is_up {
            answered_at_us = now_us();
        }
        let counter = |name: &str, number: f64| -> Vec<(&'static str, Value)> {
            vec![("name", name.into()), ("metric", name.into()), ("kind", "counter".into()), ("number", number.into())]
        };
        let status = vec![
            counter("total_commands_processed", requests),
            counter("total_error_replies", errors),
            counter("evicted_keys", server.evicted_keys),
        ];
        let (state, failures) = if server.is_up { ("ok", 0_u64) } else { ("failing", 2) };
        let source: Vec<(&'static str, Value)> = vec![
            ("source", "redis".into()),
            ("kind", "redis".into()),
            ("state", state.into()),
            ("failures", failures.into()),
            ("last_success", Value::Timestamp(answered_at_us)),
        ];
        let tables = vec![
            config_table([ConfigEntry::new("mode", &server.mode, ConfigType::Text)])?,
            table("replication", vec![vec![("role", role.into())]])?,
            node_info(&publisher.node().key, server.started_at_us)?,
            table("status", status)?,
            table("sources", vec![source])?,
        ];
        publisher.push(tables).await?;
        tokio::time::sleep(PUSH_INTERVAL).await;
    }
}

/// Runs `test` once the servers have a history.
async fn with_servers(
    servers: &[&Shared],
    test: impl AsyncFnOnce(&Client) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let joined = servers.iter().filter(|shared| shared.borrow().has_joined).count();
    let run = async {
        sample_quickly(&client, &["rollout_stopped"]).await?;
        until_rows(&client, "SELECT 1 FROM cluster_replication", joined).await?;
        until_sampled(&client, 4).await?;
        test(&client).await
    };
    tokio::select! {
        result = run => result,
        result = try_join_all(servers.iter().map(|shared| publish(&client, shared))) => result.map(drop),
    }
}

async fn until_mode(shared: &Shared, mode: &str) -> anyhow::Result<()> {
    let mut receiver = shared.subscribe();
    tokio::time::timeout(Duration::from_secs(60), receiver.wait_for(|server| server.mode == mode)).await??;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn evictions_stop_at_one_primary_and_the_verdict_names_them_and_a_new_node() -> anyhow::Result<()> {
    let [standby, canary, other, new] = ["s1", "p1", "p2", "s2"].map(server);
    new.send_modify(|server| server.has_joined = false);
    with_servers(&[&standby, &canary, &other, &new], async |client: &Client| {
        let id = start(client, "a", "BAKE 2s").await?;
        new.send_modify(|server| server.has_joined = true);
        until_mode(&canary, "a").await?;
        canary.send_modify(|server| server.evicted_keys = 30_000.0);

        let verdict = until_state(client, id, &[]).await?;
        assert!(verdict.starts_with("rolled back at stage 2: app/p1: evicted_keys"), "{verdict}");
        assert!(verdict.contains("cannot undo at least 30000 evicted keys on app/p1;"), "{verdict}");
        assert!(verdict.contains("left out app/s2,"), "{verdict}");
        until_rows(client, "SELECT 1 FROM config_change_nodes WHERE node_id = 'p2' AND attempts > 0", 0).await?;
        let evidence = "SELECT query FROM inspection.rollout_evidence WHERE verdict = 'worse' LIMIT 1";
        assert!(client.query(&first::<String>(client, evidence, "query").await?).await?.row_count() > 0);
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn errors_on_the_canary_trip_the_last_stage() -> anyhow::Result<()> {
    let [canary, other] = ["p1", "p2"].map(server);
    with_servers(&[&canary, &other], async |client: &Client| {
        let id = start(client, "a", "BAKE 2s").await?;
        until_mode(&other, "a").await?;
        canary.send_modify(|server| server.errors_per_s = 300.0);
        reaches(client, id, "rolled back at stage 2: app/p1: total_error_replies").await
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn shared_slowdown_pauses_with_an_alert_until_a_user_decides() -> anyhow::Result<()> {
    let [canary, other] = ["p1", "p2"].map(server);
    let serve = |per_s: f64| {
        for shared in [&canary, &other] {
            shared.send_modify(|server| server.requests_per_s = per_s);
        }
    };
    with_servers(&[&canary, &other], async |client: &Client| {
        let id = start(client, "a", "BAKE 4s").await?;
        serve(250.0);
        reaches(client, id, "paused at stage 1: app/p1: requests per second went from").await?;
        until_rows(client, "SELECT 1 FROM inspection.findings WHERE rule = 'rollout_stopped'", 1).await?;

        serve(1000.0);
        until_sampled(client, 5).await?;
        assert_fails(client.query(&format!("RESUME CHANGE {id}")).await, "other nodes got worse too");
        client.query(&format!("RESUME CHANGE {id} FORCE")).await?;
        until_mode(&other, "a").await
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn failed_restart_and_lost_primary_pause_the_rollout() -> anyhow::Result<()> {
    let [standby, primary] = ["s1", "p1"].map(server);
    with_servers(&[&standby, &primary], async |client: &Client| {
        standby.send_modify(|server| server.outcome = ConfigOutcome::NeedsRestart);
        let id = start(client, "a", "BAKE 1s").await?;
        reaches(client, id, "untested at stage 1: app/s1: mode takes effect only after a restart").await?;
        standby.send_modify(|server| server.is_up = false);
        reaches(client, id, "paused at stage 1: app/s1: the database does not respond; restart no other").await?;

        primary.send_modify(|server| {
            server.is_up = false;
            server.outcome = ConfigOutcome::Failed("connection refused".to_owned());
        });
        standby.send_modify(|server| (server.is_up, server.mode) = (true, "a".to_owned()));
        until_rows(client, "SELECT 1 FROM config_change_nodes WHERE state = 'failed'", 1).await?;
        reaches(client, id, "paused at stage 2: app/p1: the database does not respond").await?;
        primary.send_modify(|server| server.is_up = true);
        reaches(client, id, "paused at stage 2: app/p1: setting mode failed").await?;
        client.query(&format!("RESUME CHANGE {id} FORCE")).await?;
        reaches(client, id, "completed").await
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn untested_start_holds_the_rollout_until_the_canary_has_restarted() -> anyhow::Result<()> {
    let [standby, primary] = ["s1", "p1"].map(server);
    for shared in [&standby, &primary] {
        shared.send_modify(|server| server.warning = Some("the next start is untested, because the server is remote"));
    }
    with_servers(&[&standby, &primary], async |client: &Client| {
        let id = start(client, "a", "BAKE 1s").await?;
        reaches(client, id, "untested at stage 1: app/s1: the next start with mode is untested").await?;
        assert_eq!(primary.borrow().mode, "initial");
        standby.send_modify(|server| server.started_at_us = now_us());
        reaches(client, id, "completed").await
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn value_that_a_restart_undoes_is_sent_again_unless_it_was_replaced_or_restarts_follow_it() -> anyhow::Result<()>
{
    const STATE: &str = "SELECT CONCAT(state, ' ', attempts) FROM config_change_nodes ORDER BY change_id DESC LIMIT 1";
    const MODE: &str = "SELECT value FROM cluster_config WHERE `key` = 'mode'";
    let primary = server("p1");
    primary.send_modify(|server| server.warning = Some("the value will be lost when the database restarts: no file"));
    let restart = || {
        primary.send_modify(|server| {
            server.started_at_us = now_us().max(server.started_at_us + 3_000_000);
            server.mode = "initial".to_owned();
        });
    };
    with_servers(&[&primary], async |client: &Client| {
        client.query("SET CONFIG app mode = 'a' WAIT 30s").await?;
        for state in ["applied 1", "applied 2", "applied 3"] {
            query::reaches(client, STATE, &[state]).await?;
            query::reaches(client, MODE, &["a"]).await?;
            restart();
        }
        query::reaches(client, STATE, &["rejected 3"]).await?;

        client.query("SET CONFIG app mode = 'b' WAIT 30s").await?;
        query::reaches(client, MODE, &["b"]).await?;
        primary.send_modify(|server| server.mode = "by hand".to_owned());
        query::reaches(client, MODE, &["by hand"]).await?;
        restart();
        query::reaches(client, MODE, &["initial"]).await?;
        tokio::time::sleep(4 * PUSH_INTERVAL).await;
        query::reaches(client, STATE, &["applied 1"]).await
    })
    .await
}
