//! `unum report`, on real databases and on a simulated fleet.

mod databases;
mod fleet;
mod independent;
mod outage;
mod rules;

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::Value as Json;
use unum_chaos_tests::harness::cluster::{Cluster, Finished, binary, run};
use unum_client::Client;

/// Takes a sample. Returns its time in a form that `--from` and `--to` accept.
async fn sample(client: &Client) -> Result<String> {
    let result = client.query("CREATE SAMPLE").await?;
    let time: String = result.rows().next().context("CREATE SAMPLE returned no row")?.get("sampled_at")?;
    Ok(time + "Z")
}

/// Runs `unum report` for one range.
struct Reporter {
    args: Vec<String>,
}

impl Reporter {
    fn new(cluster: &Cluster, from: &str, to: &str) -> Self {
        let args = ["report", "--endpoints", &cluster.member(1).addr, "--from", from, "--to", to];
        Self { args: args.map(str::to_owned).to_vec() }
    }

    fn with(&self, more: &[&str]) -> Self {
        Self { args: self.args.iter().cloned().chain(more.iter().map(|arg| (*arg).to_owned())).collect() }
    }

    fn run(&self) -> Result<Finished> {
        run(&binary("unum")?, &self.args.iter().map(String::as_str).collect::<Vec<_>>(), "")
    }

    fn text(&self, format: &str) -> Result<String> {
        let Finished { code, stdout, stderr } = self.with(&["--format", format]).run()?;
        let failures: Vec<_> = stdout.lines().filter(|line| line.contains("\"message\": \"")).collect();
        ensure!(code == Some(0), "unum report failed: {stderr}{}", failures.join("\n"));
        Ok(stdout)
    }

    fn json(&self) -> Result<Json> {
        Ok(serde_json::from_str(&self.text("json")?)?)
    }
}

fn list(array: &Json) -> &[Json] {
    array.as_array().unwrap()
}

fn has(text: &Json, part: &str) -> bool {
    text.as_str().is_some_and(|text| text.contains(part))
}

fn table<'a>(report: &'a Json, id: &str) -> &'a Json {
    let mut tables = list(&report["sections"]).iter().flat_map(|section| list(&section["tables"]));
    tables.find(|table| table["id"] == id).unwrap()
}

/// Returns the element of `array` that belongs to `node` and whose `field` contains `part`. Asserts that there is
/// exactly one.
#[track_caller]
fn only<'a>(array: &'a Json, node: &str, field: &str, part: &str) -> &'a Json {
    let found: Vec<_> = list(array).iter().filter(|item| item["node"] == node && has(&item[field], part)).collect();
    assert_eq!(found.len(), 1, "{node} with {part:?} in {field}: {:#}", without_sql(array));
    found[0]
}

/// A copy of `value` without its `sql` fields, which keeps failure messages short.
fn without_sql(value: &Json) -> Json {
    match value {
        Json::Array(items) => items.iter().map(without_sql).collect(),
        Json::Object(fields) => {
            fields.iter().filter(|(name, _)| *name != "sql").map(|(name, value)| (name, without_sql(value))).collect()
        }
        other => other.clone(),
    }
}

/// Checks that the query cited for each claim on the first page runs and returns rows.
async fn check_cited_sql(client: &Client, report: &Json) -> Result<()> {
    let findings = list(&report["findings"]).iter();
    let claims = findings.flat_map(|one| {
        ["chain", "details", "effects", "changes"].into_iter().flat_map(move |part| list(&one[part])).chain([one])
    });
    for sql in claims.map(|claim| claim["sql"].as_str().unwrap()).collect::<BTreeSet<_>>() {
        ensure!(client.query(sql).await?.row_count() > 0, "no rows: {sql}");
    }
    Ok(())
}
