//! Runs the state machine on a thread of its own.
//!
//! The size of an entry says little about its work: `ALTER TABLE` has a few bytes, and can rewrite every row. On Raft's
//! thread, that work would delay heartbeats.

use std::io;
use std::sync::Arc;

use futures::{Stream, StreamExt, stream};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftStateMachine};
use tokio::sync::{Mutex, OwnedMutexGuard};
use unum_common::runtime::{DedicatedRuntime, run_on};

use super::{ENTRIES_PER_RUN_MAX, StateMachine};
use crate::snapshot::format::{RaftSnapshot, Shipped};
use crate::snapshot::store::Builder;
use crate::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};

/// A state machine and the thread that changes it.
#[derive(Debug)]
pub(crate) struct ApplyThread {
    machine: Arc<Mutex<StateMachine>>,
    thread: DedicatedRuntime,
}

impl ApplyThread {
    pub(crate) fn start(machine: StateMachine) -> io::Result<Self> {
        Ok(Self { machine: Arc::new(Mutex::new(machine)), thread: DedicatedRuntime::start("unum-apply")? })
    }

    async fn machine(&self) -> OwnedMutexGuard<StateMachine> {
        Arc::clone(&self.machine).lock_owned().await
    }
}

impl RaftStateMachine<TypeConfig> for ApplyThread {
    type SnapshotData = RaftSnapshot;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        self.machine().await.applied_state().await
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        // The stream borrows from the caller, so it cannot move to the thread.
        let mut runs = entries.ready_chunks(ENTRIES_PER_RUN_MAX);
        while let Some(run) = runs.next().await {
            let mut machine = self.machine().await;
            run_on(self.thread.handle(), async move { machine.apply(stream::iter(run)).await }).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.machine().await.get_snapshot_builder().await
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: RaftSnapshot) -> io::Result<()> {
        let (mut machine, meta) = (self.machine().await, meta.clone());
        run_on(self.thread.handle(), async move { machine.install_snapshot(&meta, snapshot).await }).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Shipped>> {
        self.machine().await.get_current_snapshot().await
    }
}
