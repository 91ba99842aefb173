//! Offline inspection of a replica's store, with a human-readable summary.

use std::fmt;

use openraft::storage::RaftLogStorage;
use openraft::{EntryPayload, RaftLogReader};
use unum_catalog::State;
use unum_proto::model::ReplicaId;
use unum_storage::{Store, StoreId};

use crate::error::StartError;
use crate::group;
use crate::types::LogId;

/// A store's contents, verified with the same checks as at startup.
#[derive(Debug)]
pub struct Contents {
    vote: Option<String>,
    purged: Option<LogId>,
    log_end: u64,
    log_chain: u64,
    revision: u64,
    state_hash: u64,
    last: Option<LogId>,
    /// The state once the rest of the log is applied.
    replayed: State,
}

impl Contents {
    /// Reads the store of a replica that does not run.
    pub async fn read(replica: ReplicaId, store_id: StoreId, store: Store) -> Result<Self, StartError> {
        let (mut log, state_machine, _) = group::open(replica, store_id, store, std::env::temp_dir()).await?;
        let state = state_machine.newest().state();
        let unreadable = |why: String| StartError::Storage(unum_storage::Error::Corrupt(why));
        let mut replayed = State::clone(&state);
        let mut next = state_machine.applied().map_or(0, |applied| applied.index + 1);
        while next < log.usage().end() {
            // Read in batches, because the log may not fit in memory.
            for entry in log.limited_get_log_entries(next, u64::MAX).await.map_err(|e| unreadable(e.to_string()))? {
                next = entry.log_id.index + 1;
                match entry.payload {
                    EntryPayload::Normal(command) => {
                        let applied = replayed.apply_entry(entry.log_id.index, &command.0);
                        applied.map_err(|e| unreadable(e.to_string()))?;
                    }
                    EntryPayload::Blank | EntryPayload::Membership(_) => replayed.skip(entry.log_id.index),
                }
            }
        }
        let (vote, log_chain) = log.vote_and_chain();
        let last = log.get_log_state().await.map_err(|e| unreadable(e.to_string()))?.last_log_id;
        Ok(Self {
            vote: vote.map(|vote| vote.to_string()),
            purged: log.purged(),
            log_end: log.usage().end(),
            log_chain,
            revision: state.revision,
            state_hash: state.hash(),
            last: last.max(state_machine.applied()),
            replayed,
        })
    }

    /// The last entry's term and index. The replica with the greatest has all acknowledged writes, if any replica does.
    pub fn last(&self) -> Option<(u64, u64)> {
        crate::log::codec::ids(self.last)
    }

    /// The state with the whole log applied, including uncommitted entries.
    pub fn into_state(self) -> State {
        self.replayed
    }
}

impl fmt::Display for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = self.purged.map_or(0, |purged| purged.index + 1);
        writeln!(f, "vote {}", self.vote.as_deref().unwrap_or("none"))?;
        writeln!(f, "log entries {first} to {} (exclusive), chain {:016x}", self.log_end, self.log_chain)?;
        writeln!(f, "revision {}, state hash {:016x}", self.revision, self.state_hash)?;
        let (State { revision, nodes, tables, .. }, hash) = (&self.replayed, self.replayed.hash());
        writeln!(f, "with the whole log: revision {revision}, state hash {hash:016x}")?;
        write!(f, "{} nodes, {} tables", nodes.len(), tables.len())
    }
}
