//! Runs the rules on the latest sample, one at a time.
//!
//! Every replica keeps the state of that sample until all results for it are committed, so that a new leader can
//! finish the round. Samples that arrive during a round are skipped, except for the last. After each round the task
//! rests for as long as the round took, so rules use at most half of one thread.
//!
//! Incident analysis takes much longer than other rules, so it runs in a separate loop that works the same way.
//!
//! If an interval passes without a sample, because history is off or the disk is full, the rules run on the current state.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;
use tokio::sync::Notify;
use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::rules::Rules;
use unum_common::{clock, ticker};
use unum_proto::stored::rule_step::Kind as Step;
use unum_proto::stored::{Rule, RuleResults, UnsampledResults};
use unum_raft::Group;
use unum_sql::Application;
use unum_sql::rules::lacks_sample;

use super::{POLL_INTERVAL, builtin, follows_incidents, propose, urgent};
use crate::history::HistoryService;
use crate::query::QueryService;

/// Results are committed together until they reach this size or age.
const BATCH_BYTES: usize = 256 * 1024;
const BATCH_TIME: Duration = Duration::from_secs(2);

/// How late a sample can be before the rules run without it.
const SAMPLE_GRACE: Duration = Duration::from_secs(5);

/// How long an analysis waits for its sample's counter increases to be stored. Without them, it must replay the
/// whole open block or, on a slow replica, repeat the analysis of the previous sample.
const INCREASES_WAIT_MAX: Duration = Duration::from_secs(60);

/// One evaluation of all rules, and the catalog state that it reads.
#[derive(Clone)]
struct Round {
    state: Arc<State>,
    /// The evaluation time, if the rules run on the current state instead of a sample.
    unsampled_at_us: Option<i64>,
    /// Whether a slow write has only delayed the next sample. Rules that read history then keep their last result.
    awaits_sample: bool,
}

/// An evaluation loop, either for the rules that analyze incidents or for all other rules.
#[derive(Default)]
struct Lane {
    is_for_analyses: bool,
    next: Mutex<Option<Round>>,
    has_next: Notify,
}

pub(super) async fn run(group: Group, queries: Arc<QueryService>, history: HistoryService) {
    let lanes = [false, true].map(|is_for_analyses| Lane { is_for_analyses, ..Lane::default() });
    let [rules, analyses] = lanes.each_ref().map(|lane| lane.run(&group, &queries, &history));
    tokio::join!(
        schedule(&group, &history, &lanes, queries.application()),
        rules,
        analyses,
        urgent::run(&group, &queries)
    );
}

async fn schedule(group: &Group, history: &HistoryService, lanes: &[Lane], application: &dyn Application) {
    let start = |round: Round| {
        // Every analysis reads history, so such a round would only displace the sample that the lane is waiting for.
        for lane in lanes.iter().filter(|lane| !(round.awaits_sample && lane.is_for_analyses)) {
            release(lane.next.lock().replace(round.clone()));
            lane.has_next.notify_one();
        }
    };
    // Followers keep this timer too, so that a failover does not restart it.
    let (mut last_round, mut last_round_at) = (0, Instant::now());
    let mut seen_writing_at: Option<Instant> = None;
    loop {
        tokio::select! {
            biased;
            state = history.next_sample() => start(Round { state, unsampled_at_us: None, awaits_sample: false }),
            () = ticker::next(POLL_INTERVAL) => {
                let latest_id = group.state_reader().newest().history().latest_id();
                lanes.iter().for_each(|lane| lane.discard_before(latest_id));
            }
        }
        builtin::install(group, application).await;
        let state = group.state_reader().newest();
        // The urgent rule's frequent evaluations must not postpone the other rules while history is off.
        let evaluated =
            state.rules().all().filter(|(name, _)| *name != urgent::RULE).map(|(_, rule)| rule.evaluated_revision);
        let latest = evaluated.chain(state.history().latest().map(|sample| sample.revision)).max().unwrap_or(0);
        if latest > last_round {
            (last_round, last_round_at) = (latest, Instant::now());
        }
        if group.pending_samples().oldest().is_some() {
            seen_writing_at = Some(Instant::now());
        }
        if is_sample_overdue(&state, last_round_at.elapsed()) && group.leads_with_majority() {
            (last_round, last_round_at) = (state.revision, Instant::now());
            let awaits_sample = seen_writing_at.is_some_and(|at| at.elapsed() < SAMPLE_GRACE);
            start(Round { state, unsampled_at_us: Some(clock::now_us()), awaits_sample });
        }
    }
}

