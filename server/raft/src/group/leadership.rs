//! A signal for changes of leadership.
//!
//! openraft's metrics change with every message from the leader. A task on another thread that waited for them would be
//! woken each time, so one task on Raft's thread filters them.

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use unum_proto::model::ReplicaId;

use crate::read::read_index::{Leader, leader};
use crate::state_machine::Raft;
use crate::types::ServerMetrics;

/// This replica's view of who leads.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub term: u64,
    pub leads: bool,
    pub leader_id: Option<ReplicaId>,
    /// The leader, if the membership has its address.
    pub leader: Option<Leader>,
}

impl Leadership {
    pub(crate) fn current(raft: &Raft) -> Self {
        Self::of(&raft.server_metrics().borrow_watched())
    }

    fn of(metrics: &ServerMetrics) -> Self {
        Self {
            term: metrics.vote.leader_id.term,
            leads: metrics.state == ServerState::Leader,
            leader_id: metrics.current_leader,
            leader: leader(metrics),
        }
    }

    /// Signals each change of [`Leadership::current`]. The channel closes when Raft stops, or if this task dies, and
    /// `Group::failed` then reports that.
    pub(super) fn changes(raft: &Raft) -> watch::Receiver<()> {
        let mut metrics = raft.server_metrics();
        let mut last = Self::of(&metrics.borrow_and_update());
        let (signal, changes) = watch::channel(());
        tokio::spawn(async move {
            while metrics.changed().await.is_ok() {
                let now = Self::of(&metrics.borrow_and_update());
                if now != last {
                    last = now;
                    signal.send_replace(());
                }
            }
        });
        changes
    }
}
