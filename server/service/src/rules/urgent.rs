//! Runs the rule that detects write outages between samples, so that its alert does not wait for history.
//!
//! A result is committed only while it can open a finding or make one fire. A healthy cluster therefore writes nothing,
//! and the samples set the pace at which findings resolve.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::rules::identity;
use unum_common::{clock, ticker};
use unum_proto::stored::rule_step::Kind as Step;
use unum_proto::stored::{Rule, RuleResult, RuleStatus, UnsampledResults};
use unum_raft::Group;

use super::{follows_incidents, propose};
use crate::query::QueryService;

/// The rule is chosen by name, so that it keeps its pace when a user edits it.
pub(crate) const RULE: &str = "writes_failing";

/// Shorter than the agent's default interval, so that every poll is seen.
const INTERVAL: Duration = Duration::from_secs(4);

/// The task rests this many times as long as an evaluation took, and so uses at most a fifth of one thread.
const REST_FACTOR: u32 = 4;

pub(super) async fn run(group: &Group, queries: &QueryService) {
    loop {
        ticker::next(INTERVAL).await;
        let started = Instant::now();
        let step = if group.leads_with_majority() { evaluate(group, queries).await } else { None };
        let rest = started.elapsed() * REST_FACTOR;
        if let Some(step) = step {
            propose(group, step).await;
        }
        tokio::time::sleep(rest).await;
    }
}

/// Evaluates the rule on the current state, and returns the step to commit, if any.
async fn evaluate(group: &Group, queries: &QueryService) -> Option<Step> {
    let state = group.state_reader().newest();
    let rule = state.rules().rule(RULE).filter(|rule| is_due(&state, rule))?;
    let at_us = clock::now_us();
    let result = queries.evaluate_rule(RULE, rule, &state).await;
    let results = advances_a_finding(&state, &result).then(|| vec![state.as_changes(result)])?;
    Some(Step::UnsampledResults(UnsampledResults { revision: state.revision, at_us, results }))
}

/// The latest sample goes first, because its result would be discarded after that of a later revision.
fn is_due(state: &State, rule: &Rule) -> bool {
    let awaits_sample =
        state.history().latest().is_some_and(|sample| rule.version.max(rule.evaluated_revision) < sample.revision);
    !rule.is_disabled && !follows_incidents(rule) && !awaits_sample
}

/// Whether the result has a row that is not firing yet, or lacks that of a pending finding. Errors are left to the
/// evaluation of the next sample, which reports them.
fn advances_a_finding(state: &State, result: &RuleResult) -> bool {
    if !matches!(result.status(), RuleStatus::Ok | RuleStatus::Truncated) {
        return false;
    }
    let mut firing = BTreeSet::new();
    for (_, finding) in state.rules().open_of(RULE) {
        if finding.fired_at_us.is_some() {
            firing.extend(finding.row.as_ref().map(identity));
        } else if !finding.is_unknown {
            return true;
        }
    }
    result.rows.iter().any(|row| !firing.contains(&identity(row)))
}
