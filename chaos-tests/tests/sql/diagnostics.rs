//! The codes of errors, warnings and source problems, over gRPC and HTTP.

use anyhow::{Result, ensure};
use serde_json::json;
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, until};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::manual::{read, root};
use unum_chaos_tests::harness::query::reaches;
use unum_client::{DataType, Diagnostic, DiagnosticCode, NodeDescription, NodeKey, Table, Value};

#[tokio::test(flavor = "multi_thread")]
async fn warnings_have_the_same_code_and_node_on_every_path() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let (client, http) = (cluster.client(1)?, Http::new(&cluster.member(1).http_addr));
    let mut node = NodeDescription::new(NodeKey::parse("app", "gone")?);
    node.ttl_ms = 600;
    let table = Table::new("jobs", &[("name", DataType::Text, "")])?.row([Value::Text("a".into())]);
    client.publisher(node).push_whole(vec![table.snapshot()]).await?;

    let sql = "SELECT name FROM cluster_jobs WHERE node_id = 'gone'";
    let check = |diagnostics: &[Diagnostic], warnings: &[String]| {
        assert_eq!(diagnostics.iter().map(Diagnostic::to_string).collect::<Vec<_>>(), warnings);
        assert_eq!(
            (diagnostics[0].code, diagnostics[0].node.as_deref()),
            (DiagnosticCode::NodeStale, Some("app/gone"))
        );
        // The console of 0.3.0 finds the node in the text.
        assert!(warnings[0].starts_with("node app/gone "), "{warnings:?}");
    };
    until("the node is stale", async || client.query(sql).await.ok().filter(|result| result.nodes_up == 0)).await?;
    // Once its plan is cached, the statement runs as a lookup.
    for _ in 0..4 {
        let result = client.query(sql).await?;
        check(&result.diagnostics, &result.warnings);
    }
    let batch = client.watch(sql).await?.next().await?;
    check(&batch.rows.diagnostics, &batch.rows.warnings);
    let answer = http.send("POST /v1/query", sql)?.json()?;
    assert_eq!(answer["diagnostics"][0]["code"], "node_stale", "{answer}");
    assert_eq!(answer["diagnostics"][0]["node"], "app/gone", "{answer}");
    assert_eq!(client.query("SELECT 1 / 0").await?.diagnostics[0].code, DiagnosticCode::DivisionByZero);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_have_the_same_code_over_grpc_and_http() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let (client, http) = (cluster.client(1)?, Http::new(&cluster.member(1).http_addr));
    for (sql, code, position) in [
        ("SELECT 1\n)", "syntax", Some((2, 1))),
        ("SELECT * FROM cluster_absent", "unknown_table", None),
        ("INSERT INTO nodes VALUES (1)", "read_only", None),
        ("KILL 123456789", "not_found", None),
    ] {
        let failure = client.query(sql).await.unwrap_err();
        assert_eq!((failure.diagnostic().code.as_str(), failure.diagnostic().position), (code, position), "{sql}");
        assert_eq!(failure.diagnostic().message, failure.to_string());
        let problem = http.send("POST /v1/query", sql)?.json()?;
        assert_eq!(problem["diagnostic"]["code"], code, "{problem}");
        assert_eq!(problem["diagnostic"]["position"], json!(position), "{problem}");
    }
    for (http, code) in [(http.with("Unum-Cluster", "1"), "other_cluster"), (http, "invalid_request")] {
        let problem = http.send("POST /v1/ingest/register", "{")?.json()?;
        assert_eq!(problem["diagnostic"]["code"], code, "{problem}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_source_is_a_row_of_source_problems_until_it_recovers() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let (dir, client) = (tempfile::tempdir()?, cluster.client(1)?);
    let (config, input) = (dir.path().join("agent.toml"), dir.path().join("jobs.csv"));
    let source = format!("kind = 'file'\ntable = 'jobs'\npath = '{}'\ninterval = '1s'", input.display());
    std::fs::write(&config, format!("[[node]]\ntype = 'app'\nid = 'a'\n[[node.source]]\n{source}\n"))?;
    let (config, endpoints) = (config.display().to_string(), cluster.endpoints().join(","));
    let args = ["agent", "--config", config.as_str(), "--endpoints", endpoints.as_str()].map(str::to_owned);
    let _agent = Process::spawn(&binary("unum")?, &args, &dir.path().join("agent.log"))?;

    let sql = "SELECT CONCAT_WS(' ', source, table_name, code) FROM cluster_source_problems WHERE NOT is_optional";
    reaches(&client, sql, &["file failed"]).await?;
    std::fs::write(&input, "name,depth\nmail,1\n")?;
    reaches(&client, sql, &[]).await
}

const REFERENCE_HEAD: &str = r#"# Diagnostic codes

<!-- Do not edit. To regenerate: UNUM_DOCS_UPDATE=1 cargo test --workspace --test areas code_reference -->

Errors and warnings have a code. Branch on it, because their texts can change in any release.

```json
{"code": "node_stale", "level": "warning", "message": "node app/web_1 is down; …", "node": "app/web_1"}
```

A diagnostic always has a `code`, a `level` and a `message`. It may also have a `hint` with the remedy, the `position` (line and
column) of a syntax error, and the `node` and `table` that it concerns.

| Interface | Error | Warnings |
|---|---|---|
| HTTP | `diagnostic` in the problem document | `diagnostics` beside the `warnings` of a JSON result or a watch event, if it has any |
| gRPC statements | The metadata `unum-diagnostic-bin` | `QueryFooter.diagnostics` |
| Rust | `Error::diagnostic` | `QueryResult::diagnostics` |
| Python | `Error.diagnostic` | `Result.diagnostics` and `Batch.diagnostics` |
| MCP | None | `warning_codes` |
| Sources | `code` in [`source_problems`](TABLES.md#source_problems) | The same |

A released code keeps its meaning. A later release may add codes, and replace `failed`, `invalid_request`, `other` or
`data_missing` with a more specific one, so treat an unknown code by its level. The MySQL protocol has only MySQL's error
numbers, and the warnings of a push have no codes.

| Code | Level | Meaning |
|---|---|---|
"#;

#[test]
fn code_reference_is_current() -> Result<()> {
    let mut page = REFERENCE_HEAD.to_owned();
    for (code, meaning) in DiagnosticCode::ALL {
        let level = format!("{:?}", code.level()).to_lowercase();
        page += &format!("| `{}` | {level} | {meaning} |\n", code.as_str());
    }
    let path = root()?.join("docs/reference/CODES.md");
    if std::env::var_os("UNUM_DOCS_UPDATE").is_some_and(|value| value == "1") {
        std::fs::write(&path, &page)?;
    }
    ensure!(read(&path)? == page, "docs/reference/CODES.md is out of date; rerun with UNUM_DOCS_UPDATE=1");
    Ok(())
}
