//! Tables that belong to a service.

use anyhow::Result;
use serde::{Deserialize, Serialize};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT};
use unum_chaos_tests::harness::query::texts;
use unum_client::Node;

use super::push_all;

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
