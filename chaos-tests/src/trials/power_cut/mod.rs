//! Power loss trial: every acknowledged write survives, and every data directory opens afterwards. Requires root.
//!
//! Each replica has its own ext4 file system on a loop device, and pushes are acknowledged up to the cut. A cut stops
//! the processes, copies the images and restarts from the copies. This discards unflushed pages and uncommitted journal
//! transactions.

mod reordering;

use std::time::Duration;

use super::trial::{Trial, cannot_run, case};
use crate::counter::read_counter;
use crate::faults::disk::cut_power;
use crate::harness::cluster::{Cluster, Setup, until};
use crate::harness::host::{missing, print_line};
use crate::load::Load;
use crate::violation::Violation;

pub(super) const TRIAL: Trial = Trial {
    name: "power-cut",
    about: "acknowledged writes survive power loss (root)",
    cases: &[
        case!(Gate 120 three_cuts_of_one_voter),
        case!(Area 180 some_images_with_reordered_writes),
        case!(Manual 1800 a_thousand_images_with_reordered_writes),
        case!(Manual 900 one_voter_loses_power),
        case!(Manual 900 all_voters_lose_power),
    ],
};

/// The payload size of each push. It exceeds the store's value size limit, which forces the store to split values.
const PAYLOAD_BYTES: usize = 20_000;

const IMAGE_MIB: u64 = 96;

/// Small limits, so that power cuts interrupt Raft snapshots, log purges and compactions.
const CONFIG: &str = "[raft]\nraft_snapshot_entries = 60\nraft_log_entries_kept = 20\n\
                      [storage]\ndisk_reserve_bytes = 0\ndisk_spare_bytes = 0\n";

/// Cuts the power of all `size` voters repeatedly, and checks every acknowledged push after each cut.
async fn cuts(size: u64, cuts: i64) -> anyhow::Result<()> {
    cannot_run(missing(true, &["mkfs.ext4", "losetup", "cp"]))?;
    let mut cluster = Cluster::prepare_with(Setup { disk_mib: Some(IMAGE_MIB), ..Setup::plain(size, CONFIG) })?;
    cluster.start_all().await?;
    let all: Vec<u64> = (1..=size).collect();
    let mut checked = 0;
    for cut in 0..cuts {
        let client = cluster.client_of_all()?.with_timeout(Duration::from_secs(3));
        let load = Load::start_with(&client, 4, 0, PAYLOAD_BYTES).await?;
        // Vary the point at which the power is cut.
        let acked_at_least = 10 + (cut * 37) % 150;
        until("enough writes are acknowledged", async || (load.acked() > acked_at_least).then_some(())).await?;
        let acked = load.acked_by_node();
        cut_power(&mut cluster, &all)?;
        cluster.start_all().await?;
        load.stop().await?;
        for (node, value) in acked {
            for id in &all {
                let found = read_counter(&cluster.client(*id)?, &node).await?;
                Violation::Lost.ensure(found >= value, || {
                    format!("cut {cut}: replica {id} has {found} for {node}, but {value} was acknowledged")
                })?;
            }
            checked += value;
        }
    }
    for id in &all {
        anyhow::ensure!(cluster.stop(*id)? == Some(0), "replica {id} does not stop");
    }
    print_line(&format!("{cuts} power cuts of {size} voter(s): {checked} acknowledged pushes, none lost"));
    Ok(())
}

async fn three_cuts_of_one_voter(_: u64) -> anyhow::Result<()> {
    cuts(1, 3).await
}

async fn one_voter_loses_power(_: u64) -> anyhow::Result<()> {
    cuts(1, 30).await
}

async fn all_voters_lose_power(_: u64) -> anyhow::Result<()> {
    cuts(3, 10).await
}

async fn some_images_with_reordered_writes(seed: u64) -> anyhow::Result<()> {
    reordering::check_images(seed, 50).await
}

async fn a_thousand_images_with_reordered_writes(seed: u64) -> anyhow::Result<()> {
    reordering::check_images(seed, 1000).await
}
