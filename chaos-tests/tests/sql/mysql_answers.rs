//! Ratios, JSON keys, inner limits, offsets and guards, in each way that a query can run.
//!
//! The expected values in `mysql_answers.tsv` are from MySQL 8.4.2, on the same rows.

use anyhow::{Context, Result};
use mysql_async::prelude::Queryable;
use unum_chaos_tests::findings::{evaluate, rows, without_builtin_rules};
use unum_chaos_tests::harness::cluster::Cluster;
use unum_client::{Client, DataType, NodeDescription, NodeKey, Table};

/// Each query has one column.
fn examples() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    let lines = include_str!("mysql_answers.tsv").lines().map(|line| line.split_once('\t').expect("two fields"));
    lines.map(|(sql, values)| (sql, values.split(',').collect()))
}

async fn push_rows(client: &Client) -> Result<()> {
    use DataType::{Int64, Text, UInt64};
    let columns = [("id", Int64, ""), ("errors", UInt64, ""), ("calls", UInt64, ""), ("doc", Text, "")];
    let mut table = Table::new("t", &columns)?;
    for (id, errors, doc) in [
        (1_i64, 40_u64, r#"{"ms":9,"ok":true,"at":"2026-03-02T05:00:00+02:00"}"#),
        (2, 140, r#"{"ms":100,"ok":null}"#),
        (3, 0, r#"{"ms":20}"#),
    ] {
        table = table.row([id.into(), errors.into(), 1_000_000_u64.into(), doc.into()]);
    }
    let mut node = NodeDescription::new(NodeKey::parse("web", "w1")?);
    node.ttl_ms = 3_600_000;
    client.publisher(node).push(vec![table.snapshot()]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_get_mysqls_answers_over_both_protocols_and_from_cached_plans() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    push_rows(&client).await?;
    let url = format!("mysql://root@{}/unum?prefer_socket=false", cluster.member(1).mysql_addr);
    let mut mysql = mysql_async::Conn::from_url(url).await?;
    for (sql, expected) in examples() {
        for plan in ["new", "cached"] {
            assert_eq!(rows(&client, sql).await.context(sql)?, expected, "{plan} plan: {sql}");
        }
        let values = mysql.query_map(sql, |value: Option<String>| value.unwrap_or("NULL".into())).await?;
        assert_eq!(values, expected, "{sql}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn rules_get_mysqls_answers() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    push_rows(&client).await?;
    for (number, (sql, _)) in examples().enumerate() {
        let values = "GROUP_CONCAT(COALESCE(CAST(v AS CHAR), 'NULL') ORDER BY 1)";
        let columns = format!("NULL AS node_type, NULL AS node_id, {values} AS item, 1 AS value, 0 AS reference");
        let rule = format!("CREATE RULE r{number} SEVERITY INFO AS SELECT {columns} FROM ({sql}) example(v)");
        client.query(&rule).await.context(sql)?;
    }
    evaluate(&client).await?;
    for (number, (sql, mut expected)) in examples().enumerate() {
        expected.sort_unstable();
        let found = rows(&client, &format!("SELECT item FROM inspection.findings WHERE rule = 'r{number}'")).await?;
        assert_eq!(found, [expected.join(",")], "{sql}");
    }
    Ok(())
}
