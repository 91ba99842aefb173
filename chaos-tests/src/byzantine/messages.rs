//! An independent encoding of Raft messages, for building invalid ones that the server's code cannot produce.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tonic::Status;
use tonic::transport::Channel;
use unum_proto::wire::replica_client::ReplicaClient;
use unum_proto::wire::{self, RaftMessage, SnapshotPart, SnapshotPiece};

/// The version of the encoding of Raft's messages.
const VERSION: u8 = 2;

/// Timeout for a request, which may never be answered.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A claim of leadership or candidacy.
#[derive(Debug, Clone, Copy)]
pub struct Vote {
    /// The election term.
    pub term: u64,
    /// The leader or candidate.
    pub replica: u64,
    /// Whether the replica claims to have won the election.
    pub leads: bool,
}

impl Serialize for Vote {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.term, Some(self.replica), self.leads).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Vote {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (term, replica, leads) = <(u64, Option<u64>, bool)>::deserialize(deserializer)?;
        Ok(Self { term, replica: replica.unwrap_or_default(), leads })
    }
}

/// Term and index of a log entry.
pub type LogId = (u64, u64);

/// The contents of a log entry.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Payload {
    /// A no-op entry.
    Blank,
    /// An encoded command, possibly invalid. Postcard encodes a `Vec<u8>` and a byte string identically.
    Command(Vec<u8>),
    /// The voter sets (two during joint consensus), and each member's address.
    Members(Vec<Vec<u64>>, Vec<(u64, String)>),
}

/// An AppendEntries request. It is a heartbeat if it has no entries.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Append {
    /// The leader's vote.
    pub vote: Vote,
    /// The ID of the preceding entry.
    pub after: Option<LogId>,
    /// The entries to append.
    pub entries: Vec<(LogId, Payload)>,
    /// The claimed last committed entry.
    pub committed: Option<LogId>,
}

impl Append {
    pub fn heartbeat(vote: Vote) -> Self {
        Self { vote, after: None, entries: Vec::new(), committed: None }
    }
}

/// A RequestVote message.
#[derive(Debug, Clone, Serialize)]
pub struct VoteRequest {
    /// The candidate's vote.
    pub vote: Vote,
    /// The ID of the candidate's last log entry.
    pub last: Option<LogId>,
    /// Whether the candidate claims a leadership transfer.
    pub transfer: bool,
}

/// Encodes a Raft snapshot header: the sender's vote, the last included entry and the membership.
pub fn snapshot_head(vote: Vote, last: LogId, members: &[u64]) -> Vec<u8> {
    let nodes: Vec<(u64, &str)> = members.iter().map(|id| (*id, "127.0.0.1:1")).collect();
    // The last field, formerly a snapshot ID, is empty.
    encoded(&(vote, Some(last), (Some((0u64, 0u64)), vec![members], nodes), ""))
}

/// Encodes a message with its version prefix.
pub fn encoded(message: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(message, vec![VERSION]).expect("the message is serializable")
}

/// Decodes a message from a real replica.
pub(super) fn decoded<T: for<'de> Deserialize<'de>>(body: &[u8]) -> Option<T> {
    postcard::from_bytes(body.strip_prefix(&[VERSION])?).ok()
}

/// A connection that sends forged messages to one replica.
#[derive(Debug, Clone)]
pub struct Forger {
    client: ReplicaClient<Channel>,
    cluster_id: u64,
    to: u64,
    /// The claimed sender.
    pub from: u64,
    /// The claimed sender's data directory ID.
    pub from_store: u64,
    /// The data directory ID claimed for the receiver.
    pub to_store: u64,
}

impl Forger {
    /// Connects to a replica. The caller then sets the sender and data directory IDs.
    pub async fn at(addr: &str, cluster_id: u64, to: u64) -> anyhow::Result<Self> {
        // Connecting to a paused replica blocks once its accept backlog is full.
        let client = tokio::time::timeout(REQUEST_TIMEOUT, ReplicaClient::connect(format!("http://{addr}"))).await??;
        Ok(Self { client, cluster_id, to, from: 0, from_store: 0, to_store: 0 })
    }

