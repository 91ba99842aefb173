//! Limits how long a report waits for a cluster that has stopped serving reads.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::{BoxFuture, FutureExt, Shared};
use unum_report::{Failure, Rows, Sql};
use unum_sdk::{Client, Error};

/// How often a running report checks that the cluster serves reads, and how long it waits before it warns.
const PROBE_PERIOD: Duration = Duration::from_secs(3);

/// Runs queries until an outage has lasted for the client's timeout, and then fails the remaining ones at once.
/// Otherwise, each of them would wait for the whole timeout.
pub(super) struct CircuitBreaker<'a> {
    client: &'a Client,
    outage: Shared<BoxFuture<'a, ()>>,
}

impl<'a> CircuitBreaker<'a> {
    /// `warn` is called whenever an outage begins.
    pub(super) fn new(client: &'a Client, warn: impl Fn() + Send + 'a) -> Self {
        let outage = async move {
            loop {
                tokio::time::sleep(PROBE_PERIOD).await;
                if !answers(client, PROBE_PERIOD).await {
                    warn();
                    if !answers(client, client.timeout()).await {
                        return;
                    }
                }
            }
        };
        Self { client, outage: outage.boxed().shared() }
    }
}

#[async_trait]
impl Sql for CircuitBreaker<'_> {
    async fn select(&self, sql: &str) -> Result<Rows, Failure> {
        tokio::select! {
            biased;
            () = self.outage.clone() => {
                Err(Failure::Failed("the cluster stopped answering; check it with `unum doctor`".into()))
            }
            result = self.client.select(sql) => result,
        }
    }
}

/// Whether the cluster answers a read in time. A refusal is an answer, which the report's own queries get too.
async fn answers(client: &Client, timeout: Duration) -> bool {
    let sql = "SELECT interval_s FROM information_schema.history_policy";
    let result = client.clone().with_timeout(timeout).query_aside(sql).await;
    !matches!(result, Err(Error::Deadline { .. } | Error::Unreachable { .. }))
}
