//! Tests that the audit log is complete.

use unum_chaos_tests::harness::cluster::{Cluster, free_address, until};
use unum_client::{Address, Change};

use super::count;

const ROLES: &str = "SELECT 1 FROM cluster_audit_log WHERE statement LIKE 'CREATE ROLE%' AND outcome = 'done'";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn audit_entries_commit_with_their_change_and_survive_the_loss_of_the_replica() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let (client, removed) = (cluster.client(1)?, cluster.client(3)?);
    client.finalize_upgrade().await?;
    cluster.make_leader(1).await?;
    for number in 1..=80 {
        removed.query(&format!("CREATE ROLE r{number}")).await?;
        assert_eq!(count(&client, ROLES).await, Some(number));
    }
    // The replica may exit before it replies.
    let reply = removed.change(Change::RemoveMember { id: 3.into(), force: false }).await;
    assert!(cluster.wait_until_ended(3).await.is_ok(), "{reply:?}");
    let mut last_error = None;
    let drop_node =
        async || client.query("DROP NODE IF EXISTS unum_3").await.map_err(|error| last_error = Some(error)).ok();
    let dropped = until("the node is dropped", drop_node).await;
    assert!(dropped.is_ok(), "{reply:?}\n{last_error:?}\n{}\n{}", cluster.log(1), cluster.log(2));
    let result = client.query(ROLES).await?;
    assert_eq!(result.rows().count(), 80);
    assert!(!result.warnings.concat().contains("unum_3"), "{:?}", result.warnings);
    assert!(
        count(&client, "SELECT 1 FROM cluster_audit_log WHERE statement = 'begin member remove 3'").await > Some(0)
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_membership_changes_have_an_audit_entry() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.client(1)?.finalize_upgrade().await?;
    cluster.make_leader(1).await?;
    cluster.client(3)?.change(Change::AddMember { id: 9.into(), addr: Address::of_peer(&free_address()?)? }).await?;
    cluster.kill(3)?;
    let entry = "SELECT 1 FROM cluster_audit_log WHERE statement LIKE 'member add 9%' AND outcome = 'done'";
    assert_eq!(count(&cluster.client(1)?, entry).await, Some(1));
    Ok(())
}
