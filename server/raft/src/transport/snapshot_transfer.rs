//! The receiving side of a Raft snapshot transfer: a header followed by checksummed chunks.
//!
//! Only one transfer runs at a time, and an interrupted one can resume. The snapshot is written to a temporary file and
//! decoded before Raft installs it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use unum_common::scratch_file::ScratchFile;
use unum_proto::model::ReplicaId;
use unum_proto::wire::{RaftMessage, SnapshotPart, SnapshotPiece};

use super::codec::{self};
use super::error::InboundError;
use super::inbound::Inbound;
use super::validate;
use super::validate::InvalidMessage;
use crate::snapshot::format::{Content, RaftSnapshot};
use crate::snapshot::resume::Source;
use crate::types::{SnapshotMeta, Vote};

/// The maximum size of a Raft snapshot received from a peer: ten times the largest catalog measured.
const SNAPSHOT_BYTES_MAX: u64 = 2 * 1024 * 1024 * 1024;

/// How long to wait for the next chunk.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

impl Inbound {
    /// Receives, validates and installs a snapshot, sent as a header followed by chunks.
    pub async fn install_snapshot<E: std::fmt::Display>(
        &self,
        pieces: impl Stream<Item = Result<SnapshotPiece, E>>,
    ) -> Result<RaftMessage, InboundError> {
        let mut pieces = std::pin::pin!(pieces);
        let head = next(&mut pieces).await?.and_then(|piece| piece.message.zip(piece.part));
        let (head, part) = head.ok_or_else(|| InboundError::Snapshot("the first chunk has no header".into()))?;
        let (from, (vote, meta)) = self.open::<(Vote, SnapshotMeta)>(&head).await?;
        validate::snapshot(&vote, &meta, from, self.known_term(), self.last_committed())?;
        let promised = |vote| InboundError::Returning(format!("it previously cast the vote {vote}"));
        self.known.standing.follows(vote.leader_id.term, self.has())?.map_err(promised)?;
        self.check_state_of(&vote)?;
        self.check_leader(from, &vote).await?;
        let _one_at_a_time = self.receiving.try_acquire().map_err(|_| busy())?;
        let file = self.receive(&mut pieces, Source { from, content: part.content }, &part).await?;
        let revision = meta.last_log_id.map_or(0, |last| last.index);
        let memory_limit_bytes = self.known.memory_limit_bytes;
        let read = tokio::task::spawn_blocking(move || Content::from_peer(file, revision, memory_limit_bytes())).await;
        self.partial.clear();
        let content = read.map_err(io::Error::other).flatten().map_err(|e| InboundError::Snapshot(e.to_string()))?;
        // Check again: a conflict may have been detected during the transfer.
        self.check_state_of(&vote)?;
        let snapshot = RaftSnapshot { meta, content: Arc::new(content) }.ship();
        self.reply(self.raft.install_full_snapshot(vote, snapshot).await)
    }

    /// Rejects a snapshot from a leader whose log conflicts with our committed entries, which may be the only copy.
    fn check_state_of(&self, vote: &Vote) -> Result<(), InboundError> {
        match self.known.peers.is_contradicted_in(vote.leader_id.term) {
            true => Err(InvalidMessage("the snapshot lacks entries that this replica committed".into()).into()),
            false => Ok(()),
        }
    }

    /// The offset at which an interrupted transfer can resume.
    ///
    /// # Errors
    ///
    /// While a transfer is still running, which may be one whose interruption has not been noticed yet.
    pub fn received(&self, from: ReplicaId, content: u64) -> Result<u64, InboundError> {
        match self.receiving.available_permits() {
            0 => Err(busy()),
            _ => Ok(self.partial.bytes_of(Source { from, content })),
        }
    }

    /// Appends the chunks to a new or resumed file. The file is kept if the transfer is interrupted.
    async fn receive<E: std::fmt::Display>(
        &self,
        pieces: &mut (impl Stream<Item = Result<SnapshotPiece, E>> + Unpin),
        source: Source,
        part: &SnapshotPart,
    ) -> Result<ScratchFile, InboundError> {
        let failed = |error: io::Error| InboundError::Snapshot(error.to_string());
        if part.bytes > SNAPSHOT_BYTES_MAX {
            return Err(InboundError::Snapshot(format!("size exceeds {SNAPSHOT_BYTES_MAX} bytes")));
        }
        let file = match self.partial.resume(source, part.from).map_err(failed)? {
            Some(file) => file,
            None if part.from == 0 => {
                let scratch = self.known.scratch.clone();
                let file = tokio::task::spawn_blocking(move || Content::create(&scratch)).await;
                let file = file.map_err(io::Error::other).flatten().map_err(failed)?;
                self.partial.begin(source, &file).map_err(failed)?;
                file
            }
            None => {
                return Err(InboundError::Snapshot(format!(
                    "cannot resume at byte {}: no partial transfer exists",
                    part.from
                )));
            }
        };
        self.partial.spawn_expiry();
        let (file, mut bytes) = (Arc::new(file), part.from);
        while let Some(piece) = next(pieces).await? {
            if piece.message.is_some() {
                return Err(InboundError::Snapshot("duplicate header".into()));
            }
            if crc32fast::hash(&piece.data) != piece.crc32 {
                return Err(InboundError::Snapshot(format!("the chunk at byte {bytes} is damaged")));
            }
            let (at, to) = (bytes, Arc::clone(&file));
            bytes += piece.data.len() as u64;
            if bytes > part.bytes {
                return Err(InboundError::Snapshot(format!("size exceeds the declared {} bytes", part.bytes)));
            }
            // Write at an explicit offset, so that a write that outlives this transfer cannot corrupt a resumed one.
            let written = tokio::task::spawn_blocking(move || to.write_all_at(&piece.data, at)).await;
            written.map_err(io::Error::other).flatten().map_err(failed)?;
            self.partial.has(bytes);
        }
        match bytes == part.bytes {
            true => file.try_clone().map_err(failed),
            false => Err(InboundError::Snapshot(format!("the transfer ended at byte {bytes} of {}", part.bytes))),
        }
    }
}

fn busy() -> InboundError {
    InboundError::Snapshot("another transfer is in progress".into())
}

/// Waits for the next chunk of a Raft snapshot, with a timeout.
async fn next<E: std::fmt::Display>(
    pieces: &mut (impl Stream<Item = Result<SnapshotPiece, E>> + Unpin),
) -> Result<Option<SnapshotPiece>, InboundError> {
    match tokio::time::timeout(PIECE_TIMEOUT, pieces.next()).await {
        Ok(piece) => piece.transpose().map_err(|e| codec::CodecError::Malformed(e.to_string()).into()),
        Err(_) => Err(InboundError::Snapshot(format!("no chunk received for {} s", PIECE_TIMEOUT.as_secs()))),
    }
}
