//! The Raft state machine, which applies committed entries to the in-memory catalog.
//!
//! Readers see the new state before the proposer gets its reply. Applying does not persist the state: startup replays
//! the log after the latest Raft snapshot (`snapshot::store`). Only entries that this snapshot covers are purged.

mod thread;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use unum_catalog::{Affected, Command, Outcome, State};
use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::{NodeKey, ReplicaId};
use unum_storage::{Batch, Store, Tree, keys};

pub(crate) use self::thread::ApplyThread;
use crate::applied_state::AppliedState;
use crate::log::codec;
use crate::log::codec::DesiredSettings;
use crate::snapshot::format::{RaftSnapshot, Shipped};
use crate::snapshot::store::{Builder, SavedSnapshot};
use crate::types::{LogId, Reply, SnapshotMeta, StoredMembership, TypeConfig};

/// The replica's Raft.
pub(crate) type Raft = openraft::Raft<TypeConfig, ApplyThread>;

/// openraft's state machine over the catalog.
#[derive(Debug)]
pub(crate) struct StateMachine {
    store: Store,
    /// This replica's node. Its desired settings are stored separately, because startup needs them before replay.
    own_node: NodeKey,
    /// The stored settings. Their revision keeps log replay from overwriting them with older ones.
    wanted: DesiredSettings,
    state: State,
    applied: Option<LogId>,
    membership: StoredMembership,
    newest: Arc<AppliedState>,
    saved: SavedSnapshot,
    /// The directory for temporary snapshot files.
    scratch: PathBuf,
}

/// The maximum number of entries applied before the state is published. This bounds how long a reader waits for the
/// first entry of a batch.
const ENTRIES_PER_RUN_MAX: usize = 64;

impl StateMachine {
    /// Restores the state from the stored Raft snapshot, if any. Temporary snapshot files go in `scratch`.
    pub(crate) fn open(me: ReplicaId, store: Store, scratch: PathBuf) -> Result<Self, unum_storage::Error> {
        let saved = SavedSnapshot::open(store.clone(), &scratch)?;
        let (state, SnapshotMeta { last_log_id: applied, last_membership: membership }) = match saved.newest() {
            Some(snapshot) => {
                (snapshot.content.state().map_err(|e| unum_storage::Error::Corrupt(e.to_string()))?, snapshot.meta)
            }
            None => Default::default(),
        };
        let newest = Arc::new(AppliedState::new(state.clone(), membership.clone()));
        let own_node = NodeKey::of_replica(me);
        let wanted = read_wanted(&store)?;
        Ok(Self { store, own_node, wanted, state, applied, membership, newest, saved, scratch })
    }

    pub(crate) fn saved(&self) -> SavedSnapshot {
        self.saved.clone()
    }

    /// The last entry that was applied.
    pub(crate) fn applied(&self) -> Option<LogId> {
        self.applied
    }

    pub(crate) fn newest(&self) -> Arc<AppliedState> {
        Arc::clone(&self.newest)
    }

    /// Applies one entry. Returns its outcomes, and adds the nodes to notify to `affected`.
    fn apply_payload(
        &mut self,
        log_id: LogId,
        payload: EntryPayload<crate::types::CommandBytes, crate::types::Membership>,
        affected: &mut Affected,
    ) -> io::Result<Reply> {
        self.applied = Some(log_id);
        match payload {
            EntryPayload::Blank => self.state.skip(log_id.index),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(log_id), membership);
                self.newest.decided(self.membership.clone());
                self.state.skip(log_id.index);
            }
            EntryPayload::Normal(command) => {
                let outcomes = self.apply_command(log_id.index, &command.0, affected)?;
                if let [Outcome::Illegal(why)] = outcomes.as_slice() {
                    metrics::counter!("unum_illegal_entries_total").increment(1);
                    tracing::error!(index = log_id.index, why, "ignoring a log entry with an invalid command");
                }
                if let [Outcome::Pushes(pushes)] = outcomes.as_slice() {
                    self.newest.count_pushes(pushes.len());
                }
                if self.state.history().latest().is_some_and(|sample| sample.revision == log_id.index) {
                    self.newest.samples().push(self.state.clone());
                }
                return Ok(Reply(outcomes));
            }
        }
        Ok(Default::default())
    }

    fn apply_command(&mut self, index: u64, entry: &[u8], affected: &mut Affected) -> io::Result<Vec<Outcome>> {
        let Ok(command) = Command::decode(entry) else {
            // The catalog decides whether the entry is skipped or stops the replica.
            let invalid = |e| io::Error::new(io::ErrorKind::InvalidData, format!("log entry {index}: {e}"));
            return Ok(vec![self.state.apply_entry(index, entry).map_err(invalid)?.outcome]);
        };
        Ok(self.state.apply_tracked(index, command, affected))
    }

    /// Queues a write of this replica's desired settings, if they changed. It becomes durable with the next sync.
    ///
    /// With `is_affected`, equal settings are written too. They may have changed and changed back, and only the later
    /// revision keeps a replay from storing the ones in between.
    async fn write_wanted(&mut self, is_affected: bool) -> io::Result<()> {
        let wanted = DesiredSettings::of(&self.state, &self.own_node);
        if wanted.revision <= self.wanted.revision || (!is_affected && wanted.settings == self.wanted.settings) {
            return Ok(());
        }
        self.wanted = wanted;
        let mut batch = Batch::default();
        batch.put(keys::WANTED.to_vec(), codec::encode_desired(&self.wanted));
        self.store.write(Tree::Catalog, batch).await.map_err(io::Error::other)
    }
}

