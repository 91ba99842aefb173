//! The publisher protocol as JSON, without TLS.

use anyhow::{Context, Result, ensure};
use arrow::array::AsArray;
use arrow::datatypes::{Float64Type, Int64Type, TimestampMicrosecondType, UInt64Type};
use serde_json::{Value as Json, json};
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::host::{skip, too_few_files};
use unum_chaos_tests::harness::http::{Body, Http};
use unum_chaos_tests::harness::query::{first, texts};

const PUBLISH: &str = "POST /v1/ingest/publish";

/// The publisher of `web/a`.
struct Node {
    http: Http,
    epoch: Json,
}

pub(super) fn key() -> Json {
    json!({"node_type": "web", "id": "a"})
}

/// A table whose columns are given as `name TYPE`.
pub(super) fn table(name: &str, columns: &[&str], rows: Json) -> Json {
    let column = |column: &&str| {
        let (name, data_type) = column.split_once(' ').unwrap();
        json!({"name": name, "data_type": format!("DATA_TYPE_{data_type}"), "nullable": true})
    };
    let columns: Json = columns.iter().map(column).collect();
    json!({"schema": {"name": name, "columns": columns}, "rows": rows, "collected_at_us": 1})
}

fn call(http: &Http, route: &str, request: &Json) -> Result<Json> {
    let response = http.send(route, &request.to_string())?;
    ensure!(response.status == 200, "{response}");
    response.json()
}

fn register(http: &Http, instance: &str, after: &Json) -> Result<Json> {
    call(http, "POST /v1/ingest/register", &json!({"node": key(), "instance": {"id": instance}, "after": after}))
}

impl Node {
    fn start(cluster: &Cluster) -> Result<Self> {
        let http = Http::new(&cluster.member(1).http_addr);
        Ok(Self { epoch: register(&http, "first", &json!(0))?["epoch"].clone(), http })
    }

    /// Completes `push` with the node and its epoch.
    fn request(&self, mut push: Json) -> Json {
        push["node"] = json!({"key": key(), "ttl_ms": 600_000});
        push["epoch"] = self.epoch.clone();
        push
    }

