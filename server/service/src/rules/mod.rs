//! The leader's tasks for rules.
//!
//! - `builtin`: installs the built-in rules.
//! - `evaluator`: runs the rules on each sample and commits their results.
//! - `monitor`: raises alarms for rules that fail or do not run, and for late rollout guards.
//! - `urgent`: runs the rule that detects outages between samples.

mod builtin;
mod evaluator;
mod monitor;
mod urgent;

pub(super) use self::urgent::RULE as URGENT_RULE;

use std::sync::Arc;
use std::time::Duration;

use unum_catalog::Proposal;
use unum_common::clock;
use unum_common::tasks::TaskGroup;
use unum_proto::stored::Rule;
use unum_proto::stored::rule_step::Kind as Step;
use unum_raft::Group;

use crate::history::HistoryService;
use crate::proposal::try_commit;
use crate::query::QueryService;
use crate::rollout::Rounds;

/// How often to poll for changes to the leader and the findings.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Starts the tasks, which run as long as the replica.
pub fn start_evaluation(
    tasks: &TaskGroup,
    group: &Group,
    queries: Arc<QueryService>,
    history: HistoryService,
    guards: Rounds,
) {
    tasks.spawn("rule evaluator", evaluator::run(group.clone(), queries, history));
    tasks.spawn("rule monitor", monitor::run(group.clone(), guards));
}

/// Whether a rule runs the analysis of incidents.
pub(crate) fn follows_incidents(rule: &Rule) -> bool {
    rule.definition.as_ref().is_some_and(unum_sql::rules::follows_incidents)
}

/// Proposes a change to the rule state, and returns whether it is known to be committed. Callers retry in their next
/// iteration if necessary.
async fn propose(group: &Group, step: Step) -> bool {
    try_commit("a rule step", group.propose(&Proposal::step_rules(clock::now_us(), step))).await.is_some()
}
