//! The leader's tasks for rules.
//!
//! - `evaluator`: installs the built-in rules, runs the rules on each sample and commits their results.
//! - `notifier`: delivers findings to Alertmanager, at least once.
//! - [`alertmanager`]: Alertmanager's settings, API format and HTTP client.

pub mod alertmanager;
mod evaluator;
mod notifier;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use unum_catalog::Proposal;
use unum_common::clock;
use unum_common::tasks::TaskGroup;
use unum_proto::stored::rule_step::Kind as Step;
use unum_raft::Group;

use crate::service::history::HistoryService;
use crate::service::query::QueryService;

const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// How soon a change of the leader or the findings takes effect.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Starts the tasks, which run as long as the replica and are idle unless it leads.
pub fn start(
    tasks: &TaskGroup,
    group: &Group,
    queries: Arc<QueryService>,
    history: HistoryService,
    alertmanager: watch::Receiver<alertmanager::Settings>,
) {
    tasks.spawn("rule evaluator", evaluator::run(group.clone(), queries, history));
    tasks.spawn("rule notifier", notifier::run(group.clone(), alertmanager));
}

/// Commits a step, and returns whether that is known to have succeeded. Callers decide again in their next round.
async fn propose(group: &Group, step: Step) -> bool {
    match tokio::time::timeout(PROPOSE_TIMEOUT, group.propose(&Proposal::step_rules(clock::now_us(), step))).await {
        Ok(Ok(Ok(_))) => return true,
        Ok(Ok(Err(why))) => tracing::warn!(why, "the catalog rejected a rule step"),
        Ok(Err(error)) => tracing::debug!(%error, "cannot commit a rule step"),
        Err(_) => tracing::debug!("timed out committing a rule step"),
    }
    false
}
