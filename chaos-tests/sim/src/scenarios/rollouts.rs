//! Guarded rollouts under random faults. The checks read the nodes' own journals, not Unum's tables.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use rand::Rng;
use rand::rngs::StdRng;
use tokio::time::sleep;
use unum_chaos_tests::harness::cluster::{until, until_in};
use unum_chaos_tests::harness::query::first;
use unum_chaos_tests::harness::rollouts::{sample_quickly, until_sampled};
use unum_client::Client;

use super::Setup;
use super::faults::random_settings;
use crate::cluster::Cluster;
use crate::faults::{Nemesis, random_time};
use crate::fleet::{App, NODE_TYPE, Run, SETTING};
use crate::trace;

/// Each node is one stage.
const NODES: u8 = 3;
const BAKE: Duration = Duration::from_secs(10);

/// The time in which a rollout must end. The cluster may be broken for most of it.
const ROLLOUT_TIME_MAX: Duration = Duration::from_secs(900);

/// The last digit of a value is the number of the node that it harms.
const GUARD: &str = "CREATE RULE harmed SEVERITY INFO AS SELECT node_type, node_id, `key` AS item, value, \
    NULL AS reference FROM cluster_config WHERE `key` = 'mode' AND CONCAT('n', RIGHT(value, 1)) = node_id";

pub(super) async fn run(mut setup: Setup) -> anyhow::Result<()> {
    let (mut cluster, apps) = start(&mut setup).await?;
    let (client, end) = (cluster.client()?, trace::now() + setup.duration);
    let nemesis = Nemesis::new(&mut cluster, apps.iter().map(|app| app.host).collect(), setup.fork_random());
    tokio::try_join!(nemesis.run_until(end), roll_out_until(end, &client, &apps, setup.fork_random()))?;
    cluster.catch_up().await
}

pub(super) async fn bake(mut setup: Setup) -> anyhow::Result<()> {
    let (cluster, apps) = start(&mut setup).await?;
    let (client, end) = (cluster.client()?, trace::now() + BAKE);
    let jump = async {
        sleep(BAKE / 4).await;
        tracing::info!("fault: all replicas' clocks are ahead by 10 minutes");
        cluster.hosts().into_iter().for_each(|host| host.set_clock_error_ms(600_000));
    };
    tokio::join!(roll_out_until(end, &client, &apps, setup.fork_random()), jump).0
}

pub(super) async fn canary(mut setup: Setup) -> anyhow::Result<()> {
    const HARMLESS: u64 = 10;
    let (cluster, mut apps) = start(&mut setup).await?;
    let (client, endpoints) = (cluster.client()?, cluster.endpoints());

    let deploy = async {
        for app in &mut apps {
            sleep(random_time(&mut setup.random, 0.5, 10.0)).await;
            app.running().for_each(Run::stop);
            sleep(random_time(&mut setup.random, 0.01, 5.0)).await;
            app.start(&endpoints);
        }
    };
    let state = tokio::join!(roll_out(&client, 1, HARMLESS), deploy).0?;
    ensure!(state.starts_with("completed"), "the rollout during a deploy is {state}");

    for (round, is_supervised, expected) in [(2, true, "rolled back"), (3, false, "paused")] {
        let value = 10 * round;
        let state = tokio::select! {
            state = roll_out(&client, round, value) => state?,
            never = crash_on(value, &mut apps[0], is_supervised.then_some(&endpoints)) => match never {},
        };
        ensure!(state.starts_with(expected), "the crashing rollout is {state}");
        let has_taken = |run: &Run| run.values.lock().iter().any(|(_, taken)| *taken == value);
        ensure!(!apps[1..].iter().flat_map(|app| &app.runs).any(has_taken), "the value {value} has passed its canary");
    }
    Ok(())
}

/// Kills each process soon after it has taken a value. With endpoints, another starts at once.
async fn crash_on(value: u64, app: &mut App, endpoints: Option<&Vec<String>>) -> Infallible {
    loop {
        let has_value = app.running().any(|run| run.value() == value);
        sleep(Duration::from_secs(2)).await;
        if has_value {
            app.running().for_each(Run::kill);
            endpoints.into_iter().for_each(|endpoints| app.start(endpoints));
        }
    }
}

