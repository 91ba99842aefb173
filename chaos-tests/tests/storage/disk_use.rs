//! Tests that removing data reclaims disk space and preserves the remaining data.

use unum_chaos_tests::counter::{counter, counter_with, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Cluster, until};

const CONFIG: &str =
    "[storage]\ndisk_spare_bytes = 0\n[raft]\nraft_log_bytes_kept = 100000\nraft_snapshot_entries = 100\n";

const NODES: usize = 150;
const PAYLOAD_BYTES: usize = 60_000;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn removing_data_reclaims_disk_space() -> anyhow::Result<()> {
    let mut cluster = Cluster::start_with(1, CONFIG).await?;
    let client = cluster.client(1)?;
    for node in 0..NODES {
        publisher(&client, &format!("n{node}")).push_whole(counter_with(node as i64, PAYLOAD_BYTES)).await?;
    }
    let used = |cluster: &Cluster| cluster.metric(1, "unum_disk_used_bytes").unwrap_or(f64::MAX) as usize;
    let all = NODES * PAYLOAD_BYTES;
    let before = used(&cluster);
    assert!(before > all / 2, "{before} bytes for {all} of text");

    client.query("DROP TABLE cluster_payload").await?;
    let (mut stays, mut value) = (publisher(&client, "stays"), 0);
    let is_given_back = async || {
        value += 1;
        stays.push(counter(value)).await.ok()?;
        (used(&cluster) < all / 4).then_some(())
    };
    until("disk space is reclaimed", is_given_back).await?;

    cluster.kill(1)?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    let client = cluster.client(1)?;
    assert_eq!(read_counter(&client, "stays").await?, value);
    assert_eq!(read_counter(&client, "n7").await?, 7);
    assert_eq!(cluster.stop(1)?, Some(0));
    Ok(())
}
