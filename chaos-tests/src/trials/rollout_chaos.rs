//! Rollouts while leaders and agents are killed. The checker reads the journal of the agents' hooks, not Unum's tables.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use rand::prelude::*;

use super::trial::{Trial, cannot_run, case};
use crate::harness::cluster::{Cluster, Setup};
use crate::harness::host::print_line;
use crate::harness::query::first;
use crate::harness::rollouts::{Applied, JournaledFleet, until_rows, until_state};
use crate::scenarios::planted::VARIABLE;
use crate::violation::Violation;

pub(super) const TRIAL: Trial = Trial {
    name: "rollout-chaos",
    about: "rollouts while leaders and agents are killed",
    cases: &[
        case!(Area 300 one_rollback_survives_kills),
        case!(Area 200 a_planted_skipped_stage_is_caught),
        case!(Manual 1800 twelve_rollouts_survive_kills),
    ],
};

/// The IDs of the nodes. Each node forms one rollout stage.
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const BAKE_S: f64 = 2.0;
const FAULTS_PER_ROLLOUT_MAX: usize = 8;

async fn one_rollback_survives_kills(seed: u64) -> anyhow::Result<()> {
    run(Setup::plain(3, ""), seed, &[Some(1)]).await
}

async fn twelve_rollouts_survive_kills(seed: u64) -> anyhow::Result<()> {
    run(Setup::plain(3, ""), seed, &[None, Some(0), Some(1), Some(2)].repeat(3)).await
}

async fn a_planted_skipped_stage_is_caught(seed: u64) -> anyhow::Result<()> {
    cannot_run((!cfg!(debug_assertions)).then(|| "planted bugs need a debug build".to_owned()))?;
    let setup = Setup { env: vec![(VARIABLE.into(), "skip-stage".into())], ..Setup::plain(1, "") };
    let result = run(setup, seed, &[Some(1)]).await;
    ensure!(result.as_ref().is_err_and(|error| error.to_string().contains("skipped")), "not caught: {result:?}");
    Ok(())
}

/// Runs one rollout per entry of `harmed`. An entry is the index of the node that the new value harms, or `None` for a
/// harmless value.
async fn run(setup: Setup, seed: u64, harmed: &[Option<usize>]) -> anyhow::Result<()> {
    let (faults, mut random) = (if setup.size > 1 { FAULTS_PER_ROLLOUT_MAX } else { 0 }, StdRng::seed_from_u64(seed));
    let mut cluster = Cluster::prepare_with(setup)?;
    cluster.start_all().await?;
    let mut fleet = JournaledFleet::start(&cluster, vec![vec!["--ttl=60s".into()]; NODES.len()]).await?;
    let (client, mut current) = (cluster.client_of_all()?, "initial".to_owned());
    for (round, harmed) in harmed.iter().copied().enumerate() {
        let value = harmed.map_or(format!("good_{round}"), |index| format!("harms_{}", NODES[index]));
        until_rows(&client, "SELECT 1 FROM inspection.findings WHERE rule = 'harmed' AND state <> 'resolved'", 0)
            .await?;
        let sql = format!("SET CONFIG app mode = '{value}' ROLLOUT 1, 2, 100% BAKE {BAKE_S}s GUARD harmed");
        let (id, mut kills) = (first(&client, &sql, "change_id").await?, 0);
        let mut ended = std::pin::pin!(until_state(&client, id, &[]));
        let verdict = loop {
            let pause = tokio::time::sleep(Duration::from_millis(random.random_range(0..2500)));
            tokio::select! {
                verdict = &mut ended => break verdict?,
                () = pause, if kills < faults => kills += 1,
            }
            let leader = cluster.leader(1).await?;
            cluster.kill(leader)?;
            fleet.restart(random.random_range(0..NODES.len()))?;
            cluster.spawn(leader)?;
            cluster.wait_until_answers(leader).await?;
        };
        print_line(&format!("{value}, with {kills} leaders and agents killed: {verdict}"));
        if harmed.is_none() {
            current = value;
        }
        check(&fleet.journal()?, id, harmed, &current)?;
        let rollbacks = client.query(&format!("SELECT 1 FROM config_changes WHERE rollback_of = {id}")).await?;
        ensure!(rollbacks.rows().count() == usize::from(harmed.is_some()), "wrong number of rollbacks: {verdict}");
    }
    Ok(())
}

/// Checks the stages and rollbacks of rollout `id` against the hooks' journal. Counts distinct change IDs instead of
/// journal lines, because a killed agent may run its hook twice for one change.
fn check(journal: &[Applied], id: u64, harmed: Option<usize>, final_value: &str) -> anyhow::Result<()> {
    let times =
        NODES.map(|node| journal.iter().find(|line| line.change == id && line.node == node).map(|line| line.at_s));
    for (index, pair) in times.windows(2).enumerate() {
        let has_passed = |next_s: f64| harmed != Some(index) && pair[0].is_some_and(|at_s| next_s - at_s >= BAKE_S);
        Violation::Torn
            .ensure(pair[1].is_none_or(has_passed), || format!("stage {} was skipped: {journal:?}", index + 1))?;
    }
    ensure!(times[harmed.unwrap_or(NODES.len() - 1)].is_some(), "the rollout ended early: {journal:?}");
    let rollbacks: BTreeSet<_> = journal.iter().map(|line| line.change).filter(|change| *change > id).collect();
    Violation::Lost.ensure(rollbacks.len() == usize::from(harmed.is_some()), || {
        format!("a rollback is lost or repeated: {journal:?}")
    })?;
    for node in NODES {
        let value = journal.iter().rfind(|line| line.node == node).map_or("initial", |line| &line.value);
        Violation::Lost
            .ensure(value == final_value, || format!("{node} has {value} instead of {final_value}: {journal:?}"))?;
    }
    Ok(())
}
