//! Runs a rule on its own threads. It is in the process list and obeys `KILL`, but stays out of the query logs.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use unum_catalog::State;
use unum_proto::model::Query;
use unum_proto::stored::{Rule, RuleResult, RuleStatus};
use unum_sql::rules;
use unum_sql::running::{self, Running};

use super::time_limit::error_of;
use super::{Error, QueryService, thread_pool};
use crate::auth::principal::Requester;
use crate::cpu_time::{CpuMeter, cpu_wait};
use crate::query_registry::{End, QueryHandle};
use crate::rules::follows_incidents;

/// Records the CPU time of an incident analysis when it ends.
struct Analysis(CpuMeter);

impl Drop for Analysis {
    fn drop(&mut self) {
        metrics::histogram!("unum_analysis_cpu_seconds").record(self.0.total());
    }
}

/// The limits of one evaluation.
#[derive(Clone, Copy)]
struct Limits {
    /// The time limit, excluding time spent waiting for a CPU.
    time: Duration,
    /// The wall-clock limit, including time spent waiting for a CPU. A long evaluation has low priority, and gets a
    /// tenth of a contended core.
    wall_time: Duration,
    /// The memory limit, or `None` to use the replica's per-query limit.
    memory_bytes: Option<NonZeroU64>,
}

impl Limits {
    const QUERY: Self = Self {
        time: Duration::from_secs(2),
        wall_time: Duration::from_secs(30),
        memory_bytes: NonZeroU64::new(rules::MEMORY_BYTES_MAX),
    };
    const ANALYSIS: Self =
        Self { time: Duration::from_secs(60), wall_time: Duration::from_secs(120), memory_bytes: None };

    fn of(rule: &Rule) -> Self {
        if follows_incidents(rule) { Self::ANALYSIS } else { Self::QUERY }
    }
}

/// How often to measure the time that an evaluation has spent waiting for a CPU.
const TICK: Duration = Duration::from_millis(50);

impl QueryService {
    /// Evaluates a rule on a state. Any failure is part of the result.
    pub(crate) async fn evaluate_rule(&self, name: &str, rule: &Rule, sample: &Arc<State>) -> RuleResult {
        let started = Instant::now();
        let mut result = self.try_rule(name, rule, sample).await;
        // Retry once after a timeout, so that a brief stall of the host does not raise an alarm.
        if result.is_err()
            && !follows_incidents(rule)
            && started.elapsed() >= Limits::QUERY.time
            && rule.status() != RuleStatus::Error
        {
            result = self.try_rule(name, rule, sample).await;
        }
        result.unwrap_or_else(|error| rules::failed(rule, &error.to_string()))
    }

    async fn try_rule(&self, name: &str, rule: &Rule, sample: &Arc<State>) -> Result<RuleResult, Error> {
        let limits = Limits::of(rule);
        let mut query = Query::new(format!("rule {name}"), limits.wall_time.as_millis() as u32)
            .map_err(|e| Error::internal(e.to_string()))?;
        (query.user, query.memory_bytes_max) = (rule.owner.clone(), limits.memory_bytes);
        let requester =
            Requester { who: rules::owner(rule)?, host: query.sql.clone(), connection: None, keeps_session: false };
        let tracked = self.replica.log.begin_rule(self.replica.request(&query, &requester));
        let result = self.run_rule(rule, sample, (&query, &requester), tracked.query()).await;
        tracked.withdraw();
        result
    }

    /// Completes when an evaluation has used up its time.
    async fn rule_timeout(&self, handle: &Arc<QueryHandle>, limits: Limits) {
        let (started, mut allowed) = (Instant::now(), limits.time);
        let mut waits = BTreeMap::<i32, Duration>::new();
        while started.elapsed() < allowed.min(limits.wall_time) {
            tokio::time::sleep(TICK).await;
            let own = self.threads.rules.at_work().into_iter().filter(|work| Arc::ptr_eq(&work.job, handle));
            for (thread, wait) in own.filter_map(|work| Some((work.thread?, cpu_wait(work.thread?)?))) {
                allowed += wait.saturating_sub(waits.insert(thread, wait).unwrap_or(wait));
            }
        }
    }

    async fn run_rule(
        &self,
        rule: &Rule,
        sample: &Arc<State>,
        request: (&Query, &Requester),
        handle: &Arc<QueryHandle>,
    ) -> Result<RuleResult, Error> {
        handle.set_stage("evaluating a rule");
        let view = self.replica.view(Arc::clone(sample), request, handle.id)?;
        let findings = self.replica.group.state_reader().newest().rules().clone();
        let (limits, start) = (Limits::of(rule), thread_pool::start(&self.threads.rules, handle));
        let _analysis = follows_incidents(rule).then(|| Analysis(handle.cpu.get_or_init(CpuMeter::default).clone()));
        let (replica, rule, memory) = (Arc::clone(&self.replica), rule.clone(), Arc::clone(&handle.memory));
        let (sender, result) = oneshot::channel();
        let evaluation = async move {
            // The receiver is gone after a timeout.
            let _ = sender.send(replica.engine.evaluate_rule(&rule, view, &findings, &memory).await);
        };
        let context = Running::new(handle.end.token().clone()).on(Arc::clone(&start));
        let _job = start(Box::pin(running::scope(context, evaluation)));
        self.begun.notify_one();
        let end = tokio::select! {
            // A cancelled function returns an arbitrary value, so a result after the cancellation does not count.
            biased;
            () = handle.end.token().cancelled() => End::Killed,
            result = result => return result.map_err(|_| Error::internal("the evaluation ended without a result")),
            () = self.rule_timeout(handle, limits) => End::Deadline(limits.time),
        };
        Err(match handle.end.set(end) {
            End::Deadline(_) => Error::refused(format!(
                "the rule took longer than {} s; read fewer rows or samples",
                limits.time.as_secs()
            )),
            end => error_of(end, handle.id),
        })
    }
}
