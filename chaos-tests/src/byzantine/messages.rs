//! An independent encoding of Raft messages, for building invalid ones that the server's code cannot produce.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tonic::Status;
use tonic::transport::Channel;
use unum_proto::wire::replica_client::ReplicaClient;
use unum_proto::wire::{self, RaftMessage, SnapshotPart, SnapshotPiece};

/// The version of the encoding of Raft's messages.
const VERSION: u8 = 2;

/// How long it waits for an answer, which may never come.
const PATIENCE: Duration = Duration::from_secs(5);

/// A claim to lead, or to be voted for.
#[derive(Debug, Clone, Copy)]
pub struct Vote {
    /// Which election.
    pub term: u64,
    /// Who.
    pub replica: u64,
    /// Whether it says that it was elected.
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

/// What a log entry has.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Payload {
    /// Nothing.
    Blank,
    /// A command, or what is said to be one. The encoding writes bytes as it writes a list of them.
    Command(Vec<u8>),
    /// Voters, before and after a change, and the address of each member.
    Members(Vec<Vec<u64>>, Vec<(u64, String)>),
}

/// Log entries, or a heartbeat where there are none.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Append {
    /// Of the leader.
    pub vote: Vote,
    /// The entry before them.
    pub after: Option<LogId>,
    /// Each with its id.
    pub entries: Vec<(LogId, Payload)>,
    /// The last one that is said to be committed.
    pub committed: Option<LogId>,
}

impl Append {
    /// A heartbeat.
    pub fn heartbeat(vote: Vote) -> Self {
        Self { vote, after: None, entries: Vec::new(), committed: None }
    }
}

/// A candidate asks for a vote.
#[derive(Debug, Clone, Serialize)]
pub struct Candidacy {
    /// Of the candidate.
    pub vote: Vote,
    /// The last entry of its log.
    pub last: Option<LogId>,
    /// Whether it says that the leader sent it.
    pub transfer: bool,
}

/// What a raft snapshot is said to be: whose, up to which entry, and the group then.
pub fn snapshot_head(vote: Vote, last: LogId, members: &[u64]) -> Vec<u8> {
    let nodes: Vec<(u64, &str)> = members.iter().map(|id| (*id, "127.0.0.1:1")).collect();
    // The last one was an id, and is empty.
    encoded(&(vote, Some(last), (Some((0u64, 0u64)), vec![members], nodes), ""))
}

/// The bytes of a message.
pub fn encoded(message: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(message, vec![VERSION]).expect("it encodes")
}

/// What bytes say that an honest replica sent.
pub(super) fn decoded<T: for<'de> Deserialize<'de>>(body: &[u8]) -> Option<T> {
    postcard::from_bytes(body.strip_prefix(&[VERSION])?).ok()
}

/// Who lies, and to whom.
#[derive(Debug, Clone)]
pub struct Liar {
    client: ReplicaClient<Channel>,
    cluster_id: u64,
    to: u64,
    /// Who it says it is …
    pub from: u64,
    /// … and by which data directory the others know that one.
    pub from_store: u64,
    /// The data directory that it says the receiver has.
    pub to_store: u64,
}

impl Liar {
    /// One that talks to the replica at an address. Who it is and what it knows is set by whoever makes it.
    pub async fn at(addr: &str, cluster_id: u64, to: u64) -> anyhow::Result<Self> {
        // Where one stands still, connections wait until there is room for no more.
        let client = tokio::time::timeout(PATIENCE, ReplicaClient::connect(format!("http://{addr}"))).await??;
        Ok(Self { client, cluster_id, to, from: 0, from_store: 0, to_store: 0 })
    }

    fn message(&self, body: Vec<u8>) -> RaftMessage {
        let Self { cluster_id, to, from, from_store, to_store, .. } = *self;
        RaftMessage { cluster_id, to, body, from, from_store, to_store, fingerprints: Vec::new() }
    }

    /// Sends log entries, a heartbeat, or any bytes in their place.
    pub async fn append(&mut self, body: Vec<u8>) -> Result<(), Status> {
        let message = self.message(body);
        answered(self.client.append_entries(message)).await
    }

    /// Stands for election.
    pub async fn vote(&mut self, body: Vec<u8>) -> Result<(), Status> {
        let message = self.message(body);
        answered(self.client.vote(message)).await
    }

    /// Asks whether it would be elected.
    pub async fn pre_vote(&mut self, body: Vec<u8>) -> Result<(), Status> {
        let message = self.message(body);
        answered(self.client.pre_vote(message)).await
    }

    /// Lets another one lead.
    pub async fn transfer(&mut self, body: Vec<u8>) -> Result<(), Status> {
        let message = self.message(body);
        answered(self.client.transfer_leader(message)).await
    }

    /// Sends a raft snapshot: what it is, if it says so, and pieces.
    pub async fn snapshot(&mut self, head: Option<Vec<u8>>, pieces: Vec<Vec<u8>>) -> Result<(), Status> {
        let bytes = pieces.iter().map(|piece| piece.len() as u64).sum();
        let part = Some(SnapshotPart { content: 1, from: 0, bytes });
        let head =
            head.map(|body| SnapshotPiece { message: Some(self.message(body)), part, ..SnapshotPiece::default() });
        let piece = |data: Vec<u8>| SnapshotPiece { crc32: crc32fast::hash(&data), data, ..SnapshotPiece::default() };
        let pieces: Vec<_> = head.into_iter().chain(pieces.into_iter().map(piece)).collect();
        answered(self.client.install_snapshot(tokio_stream::iter(pieces))).await
    }

    /// Reports a state hash at a revision, and data directories; gives those that it is told.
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
        // Whoever stands still never answers.
        let told = tokio::time::timeout(PATIENCE, self.client.report(request)).await;
        let told = told.map_err(|_| Status::deadline_exceeded("no answer"))??.into_inner().stores;
        Ok(told.into_iter().map(|known| (known.replica, known.store)).collect())
    }

    /// Hands the leader bytes for the log.
    pub async fn propose(&mut self, command: Vec<u8>) -> Result<(), Status> {
        let request = wire::ProposeRequest { cluster_id: self.cluster_id, command };
        answered(self.client.propose(request)).await
    }
}

async fn answered<T>(sent: impl Future<Output = Result<T, Status>>) -> Result<(), Status> {
    let answer = tokio::time::timeout(PATIENCE, sent).await;
    let answer = answer.map_err(|_| Status::deadline_exceeded("no answer"))?.map(drop);
    if let Err(status) = &answer {
        // A lie that nobody understands tests nothing.
        assert!(!status.message().contains("the message does not decode"), "{status}");
    }
    answer
}
