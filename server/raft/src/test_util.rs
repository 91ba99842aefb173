//! An in-memory, single-replica Raft group for tests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use unum_catalog::Proposal;
use unum_common::tunable::Tunable;
use unum_proto::model::{ClusterId, FeatureLevel};
use unum_storage::{Identity, MemoryEngine, Store, StoreId};

use crate::group::{Group, Options, Timing};
use crate::log::compaction::Bounds;

/// Starts a single-replica group at the newest feature level. It runs no background task except the one for node writes.
pub async fn group_of_one() -> Group {
    let group = group_at_level_1().await;
    while !group.leads() {
        tokio::task::yield_now().await;
    }
    for level in 2..=FeatureLevel::NEWEST.get() {
        group.propose(&Proposal::set_level(0, FeatureLevel::new(level))).await.unwrap().unwrap();
    }
    group
}

/// Like [`group_of_one`], before its level is raised.
pub async fn group_at_level_1() -> Group {
    let bounds = Bounds { snapshot_entries: 100, snapshot_bytes: 1 << 20, kept_entries: 100, kept_bytes: 1 << 20 };
    let options = Options {
        founders: BTreeMap::from([(1.into(), "127.0.0.1:1".to_owned())]),
        timing: Timing {
            heartbeat_interval: Duration::from_millis(100),
            election_timeout_min: Duration::from_millis(300),
            election_timeout_max: Duration::from_millis(600),
        },
        compaction: Tunable::new(bounds),
        scratch: std::env::temp_dir(),
        advertise: None,
        copied_to: None,
        certificates: None,
        told_of: Vec::new(),
    };
    let store = Store::start(Arc::new(MemoryEngine::default())).unwrap();
    let (cluster_id, store_id) = (ClusterId::from_u64(1).unwrap(), StoreId::from_u64(1).unwrap());
    let group = Group::start(&options, Identity { cluster_id, replica: 1.into(), store_id }, store).await.unwrap().0;
    tokio::spawn(group.clone().write_for_nodes());
    group
}
