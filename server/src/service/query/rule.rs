//! Runs a rule on its own threads. It is in the process list and obeys `KILL`, but stays out of the query logs.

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
use crate::service::auth::principal::Asker;
use crate::service::query_log::{End, QueryHandle};

/// The time of one evaluation.
const TIME_MAX: Duration = Duration::from_secs(2);

impl QueryService {
    /// Evaluates a rule on a state. Any failure is part of the result.
    pub(crate) async fn evaluate_rule(&self, name: &str, rule: &Rule, sample: &Arc<State>) -> RuleResult {
        let started = Instant::now();
        let mut result = self.try_rule(name, rule, sample).await;
        // A brief stall of the host must not raise an alarm.
        if result.is_err() && started.elapsed() >= TIME_MAX && rule.status() != RuleStatus::Error {
            result = self.try_rule(name, rule, sample).await;
        }
        result.unwrap_or_else(|error| rules::failed(rule, &error.to_string()))
    }

    async fn try_rule(&self, name: &str, rule: &Rule, sample: &Arc<State>) -> Result<RuleResult, Error> {
        let mut query = Query::new(format!("rule {name}"), TIME_MAX.as_millis() as u32)
            .map_err(|e| Error::internal(e.to_string()))?;
        (query.user, query.memory_bytes_max) = (rule.owner.clone(), NonZeroU64::new(rules::MEMORY_BYTES_MAX));
        let asker = Asker { who: rules::owner(rule)?, host: query.sql.clone(), connection: None };
        let tracked = self.replica.log.begin_rule(self.replica.request(&query, &asker));
        let result = self.run_rule(rule, sample, (&query, &asker), tracked.query()).await;
        tracked.withdraw();
        result
    }

    async fn run_rule(
        &self,
        rule: &Rule,
        sample: &Arc<State>,
        request: (&Query, &Asker),
        handle: &Arc<QueryHandle>,
    ) -> Result<RuleResult, Error> {
        handle.set_stage("evaluating a rule");
        let view = self.replica.view(Arc::clone(sample), request, handle.id)?;
        let findings = self.replica.group.state_reader().newest().rules().clone();
        let (replica, rule, memory) = (Arc::clone(&self.replica), rule.clone(), Arc::clone(&handle.memory));
        let (sender, result) = oneshot::channel();
        let evaluation = async move {
            // The receiver is gone after a timeout.
            let _ = sender.send(replica.engine.evaluate_rule(&rule, view, &findings, &memory).await);
        };
        let context = Running::new(handle.end.token().clone()).on(thread_pool::start(&self.threads.rules, handle));
        let _job = self.threads.rules.spawn(Arc::clone(handle), running::scope(context, evaluation));
        self.begun.notify_one();
        let end = tokio::select! {
            // A cancelled function returns an arbitrary value, so a result after the cancellation does not count.
            biased;
            () = handle.end.token().cancelled() => End::Killed,
            result = result => return result.map_err(|_| Error::internal("the evaluation ended without a result")),
            () = tokio::time::sleep(TIME_MAX) => End::Deadline(TIME_MAX),
        };
        Err(match handle.end.set(end) {
            End::Deadline(_) => Error::refused(format!(
                "the rule took longer than {} s; read fewer rows or samples",
                TIME_MAX.as_secs()
            )),
            end => error_of(end, handle.id),
        })
    }
}
