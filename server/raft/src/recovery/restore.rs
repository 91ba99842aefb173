//! Initializing a new store from the state of a backup, or of a replica whose cluster is permanently lost.
//!
//! The result is equivalent to installing that state as a Raft snapshot in which this replica is the only member.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use openraft::BasicNode;
use openraft::impls::leader_id_std;
use openraft::storage::RaftLogStorage;
use unum_catalog::State;
use unum_proto::model::{NodeKey, ReplicaId};
use unum_storage::{Batch, Error, Store, Tree, keys};

use crate::log::codec;
use crate::log::codec::{DesiredSettings, log_id};
use crate::log::store::LogStore;
use crate::snapshot::format::{Content, RaftSnapshot};
use crate::snapshot::store::SavedSnapshot;
use crate::types::{Membership, SnapshotMeta, StoredMembership, Vote};

/// The term of the restored snapshot. The first leader is elected in a later one.
const TERM: u64 = 1;

/// Initializes a new store with `state` and the single member `me` at `addr`.
///
/// `revision` must exceed any that the old cluster could have reached, so that its clients never wait for a revision
/// they have already seen and no epoch is reused.
///
/// # Errors
///
/// If the store cannot be written.
pub async fn seed(
    me: ReplicaId,
    addr: String,
    store: Store,
    mut state: State,
    revision: u64,
    scratch: &Path,
) -> Result<(), Error> {
    let failed = |error: std::io::Error| Error::Io(error.to_string());
    state.skip(revision);
    let wanted = DesiredSettings::of(&state, &NodeKey::of_replica(me));
    let last = log_id(TERM, revision);
    let nodes = BTreeMap::from([(me, BasicNode { addr })]);
    let membership = Membership::new(vec![BTreeSet::from([me])], nodes)
        .map_err(|e| Error::Refused(format!("invalid membership: {e}")))?;
    let meta = SnapshotMeta { last_log_id: Some(last), last_membership: StoredMembership::new(Some(last), membership) };
    let directory = scratch.to_owned();
    let content = tokio::task::spawn_blocking(move || Content::of(&state, &directory)).await;
    let content = Arc::new(content.map_err(std::io::Error::other).flatten().map_err(failed)?);

    let mut log = LogStore::open(store.clone())?;
    let saved = SavedSnapshot::open(store.clone(), scratch)?;
    saved.keep(RaftSnapshot { meta, content }).await?;
    log.purge(last).await.map_err(failed)?;
    let mut batch = Batch::default();
    batch.put(keys::WANTED.to_vec(), codec::encode_desired(&wanted));
    store.write(Tree::Catalog, batch).await?;
    // Saving the vote also syncs all earlier writes.
    let vote = Vote { leader_id: leader_id_std::LeaderId { term: TERM, voted_for: me }, committed: false };
    log.save_vote(&vote).await.map_err(failed)
}