async fn start(setup: &mut Setup) -> anyhow::Result<(Cluster, Vec<App>)> {
    let settings = random_settings(&mut setup.random);
    let cluster = setup.start_cluster(3, &settings).await?;
    let mut apps = Vec::from_iter((1..=NODES).map(|number| App::new(number, Duration::from_secs(5))));
    apps.iter_mut().for_each(|app| app.start(&cluster.endpoints()));

    let client = cluster.client()?;
    sample_quickly(&client, &["rollout_stopped"]).await?;
    client.query(GUARD).await?;
    client.query("ALTER HISTORY ON INTERVAL 2 SECOND").await?;
    until_sampled(&client, 3).await?;
    Ok((cluster, apps))
}

async fn roll_out_until(end: Duration, client: &Client, apps: &[App], mut random: StdRng) -> anyhow::Result<()> {
    let mut kept = 0;
    for round in (1..).take_while(|_| trace::now() < end) {
        let harmed = random.random_range(0..=NODES);
        let value = 10 * round + u64::from(harmed);
        let state = roll_out(client, round, value).await?;

        let expected = if harmed == 0 { "completed" } else { "rolled back" };
        ensure!(state.starts_with(expected), "the rollout of {value} is {state}, not {expected}");
        check_stages(apps, value, harmed.into())?;

        if harmed == 0 {
            kept = value;
        }
        let have_it = || apps.iter().all(|app| app.runs[0].value() == kept);
        until("all nodes have the final value", async || have_it().then_some(())).await?;
    }
    Ok(())
}

/// Returns the state in which the rollout has stopped, and its reason.
async fn roll_out(client: &Client, round: u64, value: u64) -> anyhow::Result<String> {
    // The change key makes a retry harmless. The statement is refused while the last rollout's finding is open.
    let sql = format!(
        "SET CONFIG {NODE_TYPE} {SETTING} = {value} ROLLOUT 1, 2, 100% BAKE {}s GUARD harmed CHANGE KEY 'round {round}'",
        BAKE.as_secs()
    );
    let start = async || {
        first::<u64>(client, &sql, "change_id").await.inspect_err(|error| tracing::info!("{sql}: {error}")).ok()
    };
    let id = until_in(ROLLOUT_TIME_MAX, "the rollout starts", start).await?;
    tracing::info!("rollout {id} sets {value}");

    let sql = format!("SELECT CONCAT_WS(': ', state, reason) AS state FROM inspection.rollouts WHERE change_id = {id}");
    let mut state = String::new();
    let stopped = until_in(ROLLOUT_TIME_MAX, "the rollout stops", async || {
        sleep(BAKE / 4).await;
        state = first(client, &sql, "state").await.ok()?;
        ["completed", "rolled back", "rollback failed", "paused"].iter().any(|end| state.starts_with(end)).then_some(())
    });
    stopped.await.with_context(|| format!("rollout {id} is {state}"))?;
    Ok(state)
}

/// Checks that each stage has baked before the next began, and that none followed the harmed one.
fn check_stages(apps: &[App], value: u64, harmed: usize) -> anyhow::Result<()> {
    let applied_at = |app: &App| app.runs[0].values.lock().iter().find(|(_, taken)| *taken == value).map(|(at, _)| *at);
    let times: Vec<Option<Duration>> = apps.iter().map(applied_at).collect();

    for (stage, pair) in (1..).zip(times.windows(2)) {
        let has_passed = |next: Duration| harmed != stage && pair[0].is_some_and(|at| next >= at + BAKE);
        ensure!(pair[1].is_none_or(has_passed), "stage {stage} of the value {value} was skipped: {times:.3?}");
    }
    let last = if harmed == 0 { apps.len() } else { harmed };
    ensure!(times[last - 1].is_some(), "the rollout of {value} ended early: {times:.3?}");
    Ok(())
}
