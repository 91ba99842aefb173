//! The findings of rules in a report: range, node filter, truncation and links to the report's own findings.

use anyhow::Result;
use serde_json::{Value as Json, json};
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_client::{Client, DataType, NodeDescription, NodeKey, Publisher, Table};

use super::{Reporter, has, list, only, sample, table};

const RULES: [&str; 3] = [
    "CREATE RULE deep SEVERITY WARNING HINT 'Add <b>workers</b>.' AS \
     SELECT node_type, node_id, name AS item, depth AS value, 10 AS reference FROM cluster_queues WHERE depth > 10",
    "CREATE RULE never_fires SEVERITY CRITICAL FOR '1h' HINT 'None' AS \
     SELECT node_type, node_id, name AS item, depth AS value, 0 AS reference FROM cluster_queues",
    "CREATE RULE backlog SEVERITY INFO HINT 'Wait.' AS SELECT NULL AS node_type, NULL AS node_id, 'all' AS item, \
     SUM(depth) AS value, 1000 AS reference FROM cluster_queues HAVING SUM(depth) > 1000",
];

fn publisher(client: &Client, node_type: &str, id: &str, ttl_ms: u32) -> Result<Publisher> {
    Ok(client.publisher(NodeDescription { ttl_ms, ..NodeDescription::new(NodeKey::parse(node_type, id)?) }))
}

/// Publishes `count` queues of depth 99.
async fn push(publisher: &mut Publisher, count: u32) -> Result<()> {
    let empty = Table::new("queues", &[("name", DataType::Text, ""), ("depth", DataType::Int64, "")])?;
    let queues = (0..count).fold(empty, |table, number| table.row([format!("q{number}").into(), 99i64.into()]));
    publisher.push(vec![queues.snapshot()]).await?;
    Ok(())
}

async fn wait_for(client: &Client, sql: &str) -> Result<()> {
    until(sql, async || client.query(sql).await.ok().filter(|result| result.row_count() > 0)).await.map(drop)
}

/// Takes a sample, and waits until the rules have seen it.
async fn evaluated_sample(client: &Client) -> Result<String> {
    let time = sample(client).await?;
    let done = "SELECT 1 FROM inspection.rules WHERE name IN ('deep', 'never_fires', 'backlog', 'node_down') \
                HAVING SUM(last_sample_id = (SELECT MAX(sample_id) FROM information_schema.history_samples)) = 4";
    wait_for(client, done).await?;
    Ok(time)
}

fn findings(report: &Json) -> &Json {
    &table(report, "rule_findings")["rows"]
}

/// The rule and node of each finding. Built-in rules about the machine that runs the test are left out.
fn brief(report: &Json) -> Json {
    let rows = list(findings(report)).iter().filter(|row| !has(&row["node"], "unum"));
    rows.map(|row| json!([row["rule"], row["node"]])).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn rule_findings_are_filtered_by_the_time_range_and_nodes_of_the_report() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    client.query("ALTER HISTORY OFF").await?;
    let (mut a, mut b) = (publisher(&client, "app", "a", 600_000)?, publisher(&client, "app", "b", 600_000)?);
    push(&mut a, 1).await?;
    push(&mut b, 0).await?;
    wait_for(&client, "SELECT 1 FROM inspection.rules WHERE name = 'node_down'").await?;
    for rule in RULES {
        client.query(rule).await?;
    }

    // A finding on app/a starts with the first sample, is acknowledged, and ends with the second.
    let mut times = vec![evaluated_sample(&client).await?];
    let first = client.query("SELECT id, sample_id FROM inspection.findings WHERE rule = 'deep'").await?;
    let first = first.rows().next().unwrap();
    client.query(&format!("ACKNOWLEDGE FINDING {}", first.get::<u64>("id")?)).await?;
    push(&mut a, 0).await?;
    for _ in 0..3 {
        times.push(evaluated_sample(&client).await?);
    }
    // In the fifth sample, `app/b` has more findings than a report shows, and a node is down.
    push(&mut b, 25).await?;
    push(&mut publisher(&client, "host", "gone", 500)?, 0).await?;
    wait_for(&client, "SELECT 1 FROM nodes WHERE id = 'gone' AND status = 'down'").await?;
    times.push(evaluated_sample(&client).await?);
    let between = |from: usize, to: usize| Reporter::new(&cluster, &times[from], &times[to]);

    let early = between(0, 1).json()?;
    assert_eq!(early["sections"][0]["id"], "rules");
    assert_eq!(brief(&early), json!([["deep", "app/a"]]));
    let row = only(findings(&early), "app/a", "state", "resolved");
    assert_eq!([&row["started_at"], &row["resolved_at"]], [&early["range"]["from"], &early["range"]["to"]]);
    assert_eq!(row["sample_id"], first.get::<u64>("sample_id")?);
    for (format, hint) in [("html", "Add &lt;b&gt;workers"), ("markdown", r"Add \<b\>workers")] {
        let text = between(0, 1).text(format)?;
        for part in ["rules reported", "q0: 99 (expected: 10)", "proved by sample", "Acknowledged", hint] {
            assert!(text.contains(part) && !text.contains("No findings"), "{part}: {text}");
        }
    }
    assert_eq!(brief(&between(2, 3).json()?), json!([]));

    let late = between(3, 4).json()?;
    assert_eq!(table(&late, "rule_findings")["is_truncated"], true);
    let shown = brief(&late);
    assert_eq!(list(&shown)[..2], [json!(["node_down", "host/gone"]), json!(["deep", "app/b"])]);
    assert_eq!(list(&shown).last(), Some(&json!(["backlog", null])));
    assert_eq!((&findings(&late)[0]["same_as"], &late["findings"][0]["kind"]), (&json!(1), &json!("node_down")));
    let text = between(3, 4).text("markdown")?;
    assert!(text.contains("This is finding 1 above.") && text.contains("Only 20 of 2"), "{text}");
    assert_eq!(text.matches("workers").count(), 1, "{text}");

    let filtered = between(0, 4).with(&["--node", "app/a"]).json()?;
    assert_eq!(brief(&filtered), json!([["deep", "app/a"], ["backlog", null]]));
    Ok(())
}
