//! This replica's latest applied state, shared with the tasks that read it or wait for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use tokio::sync::watch;
use unum_catalog::{Affected, State};
use unum_common::background::{Background, Priority};

use crate::health::progress::ProgressTable;
use crate::node_streams::NodeStreams;
use crate::pending_samples::PendingSamples;
use crate::types::StoredMembership;

/// The catalog size from which background jobs have low priority. Below it, a sample takes under 0.1 s of CPU time: too
/// little to stall Raft, so low priority would only delay it on a busy host.
const LOW_PRIORITY_BYTES_MIN: u64 = 8 * 1024 * 1024;

/// The latest applied state, with change notifications.
#[derive(Debug)]
pub(crate) struct AppliedState {
    state: ArcSwap<State>,
    applied: watch::Sender<u64>,
    config: watch::Sender<()>,
    streams: NodeStreams,
    membership: ArcSwap<StoredMembership>,
    progress: ProgressTable,
    samples: PendingSamples,
    background: Background,
    pushes: AtomicU64,
}

impl AppliedState {
    pub(super) fn new(state: State, membership: StoredMembership) -> Self {
        let applied = watch::Sender::new(state.revision);
        let progress = ProgressTable::default();
        progress.remember(state.revision, state.hash());
        let config = watch::Sender::new(());
        Self {
            state: ArcSwap::from_pointee(state),
            applied,
            config,
            streams: NodeStreams::default(),
            membership: ArcSwap::from_pointee(membership),
            progress,
            samples: PendingSamples::default(),
            background: Background::default(),
            pushes: AtomicU64::default(),
        }
    }

    /// The latest state applied on this replica. Other replicas may be ahead.
    pub(crate) fn state(&self) -> Arc<State> {
        self.state.load_full()
    }

    /// The latest applied membership. It is committed, so no later leader can revert it.
    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        self.membership.load_full()
    }

    /// The replication progress of all replicas.
    pub(crate) fn progress(&self) -> &ProgressTable {
        &self.progress
    }

    /// The applied samples that have not been written yet. A sample is queued before its state is published.
    pub(crate) fn samples(&self) -> &PendingSamples {
        &self.samples
    }

    /// The replica's background queue, with the priority for the catalog's current size.
    pub(crate) fn background(&self) -> Background {
        let is_large = self.state().bytes() >= LOW_PRIORITY_BYTES_MIN;
        self.background.with_priority(if is_large { Priority::Low } else { Priority::Normal })
    }

    /// The number of pushes that this process has applied, including those that it replayed.
    pub(crate) fn pushes(&self) -> u64 {
        self.pushes.load(Ordering::Relaxed)
    }

    pub(super) fn count_pushes(&self, pushes: usize) {
        self.pushes.fetch_add(pushes as u64, Ordering::Relaxed);
    }

    /// Returns once entry `index` is applied here.
    pub(crate) async fn wait_for(&self, index: u64) -> Arc<State> {
        // The sender lives as long as self: the wait cannot fail.
        let _ = self.applied.subscribe().wait_for(|applied| *applied >= index).await;
        self.state()
    }

    /// Signals changes to any node's desired configuration.
    pub(crate) fn config_updates(&self) -> watch::Receiver<()> {
        self.config.subscribe()
    }

    /// The streams that send settings and kill requests to this replica's nodes.
    pub(crate) fn streams(&self) -> &NodeStreams {
        &self.streams
    }

    /// Records a committed membership. Called before the state of its entry is published.
    pub(super) fn decided(&self, membership: StoredMembership) {
        self.membership.store(Arc::new(membership));
    }

    /// Makes `state` visible to readers.
    pub(super) fn publish(&self, state: State) {
        let revision = state.revision;
        self.progress.remember(revision, state.hash());
        self.state.store(Arc::new(state));
        self.applied.send_replace(revision);
    }

    /// Notifies the affected nodes of a published state.
    pub(super) fn notify(&self, affected: &Affected) {
        self.config.send_replace(());
        self.streams.wake(affected);
    }

    /// Notifies all nodes of a published state.
    pub(super) fn notify_all(&self) {
        self.config.send_replace(());
        self.streams.wake_all();
    }
}
