//! A simulated fleet with known counters: every kind of finding, grouping across nodes, privileges and bad arguments.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Result;
use serde_json::json;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_client::config::{ConfigEntry, ConfigType, config_table};
use unum_client::{Client, DataType, NodeDescription, NodeKey, Publisher, Table, TableSnapshot, Value};

use super::{Reporter, check_cited_sql, has, list, only, sample, table, without_sql};
use crate::reports::built_in_table::{Cells, built_in};

/// The number of simulated shards, chosen to exceed the row limit of a report table.
const SHARDS: u64 = 25;

const HOSTILE_DIGEST: &str = "x\\') OR ('\n";

const SECOND_NS: u64 = 1_000_000_000;

fn statement(digest: &str, executions: u64, seconds: u64) -> Cells {
    vec![
        ("digest", digest.into()),
        ("digest_text", format!("SELECT {digest}").into()),
        ("stmt_type", "SELECT".into()),
        ("exec_count", executions.into()),
        ("sum_latency", (seconds * SECOND_NS).into()),
    ]
}

fn with(mut row: Cells, column: &'static str, value: impl Into<Value>) -> Cells {
    row.push((column, value.into()));
    row
}

fn node_info(node: &str, version: &str, started_at_s: i64) -> TableSnapshot {
    let (node_type, id) = node.split_once('/').unwrap();
    let text = |name| (name, DataType::Text, "");
    let columns = [text("node_type"), text("id"), text("version"), ("started_at", DataType::Timestamp, "")];
    let row = [node_type.into(), id.into(), version.into(), Value::Timestamp(started_at_s * 1_000_000)];
    Table::new("node_info", &columns).unwrap().row(row).snapshot()
}

/// A node's tables at step 0, 1 or 2. The interval from step 0 to 1 is the report's reference period, and every
/// incident happens between steps 1 and 2.
fn tables(node: &str, step: usize) -> Vec<TableSnapshot> {
    let of = |values: [u64; 3]| values[step];
    let statements = |rows: Vec<Cells>| built_in("statements_summary", rows);
    match node {
        // The summary window ends between the last two samples.
        "tidb/t" => {
            let now_us = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_micros() as i64;
            let start = Value::Timestamp(if step < 2 { 1 } else { now_us });
            let row = with(statement(HOSTILE_DIGEST, of([50, 100, 30]), 0), "first_seen", start.clone());
            vec![statements(vec![with(row, "summary_begin_time", start)])]
        }
        // At step 2, this node is upgraded, which resets its counters and changes many settings. The node also stops
        // replicating.
        "redis/r" => {
            let get = statement("get", of([1000, 2000, 40]), 0);
            let keys = (step == 2).then(|| statement("keys", 10, 500));
            let value = if step < 2 { "old" } else { "new" };
            let settings = (0..10).map(|number| ConfigEntry::new(format!("default{number}"), value, ConfigType::Text));
            let replica = vec![("role", "replica".into()), ("is_running", (step < 2).into())];
            vec![
                statements([get].into_iter().chain(keys).collect()),
                built_in("replication", [replica]),
                config_table(settings).unwrap(),
                if step < 2 { node_info(node, "7.0", 1000 + step as i64) } else { node_info(node, "7.2", 5000) },
            ]
        }
        "mysql/busy" => {
            let calls = of([10, 11, 9011]);
            let failing = with(statement("failing", of([100, 200, 300]), 0), "sum_errors", of([0, 0, 60]));
            vec![statements(vec![statement("frequent", calls, calls), failing])]
        }
        "postgres/p" => {
            let seconds = of([1, 1, 201]);
            let io =
                vec![("wait_class", "io".into()), ("samples", seconds.into()), ("db_time_s", (seconds as f64).into())];
            let active =
                vec![("name", "app.active_time".into()), ("metric", "active_time".into()), ("kind", "counter".into())];
            vec![
                built_in("session_samples", [with(io, "first_seen", Value::Timestamp(1))]),
                built_in("status", [with(active, "number", seconds as f64 * 1e3)]),
            ]
        }
        // On every shard, a setting changes, and 100 executions take 100 s instead of 1 s. Shard 5 is worst.
        _ => {
            let seconds = of([1, 2, if node == "mysql/s5" { 202 } else { 102 }]);
            let setting = ConfigEntry::new("optimizer", if step < 2 { "old" } else { "new" }, ConfigType::Text);
            let position = ConfigEntry::new("gtid_executed", step.to_string(), ConfigType::Text);
            // `session_samples` records the same database time as the slow statement. The report must not list that
            // time as a second finding.
            let cpu =
                vec![("wait_class", "cpu".into()), ("samples", seconds.into()), ("db_time_s", (seconds as f64).into())];
            vec![
                statements(vec![statement("hot", of([100, 200, 300]), seconds)]),
                built_in("session_samples", (node == "mysql/s1").then(|| with(cpu, "first_seen", Value::Timestamp(1)))),
                config_table([setting, position]).unwrap(),
            ]
        }
    }
}

