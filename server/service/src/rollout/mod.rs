//! The leader's guard for rollouts. Its decisions depend only on the catalog and the history, so any leader can continue.
//!
//! - `plan`: divides the nodes into stages.
//! - `guard`: chooses the next step.
//! - `stage`: the changed nodes. `controls` chooses the nodes to compare them with.
//! - `health`: evidence from the nodes' reports and status.
//! - `restarts`: evidence from the processes that end.
//! - `findings`: evidence from rules.
//! - `workload`: evidence from the nodes' counters. A `batch` reads them through `counters`, `compare` finds
//!   regressions, `judge` weighs them, and `evidence` describes them.
//! - `tables`: the tables with those counters, for databases and programs.
//! - `verdict`: whether the change has helped. `estimate` has its statistics.
//! - `notes`: what a rollback cannot undo, and the nodes that were left out.
//! - `rounds`: tells which guards are late.

mod batch;
mod compare;
mod controls;
mod counters;
mod estimate;
mod evidence;
mod findings;
mod guard;
mod health;
mod judge;
mod notes;
mod observation;
mod plan;
mod restarts;
mod rounds;
mod stage;
mod tables;
#[cfg(test)]
mod tests;
mod verdict;
mod workload;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use unum_catalog::settings::rollout::is_active;
use unum_catalog::{Proposal, State};
use unum_common::{clock, ticker};
use unum_proto::model::ChangeId;
use unum_proto::stored::change::Kind;
use unum_proto::stored::{Rollout, RolloutAction, RolloutStep};
use unum_raft::Group;

use self::counters::Reader;
pub(super) use self::guard::is_inconclusive;
use self::guard::{Decision, Guard};
pub(super) use self::notes::abbreviate_nodes;
pub(super) use self::plan::stages;
pub use self::rounds::Rounds;
use self::stage::Stage;
pub(super) use self::tables::{CounterTable, TABLES, has_workload};
use crate::audit;
use crate::proposal::try_commit;
use crate::query::QueryService;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The longest rest between two rounds of a guard, so that a slow round does not double the delay of the next verdict.
const REST_MAX: Duration = Duration::from_secs(5);

/// The number of queries that all guards run at once. One guard runs one at a time.
const QUERIES_MAX: usize = 2;

/// The client address of the guard's queries and audit entries.
const HOST: &str = "rollout guard";

/// Runs the guards of all rollouts concurrently, so that a slow one delays only itself.
pub async fn run(group: Group, queries: Arc<QueryService>, rounds: Rounds) {
    let context = Context { group, queries, slots: Semaphore::new(QUERIES_MAX), rounds };
    let mut guarded = BTreeSet::<u64>::new();
    let mut guards = FuturesUnordered::new();
    loop {
        for id in active_ids(&context.group) {
            if guarded.insert(id) {
                guards.push(context.watch(id));
            }
        }
        tokio::select! {
            () = ticker::next(POLL_INTERVAL) => {}
            Some(id) = guards.next() => {
                guarded.remove(&id);
            }
        }
    }
}

/// What the guards of all rollouts share.
struct Context {
    group: Group,
    queries: Arc<QueryService>,
    /// A guard holds one slot during each query. The queue is fair, so the guards take turns.
    slots: Semaphore,
    rounds: Rounds,
}

impl Context {
    /// Guards a rollout until it ends or this replica loses leadership, and returns its ID.
    async fn watch(&self, id: u64) -> u64 {
        let mut guard = Guard::default();
        loop {
            let (started, active) = (Instant::now(), active_ids(&self.group));
            if !active.contains(&id) {
                return id;
            }
            if self.round(id, &mut guard).await {
                self.rounds.finish(id, Instant::now());
            }
            // Rest so long that all guards together use at most half of one thread.
            let rest = started.elapsed() * (2 * active.len() as u32 - 1);
            tokio::time::sleep(rest.min(REST_MAX)).await;
            ticker::next(POLL_INTERVAL).await;
        }
    }

    /// Returns whether the rollout reflects the guard's decision.
    async fn round(&self, id: u64, guard: &mut Guard) -> bool {
        let state = self.group.state_reader().newest();
        let Some(rollout) = state.active_rollout(id.into()) else { return true };
        let stage = Stage::of(&state, id.into(), rollout);
        let reader = Reader::of_author(&self.queries, &self.slots, &stage);
        let decision = match &reader {
            Ok(reader) => guard.decide(&self.group, &stage, reader).await,
            Err(denied) => Some(Decision::suspend(format!("{denied}; run RESUME CHANGE {id} as another user"))),
        };
        let Some(decision) = decision.filter(|decision| decision.is_new(rollout)) else { return true };
        commit(&self.group, &state, (id, rollout), reader.as_ref().ok(), decision).await
    }
}

/// The rollouts that this replica must guard.
pub(super) fn active_ids(group: &Group) -> Vec<u64> {
    let state = group.state_reader().newest();
    let active = state.rollouts().filter(|(_, rollout)| is_active(rollout) && group.leads_with_majority());
    let active = active.filter(|(_, rollout)| !rollout.is_held);
    active.map(|(id, _)| id).collect()
}

/// Commits a step with its audit entry, and returns whether that succeeded. `apply` checks the author's privileges again.
async fn commit(
    group: &Group,
    state: &State,
    (id, rollout): (u64, &Rollout),
    author: Option<&Reader<'_>>,
    Decision { action, reason, evidence, judgement }: Decision,
) -> bool {
    let event = match action {
        RolloutAction::Bake if judgement.is_some() => "judged".to_owned(),
        RolloutAction::Bake => "baking".to_owned(),
        RolloutAction::Advance => "passed".to_owned(),
        RolloutAction::Trip => format!("rolled back: {reason}"),
        _ => format!("paused: {reason}"),
    };
    let text = format!("rollout {id}, stage {} of {}: {event}", rollout.stage + 1, rollout.stages.len());
    let requester = state.config.changes.get(&ChangeId::from(id)).filter(|_| rollout.author.is_empty());
    let entry = audit::atomic_entry(group, requester.map_or(&rollout.author, |change| &change.who), HOST, &text);
    let version = rollout.version;
    let step = RolloutStep { change: id, version, action: action.into(), reason, evidence, roles: None, judgement };
    let mut proposal =
        Proposal::stored_change(clock::now_us(), format!("rollout {id}.{version}"), Kind::StepRollout(step));
    if let Some(author) = author {
        proposal = proposal.by(&author.who, &unum_sql::active_roles(&author.session));
    }
    let is_committed = try_commit("a rollout step", group.propose(&proposal.audited(entry))).await.is_some();
    if is_committed {
        tracing::info!("{text}");
    }
    is_committed
}
