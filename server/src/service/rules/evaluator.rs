//! Runs the rules on the latest sample, one at a time.
//!
//! Every replica keeps the state of that sample until all results for it are committed, so that a new leader can
//! finish the round. Samples that arrive during a round are skipped, except for the last. After each round the task
//! rests for as long as the round took, so rules use at most half of one thread.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::rules::Rules;
use unum_common::ticker;
use unum_proto::model::FeatureLevel;
use unum_proto::stored::rule_step::Kind as Step;
use unum_proto::stored::{Rule, RuleDefinitions, RuleResults};
use unum_raft::Group;

use super::{POLL_INTERVAL, propose};
use crate::service::history::HistoryService;
use crate::service::query::QueryService;

/// Results are committed together until they reach this size or age.
const BATCH_BYTES: usize = 256 * 1024;
const BATCH_TIME: Duration = Duration::from_secs(2);

pub(super) async fn run(group: Group, queries: Arc<QueryService>, history: HistoryService) {
    let mut pending = None;
    loop {
        tokio::select! {
            biased;
            sample = history.next_sample() => pending = Some(sample),
            () = ticker::next(POLL_INTERVAL) => {}
        }
        install_builtin_rules(&group).await;
        let Some(sample) = &pending else { continue };
        let rules = group.state_reader().newest().rules().clone();
        let due = due(&rules, sample);
        if due.is_empty() {
            pending = None;
        } else if group.leads_with_majority() {
            let started = Instant::now();
            evaluate(&group, &queries, due, sample).await;
            metrics::histogram!("unum_rules_round_seconds").record(started.elapsed().as_secs_f64());
            tokio::time::sleep(started.elapsed()).await;
        }
    }
}

/// The rules that precede a sample and have not run on it, longest-waiting first.
fn due<'a>(rules: &'a Rules, sample: &State) -> Vec<(&'a str, &'a Rule)> {
    let is_due = |rule: &Rule| rule.version < sample.revision && rule.sample_id < sample.history().latest_id();
    let mut due: Vec<_> = rules.all().filter(|(_, rule)| !rule.is_disabled && is_due(rule)).collect();
    due.sort_by_key(|(_, rule)| rule.sample_id);
    due
}

/// A command carries the rules, so that leaders of different versions evaluate the same ones.
async fn install_builtin_rules(group: &Group) {
    let is_due = {
        let state = group.state_reader().newest();
        state.level() >= FeatureLevel::V2 && !state.rules().counters().has_installed_builtins
    };
    if is_due && group.leads_with_majority() {
        match unum_sql::rules::builtin_definitions() {
            Ok(rules) => drop(propose(group, Step::Install(RuleDefinitions { rules })).await),
            Err(error) => tracing::error!(%error, "the built-in rules do not parse"),
        }
    }
}

async fn evaluate(group: &Group, queries: &QueryService, rules: Vec<(&str, &Rule)>, sample: &Arc<State>) {
    let sample_id = sample.history().latest_id();
    let mut rules = rules.into_iter().peekable();
    while rules.peek().is_some() && group.leads() {
        let (started, mut batch) = (Instant::now(), RuleResults { sample_id, results: Vec::new() });
        for (name, rule) in rules.by_ref() {
            batch.results.push(queries.evaluate_rule(name, rule, sample).await);
            if batch.encoded_len() >= BATCH_BYTES || started.elapsed() >= BATCH_TIME {
                break;
            }
        }
        if !propose(group, Step::Results(batch)).await {
            return;
        }
    }
}
