//! Tests of a replica that many nodes call at once.

use futures::future::{join_all, try_join_all};
use tonic::transport::Endpoint;
use tonic::{Code, Status};
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::query::number;
use unum_proto::wire;
use unum_proto::wire::ingest_client::IngestClient;

fn pushback_ms(status: &Status) -> Option<u32> {
    status.metadata().get("grpc-retry-pushback-ms")?.to_str().ok()?.parse().ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_storm_gets_a_delay_and_passes_with_its_cause() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.make_leader(1).await?;
    cluster.kill(1)?;
    cluster.kill(2)?;
    let channel = Endpoint::from_shared(format!("http://{}", cluster.member(3).addr))?.connect().await?;
    let release = |id: u32| {
        let node = Some(wire::NodeKey { node_type: "test".to_owned(), id: format!("n{id}") });
        let mut client = IngestClient::new(channel.clone());
        async move { client.release(wire::ReleaseRequest { node, epoch: 1, ..Default::default() }).await.err() }
    };
    let first = release(0).await.expect("the cluster has no quorum");
    assert_eq!(pushback_ms(&first), None, "a single client fails over at once");

    let storm =
        async || join_all((0..250).map(&release)).await.into_iter().flatten().find(|one| pushback_ms(one).is_some());
    let held = until("a refusal states a delay", storm).await?;
    // Version 0.3.0 retries these codes.
    assert!(matches!(held.code(), Code::Unavailable | Code::FailedPrecondition), "{held:?}");
    assert!(pushback_ms(&held).is_some_and(|ms| (1_000..=2_000).contains(&ms)), "{held:?}");
    until("the refusal is counted", async || cluster.metric(3, "unum_refusals_held_total")).await?;

    cluster.spawn(1)?;
    until("writes succeed again", async || release(0).await.is_none().then_some(())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_connect_at_once_with_mtls_all_push() -> anyhow::Result<()> {
    const NODES: i64 = 100;
    let (cluster, _) = Cluster::start_secured(1).await?;
    let clients = (0..NODES).map(|_| cluster.client(1)).collect::<anyhow::Result<Vec<_>>>()?;
    let mut nodes: Vec<_> =
        clients.iter().zip(0..NODES).map(|(client, id)| publisher(client, &format!("n{id}"))).collect();
    try_join_all(nodes.iter_mut().map(|node| node.push(counter(1)))).await?;
    assert_eq!(number(&clients[0], "SELECT COUNT(*) n FROM cluster_counter").await, Some(NODES));
    Ok(())
}
