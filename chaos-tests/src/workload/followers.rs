//! Follower workload: records each result of a live query over both register tables, as the batch of a watch.

use std::sync::Arc;

use rand::Rng;
use serde::Deserialize;
use unum_client::{Client, Error, Follower, LiveResult};

use super::context::{Context, Endpoints, failed};
use super::watchers::{WAIT_MAX, statement};
use crate::harness::cluster::until;
use crate::op_log::{Action, Operation, Outcome, RowChange};

#[derive(Debug, Deserialize, PartialEq)]
struct Register {
    owner: u32,
    value: u64,
}

/// One live query, and its last recorded result.
pub(super) struct Following {
    client: Client,
    follower: Follower<Register>,
    begin_us: u64,
    recorded: Option<LiveResult<Register>>,
    context: Context,
}

fn sorted_statement() -> String {
    format!("{} ORDER BY owner", statement())
}

/// Follows until the workload stops. It starts over now and then, and when the cluster was recreated.
pub(super) async fn run(endpoints: Endpoints, context: Context) -> Following {
    let mut following = Following::start(&endpoints, context);
    loop {
        let continues = following.context.next_iteration().await;
        if following.context.is_new_cluster() || (continues && following.context.one_in(200)) {
            following = Following::start(&endpoints, following.context);
        }
        if !continues {
            return following;
        }
        let Following { follower, recorded, context, .. } = &mut following;
        let next = match recorded {
            None => follower.wait_for_result(WAIT_MAX),
            Some(last) if context.one_in(4) => {
                follower.wait_for_revision(last.revision + context.random.random_range(1..10), WAIT_MAX)
            }
            Some(last) => follower.wait_for_change(last, WAIT_MAX),
        };
        match next.await {
            // Without a quorum, the first result may be of any age, and says so.
            Ok(LiveResult { error: Some(_), .. }) if following.recorded.is_none() => tokio::time::sleep(WAIT_MAX).await,
            next => following.record(next),
        }
    }
}

impl Following {
    fn start(endpoints: &Endpoints, context: Context) -> Self {
        let begin_us = context.recorder.now_us();
        let client = endpoints.client();
        Self { follower: client.follow(&sorted_statement()), client, begin_us, recorded: None, context }
    }

    /// Checks that the last change arrives unprompted. Call it after all writers have stopped.
    pub(super) async fn finish(mut self) {
        // A push with an unknown outcome may still be applied, so each comparison has a new query.
        let compare = async || match self.client.query(&sorted_statement()).await.and_then(|rows| rows.decode()) {
            Ok(expected) => self.follower.get().filter(|result| result.rows == Arc::from(expected)).map(Ok),
            // Other checks report a cluster that does not answer.
            Err(error) => Some(Err(error)),
        };
        let arrived = until("the last change reaches a follower", compare).await;
        self.record(arrived.unwrap_or_else(|late| Err(Error::Protocol(format!("{late}: {:?}", self.follower.get())))));
    }

    fn record(&mut self, result: Result<LiveResult<Register>, Error>) {
        let recorder = &self.context.recorder;
        let mut changes = Vec::new();
        let outcome = match result {
            Ok(result) => {
                for (result, count) in self.recorded.iter().map(|last| (last, -1)).chain([(&result, 1)]) {
                    changes.extend(result.rows.iter().map(|row| RowChange {
                        node: row.owner,
                        value: row.value,
                        count,
                    }));
                }
                Outcome::Done { end_us: recorder.now_us(), revision: self.recorded.insert(result).revision }
            }
            Err(error) => failed(recorder, &error),
        };
        let action = Action::Watch { changes };
        recorder.add(Operation { client: self.context.client, begin_us: self.begin_us, action, outcome });
    }
}
