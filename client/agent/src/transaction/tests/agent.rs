//! An agent process and the SDK's part: it restarts what has crashed, and repeats a call until it has a result.

use std::time::Duration;

use unum_sdk::config::{ConfigOutcome, ConfigRequest, ConfigUpdate};

use super::server::{Server, Values};
use crate::source::Updated;
use crate::transaction::journal::Journal;
use crate::transaction::machine::Machine;

const CALLS_MAX: usize = 10;

pub(super) fn change(id: u64, values: &[(&str, &str)]) -> Vec<ConfigUpdate> {
    let request = |(key, value): &(&str, &str)| ConfigRequest {
        change: id.into(),
        key: (*key).to_owned(),
        value: (*value).to_owned(),
        attempt: 1,
    };
    values.iter().map(request).map(ConfigUpdate::from).collect()
}

pub(super) fn guarded(mut updates: Vec<ConfigUpdate>) -> Vec<ConfigUpdate> {
    updates.iter_mut().for_each(|update| update.confirm_within = Some(Duration::from_secs(60)));
    updates
}

/// The rollback of `updates`, with the cluster's `former` values.
pub(super) fn rollback(updates: &[ConfigUpdate], former: &Values, may_be_unapplied: bool) -> Vec<ConfigUpdate> {
    let undo = |ConfigUpdate { request, .. }: &ConfigUpdate| {
        let change = (u64::from(request.change) + 1).into();
        let mut update =
            ConfigUpdate::from(ConfigRequest { change, value: former[&request.key].clone(), ..request.clone() });
        (update.undoes, update.may_be_unapplied) = (Some(request.change), may_be_unapplied);
        update
    };
    updates.iter().map(undo).collect()
}

/// The outcome and the warning.
pub(super) fn text(result: &Updated) -> String {
    let outcome = match &result.settled.outcome {
        ConfigOutcome::Applied => "applied".to_owned(),
        ConfigOutcome::NeedsRestart => "needs restart".to_owned(),
        ConfigOutcome::Rejected(why) => format!("rejected: {why}"),
        ConfigOutcome::Failed(why) => format!("failed: {why}"),
    };
    result.details.warning.iter().fold(outcome, |outcome, warning| format!("{outcome}: {warning}"))
}

pub(super) struct Agent {
    pub server: Server,
    pub machine: Machine,
}

fn machine(server: &Server) -> Machine {
    let disk = server.world().disk.clone();
    let journal = if disk.is_empty() { Journal::default() } else { serde_json::from_slice(&disk).unwrap() };
    Machine::new(journal, Some(Box::new(server.clone())), Box::new(|_| false))
}

/// `None` if the agent crashes before the result has reached the cluster.
async fn unless_crashed<T>(server: &Server, call: impl Future<Output = T>) -> Option<T> {
    let reported = async {
        let result = call.await;
        server.step().await;
        result
    };
    tokio::select! {
        result = reported => Some(result),
        () = server.agent_crashed.notified() => None,
    }
}

impl Agent {
    pub(super) fn new() -> Self {
        let server = Server::new();
        Self { machine: machine(&server), server }
    }

    pub(super) fn restart(&mut self) {
        self.machine = machine(&self.server);
    }

    /// The running values and the entries.
    pub(super) fn state(&self) -> (Values, Values) {
        let world = self.server.world();
        (world.running.clone(), world.entries.clone())
    }

    /// Restarts a database that is down. An agent that has died after locking itself out needs that too.
    pub(super) fn revive_database(&self) {
        let mut world = self.server.world();
        if !world.accepts_logins() {
            world.restart();
        }
    }

    /// `None` if the agent has crashed or has deferred the change.
    pub(super) async fn try_apply(&mut self, updates: &[ConfigUpdate]) -> Option<Vec<Updated>> {
        let outcomes = unless_crashed(&self.server, self.machine.apply(&self.server, updates)).await;
        if outcomes.is_none() {
            self.restart();
        }
        let results = outcomes?.annotated();
        (!results[0].details.is_deferred).then_some(results)
    }

    pub(super) async fn apply(&mut self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        for _ in 0..CALLS_MAX {
            match self.try_apply(updates).await {
                Some(results) => return results,
                None => self.revive_database(),
            }
        }
        panic!("no result for {updates:?}");
    }

    pub(super) async fn texts(&mut self, updates: &[ConfigUpdate]) -> Vec<String> {
        self.apply(updates).await.iter().map(text).collect()
    }

    pub(super) async fn revert(&mut self, id: u64) -> Updated {
        for _ in 0..CALLS_MAX {
            let result = unless_crashed(&self.server, self.machine.revert(&self.server, id.into())).await;
            match result {
                Some(result) if !result.details.is_deferred => return result,
                Some(_) => self.revive_database(),
                None => self.restart(),
            }
        }
        panic!("change {id} is not reverted");
    }
}