impl Lane {
    /// Drops the queued `Round` if it is older than `sample_id`. Otherwise a long analysis would keep three catalog
    /// states in memory: the one being analyzed, the queued one and the one being written.
    fn discard_before(&self, sample_id: u64) {
        release(self.next.lock().take_if(|round| round.state.history().latest_id() < sample_id));
    }

    async fn run(&self, group: &Group, queries: &QueryService, history: &HistoryService) {
        let mut pending: Option<Round> = None;
        loop {
            tokio::select! {
                biased;
                () = self.has_next.notified() => {}
                () = ticker::next(POLL_INTERVAL) => {}
            }
            if let Some(next) = self.next.lock().take() {
                release(pending.replace(next));
            }
            let Some(round) = &pending else { continue };
            let rules = group.state_reader().newest().rules().clone();
            let due = self.due(&rules, round);
            if due.is_empty() {
                release(pending.take());
            } else if group.leads_with_majority() {
                if self.is_for_analyses && round.unsampled_at_us.is_none() {
                    history.wait_for_writes(round.state.revision, Instant::now() + INCREASES_WAIT_MAX).await;
                }
                let started = Instant::now();
                evaluate(group, queries, due, round).await;
                if !self.is_for_analyses {
                    metrics::histogram!("unum_rules_round_seconds").record(started.elapsed().as_secs_f64());
                }
                let is_done = |round: &Round| self.due(group.state_reader().newest().rules(), round).is_empty();
                release(pending.take_if(|round| round.awaits_sample || is_done(round)));
                tokio::time::sleep(started.elapsed()).await;
            }
        }
    }

    /// This lane's enabled rules that existed at the round's revision and have not been evaluated on it, longest-waiting
    /// first.
    fn due<'a>(&self, rules: &'a Rules, Round { state, unsampled_at_us, .. }: &Round) -> Vec<(&'a str, &'a Rule)> {
        let is_due = |rule: &Rule| {
            !rule.is_disabled
                && rule.version <= state.revision
                && rule.evaluated_revision < state.revision
                && (unsampled_at_us.is_some() || rule.sample_id < state.history().latest_id())
                && follows_incidents(rule) == self.is_for_analyses
        };
        let mut due: Vec<_> = rules.all().filter(|(_, rule)| is_due(rule)).collect();
        due.sort_by_key(|(_, rule)| (rule.evaluated_revision, rule.sample_id));
        due
    }
}

/// Drops the evaluated state off the runtime threads, because that may free a copy of the whole catalog.
fn release(round: Option<Round>) {
    if let Some(round) = round {
        tokio::task::spawn_blocking(move || drop(round));
    }
}

fn is_sample_overdue(state: &State, since_last_round: Duration) -> bool {
    let policy = state.history().policy();
    let grace = if policy.is_paused { Duration::ZERO } else { SAMPLE_GRACE };
    since_last_round >= Duration::from_secs(policy.interval_s) + grace
}

async fn evaluate(group: &Group, queries: &QueryService, rules: Vec<(&str, &Rule)>, round: &Round) {
    let sample_id = round.state.history().latest_id();
    let mut rules = rules.into_iter().peekable();
    while rules.peek().is_some() && group.leads() {
        let (started, mut batch) = (Instant::now(), RuleResults { sample_id, results: Vec::new() });
        for (name, rule) in rules.by_ref() {
            let result = queries.evaluate_rule(name, rule, &round.state).await;
            if !(round.awaits_sample && lacks_sample(&result)) {
                batch.results.push(group.state_reader().newest().as_changes(result));
            }
            if batch.encoded_len() >= BATCH_BYTES || started.elapsed() >= BATCH_TIME {
                break;
            }
        }
        if batch.results.is_empty() {
            continue;
        }
        let step = match round.unsampled_at_us {
            Some(at_us) => Step::UnsampledResults(UnsampledResults {
                revision: round.state.revision,
                at_us,
                results: batch.results,
            }),
            None => Step::Results(batch),
        };
        if !propose(group, step).await {
            return;
        }
    }
}