    fn push(&self, push: Json) -> Result<Json> {
        call(&self.http, PUBLISH, &self.request(push))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_value_type_arrives_exactly() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let columns = ["i INT64", "u UINT64", "f FLOAT64", "t TEXT", "b BYTES", "at TIMESTAMP", "ok BOOL"];
    let rows = json!([
        [i64::MIN, u64::MAX, "Infinity", "ä\u{0}\u{1f600}", "AP8=", 253_402_300_799_999_999_i64, true],
        [-1, "9007199254740993", "-Infinity", "", "", "1", false],
        [0, 0, "NaN", null, null, null, null],
        ["9007199254740993", 0, 0.1 + 0.2, null, null, null, null],
        [i64::MAX, 0, 3, null, null, null, null],
    ]);
    let reply = Node::start(&cluster)?.push(json!({"sequence": 1, "tables": [table("typed", &columns, rows)]}))?;
    assert_eq!(reply["accepted"]["refused"], json!([]), "{reply}");

    let client = cluster.client(1)?;
    let result = client.query("SELECT i, u, f, `at` FROM cluster_typed ORDER BY i").await?;
    let rows = arrow::compute::concat_batches(&result.schema, result.batches())?;
    let signed = rows.column(0).as_primitive::<Int64Type>().values().to_vec();
    assert_eq!(signed, [i64::MIN, -1, 0, 9_007_199_254_740_993, i64::MAX]);
    assert_eq!(rows.column(1).as_primitive::<UInt64Type>().values()[..2], [u64::MAX, 9_007_199_254_740_993]);
    let doubles = rows.column(2).as_primitive::<Float64Type>().values().to_vec();
    assert_eq!(format!("{doubles:?}"), "[inf, -inf, NaN, 0.30000000000000004, 3.0]");
    assert_eq!(rows.column(3).as_primitive::<TimestampMicrosecondType>().values()[..2], [253_402_300_799_999_999, 1]);
    let others = "SELECT CONCAT(t, '|', HEX(b), '|', IF(ok, 'y', 'n')) FROM cluster_typed WHERE i < 0 ORDER BY i";
    assert_eq!(texts(&client, others).await?, ["ä\u{0}\u{1f600}|00FF|y", "||n"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_follow_the_rules_for_epochs_sequences_parts_and_unchanged_tables() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let (client, node) = (cluster.client(1)?, Node::start(&cluster)?);
    let numbers = |name: &str, rows: Json| table(name, &["n INT64"], rows);
    let stored = "SELECT CAST(n AS CHAR) FROM cluster_jobs ORDER BY n";
    assert_eq!(register(&node.http, "second", &json!(0))?["last_epoch"], node.epoch);
    assert!(register(&node.http, "second", &node.epoch)?["held"].is_string());

    let tables = json!([numbers("jobs", json!([[1]])), numbers("idle", json!([])), numbers("bad", json!([["x"]]))]);
    let refused = node.push(json!({"sequence": 1, "whole": true, "tables": tables}))?;
    assert_eq!(refused["refused"]["lease_lost"], false, "{refused}");
    let accepted = node.push(json!({"sequence": 2, "tables": tables}))?["accepted"].clone();
    assert_eq!(accepted["refused"][0]["table"], "bad", "{accepted}");
    let again = node.push(json!({"sequence": 2, "tables": tables}))?["accepted"].clone();
    assert_eq!((&again["duplicate"], &again["revision"]), (&json!(true), &accepted["revision"]));
    assert_eq!(accepted["revision"], first::<u64>(&client, "SELECT revision FROM cluster_jobs", "revision").await?);
    assert!(texts(&client, "SELECT n FROM cluster_idle").await?.is_empty());

    let unchanged = |revision: &Json| json!([{"table": "jobs", "revision": revision, "collected_at_us": 2}]);
    assert!(node.push(json!({"sequence": 3, "unchanged": unchanged(&accepted["revision"])}))?["accepted"].is_object());
    let outdated = node.push(json!({"sequence": 4, "unchanged": unchanged(&json!(1))}))?;
    assert_eq!(outdated["unavailable"]["reason"], "PUSH_UNAVAILABLE_REASON_ROWS_NEEDED", "{outdated}");

    for (part, more, expected) in [(1, true, vec!["1"]), (2, false, vec!["11", "12"])] {
        let mut rows = numbers("jobs", json!([[10 + part]]));
        rows["part"] = json!(part);
        rows["more"] = json!(more);
        node.push(json!({"sequence": 4 + part, "tables": [rows]}))?;
        assert_eq!(texts(&client, stored).await?, expected);
    }

    register(&node.http, "first", &node.epoch)?;
    let is_lost = async || (node.push(json!({"sequence": 7})).ok()?["refused"]["lease_lost"] == true).then_some(());
    until("the lost lease is reported", is_lost).await?;
    let late =
        call(&node.http, "POST /v1/ingest/release", &json!({"node": key(), "epoch": node.epoch, "remove": true}))?;
    assert_eq!(late, json!({"released": false, "removed": false}));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_and_oversized_pushes_are_rejected() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let node = Node::start(&cluster)?;
    let with = |column: &str, rows: Json| node.request(json!({"sequence": 1, "tables": [table("t", &[column], rows)]}));
    let texts = |count: usize| with("a TEXT", json!(vec![["x".repeat(60_000)]; count])).to_string();
    for (body, status, expected) in [
        (String::new(), 400, "invalid JSON body"),
        (node.request(json!({"sequence": 1, "table": []})).to_string(), 400, "unknown field `table`"),
        (with("a VARCHAR", json!([])).to_string(), 400, "unknown data_type"),
        (with("a TEXT", json!([[["nested"]]])).to_string(), 400, "a string, number, boolean or null"),
        (texts(10), 200, "the limit is 524288"),
        (texts(20), 413, "in parts"),
    ] {
        let response = node.http.send(PUBLISH, &body)?;
        assert!(response.status == status && response.text().contains(expected), "{expected}: {response}");
    }
    let plaintext = json!({"node": key(), "opening_key": format!("{}=", "A".repeat(43))}).to_string();
    assert!(node.http.send("POST /v1/config/watch", &plaintext)?.text().contains("requires TLS"));
    Ok(())
}

/// The next message of a stream, or `None` at its end.
async fn message(stream: &mut Body) -> Result<Option<Json>> {
    while let Some(line) = stream.line().await? {
        if !line.is_empty() {
            return Ok(Some(serde_json::from_str(&line)?));
        }
    }
    Ok(None)
}

#[tokio::test(flavor = "multi_thread")]
async fn more_streams_than_the_port_has_connections_receive_a_change_and_end_at_shutdown() -> Result<()> {
    const STREAMS: usize = 300;
    if let Some(why) = too_few_files(4 * STREAMS as u64) {
        skip(&why);
        return Ok(());
    }
    let mut cluster = Cluster::start(1).await?;
    let node = Node::start(&cluster)?;
    let config = table("config", &["key TEXT", "value TEXT"], json!([["log.level", "info"]]));
    node.push(json!({"sequence": 1, "tables": [config]}))?;
    let mut streams = Vec::new();
    for _ in 0..STREAMS {
        let (head, mut stream) = node.http.open("POST /v1/config/watch", &json!({"node": key()}).to_string()).await?;
        assert_eq!(head.status, 200, "{head}");
        assert_eq!(message(&mut stream).await?.context("no first message")?["values"], json!([]));
        streams.push(stream);
    }
    assert_eq!(node.http.status("SET CONFIG web log.level = 'debug'")?, 200);
    for stream in &mut streams {
        assert_eq!(message(stream).await?.context("no change")?["values"][0]["value"], "debug");
    }
    assert_eq!(cluster.stop(1)?, Some(0));
    for stream in &mut streams {
        assert_eq!(message(stream).await?, None);
    }
    Ok(())
}
