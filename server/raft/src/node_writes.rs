//! Batches the writes that nodes cause besides pushes: registrations, releases, reports and sealing keys.
//!
//! One batch is in flight, and the next fills meanwhile, so a lone write does not wait. A batch is one log entry.

mod queue;

use std::time::Duration;

use unum_catalog::{Command, Outcome, Proposal};
use unum_common::clock;

pub(crate) use self::queue::NodeWrites;
use self::queue::{CloseOnDrop, Waiting};
use crate::error::ProposeError;
use crate::group::Group;
use crate::propose::read;

/// The time after which a batch's outcome is reported as unknown.
const BATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a batch waits for its outcome after the leader changes. A partitioned leader never responds.
const LEADER_CHANGE_GRACE: Duration = Duration::from_millis(200);

/// The pause after a batch of several writes, for each node in the catalog. It keeps a large fleet's registrations and
/// reports from making as many entries as Raft can commit, which would take the CPU time of the pushes.
const PAUSE_PER_NODE: Duration = Duration::from_micros(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);

impl Group {
    /// Like [`Group::propose_anywhere`], for a command that [`Command::is_batchable`]. It waits in a bounded queue, and
    /// is withdrawn if this future is dropped meanwhile.
    ///
    /// # Errors
    /// Also [`ProposeError::Unavailable`], if the queue is full, the write waited too long or the replica is stopping.
    pub async fn propose_for_node<O>(&self, proposal: &Proposal<O>) -> Result<O, ProposeError> {
        let outcome = self.node_writes.enqueue(proposal.command())?.await;
        read(proposal, outcome.map_err(|_| ProposeError::OutcomeUnknown("the replica is stopping".into()))??)
    }

    /// Commits the queued writes until the replica stops.
    pub(crate) async fn write_for_nodes(self) {
        let _queue = CloseOnDrop(&self.node_writes);
        loop {
            self.node_writes.arrival().await;
            let batch = self.node_writes.take(Command::BATCHED_MAX);
            // All were withdrawn or have waited too long.
            if batch.is_empty() {
                continue;
            }
            let is_burst = batch.len() > 1;
            tokio::select! {
                () = self.write_together(batch) => {}
                () = self.node_writes.refuse_late() => {}
            }
            // Without a leader, a batch fails without waiting, and the election needs this thread.
            tokio::task::yield_now().await;
            if is_burst {
                let nodes = self.newest.state().publishers.len();
                tokio::time::sleep(PAUSE_PER_NODE.mul_f64(nodes as f64).min(PAUSE_MAX)).await;
            }
        }
    }

    /// Commits writes as one entry, and answers each.
    async fn write_together(&self, writes: Vec<Waiting>) {
        metrics::counter!("unum_node_write_entries_total").increment(1);
        metrics::counter!("unum_node_writes_total").increment(writes.len() as u64);
        let (commands, answers): (Vec<_>, Vec<_>) =
            writes.into_iter().map(|write| (write.command, write.answer)).unzip();
        let at_us = clock::now_us();
        let command = match <[Command; 1]>::try_from(commands) {
            Ok([only]) => only.stamped(at_us),
            Err(commands) => Command::Batch { at_us, commands },
        };
        let outcomes: Vec<Result<Outcome, ProposeError>> = match self.commit_in_time(&command).await {
            Ok(outcomes) if outcomes.len() == answers.len() => outcomes.into_iter().map(Ok).collect(),
            Ok(outcomes) => {
                let why = format!("a batch of {} writes has the outcomes {outcomes:?}", answers.len());
                vec![Err(ProposeError::OutcomeUnknown(why)); answers.len()]
            }
            Err(error) => vec![Err(error); answers.len()],
        };
        for (answer, outcome) in answers.into_iter().zip(outcomes) {
            // The node may have disconnected.
            let _ = answer.send(outcome);
        }
    }

    async fn commit_in_time(&self, command: &Command) -> Result<Vec<Outcome>, ProposeError> {
        let leader = self.leader().ok_or_else(|| self.not_leader())?.replica;
        let replaced = async {
            self.wait_for_other_leader(leader).await;
            tokio::time::sleep(LEADER_CHANGE_GRACE).await;
        };
        let why = tokio::select! {
            biased;
            outcomes = self.commit_anywhere(command) => return outcomes,
            () = replaced => format!("replica {leader} lost leadership before responding"),
            () = tokio::time::sleep(BATCH_TIMEOUT) => format!("not committed within {} ms", BATCH_TIMEOUT.as_millis()),
        };
        Err(ProposeError::OutcomeUnknown(why))
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use unum_proto::model::{Evidence, Instance, NodeKey, Registered, Registration};

    use super::*;
    use crate::test_util::group_of_one;

    /// Registers the nodes concurrently. Returns their epochs, and the number of log entries that this took.
    async fn register(group: &Group, ids: impl Iterator<Item = usize>) -> (Vec<u64>, u64) {
        let proposal = |id: usize| -> Proposal<Registered> {
            let node = NodeKey::parse("web", &id.to_string()).unwrap();
            let instance = Instance::new("a", Evidence::default()).unwrap();
            Proposal::register(0, Registration { node, instance, take_over: true, after: None })
        };
        let (proposals, before) = (Vec::from_iter(ids.map(proposal)), group.newest.state().revision);
        // Unconstrained, so that all are queued before the batching task runs.
        let outcomes = join_all(proposals.iter().map(|proposal| group.propose_for_node(proposal)));
        let outcomes = tokio::task::coop::unconstrained(outcomes).await;
        let epochs = outcomes.into_iter().map(|outcome| outcome.unwrap().unwrap()).collect();
        (epochs, group.newest.state().revision - before)
    }

    #[tokio::test]
    async fn concurrent_writes_share_entries() {
        let group = group_of_one().await;
        assert_eq!(register(&group, 0..1).await.1, 1);
        assert_eq!(register(&group, 0..1_500).await.1, 2);
        assert_eq!(group.newest.state().publishers.len(), 1_500);
    }

    #[tokio::test]
    async fn withdrawn_write_makes_no_entry() {
        let group = group_of_one().await;
        let node = NodeKey::parse("web", "a").unwrap();
        drop(group.node_writes.enqueue(&Command::Release { at_us: 0, node, epoch: 1 }).unwrap());
        tokio::task::yield_now().await;
        assert_eq!(register(&group, 0..1).await.1, 1);
    }

    #[tokio::test]
    async fn registrations_of_one_node_get_different_revisions() {
        let group = group_of_one().await;
        let first = group.newest.state().revision + 1;
        assert_eq!(register(&group, [1, 1, 2, 1].into_iter()).await, (vec![first, first + 1, first, first + 2], 3));
    }
}
