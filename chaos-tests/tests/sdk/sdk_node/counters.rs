//! Declared keys and counters, and tables that belong to a service.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT};
use unum_chaos_tests::harness::query::{first, texts};
use unum_client::{Client, Node, NodeBuilder, TableOptions};

use super::{builder, push_all};

#[derive(Serialize, Deserialize)]
struct Route {
    path: &'static str,
    requests: u64,
}

fn options() -> TableOptions<Route> {
    TableOptions::new().key(["path"]).counters(["requests"])
}

/// A node that pushes only at its start and its stop, and its counter.
fn server(cluster: &Cluster, id: &str) -> (NodeBuilder, Arc<AtomicU64>) {
    let requests = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&requests);
    let rows = move || [Route { path: "/", requests: counted.load(Ordering::Relaxed) }];
    (builder(cluster, id).interval(Duration::from_secs(3600)).table_with("http", rows, options()), requests)
}

async fn sample(client: &Client) -> Result<u64> {
    client.query("CREATE SAMPLE").await?;
    first(client, "SELECT MAX(sample_id) AS id FROM information_schema.history_samples", "id").await
}

async fn total(client: &Client, from: u64) -> Result<Vec<String>> {
    let sql =
        format!("SELECT SUM(requests), MAX(is_lower_bound) FROM totals('http', {from}, {})", sample(client).await?);
    Ok(texts(client, &format!("SELECT CONCAT(a, ' ', b) FROM ({sql}) AS t (a, b)")).await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn short_lived_nodes_lose_no_counts() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let from = sample(&client).await?;
    for turn in 0..12 {
        let (node, requests) = server(&cluster, &format!("worker-{}", turn % 2));
        let node = if turn % 3 == 0 { node } else { node.remove_on_stop() }.start()?;
        // The others stop before they have registered.
        if turn % 4 == 0 {
            requests.fetch_add(20, Ordering::Relaxed);
            push_all(&node).await?;
            sample(&client).await?;
        }
        requests.store(50, Ordering::Relaxed);
        tokio::task::spawn_blocking(move || node.stop()).await?;
    }
    assert_eq!(total(&client, from).await?, ["600 0"]);
    let sql = "SELECT CONCAT_WS(' ', key_columns, counter_columns, keys_from) FROM information_schema.table_options";
    assert_eq!(texts(&client, sql).await?, ["path requests program"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_last_reading_gives_a_lower_bound_and_still_removes_the_node() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let from = sample(&client).await?;
    let is_closed = Arc::new(AtomicBool::new(false));
    let closed = Arc::clone(&is_closed);
    let rows =
        move || if closed.load(Ordering::Relaxed) { Err("closed") } else { Ok([Route { path: "/", requests: 7 }]) };
    let node = builder(&cluster, "a").try_table_with("http", rows, options()).remove_on_stop().start()?;
    push_all(&node).await?;
    is_closed.store(true, Ordering::Relaxed);
    tokio::task::spawn_blocking(move || node.stop()).await?;
    assert_eq!(total(&client, from).await?, ["7 1"]);
    assert_eq!(texts(&client, "SELECT status FROM last_known.nodes WHERE id = 'a'").await?, ["removed"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn reserved_table_rejects_other_services_and_regains_its_columns() -> Result<()> {
    #[derive(Serialize, Deserialize)]
    struct Invoice {
        id: &'static str,
        status: &'static str,
    }
    #[derive(Serialize, Deserialize)]
    struct Mail {
        id: u64,
    }
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let service = |node_type| Node::builder(cluster.endpoints(), node_type, "a").stop_timeout(WAIT_TIMEOUT);
    let billing = service("billing").table("jobs", || [Invoice { id: "b-1", status: "due" }]).start()?;
    push_all(&billing).await?;
    let mail = service("mail").table("jobs", || [Mail { id: 9 }, Mail { id: 100 }]).start()?;
    push_all(&mail).await?;
    let sql = "SELECT CONCAT_WS(' ', MAX(id), MAX(status)) FROM cluster_jobs WHERE node_type = 'mail'";
    assert_fails(client.query(sql).await, "billing/a pushed strings");

    for (statement, error) in [
        ("cluster_jobs RESERVE FOR mial FORCE", "no node has type mial"),
        ("cluster_jobs RESERVE FOR mail", "FORCE"),
        ("cluster_node_info RESERVE FOR mail", "built-in table"),
        ("cluster_jobs SET KEY (id COUNTERS (n)", "a comma or a closing parenthesis"),
    ] {
        assert_fails(client.query(&format!("ALTER TABLE {statement}")).await, error);
    }
    client.query("ALTER TABLE cluster_jobs RESERVE FOR mail, 'mail-worker' FORCE").await?;
    billing.push_now().await?;
    push_all(&mail).await?;
    assert_eq!(texts(&client, sql).await?, ["100 up"]);
    assert_eq!(texts(&client, "SELECT DISTINCT node_type FROM cluster_jobs").await?, ["mail"]);
    assert!(billing.status().table_errors["jobs"].contains("reserved for other node types"), "{:?}", billing.status());

    client.query("ALTER TABLE cluster_jobs UNRESERVE").await?;
    billing.push_now().await?;
    assert!(billing.status().table_errors["jobs"].contains("is declared BIGINT UNSIGNED"), "{:?}", billing.status());
    Ok(())
}
