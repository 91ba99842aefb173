//! A rollout while leaders and agents are killed. The checker reads the journal of the agents' hooks, not Unum's tables.
//!
//! The simulation's scenario `rollouts` has many more rollouts and faults.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use rand::prelude::*;

use super::trial::{Trial, case};
use crate::harness::cluster::Cluster;
use crate::harness::host::print_line;
use crate::harness::query::first;
use crate::harness::rollouts::{Applied, JournaledFleet, until_state};
use crate::violation::Violation;

pub(super) const TRIAL: Trial = Trial {
    name: "rollout-chaos",
    about: "a rollout while leaders and agents are killed",
    cases: &[case!(Area 300 one_rollback_survives_kills)],
};

/// The IDs of the nodes. Each node forms one rollout stage.
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const BAKE_S: f64 = 2.0;
const KILLS_MAX: usize = 8;

/// The new value harms the second node.
async fn one_rollback_survives_kills(seed: u64) -> anyhow::Result<()> {
    let (mut cluster, mut random) = (Cluster::start(3).await?, StdRng::seed_from_u64(seed));
    let mut fleet = JournaledFleet::start(&cluster, vec![vec!["--ttl=60s".into()]; NODES.len()]).await?;
    let client = cluster.client_of_all()?;

    let sql = format!("SET CONFIG app mode = 'harms_n2' ROLLOUT 1, 2, 100% BAKE {BAKE_S}s GUARD harmed");
    let (id, mut kills) = (first(&client, &sql, "change_id").await?, 0);
    let mut ended = std::pin::pin!(until_state(&client, id, &[]));
    let verdict = loop {
        let pause = tokio::time::sleep(Duration::from_millis(random.random_range(0..2500)));
        tokio::select! {
            verdict = &mut ended => break verdict?,
            () = pause, if kills < KILLS_MAX => kills += 1,
        }
        let leader = cluster.leader(1).await?;
        cluster.kill(leader)?;
        fleet.restart(random.random_range(0..NODES.len()))?;
        cluster.spawn(leader)?;
        cluster.wait_until_answers(leader).await?;
    };
    print_line(&format!("with {kills} leaders and agents killed: {verdict}"));

    check(&fleet.journal()?, id)?;
    let rollbacks = client.query(&format!("SELECT 1 FROM config_changes WHERE rollback_of = {id}")).await?;
    ensure!(rollbacks.row_count() == 1, "wrong number of rollbacks: {verdict}");
    Ok(())
}

/// Checks the stages and the rollback of rollout `id` against the hooks' journal. Counts distinct change IDs instead of
/// journal lines, because a killed agent may run its hook twice for one change.
fn check(journal: &[Applied], id: u64) -> anyhow::Result<()> {
    let [canary_s, harmed_s, last_s] =
        NODES.map(|node| journal.iter().find(|line| line.change == id && line.node == node).map(|line| line.at_s));
    ensure!(harmed_s.is_some(), "the rollout ended early: {journal:?}");
    let has_baked = canary_s.zip(harmed_s).is_some_and(|(canary_s, harmed_s)| harmed_s - canary_s >= BAKE_S);
    Violation::Torn.ensure(has_baked && last_s.is_none(), || format!("a stage was skipped: {journal:?}"))?;

    let rollbacks: BTreeSet<_> = journal.iter().map(|line| line.change).filter(|change| *change > id).collect();
    Violation::Lost.ensure(rollbacks.len() == 1, || format!("a rollback is lost or repeated: {journal:?}"))?;
    for node in NODES {
        let value = journal.iter().rfind(|line| line.node == node).map_or("initial", |line| &line.value);
        Violation::Lost.ensure(value == "initial", || format!("{node} keeps {value}: {journal:?}"))?;
    }
    Ok(())
}
