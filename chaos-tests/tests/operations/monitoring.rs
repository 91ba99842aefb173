//! Tests of the alert rules and the Grafana dashboard in `deploy/`, with promtool and a real Prometheus.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, Process, Setup, free_address, run, until};
use unum_chaos_tests::harness::host::skip_unless;

/// The path of `file` in `deploy/`. Resolved at run time, because several checkouts may share a target directory.
fn deploy(file: &str) -> PathBuf {
    Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../deploy").join(file)
}

#[test]
#[ignore = "area tier"]
fn every_alert_has_a_passing_unit_test() -> anyhow::Result<()> {
    if skip_unless(&["promtool", "--version"]) {
        return Ok(());
    }
    let tests = deploy("prometheus/alerts.test.yml");
    let done = run(Path::new("promtool"), &["test", "rules", &tests.to_string_lossy()], "")?;
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);

    let (rules, tests) = (std::fs::read_to_string(deploy("prometheus/alerts.yml"))?, std::fs::read_to_string(tests)?);
    let alerts: Vec<_> = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    assert!(!alerts.is_empty());
    for alert in alerts {
        assert!(tests.contains(&format!("{{alertname: {alert},")), "{alert} has no quiet case");
        assert!(tests.contains(&format!("ALERTS{{alertname=\"{alert}\"")), "{alert} has no firing case");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn metrics_pass_the_promtool_linter() -> anyhow::Result<()> {
    if skip_unless(&["promtool", "--version"]) {
        return Ok(());
    }
    let (cluster, _) = Cluster::start_secured(1).await?;
    // Many series are absent until their first event.
    let client = cluster.client(1)?;
    publisher(&client, "a").push(counter(1)).await?;
    // A rule runs only on samples that are taken after its installation.
    let has_rules =
        async || client.query("SELECT name FROM inspection.rules").await.ok().filter(|rules| rules.row_count() > 0);
    until("the built-in rules are installed", has_rules).await?;
    client.query("CREATE SAMPLE").await?;
    assert_fails(client.query("SELECT * FROM absent").await, "absent");
    until("the rules have run", async || cluster.metric(1, "unum_rules_round_seconds_count")).await?;

    let metrics = cluster.http_get(1, "/metrics")?.text();
    let done = run(Path::new("promtool"), &["check", "metrics"], &metrics)?;
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    Ok(())
}

struct Prometheus {
    addr: String,
    process: Process,
}

impl Prometheus {
    /// Starts a server that scrapes the cluster and evaluates the alert rules.
    fn start(cluster: &Cluster) -> anyhow::Result<Self> {
        let targets: Vec<_> = cluster.members.iter().map(|member| &member.http_addr).collect();
        // JSON is valid YAML.
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [deploy("prometheus/alerts.yml")],
            "scrape_configs": [{"job_name": "unum", "static_configs": [{"targets": targets}]}],
        });
        let (file, addr) = (cluster.dir().join("prometheus.yml"), free_address()?);
        std::fs::write(&file, config.to_string())?;
        let args = [
            format!("--config.file={}", file.display()),
            format!("--storage.tsdb.path={}", cluster.dir().join("tsdb").display()),
            format!("--web.listen-address={addr}"),
        ];
        let process = Process::spawn(Path::new("prometheus"), &args, &cluster.dir().join("prometheus.log"))?;
        Ok(Self { addr, process })
    }

    /// Calls the HTTP API with one parameter and returns the reply's data.
    fn get(&self, path: &str, parameter: &str) -> anyhow::Result<Value> {
        let url = format!("http://{}/api/v1/{path}", self.addr);
        let args = ["-sS", "--max-time", "10", "--noproxy", "*", "--get", "--data-urlencode", parameter, &url];
        let done = run(Path::new("curl"), &args, "")?;
        let mut reply: Value = serde_json::from_str(&done.stdout).with_context(|| format!("{done:?}"))?;
        ensure!(reply["status"] == "success", "{parameter}: {reply}");
        Ok(reply["data"].take())
    }

    /// Whether the expression yields at least one finite number. An invalid expression is an error.
    fn has_data(&self, expression: &str) -> anyhow::Result<bool> {
        let data = self.get("query", &format!("query={expression}"))?;
        let number = |sample: &Value| sample["value"][1].as_str()?.parse::<f64>().ok();
        Ok(items(&data["result"]).filter_map(number).any(f64::is_finite))
    }

    /// Evaluates Grafana's `label_values(SELECTOR, LABEL)`.
    fn label_values(&self, query: &str) -> anyhow::Result<Vec<String>> {
        let arguments = query.strip_prefix("label_values(").and_then(|rest| rest.strip_suffix(')')?.rsplit_once(", "));
        let (selector, label) = arguments.with_context(|| format!("unsupported variable query {query}"))?;
        let values = self.get(&format!("label/{label}/values"), &format!("match[]={selector}"))?;
        Ok(serde_json::from_value(values)?)
    }
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// The series selectors in an expression. The files in `deploy/` give every metric a `job` matcher.
fn selectors(expression: &str) -> Vec<String> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let selector = |part: &str| {
        let (before, matchers) = part.split_once('{')?;
        Some(format!("{}{{{matchers}}}", before.rsplit(|c| !is_name(c)).next()?))
    };
    let found: Vec<_> = expression.split('}').filter_map(selector).collect();
    let metrics =
        expression.split(|c| !is_name(c)).filter(|w| *w == "up" || w.starts_with("unum_") || w.starts_with("process_"));
    assert!(!found.is_empty() && found.len() == metrics.count(), "a metric has no matcher in {expression}");
    found
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn dashboard_and_alerts_match_the_metrics_of_a_real_cluster() -> anyhow::Result<()> {
    if skip_unless(&["prometheus", "--version"]) || skip_unless(&["curl", "--version"]) {
        return Ok(());
    }
    let setup = Setup { certificates: true, ..Setup::plain(3, "[sql]\nresult_rows_max = 1\n") };
    let mut cluster = Cluster::prepare_with(setup)?;
    cluster.start_all().await?;
    // Raise an alarm by issuing a certificate that expires in two days.
    cluster.authority.as_ref().context("the cluster has a CA")?.issue_for("replica/1", 2)?;
    cluster.signal(1, "HUP")?;
    let prometheus = Prometheus::start(&cluster)?;

    // Counters are absent until their first event, so cause a rejected push and a failed query.
    let client = cluster.client_of_all()?;
    let mut replaced = publisher(&client, "a");
    replaced.push(counter(1)).await?;
    publisher(&client, "a").taking_over().push(counter(2)).await?;
    assert_fails(replaced.push(counter(3)).await, "is held by epoch");
    assert_fails(client.query("SELECT id FROM replicas").await, "more than 1 rows");

    let scraped = async || prometheus.has_data("count(unum_raft_term) == 3").ok()?.then_some(());
    until("Prometheus has scraped every replica", scraped).await.with_context(|| prometheus.process.log())?;

    let dashboard: Value = serde_json::from_str(&std::fs::read_to_string(deploy("grafana/unum.json"))?)?;
    let mut variables = vec![("$__rate_interval".to_owned(), "1m".to_owned())];
    let expand = |text: &Value, variables: &[(String, String)]| {
        variables.iter().fold(text.as_str().unwrap().to_owned(), |text, (name, value)| text.replace(name, value))
    };
    for variable in items(&dashboard["templating"]["list"]).filter(|variable| variable["type"] == "query") {
        let values = prometheus.label_values(&expand(&variable["query"], &variables))?;
        assert!(!values.is_empty(), "{variable}");
        variables.push((format!("${}", variable["name"].as_str().unwrap()), values.join("|")));
    }
    let mut pending = BTreeSet::new();
    for panel in items(&dashboard["panels"]) {
        assert!(items(&panel["panels"]).next().is_none(), "the panels of a collapsed row would not be tested");
        assert!(panel["type"] == "row" || items(&panel["targets"]).next().is_some(), "{panel}");
        pending.extend(items(&panel["targets"]).map(|target| expand(&target["expr"], &variables)));
    }
    assert!(!pending.is_empty());

    let rules = prometheus.get("rules", "type=alert")?;
    let rules: Vec<_> = items(&rules["groups"][0]["rules"]).collect();
    assert!(!rules.is_empty());
    pending.extend(rules.iter().flat_map(|rule| selectors(rule["query"].as_str().unwrap())));
    pending.insert(r#"ALERTS{alertname="UnumAlarm", alarm="certificate_ends"}"#.to_owned());
    pending.insert(r#"ALERTS{alertname="UnumCertificateExpiring"}"#.to_owned());

    let all_have_data = until("every query has data", async || {
        // Rates and quantiles need activity between two scrapes.
        client.query("SELECT 1").await.ok()?;
        pending.retain(|expression| !prometheus.has_data(expression).unwrap());
        pending.is_empty().then_some(())
    });
    let all_have_data = all_have_data.await;
    all_have_data.with_context(|| format!("no data: {pending:#?}"))
}
