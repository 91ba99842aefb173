//! Losing a lease, and removing one's own node.

use anyhow::Result;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::query::{reaches, texts};
use unum_client::{DataType, Error, NodeDescription, NodeKey, OwnInstance, Table};

const STATUS: &str = "SELECT status FROM last_known.nodes WHERE node_type = 'test' AND id = 'a'";

#[tokio::test(flavor = "multi_thread")]
async fn node_certificate_removes_its_own_node_but_not_a_successor() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let (root, node) = (cluster.client(1)?, cluster.client_as(authority.certificates("node/test/a")?)?);
    let (mut first, mut second) = (publisher(&node, "a"), publisher(&node, "a"));
    first.push(counter(1)).await?;
    second.push(counter(2)).await?;
    assert!(!first.remove_node().await?);
    assert_eq!(texts(&root, STATUS).await?, ["up"]);

    assert!(second.remove_node().await?);
    assert_eq!(texts(&root, STATUS).await?, ["removed"]);
    assert!(texts(&root, "SELECT node_id FROM cluster_counter").await?.is_empty());
    publisher(&node, "a").with_instance(OwnInstance::of_id("other")?).push(counter(3)).await?;
    assert_eq!(texts(&root, STATUS).await?, ["up"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_error_of_the_sdk_names_its_api_instead_of_flags() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    publisher(&client, "a").push(counter(1)).await?;
    let held = publisher(&client, "a").with_instance(OwnInstance::of_id("other")?).register().await;
    let Err(Error::NameHeld(message)) = &held else { panic!("{held:?}") };
    assert!(
        message.contains("already has a live publisher") && message.contains("Publisher::taking_over"),
        "{message}"
    );
    assert!(!message.contains(" --") && !message.contains("unum node"), "{message}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn conflict_is_no_problem_once_both_publishers_are_gone() -> Result<()> {
    const PROBLEMS: &str = "SELECT problem FROM cluster_agents WHERE node_id = 'a'";
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let node = NodeDescription { ttl_ms: 4000, ..NodeDescription::new(NodeKey::parse("test", "a")?) };
    client.publisher(node).push(counter(1)).await?;
    assert_fails(
        publisher(&client, "a").with_instance(OwnInstance::of_id("other")?).register().await,
        "live publisher",
    );
    assert_eq!(texts(&client, PROBLEMS).await?, ["two publishers"]);

    reaches(&client, PROBLEMS, &[]).await?;
    assert_eq!(texts(&client, "SELECT rival_instance FROM publishers WHERE node_id = 'a'").await?, ["other"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_push_tells_a_lost_lease_from_invalid_rows() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut first = publisher(&client, "a");
    let invalid = Table::new("load", &[("speed", DataType::Int64, "")])?.snapshot();
    assert_fails(first.push_whole(vec![invalid]).await, "has no column speed");
    assert!(!first.has_lost_lease());

    publisher(&client, "a").push(counter(1)).await?;
    assert_fails(first.push(counter(2)).await, "is held by epoch");
    // A busy replica may fail to confirm the loss in time, and then reports it with a later push.
    until("the takeover is reported", async || {
        (first.push(counter(2)).await.is_err() && first.has_lost_lease()).then_some(())
    })
    .await?;
    first.register().await?;
    first.push(counter(3)).await?;
    assert!(!first.has_lost_lease());

    client.query("DROP NODE 'test/a'").await?;
    until("the removal is reported", async || {
        (first.push(counter(4)).await.is_err() && first.has_lost_lease()).then_some(())
    })
    .await
}
