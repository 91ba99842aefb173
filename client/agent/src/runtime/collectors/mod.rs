//! `CREATE COLLECTOR` for a node whose source has a `collector` account. Its collectors run one at a time.

mod schedule;

use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use unum_proto::wire::{Collector, CollectorSet};
use unum_sdk::DiagnosticCode;

use self::schedule::{Run, Schedule};
use super::feed::Feeder;
use super::poll::Numbered;
use super::push_loop::Node;
use super::update::{FeedUpdate, Outage};
use crate::engines::Engine;
use crate::readers::collector::{Answer, Failure};
use crate::readers::context::Context;
use crate::source::Account;
use crate::source::{SourceSpec, now_us};

/// The pause before a result is pushed again.
const PUSH_PAUSE: Duration = Duration::from_secs(1);

/// Follows the node's collectors once the agent holds its lease. Without the opt-in, it does not even ask for them.
pub(super) fn start(node: &mut Node, sources: &[Numbered]) {
    let opted_in = sources.iter().find_map(|source| Some((source, source.spec.collector.clone()?)));
    let Some((Numbered { engine, spec, context, .. }, account)) = opted_in else { return };
    let runner = Runner {
        engine: *engine,
        spec: spec.clone(),
        context: context.clone(),
        account,
        number: sources.len(),
        feeder: node.feeder(),
        schedule: Schedule::default(),
    };
    node.when_registered(move |publisher| Box::pin(runner.follow(publisher.collectors())));
}

struct Runner {
    engine: &'static dyn Engine,
    spec: SourceSpec,
    context: Context,
    account: Account,
    /// An index that no source has, for outages.
    number: usize,
    feeder: Feeder,
    schedule: Schedule,
}

impl Runner {
    async fn follow(mut self, mut sets: BoxStream<'static, CollectorSet>) {
        loop {
            let next = self.schedule.next();
            let due = async {
                let Some((at, collector)) = next else { return std::future::pending().await };
                sleep_until(at).await;
                collector
            };
            tokio::select! {
                biased;
                Some(set) = sets.next() => self.adopt(set).await,
                collector = due => self.run(collector, &mut sets).await,
            }
        }
    }

    async fn adopt(&mut self, set: CollectorSet) {
        let withdrawn = self.schedule.update(set.collectors);
        if set.reports_runs {
            self.push(FeedUpdate { withdrawn, ..FeedUpdate::default() }, None).await;
        }
    }

    /// Cancels the run if its definition ends meanwhile.
    async fn run(&mut self, collector: Collector, sets: &mut BoxStream<'static, CollectorSet>) {
        let (began, stop, mut newest) = (Instant::now(), CancellationToken::new(), None);
        let (spec, account, own, stopped) = (self.spec.clone(), self.account.clone(), collector.clone(), stop.clone());
        let engine = self.engine;
        self.context.expect_collector(&collector);
        // A separate task contains a driver's panic, and still cancels the query if the node stops.
        let mut task = tokio::spawn(async move { engine.collect(&spec, &account, &own, &stopped).await });
        let _guard = stop.clone().drop_guard();
        let result = loop {
            tokio::select! {
                result = &mut task => break result,
                Some(set) = sets.next() => if !newest.insert(set).collectors.contains(&collector) {
                    stop.cancel();
                },
            }
        };
        if !stop.is_cancelled() {
            let result = result.unwrap_or_else(|error| Err(Failure::new(DiagnosticCode::Internal, error.to_string())));
            self.publish(collector.name, began, result).await;
        }
        if let Some(set) = newest {
            self.adopt(set).await;
        }
    }

    async fn publish(&mut self, name: String, began: Instant, result: Result<Answer, Failure>) {
        let has_login_failed = result.as_ref().is_err_and(|failure| failure.is_at_login);
        let (state, problem, table) = match result {
            Ok(mut answer) => {
                let loss = answer.loss.take().map(|loss| (DiagnosticCode::InvalidValue, loss));
                (if answer.is_skipped { "skipped" } else { "ok" }, loss, answer.into_table())
            }
            Err(Failure { code, message, .. }) => ("failed", Some((code, message)), None),
        };
        let rows = table.as_ref().map(|table| table.rows.len() as u64);
        let run = Run { began, took: began.elapsed(), ended_at_us: now_us(), state, rows, problem, has_login_failed };
        self.schedule.record(&name, run);
        // The database's error can quote data, and more users can read this text.
        let why = "the collector has no current result; see inspection.collector_nodes".to_owned();
        let outage = table.is_none().then_some(Outage { table: name, why, since: None });
        self.push(FeedUpdate { tables: Vec::from_iter(table), ..FeedUpdate::default() }, outage).await;
    }

    /// Pushes until the cluster acknowledges, so no collector runs while the agent could miss a `DROP COLLECTOR`.
    ///
    /// The cluster keeps a collector's table stale until its next result. So only the latest outage is sent, and failing
    /// collectors cannot fill a push's list of tables.
    async fn push(&self, mut news: FeedUpdate, outage: Option<Outage>) {
        news.tables.push(self.schedule.table());
        news.outages.push((self.number, Vec::from_iter(outage)));
        while !self.feeder.push(news.clone()).await {
            sleep(PUSH_PAUSE).await;
        }
    }
}
