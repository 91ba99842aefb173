//! A cluster's own trouble must not cause elections, and its health service reports a shutdown.

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use tonic::transport::Endpoint;
use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT};
use unum_chaos_tests::harness::host::print_line;
use unum_chaos_tests::harness::query::first;
use unum_client::{DataType, Table, Value};

use super::connections::Raw;

/// The rows in all. A debug build needs about as long for the default as an optimized one for a million.
fn rows() -> Result<usize> {
    Ok(std::env::var("UNUM_TEST_ROWS").map_or(Ok(200_000), |rows| rows.parse())?)
}

async fn check_statements_on(nodes: usize) -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?.with_timeout(4 * WAIT_TIMEOUT);
    let rows_per_node = rows()? / nodes;
    let push = async |node: usize| -> Result<()> {
        let columns = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|name| (name, DataType::Int64, ""));
        let row = |number: usize| [(); 8].map(|()| Value::from(number as i64));
        let table = (0..rows_per_node).map(row).fold(Table::new("t", &columns)?, Table::row);
        publisher(&client, &format!("n{node}")).push(vec![table.snapshot()]).await?;
        Ok(())
    };
    stream::iter(0..nodes).map(push).buffer_unordered(nodes.div_ceil(100)).try_collect::<()>().await?;
    assert_eq!(first::<i64>(&client, "SELECT COUNT(*) n FROM cluster_t", "n").await?, (rows_per_node * nodes) as i64);

    let before = cluster.term().await?;
    for statement in [
        "ALTER TABLE cluster_t DROP COLUMN c",
        "ALTER TABLE cluster_t DROP COLUMN d",
        "ALTER TABLE cluster_t DROP COLUMN e",
        "DROP NODE 'test/n0'",
        "DROP TABLE cluster_t",
    ] {
        let started = std::time::Instant::now();
        client.query(statement).await?;
        print_line(&format!("{nodes} nodes: {statement} took {:.1?}", started.elapsed()));
        cluster.verify_equal_states().await?;
        assert_eq!(cluster.term().await?, before, "{statement}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn statements_on_a_large_table_cause_no_election() -> Result<()> {
    for nodes in [10, 200, 5_000] {
        check_statements_on(nodes).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn health_watch_learns_of_a_shutdown_and_does_not_delay_it() -> Result<()> {
    // `grpc.health.v1.HealthCheckResponse`, whose field 1 is the status.
    let [serving, not_serving] = [1, 2].map(|status| Some(vec![0x08, status]));
    let mut cluster = Cluster::start(1).await?;
    let channel = Endpoint::from_shared(format!("http://{}", cluster.member(1).addr))?.connect().await?;
    let mut grpc = tonic::client::Grpc::new(channel);
    grpc.ready().await?;
    let path = "/grpc.health.v1.Health/Watch".parse()?;
    let mut watch = grpc.server_streaming(tonic::Request::new(Vec::new()), path, Raw).await?.into_inner();
    assert_eq!(watch.message().await?, serving);
    assert_eq!(cluster.stop(1)?, Some(0));
    assert_eq!(watch.message().await?, not_serving);
    assert_eq!(watch.message().await?, None, "the stream must end without an error");
    Ok(())
}
