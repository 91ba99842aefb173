//! The leader's guard for rollouts. Its decisions depend only on the catalog and the history, so any leader can continue.
//!
//! - `plan`: divides the nodes into stages.
//! - `guard`: chooses the next step.
//! - `stage`: the changed nodes, their health, and the nodes to compare them with.
//! - `findings`: evidence from rules.
//! - `workload`: evidence from the nodes' counters, which `counters` reads and `compare` judges.

mod compare;
mod counters;
mod findings;
mod guard;
mod observation;
mod plan;
mod stage;
mod tables;
mod workload;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::config::rollout::is_active;
use unum_catalog::{Proposal, State};
use unum_common::{clock, ticker};
use unum_proto::model::ChangeId;
use unum_proto::stored::change::Kind;
use unum_proto::stored::{Rollout, RolloutAction, RolloutStep};
use unum_raft::Group;

use self::counters::Reader;
use self::guard::{Decision, Guard};
pub(super) use self::plan::stages;
use self::stage::Stage;
pub(super) use self::tables::TABLES;
use crate::service::audit;
use crate::service::proposal::try_commit;
use crate::service::query::QueryService;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The client address of the guard's queries and audit entries.
const HOST: &str = "rollout guard";

pub(crate) async fn run(group: Group, queries: Arc<QueryService>) {
    let mut guards = BTreeMap::<u64, Guard>::new();
    loop {
        ticker::next(POLL_INTERVAL).await;
        let ids = active_ids(&group);
        guards.retain(|id, _| ids.contains(id));
        let started = Instant::now();
        for id in ids {
            let state = group.state_reader().newest();
            let Some(rollout) = state.active_rollout(id.into()) else { continue };
            let stage = Stage::of(&state, id.into(), rollout);
            let reader = Reader::of_author(&queries, &stage);
            let decision = match &reader {
                Ok(reader) => guards.entry(id).or_default().decide(&group, &stage, reader).await,
                Err(denied) => Some(Decision::suspend(format!("{denied}; run RESUME CHANGE {id} as another user"))),
            };
            if let Some(decision) = decision.filter(|decision| decision.is_new(rollout)) {
                commit(&group, &state, (id, rollout), reader.ok().as_ref(), decision).await;
            }
        }
        // Sleep for as long as this iteration took, which limits the guard to half of one thread.
        tokio::time::sleep(started.elapsed()).await;
    }
}

fn active_ids(group: &Group) -> Vec<u64> {
    let state = group.state_reader().newest();
    let active = state.rollouts().filter(|(_, rollout)| is_active(rollout) && group.leads_with_majority());
    let active = active.filter(|(_, rollout)| !rollout.is_held);
    active.map(|(id, _)| id).collect()
}

/// Commits a step with its audit entry. `apply` checks the author's privileges again.
async fn commit(
    group: &Group,
    state: &State,
    (id, rollout): (u64, &Rollout),
    author: Option<&Reader<'_>>,
    Decision { action, reason, evidence }: Decision,
) {
    let event = match action {
        RolloutAction::Bake => "baking".to_owned(),
        RolloutAction::Advance => "passed".to_owned(),
        RolloutAction::Trip => format!("rolled back: {reason}"),
        _ => format!("paused: {reason}"),
    };
    let text = format!("rollout {id}, stage {} of {}: {event}", rollout.stage + 1, rollout.stages.len());
    let requester = state.config.changes.get(&ChangeId::from(id)).filter(|_| rollout.author.is_empty());
    let entry = audit::atomic_entry(group, requester.map_or(&rollout.author, |change| &change.who), HOST, &text);
    let version = rollout.version;
    let step = RolloutStep { change: id, version, action: action.into(), reason, evidence, roles: None };
    let mut proposal =
        Proposal::stored_change(clock::now_us(), format!("rollout {id}.{version}"), Kind::StepRollout(step));
    if let Some(author) = author {
        proposal = proposal.by(&author.who, &unum_sql::active_roles(&author.session));
    }
    if try_commit("a rollout step", group.propose(&proposal.audited(entry))).await.is_some() {
        tracing::info!("{text}");
    }
}
