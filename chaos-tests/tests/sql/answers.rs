//! Queries that once had a wrong answer, in each way that a query can run.
//!
//! The answers are those of MySQL 8.4, or of DuckDB where MySQL lacks the syntax. Neither has NaN, which counts as NULL.

use anyhow::Result;
use serde::Deserialize;
use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT};
use unum_client::{Client, DataType, Table, Value};

const CI: &str = "s COLLATE utf8mb4_0900_ai_ci";

/// Each query returns the column `a`. Its values are separated by spaces.
const EXAMPLES: &[(&str, &str)] = &[
    ("SELECT * FROM (SELECT id AS a FROM cluster_t ORDER BY k DESC) q LIMIT 1", "2"),
    ("WITH q AS (SELECT id AS a FROM cluster_t ORDER BY k DESC) SELECT * FROM q LIMIT 1", "2"),
    ("SELECT * FROM (SELECT * FROM (SELECT id AS a FROM cluster_t ORDER BY k) p WHERE a > 1) q LIMIT 2", "3 4"),
    (
        "SELECT SUM(s) OVER (ORDER BY id ROWS BETWEEN CURRENT ROW AND 1 FOLLOWING) AS a FROM (SELECT id, SUM(id) OVER \
         (ORDER BY id ROWS BETWEEN CURRENT ROW AND 1 FOLLOWING) AS s FROM cluster_t WHERE id <= 3) q LIMIT 1",
        "8",
    ),
    ("SELECT a FROM (SELECT id, LEAD(v, 2) IGNORE NULLS OVER (ORDER BY id) AS a FROM cluster_t) q WHERE id = 3", "70"),
    ("SELECT id AS a FROM cluster_t WHERE f IN (0, 7, 8, 9) ORDER BY id", "1 4"),
    ("SELECT id AS a FROM cluster_t WHERE f >= 0.99 ORDER BY id", "3 5"),
    ("SELECT id AS a FROM cluster_t WHERE (f >= 0.99) IS NULL ORDER BY id", "2 7 8"),
    ("SELECT id AS a FROM cluster_t WHERE f <> 1.5 ORDER BY id", "1 3 4 6"),
    ("SELECT id AS a FROM cluster_t ORDER BY f DESC, id LIMIT 2", "3 5"),
    ("SELECT id AS a FROM cluster_t GROUP BY id HAVING MIN(f) > 1.7976931348623157e308", "3"),
    ("SELECT COUNT(*) AS a FROM cluster_t WHERE s IS NOT NULL GROUP BY {CI} WITH ROLLUP ORDER BY a", "2 2 3 7"),
    ("SELECT COUNT(*) AS a FROM (SELECT {CI} FROM cluster_t WHERE id < 5 EXCEPT SELECT 'A') q", "1"),
    ("SELECT COUNT(*) AS a FROM (SELECT {CI} FROM cluster_t WHERE id = 1 INTERSECT SELECT 'A') q", "1"),
    ("SELECT LOWER(GROUP_CONCAT(DISTINCT {CI} ORDER BY {CI})) AS a FROM cluster_t", "a,b,c"),
    ("SELECT MAX({CI}) OVER () AS a FROM cluster_t WHERE id IN (1, 4)", "B B"),
    ("SELECT ANY_VALUE(k) AS a FROM cluster_t WHERE id <= 5 ORDER BY a", "1 2 3 4 9"),
    ("SELECT MEDIAN(s) = 1.5 AS a FROM (SELECT SUM(id) AS s FROM cluster_t WHERE id <= 2 GROUP BY id) q", "1"),
    ("SELECT CHAR(233 USING utf16) AS a", "é"),
    ("WITH w AS (SELECT 1 AS a) SELECT * FROM (WITH w AS (SELECT 2 AS a) SELECT * FROM w) q", "2"),
    ("SELECT COUNT(*) AS a FROM (cluster_t)", "8"),
    ("SELECT s || '-' || id AS a FROM cluster_t WHERE s || 'x' = 'cx'", "c-6"),
];

#[derive(Deserialize)]
struct Row {
    a: serde_json::Value,
}

fn joined(rows: &[Row]) -> String {
    let text = |row: &Row| match &row.a {
        serde_json::Value::String(text) => text.clone(),
        serde_json::Value::Bool(value) => u8::from(*value).to_string(),
        other => other.to_string(),
    };
    rows.iter().map(text).collect::<Vec<_>>().join(" ")
}

async fn with_table(cluster: &Cluster) -> Result<Client> {
    let (int, client) = (DataType::Int64, cluster.client(1)?);
    let columns =
        [("id", int, ""), ("k", int, ""), ("v", int, ""), ("f", DataType::Float64, ""), ("s", DataType::Text, "")];
    let mut table = Table::new("t", &columns)?;
    let rows = [
        (2, Some(10), Some(-0.0), Some("a")),
        (9, Some(20), Some(f64::NAN), Some("A")),
        (1, Some(30), Some(f64::INFINITY), Some("b")),
        (3, Some(40), Some(0.0), Some("B")),
        (4, None, Some(1.5), Some("a")),
        (5, None, Some(f64::NEG_INFINITY), Some("c")),
        (6, Some(70), None, None),
        (7, Some(80), Some(f64::NAN), Some("C")),
    ];
    for (id, (k, v, f, s)) in (1..).zip(rows) {
        let (v, f) = (v.map_or(Value::Null, Value::Int64), f.map_or(Value::Null, Value::Float64));
        table = table.row([Value::Int64(id), Value::Int64(k), v, f, s.map_or(Value::Null, Value::from)]);
    }
    publisher(&client, "a").push(vec![table.snapshot()]).await?;
    Ok(client)
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_are_right_when_planned_cached_in_a_view_and_followed() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = with_table(&cluster).await?;
    let mut wrong = Vec::new();
    for (sql, expected) in EXAMPLES {
        let sql = sql.replace("{CI}", CI);
        client.query(&format!("CREATE OR REPLACE VIEW example AS {sql}")).await?;
        let mut answers = Vec::new();
        for sql in [&sql, &sql, "SELECT * FROM example"] {
            answers.push(joined(&client.query(sql).await?.decode::<Row>()?));
        }
        answers.push(joined(&client.follow::<Row>(&sql).wait_for_result(WAIT_TIMEOUT).await?.rows));
        if answers != [*expected; 4] {
            wrong.push(format!("{sql}: {answers:?} instead of {expected}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_without_a_right_answer_name_the_alternative() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = with_table(&cluster).await?;
    for (sql, remedy) in [
        ("SELECT id FROM cluster_t WHERE v > 100 || k = 1", "use OR"),
        ("SELECT id FROM cluster_t WHERE (v > 100) || (k = 1)", "use OR"),
        ("SELECT id FROM cluster_t WHERE s LIKE 'a%' || s IS NULL", "use OR"),
        ("SELECT FOUND_ROWS()", "COUNT(*) OVER ()"),
    ] {
        assert_fails(client.query(sql).await, remedy);
        assert_fails(client.query(&format!("CREATE VIEW example AS {sql}")).await, remedy);
    }
    assert!(joined(&client.query("SELECT @@sql_mode AS a").await?.decode()?).contains("PIPES_AS_CONCAT"));
    Ok(())
}