fn publisher(client: &Client, node: &str, ttl_ms: u32) -> Publisher {
    let (node_type, id) = node.split_once('/').unwrap();
    client.publisher(NodeDescription { ttl_ms, ..NodeDescription::new(NodeKey::parse(node_type, id).unwrap()) })
}

/// Pushes the three steps and returns the times of their samples.
async fn simulate(client: &Client) -> Result<Vec<String>> {
    let single = ["tidb/t", "redis/r", "mysql/busy", "postgres/p"].map(str::to_owned);
    let names = single.into_iter().chain((0..SHARDS).map(|shard| format!("mysql/s{shard}")));
    let mut nodes: Vec<_> = names.map(|name| (publisher(client, &name, 600_000), name)).collect();
    let mut times = Vec::new();
    for step in 0..3 {
        if step == 2 {
            publisher(client, "host/gone", 500).push(vec![node_info("host/gone", "1", 1)]).await?;
            let gone = "SELECT 1 FROM nodes WHERE id = 'gone' AND status <> 'up'";
            until(gone, async || client.query(gone).await.ok().filter(|result| result.row_count() == 1)).await?;
        }
        let pushes = nodes.iter_mut().map(|(publisher, name)| publisher.push(tables(name, step)));
        futures::future::try_join_all(pushes).await?;
        times.push(sample(client).await?);
    }
    Ok(times)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn report_ranks_and_groups_findings_and_omits_data_that_the_user_may_not_read() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let client = cluster.client_of_all()?;
    let times = simulate(&client).await?;
    let anonymous = Reporter::new(&cluster, &times[1], &times[2]);
    let reporter = anonymous.with(&["--certs", authority.issue("user/root")?.to_str().unwrap()]);

    let report = reporter.json()?;
    let findings = &report["findings"];
    let seconds = |cost: &serde_json::Value| cost.as_f64().map(|seconds| (seconds / 10.0).round() as u64 * 10);
    let brief =
        |one: &serde_json::Value| json!([one["kind"], one["node"], one["other_nodes"], seconds(&one["db_time_s"])]);
    let mut ranked: Vec<_> = list(findings).iter().map(brief).collect();
    // Ignore this finding's cost, which depends on the lengths of the two sample intervals.
    ranked[3][3].take();
    let expected = json!([
        ["node_down", "host/gone", 0, null],
        ["replication", "redis/r", 0, null],
        ["slower_statement", "mysql/s5", SHARDS - 1, 2580],
        ["failing_statement", "mysql/busy", 0, null],
        ["waits", "postgres/p", 0, 200],
        ["new_statement", "redis/r", 0, 500],
    ]);
    assert_eq!(json!(ranked), expected);
    let severities = Vec::from_iter(list(findings).iter().map(|finding| &finding["severity"]));
    assert_eq!(severities, ["critical", "critical", "critical", "warning", "warning", "info"]);
    check_cited_sql(&client, &report).await?;

    // Only timing connects the frequent statement to the errors, and the setting to the slowdown.
    assert!(findings[3]["cause"].is_null() && findings[2]["cause"].is_null(), "{:#}", without_sql(findings));
    assert_eq!(findings[3]["runner_up"]["statement"], "SELECT frequent");
    assert_eq!(
        findings[2]["runner_up"]["summary"],
        "Possibly related: Setting optimizer was changed from old to new; no SET CONFIG statement is recorded."
    );
    assert_eq!(only(&table(&report, "settings")["rows"], "mysql/s0", "setting", "")["nodes"], SHARDS);
    let upgrade = only(&findings[1]["changes"], "redis/r", "text", "process");
    assert_eq!(upgrade["text"], "The process restarted with version 7.2, after 7.0.");
    assert!(has(&only(&findings[1]["changes"], "redis/r", "kind", "new_statement")["statement"], "keys"));

    let top = &table(&report, "top_statements")["rows"];
    assert_eq!(only(top, "mysql/s5", "digest", "hot")["executions"], 100 * SHARDS);
    assert_eq!(only(top, "tidb/t", "digest", HOSTILE_DIGEST)["executions"], 30);
    let reset = only(top, "redis/r", "digest", "get");
    assert_eq!([&reset["executions"], &reset["is_lower_bound"]], [40, 1]);
    let totals = table(&report, "statement_totals");
    assert_eq!((list(&totals["rows"]).len(), &totals["is_truncated"]), (20, &json!(true)));

    let filter = ["--node", "mysql/s3", "--node", "tidb", "--compare-from", &times[0], "--compare-to", &times[1]];
    let filtered = reporter.with(&filter).json()?;
    assert_eq!((&filtered["reference"], &filtered["reference_origin"]), (&report["reference"], &json!("as requested")));
    assert_eq!(
        list(&filtered["findings"]).iter().map(brief).collect::<Vec<_>>(),
        [json!(["slower_statement", "mysql/s3", 0, 100])]
    );
    assert_eq!(list(&table(&filtered, "statement_totals")["rows"]).len(), 2);

    // Compared with the incident itself, no statement has regressed.
    let sample_ids = [&report["range"]["first_sample"], &report["range"]["last_sample"]];
    client.query(&format!("CREATE BASELINE bad FROM SAMPLE {} TO SAMPLE {}", sample_ids[0], sample_ids[1])).await?;
    let compared = reporter.with(&["--baseline", "bad"]).json()?;
    assert_eq!(compared["reference"], report["range"]);
    assert_eq!(table(&compared, "regressions")["rows"], json!([]));

    client.query("CREATE USER ann").await?;
    client.query("GRANT reader TO ann").await?;
    let restricted = anonymous.with(&["--certs", authority.issue("user/ann")?.to_str().unwrap()]).json()?;
    for (id, status) in [("top_statements", "withheld"), ("settings", "withheld"), ("waits", "ok")] {
        assert_eq!(table(&restricted, id)["status"], status, "{id}");
    }
    assert!(list(&restricted["caveats"]).iter().any(|caveat| caveat["status"] == "withheld"));
    let shown = without_sql(&restricted).to_string();
    assert!(!shown.contains("SELECT hot") && !shown.contains("optimizer"), "{shown}");

    for (args, code, message) in [
        (&["--node", "mysql/it's\\"][..], 1, "no node matches"),
        (&["--baseline", "' OR name <> '"], 1, "does not exist"),
        (&["--compare-from", "2001-01-01"], 1, "fewer than two samples"),
        (&["--compare-from", "-1h", "--compare-to", "-2h"], 1, "is not before"),
        (&["--compare-from", "2001-01-01", "--compare-to", "2001-01-01"], 1, "use a later end"),
        (&["--compare-from", "2200-01-01"], 1, "is in the future"),
        (&["--compare-from", "teatime"], 2, "not a valid time"),
        (&["-o", "report.pdf"], 2, "cannot tell the format"),
    ] {
        let finished = reporter.with(args).run()?;
        assert!(finished.code == Some(code) && finished.stderr.contains(message), "{args:?}: {finished:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn report_on_a_cluster_without_databases_shows_no_data_and_no_failures() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let pushed = "SELECT 1 FROM cluster_node_info";
    until(pushed, async || client.query(pushed).await.ok().filter(|result| result.row_count() == 1)).await?;
    let (start, end) = (sample(&client).await?, sample(&client).await?);
    let file = cluster.dir().join("report.html");
    let finished = Reporter::new(&cluster, &start, &end).with(&["-o", file.to_str().unwrap()]).run()?;
    assert_eq!((finished.code, finished.stdout.as_str()), (Some(0), ""), "{}", finished.stderr);
    let html = std::fs::read_to_string(file)?;
    assert!(html.contains("No findings</b> in what could be checked") && html.contains("No data"));
    Ok(())
}
