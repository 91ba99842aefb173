//! Reads a store of data format 1 for `unumd recover`.
//!
//! Its log has today's encoding. It differs in the high-water mark, which lacks the committed entry, and in the
//! catalog, which is stored as individual records instead of a Raft snapshot.

use std::collections::BTreeSet;
use std::path::Path;

use openraft::storage::RaftLogStorage;
use openraft::{EntryPayload, RaftLogReader};
use unum_catalog::{Command, State, format_1};
use unum_storage::{Error, Store, Tree, keys, peek_high_water};

use crate::log::codec;
use crate::log::codec::{Ids, MembershipRecord};
use crate::log::store::LogStore;

/// Tree `Catalog`: the last applied entry, the membership and the state hash.
const APPLIED: &[u8] = b"a";

/// The contents of a store.
#[derive(Debug)]
pub struct Imported {
    /// The catalog with the whole log applied.
    pub state: State,
    /// Term and index of the last entry.
    pub last: Ids,
    /// The members' addresses. Each served both clients and peers.
    pub addresses: BTreeSet<String>,
    /// A summary for the operator.
    pub report: String,
}

/// Converts a format 1 high-water mark to the current encoding by appending `None` for the missing field.
fn extended(mark: &[u8]) -> Vec<u8> {
    [mark, &[0]].concat()
}

/// Whether a data directory has format 1. Reads only the high-water mark, so that the directory is not modified.
pub fn is_directory(path: &Path) -> bool {
    peek_high_water(path).is_some_and(|mark| {
        codec::decode_high_water(&mark).is_err() && codec::decode_high_water(&extended(&mark)).is_ok()
    })
}

/// Reads and verifies a store. It is modified, so it must be a copy.
pub async fn read(store: Store) -> Result<Imported, Error> {
    let corrupt = |error: &dyn std::fmt::Display| Error::Corrupt(error.to_string());
    store.set_high_water(&extended(&store.high_water().unwrap_or_default()))?;
    let mut log = LogStore::open(store.clone())?;
    let applied = store.get(Tree::Catalog, APPLIED)?;
    let applied = applied.map(|bytes| codec::from_bytes::<(Ids, Ids, MembershipRecord, u64)>("applied state", &bytes));
    let (applied, membership, hash) = match applied.transpose()? {
        Some((applied, _, membership, hash)) => (applied, membership.validated().map_err(Error::Corrupt)?, hash),
        None => Default::default(),
    };
    if applied < codec::ids(log.purged()) {
        return Err(corrupt(&"log entries between the catalog and the start of the log are missing"));
    }
    let mut records = Vec::new();
    for prefix in format_1::PREFIXES {
        records.extend(store.scan(Tree::Catalog, prefix, &keys::prefix_end(prefix))?);
    }
    let (revision, next) = applied.map_or((0, 0), |(_, index)| (index, index + 1));
    let mut commands = Vec::new();
    for entry in log.try_get_log_entries(next..).await.map_err(|e| corrupt(&e))? {
        if let EntryPayload::Normal(command) = entry.payload {
            commands.push((entry.log_id.index, Command::decode(&command.0).map_err(|e| corrupt(&e))?));
        }
    }
    let replayed = commands.len();
    let (state, notes) = format_1::convert(revision, hash, records, commands).map_err(Error::Corrupt)?;
    let last = codec::ids(log.get_log_state().await.map_err(|e| corrupt(&e))?.last_log_id).max(applied);
    let summary = format!(
        "data format 1\nrevision {revision}, state hash {hash:016x}\n{replayed} log entries replayed, up to revision {}\n{} nodes, {} tables",
        last.map_or(0, |(_, index)| index),
        state.nodes.len(),
        state.tables.len(),
    );
    let report = notes.iter().fold(summary, |report, note| format!("{report}\nnote: {note}"));
    Ok(Imported { state, last, addresses: membership.nodes().map(|(_, node)| node.addr.clone()).collect(), report })
}
