//! Fuzzing fixture: one in-process, in-memory replica of a three-member cluster. The target plays the other two.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use serde::Serialize;
use unum_common::tunable::Tunable;
use unum_proto::model::ClusterId;
use unum_proto::wire::RaftMessage;
use unum_raft::{CompactionBounds, Group, Options, Timing};
use unum_storage::{Batch, Durability, Identity, MemoryEngine, Store, StoreId, Tree, keys};

const CLUSTER: u64 = 7;

/// The replica under test.
const ME: u64 = 1;

/// Its peers. Each one's store ID equals its replica ID.
pub const OTHERS: [u64; 2] = [2, 3];

/// The version of the encoding of Raft's messages.
const VERSION: u8 = 2;

/// A timeout longer than any fuzz run, so that only the input can trigger an election.
const NEVER: Duration = Duration::from_secs(3_600);

/// A replica that receives fuzzed peer messages.
pub struct Replica {
    pub group: Group,
    store: Store,
}

impl Replica {
    pub async fn start() -> Self {
        let store = Store::start(Arc::new(MemoryEngine::default())).expect("a thread");
        let mut met = Batch::default();
        for other in OTHERS {
            met.put(keys::peer(other.into()), other.to_le_bytes().to_vec());
        }
        store.write_as(Tree::Meta, met, Durability::Synced).await.expect("memory takes it");
        let bounds = CompactionBounds {
            snapshot_entries: 1_000,
            snapshot_bytes: 1 << 20,
            kept_entries: 100,
            kept_bytes: 1 << 20,
        };
        let options = Options {
            // These addresses are deliberately unreachable.
            founders: [ME, 2, 3].into_iter().map(|id| (id.into(), format!("127.0.0.1:{id}"))).collect(),
            timing: Timing {
                heartbeat_interval: NEVER,
                election_timeout_min: 2 * NEVER,
                election_timeout_max: 3 * NEVER,
            },
            compaction: Tunable::new(bounds),
            scratch: std::env::temp_dir(),
            advertise: None,
            copied_to: None,
            certificates: None,
            told_of: Vec::new(),
        };
        let cluster_id = ClusterId::from_u64(CLUSTER).expect("no zero");
        let store_id = StoreId::from_u64(ME).expect("no zero");
        let identity = Identity { cluster_id, replica: ME.into(), store_id };
        let (group, tasks) = Group::start(&options, identity, store.clone()).await.expect("it starts");
        for (_, task) in tasks {
            tokio::spawn(task);
        }
        Self { group, store }
    }

    /// Asserts that the replica has not failed, then stops it.
    pub async fn end(self) {
        // Raft's task reports a fatal error only after the response, so let it run.
        for _ in 0..8 {
            tokio::task::yield_now().await;
        }
        if let Some(why) = self.group.failed().now_or_never() {
            panic!("the replica ended: {why}");
        }
        self.group.shutdown().await;
        self.store.close().await.expect("memory closes");
    }
}

/// Builds a message from peer `from`.
pub fn message(from: u64, body: Vec<u8>) -> RaftMessage {
    RaftMessage { cluster_id: CLUSTER, to: ME, body, from, from_store: from, to_store: ME, fingerprints: Vec::new() }
}

/// The bytes of a message.
pub fn encoded(message: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(message, vec![VERSION]).expect("it encodes")
}

/// Runs a future on a new runtime, then drops all tasks that it spawned.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(future)
}
