//! Tests that the audit log is complete.

use unum_chaos_tests::harness::cluster::{Cluster, free_address, until};
use unum_chaos_tests::harness::query::texts;
use unum_chaos_tests::harness::{assert_denied, assert_fails};
use unum_client::{Address, Change, Client, DataType, NodeDescription, NodeKey, Table};

use crate::count;

const ROLES: &str = "SELECT 1 FROM cluster_audit_log WHERE statement LIKE 'CREATE ROLE%' AND outcome = 'done'";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn audit_entries_commit_with_their_change_and_survive_the_loss_of_the_replica() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let (client, removed) = (cluster.client(1)?, cluster.client(3)?);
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
    cluster.make_leader(1).await?;
    cluster.client(3)?.change(Change::AddMember { id: 9.into(), addr: Address::of_peer(&free_address()?)? }).await?;
    cluster.kill(3)?;
    let entry = "SELECT 1 FROM cluster_audit_log WHERE statement LIKE 'member add 9%' AND outcome = 'done'";
    assert_eq!(count(&cluster.client(1)?, entry).await, Some(1));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_programs_push_as_audit_log_are_readable_but_are_not_entries() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = cluster.client(1)?;
    for sql in ["CREATE USER app", "GRANT PUSH AS ALL TO app", "GRANT reader TO app", "CREATE ROLE r"] {
        root.query(sql).await?;
    }
    let certificates = Some(authority.certificates("user/app")?);
    let app = Client::builder([cluster.member(1).addr.clone()]).certificates(certificates).build()?;
    let table = Table::new("audit_log", &[("user", DataType::Text, ""), ("statement", DataType::Text, "")])?;
    let table = table.row(["root".into(), "forged".into()]).snapshot();
    for (node_type, id) in [("app", "p"), ("app", "unum_1"), ("unum", "p")] {
        let node = NodeDescription::new(NodeKey::parse(node_type, id)?);
        app.publisher(node).push_whole(vec![table.clone()]).await?;
    }

    root.query("CREATE VIEW entries AS SELECT * FROM cluster_audit_log").await?;
    // The second run of a statement uses its cached plan.
    for from in ["cluster_audit_log", "cluster_audit_log", "audit_log", "entries"] {
        assert_eq!(count(&root, &format!("SELECT 1 FROM {from} WHERE statement = 'forged'")).await, Some(0), "{from}");
    }
    assert_eq!(count(&root, ROLES).await, Some(1));
    let pushed = "SELECT CONCAT(node_type, '/', node_id, ' ', statement) AS pushed \
                  FROM information_schema.pushed_audit_log ORDER BY pushed";
    assert_eq!(texts(&root, pushed).await?, ["app/p forged", "app/unum_1 forged", "unum/p forged"]);
    assert_denied(pushed, app.query(pushed).await);

    let mut replica = app.publisher(NodeDescription::new(NodeKey::parse("unum", "unum_9")?));
    assert_fails(replica.push_whole(vec![table]).await, "only a replica may push audit_log");

    root.query("CREATE SAMPLE").await?;
    assert_fails(root.query("SELECT * FROM cluster_audit_log AS OF SAMPLE 1").await, "does not support AS OF");
    assert_fails(root.query("SELECT * FROM history.audit_log").await, "audit_log");
    Ok(())
}
