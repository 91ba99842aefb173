//! A statement that a release accepted still succeeds, and returns the same columns, which programs read by position.
//!
//! Each line of `server/tests/releases/*/statements.ndjson` is a statement with its columns. If `UNUM_FREEZE_DIR` is
//! set, the test first records those of the SQL tests, of MySQL clients and of `statements.sql`.

#[path = "../../../server/tests/sql/harness.rs"]
#[expect(dead_code, reason = "results are not compared here")]
mod harness;

use std::io::Write;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sqllogictest::{DefaultColumnType, Record};
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::release::RELEASES;
use unum_chaos_tests::harness::source_path;
use unum_client::{Client, Error};

const FILE: &str = "statements.ndjson";

/// Each column's name and Arrow type.
type Columns = Vec<(String, String)>;

#[derive(Serialize, Deserialize)]
struct Statement {
    /// Consecutive statements with the same number share a session.
    session: usize,
    sql: String,
    /// Releases before 0.4.0 did not record them.
    columns: Option<Columns>,
}

impl Statement {
    fn accepts(&self, now: &Columns) -> bool {
        self.columns.as_ref().is_none_or(|released| {
            // Tables may gain columns, which a wildcard then returns.
            let may_grow = self.sql.replace("(*)", "").contains('*');
            now.iter().filter(|column| !may_grow || released.contains(column)).eq(released)
        })
    }
}

#[test]
fn only_a_wildcard_may_return_more_columns() {
    let columns = |names: &str| names.chars().map(|name| (name.to_string(), "Utf8".to_owned())).collect();
    for (sql, now, is_accepted) in [
        ("SET CONFIG web k = 1", "ab", true),
        ("SET CONFIG web k = 1", "abc", false),
        ("SELECT * FROM t", "acb", true),
        ("SELECT * FROM t", "ba", false),
        ("SELECT * FROM t", "a", false),
    ] {
        let released = Statement { session: 0, sql: sql.to_owned(), columns: Some(columns("ab")) };
        assert_eq!(released.accepts(&columns(now)), is_accepted, "{sql}: {now}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn statements_of_earlier_releases_succeed_with_the_same_columns() -> anyhow::Result<()> {
    if let Some(dir) = std::env::var_os("UNUM_FREEZE_DIR") {
        record(&Path::new(&dir).join(FILE)).await?;
    }
    let (mut count, mut failures) = (0, Vec::new());
    for release in std::fs::read_dir(source_path(RELEASES))? {
        let path = release?.path().join(FILE);
        if !path.exists() {
            continue;
        }
        let text = std::fs::read_to_string(path)?;
        let statements = text.lines().map(serde_json::from_str).collect::<Result<Vec<Statement>, _>>()?;
        count += statements.len();
        let cluster = start().await?;
        for session in statements.chunk_by(|a, b| a.session == b.session) {
            let client = cluster.client(1)?;
            for statement @ Statement { sql, columns: released, .. } in session {
                match columns_of(&client, sql).await {
                    Ok(now) if statement.accepts(&now) => {}
                    now => failures.push(format!("{sql}\n  released: {released:?}\n  now: {now:?}")),
                }
            }
        }
    }
    assert!(count > 500, "releases have only {count} statements");
    assert!(failures.is_empty(), "statements fail or have other columns:\n{}", failures.join("\n"));
    Ok(())
}

/// A replica with the data of the SQL tests.
async fn start() -> anyhow::Result<Cluster> {
    // Statements must not depend on a slow query that only a busy host produces.
    let cluster = Cluster::start_with(1, "[sql]\nslow_query_threshold_ms = 3600000\n").await?;
    let client = cluster.client(1)?;
    until("history is off", async || client.query("ALTER HISTORY OFF").await.ok()).await?;
    for table in ["cluster_raft_status", "cluster_config", "cluster_node_info", "inspection.rules"] {
        until(table, async || client.query(&format!("SELECT 1 FROM {table}")).await.ok()?.rows().next().map(drop))
            .await?;
    }
    for (mut node, tables) in harness::nodes() {
        node.ttl_ms = 3_600_000;
        client.publisher(node).push_whole(tables).await?;
    }
    Ok(cluster)
}

async fn columns_of(client: &Client, sql: &str) -> Result<Columns, Error> {
    let schema = client.query(sql).await?.schema;
    Ok(schema.fields().iter().map(|field| (field.name().clone(), field.data_type().to_string())).collect())
}

async fn record(path: &Path) -> anyhow::Result<()> {
    let mut sessions: Vec<Vec<String>> = Vec::new();
    for file in harness::files() {
        let sql = |record| match record {
            Record::Statement { sql, .. } | Record::Query { sql, .. } => Some(sql),
            _ => None,
        };
        sessions.push(sqllogictest::parse_file::<DefaultColumnType>(file)?.into_iter().filter_map(sql).collect());
    }
    let of_clients =
        include_str!("../clients/mysql_clients/statements.tsv").lines().filter_map(|line| line.split_once('\t'));
    sessions.extend(of_clients.map(|(_, sql)| vec![sql.to_owned()]));

    let (cluster, mut text) = (start().await?, String::new());
    let own = include_str!("statements.sql").lines().filter(|line| !line.is_empty() && !line.starts_with("--"));
    sessions.push(own.map(str::to_owned).collect());
    for (session, statements) in sessions.iter().enumerate() {
        let client = cluster.client(1)?;
        for sql in statements {
            match columns_of(&client, sql).await {
                Ok(columns) => {
                    let statement = Statement { session, sql: sql.clone(), columns: Some(columns) };
                    text += &(serde_json::to_string(&statement)? + "\n");
                }
                Err(error) if session + 1 == sessions.len() => anyhow::bail!("statements.sql: {sql}: {error}"),
                // The other sources include statements that are meant to fail.
                Err(_) => {}
            }
        }
    }
    Ok(std::fs::File::create_new(path)?.write_all(text.as_bytes())?)
}