    fn message(&self, body: Vec<u8>) -> RaftMessage {
        let Self { cluster_id, to, from, from_store, to_store, .. } = *self;
        RaftMessage { cluster_id, to, body, from, from_store, to_store, fingerprints: Vec::new() }
    }

    /// Sends log entries, a heartbeat, or any bytes in their place.
    pub async fn append(&mut self, body: Vec<u8>) -> Result<(), Status> {
        let message = self.message(body);
        await_reply(self.client.append_entries(message)).await
    }

    /// Sends a vote request.
    pub async fn vote(&mut self, body: Vec<u8>) -> Result<(), Status> {
        let message = self.message(body);
        await_reply(self.client.vote(message)).await
    }

    /// Sends a pre-vote request.
    pub async fn pre_vote(&mut self, body: Vec<u8>) -> Result<(), Status> {
        let message = self.message(body);
        await_reply(self.client.pre_vote(message)).await
    }

    /// Sends a leadership transfer request.
    pub async fn transfer(&mut self, body: Vec<u8>) -> Result<(), Status> {
        let message = self.message(body);
        await_reply(self.client.transfer_leader(message)).await
    }

    /// Sends a Raft snapshot as an optional header followed by chunks.
    pub async fn snapshot(&mut self, head: Option<Vec<u8>>, pieces: Vec<Vec<u8>>) -> Result<(), Status> {
        let bytes = pieces.iter().map(|piece| piece.len() as u64).sum();
        let part = Some(SnapshotPart { content: 1, from: 0, bytes });
        let head =
            head.map(|body| SnapshotPiece { message: Some(self.message(body)), part, ..SnapshotPiece::default() });
        let piece = |data: Vec<u8>| SnapshotPiece { crc32: crc32fast::hash(&data), data, ..SnapshotPiece::default() };
        let pieces: Vec<_> = head.into_iter().chain(pieces.into_iter().map(piece)).collect();
        await_reply(self.client.install_snapshot(tokio_stream::iter(pieces))).await
    }

    /// Reports a state hash and data directory IDs. Returns the IDs that the receiver knows.
    pub async fn report(
        &mut self,
        revision: u64,
        state_hash: u64,
        stores: Vec<(u64, u64)>,
    ) -> Result<Vec<(u64, u64)>, Status> {
        let stores = stores.into_iter().chain([(self.from, self.from_store)]);
        let stores = stores.map(|(replica, store)| wire::KnownStore { replica, store }).collect();
        let progress = wire::Progress {
            replica: self.from,
            revision,
            state_hash,
            member_at: Some(0),
            last_log: revision,
            had: None,
            alarms: Vec::new(),
            catalog_bytes_max: 1,
        };
        let request = wire::ReportRequest {
            fingerprint: None,
            cluster_id: self.cluster_id,
            progress: Some(progress),
            stores,
            addr: String::new(),
            to: 0,
        };
        // A paused replica never responds.
        let reply = tokio::time::timeout(REQUEST_TIMEOUT, self.client.report(request)).await;
        let reply = reply.map_err(|_| Status::deadline_exceeded("no answer"))??.into_inner().stores;
        Ok(reply.into_iter().map(|known| (known.replica, known.store)).collect())
    }

    /// Proposes raw bytes as a command.
    pub async fn propose(&mut self, command: Vec<u8>) -> Result<(), Status> {
        let request = wire::ProposeRequest { cluster_id: self.cluster_id, command };
        await_reply(self.client.propose(request)).await
    }
}

async fn await_reply<T>(sent: impl Future<Output = Result<T, Status>>) -> Result<(), Status> {
    let answer = tokio::time::timeout(REQUEST_TIMEOUT, sent).await;
    let answer = answer.map_err(|_| Status::deadline_exceeded("no answer"))?.map(drop);
    if let Err(status) = &answer {
        // A forged message that fails to decode tests nothing.
        assert!(!status.message().contains("the message does not decode"), "{status}");
    }
    answer
}
