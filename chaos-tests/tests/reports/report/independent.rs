//! Compares a report with figures that other programs compute.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value as Json;
use unum_chaos_tests::harness::cluster::{Cluster, run};
use unum_chaos_tests::harness::host::skip_unless;
use unum_chaos_tests::harness::third_party::{DUCKDB_PROBE, duckdb, export_history};

use super::{has, list, only, table};

fn is_equal(reported: &Json, expected: &Json) -> bool {
    match (reported.as_f64(), expected.as_f64()) {
        (Some(a), Some(b)) => (a - b).abs() <= 1e-6 * b.abs().max(1e-3),
        _ => reported == expected,
    }
}

/// Recomputes the report's tables in DuckDB with `recompute.sql`. Every reported row must be in DuckDB's result, and a
/// table may omit rows only if it has reached the row limit.
pub(super) fn recompute_in_duckdb(cluster: &Cluster, report: &Json) -> Result<()> {
    if skip_unless(&DUCKDB_PROBE) {
        return Ok(());
    }
    let directory = cluster.dir().join("export");
    export_history(cluster, &directory)?;
    let range = &report["range"];
    let script = std::fs::read_to_string("tests/reports/report/recompute.sql")?
        .replace("$first", &range["first_sample"].to_string())
        .replace("$last", &range["last_sample"].to_string());
    let mut parts = script.split("\n-- table: ");
    let macros = parts.next().unwrap();
    for part in parts {
        let (id, sql) = part.split_once('\n').unwrap();
        let (reported, expected) = (list(&table(report, id)["rows"]), duckdb(&directory, &format!("{macros}\n{sql}"))?);
        let context = || format!("{id}: reported {reported:#?}, recomputed {expected:#?}");
        ensure!(!reported.is_empty() && reported.len() == expected.len().min(20), context());
        for row in reported {
            let matches =
                |other: &Json| other.as_object().unwrap().iter().all(|(key, value)| is_equal(&row[key], value));
            ensure!(expected.iter().any(matches), "{row} differs; {}", context());
        }
    }
    Ok(())
}

/// Compares executions and rows with `pt-query-digest`, for the load's statements in a complete slow log of MariaDB.
pub(super) fn compare_with_slow_log(report: &Json, slow_log: &str) -> Result<()> {
    if skip_unless(&["pt-query-digest", "--version"]) {
        return Ok(());
    }
    let args = ["--no-version-check", "--output", "json", "--limit", "100%", slow_log];
    let output = run(Path::new("pt-query-digest"), &args, "")?;
    let digest: Json = serde_json::from_str(&output.stdout).with_context(|| format!("{output:?}"))?;
    for text in ["by_customer", "by_id", "INSERT INTO"] {
        let class =
            list(&digest["classes"]).iter().find(|class| has(&class["example"]["query"], text)).context(text)?;
        let row = only(&table(report, "top_statements")["rows"], "mysql/shop", "statement", text);
        assert_eq!(row["executions"], class["query_count"], "{text}");
        assert_eq!(row["result_rows"].to_string(), class["metrics"]["Rows_sent"]["sum"].as_str().unwrap(), "{text}");
    }
    Ok(())
}