/// This replica's desired settings, as stored when it last ran.
pub fn wanted_settings(store: &Store) -> Result<Vec<(String, String)>, unum_storage::Error> {
    read_wanted(store).map(|wanted| wanted.settings)
}

fn read_wanted(store: &Store) -> Result<DesiredSettings, unum_storage::Error> {
    let wanted = store.get(Tree::Catalog, keys::WANTED)?;
    wanted.map_or_else(|| Ok(DesiredSettings::default()), |bytes| codec::decode_desired(&bytes))
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = RaftSnapshot;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut runs = entries.ready_chunks(ENTRIES_PER_RUN_MAX);
        while let Some(run) = runs.next().await {
            let mut replies = Vec::with_capacity(run.len());
            let mut affected = Affected::default();
            for item in run {
                let (entry, responder) = item?;
                let reply = self.apply_payload(entry.log_id, entry.payload, &mut affected)?;
                replies.extend(responder.map(|responder| (responder, reply)));
            }
            self.newest.publish(self.state.clone());
            if !affected.is_empty() {
                self.write_wanted(affected.settings.contains(&self.own_node)).await?;
                self.newest.notify(&affected);
            }
            for (responder, reply) in replies {
                responder.send(reply);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            state: self.state.clone(),
            meta: SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() },
            saved: self.saved.clone(),
            samples: self.newest.samples().clone(),
            background: self.newest.background(),
            scratch: self.scratch.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: RaftSnapshot) -> io::Result<()> {
        let mut state = snapshot.content.state()?;
        state.revision = meta.last_log_id.map_or(0, |log_id| log_id.index);
        if planted(Bug::Resurrect) {
            state.keep_rows_of(&self.state);
        }
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.newest.decided(self.membership.clone());
        self.state = state;
        // Queue the settings first, so that the snapshot's sync also makes them durable.
        self.write_wanted(true).await?;
        let installed = RaftSnapshot { meta: meta.clone(), content: snapshot.content };
        self.saved.keep(installed).await.map_err(io::Error::other)?;
        metrics::counter!("unum_raft_snapshots_installed_total").increment(1);
        self.newest.publish(self.state.clone());
        self.newest.notify_all();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Shipped>> {
        Ok(self.saved.newest().map(RaftSnapshot::ship))
    }
}

#[cfg(test)]
mod wake_tests;

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use futures::stream;
    use openraft::storage::RaftSnapshotBuilder;
    use unum_catalog::StampedPush;
    use unum_proto::model::{DataType, NodeDescription, Push, TableSchema, TableSnapshot};
    use unum_storage::MemoryEngine;

    use super::*;
    use crate::log::codec::log_id;
    use crate::types::{CommandBytes, Entry};

    /// The same few nodes push again and again.
    fn entry(index: u64) -> Entry {
        let columns = [("key", DataType::Text, ""), ("value", DataType::Text, "")];
        let schema = TableSchema::of("load", &columns).unwrap().into();
        let rows = vec![vec!["log.level".into(), index.to_string().as_str().into()]];
        let node = NodeDescription::new(NodeKey::parse("tikv", &format!("tikv_{}", index % 3)).unwrap());
        let push = Push::new(node, 1, index, vec![TableSnapshot::new(schema, rows, 0)]).unwrap();
        let command = Command::Pushes { received_at_us: 0, pushes: vec![StampedPush::new(push)] };
        let command = CommandBytes(command.encode().unwrap().into());
        Entry { log_id: log_id(1, index), payload: EntryPayload::Normal(command) }
    }

    fn open(store: &Store) -> StateMachine {
        StateMachine::open(1.into(), store.clone(), std::env::temp_dir()).unwrap()
    }

    async fn apply(machine: &mut StateMachine, indexes: RangeInclusive<u64>) {
        // One entry per batch, as under light load.
        for index in indexes {
            machine.apply(stream::iter([Ok((entry(index), None))])).await.unwrap();
        }
    }

    #[tokio::test]
    async fn restart_resumes_from_the_latest_raft_snapshot() {
        let store = Store::start(Arc::new(MemoryEngine::default())).unwrap();
        let mut machine = open(&store);
        apply(&mut machine, 1..=9).await;
        assert_eq!(open(&store).applied(), None, "applied entries are stored only in the log");
        let snapshot = machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
        assert_eq!(snapshot.meta.last_log_id, Some(log_id(1, 9)));
        apply(&mut machine, 10..=12).await;

        let mut restarted = open(&store);
        assert_eq!(restarted.applied(), Some(log_id(1, 9)), "the log may be purged up to here");
        assert_eq!(restarted.get_current_snapshot().await.unwrap().unwrap().meta, snapshot.meta);
        apply(&mut restarted, 10..=12).await;
        assert_eq!(restarted.newest().state().hash(), machine.newest().state().hash());
    }
}
