//! Tests of notifications against a real Alertmanager.

use std::path::Path;

use serde_json::{Value, json};
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::findings::{HIGH_COUNTER, evaluate, rows, without_builtin_rules};
use unum_chaos_tests::harness::alertmanager::{Alertmanager, PROGRAM};
use unum_chaos_tests::harness::cluster::{Cluster, run, until};
use unum_chaos_tests::harness::host::skip_unless;

const PASSWORD: &str = "test-password";
const PASSWORD_BCRYPT: &str = "$2y$04$CnKdX3p1rPnCerUN0IbHEu3i.Dba2GMEif.CYKwMffShL4Zw34WXC";

/// An Alertmanager that requires TLS and a password.
fn secured_alertmanager() -> anyhow::Result<Alertmanager> {
    let alertmanager = Alertmanager::prepare(&json!({"route": {"receiver": "none"}, "receivers": [{"name": "none"}]}))?;
    let [key, certificate] = ["key.pem", "certificate.pem"].map(|name| alertmanager.path(name));
    let options = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=test \
                   -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE";
    let args: Vec<_> = options.split_whitespace().chain(["-keyout", &key, "-out", &certificate]).collect();
    assert_eq!(run(Path::new("openssl"), &args, "")?.code, Some(0));
    let web = json!({"tls_server_config": {"cert_file": certificate, "key_file": key}, "basic_auth_users": {"unum": PASSWORD_BCRYPT}});
    std::fs::write(alertmanager.path("web.yml"), web.to_string())?;
    Ok(alertmanager)
}

/// Waits until exactly these nodes have an active alert, and returns the alerts.
async fn has_alerts_for(alertmanager: &Alertmanager, nodes: &[&str]) -> anyhow::Result<Vec<Value>> {
    let (url, user) = (format!("https://{}/api/v2/alerts", alertmanager.address), format!("unum:{PASSWORD}"));
    let args = ["--silent", "--fail", "--cacert", &alertmanager.path("certificate.pem"), "--user", &user, &url];
    until(&format!("the active alerts are for {nodes:?}"), async || {
        let mut alerts: Vec<Value> = serde_json::from_str(&run(Path::new("curl"), &args, "").ok()?.stdout).ok()?;
        alerts.retain(|alert| alert["labels"]["alertname"] == "high");
        alerts.sort_by_key(|alert| alert["labels"]["node_id"].to_string());
        alerts.iter().map(|alert| &alert["labels"]["node_id"]).eq(nodes).then_some(alerts)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn alertmanager_receives_every_finding_and_resolution_across_failover() -> anyhow::Result<()> {
    if skip_unless(&[PROGRAM, "--version"])
        || skip_unless(&["openssl", "version"])
        || skip_unless(&["curl", "--version"])
    {
        return Ok(());
    }
    let alertmanager = secured_alertmanager()?;
    let (password_file, ca_file) = (alertmanager.path("password"), alertmanager.path("certificate.pem"));
    let set_password = |password: &str| std::fs::write(&password_file, format!("{password}\n"));
    set_password(PASSWORD)?;
    let url = format!("https://{}", alertmanager.address);
    let config = format!(
        "[alertmanager]\nurls = ['{url}']\nuser = 'unum'\npassword_file = '{password_file}'\nca_file = '{ca_file}'"
    );
    let mut cluster = Cluster::start_with(3, &config).await?;
    let client = without_builtin_rules(&cluster).await?;
    let is_failing = async |expected: bool| {
        let alarms = rows(&client, "SELECT 1 FROM alarms WHERE alarm = 'notifications_failing'").await.ok()?;
        (alarms.is_empty() != expected).then_some(())
    };

    // The findings fire while Alertmanager is down, and the leader is killed before it can deliver the alerts.
    let (mut a, mut b) = (publisher(&client, "a"), publisher(&client, "b"));
    a.push(counter(11)).await?;
    b.push(counter(12)).await?;
    client.query(&format!("CREATE RULE high SEVERITY CRITICAL {HIGH_COUNTER}")).await?;
    let sample = evaluate(&client).await?;
    until("the alarm is raised", async || is_failing(true).await).await?;
    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    let _process = alertmanager.start().await?;
    let alerts = has_alerts_for(&alertmanager, &["a", "b"]).await?;
    let (labels, annotations) = (&alerts[1]["labels"], &alerts[1]["annotations"]);
    assert_eq!(
        ["alertname", "severity", "node_type", "item"].map(|name| &labels[name]),
        ["high", "critical", "test", "counter"]
    );
    let expected = ["12", "10", "Lower it.", &sample.to_string()];
    assert_eq!(["value", "reference", "description", "sample_id"].map(|name| &annotations[name]), expected);
    cluster.spawn(leader)?;
    cluster.wait_until_answers(leader).await?;
    until("the alarm is cleared", async || is_failing(false).await).await?;

    // A resolution must survive a leader failure too. A wrong password makes Alertmanager reject the old leader's
    // deliveries.
    set_password("wrong")?;
    a.push(counter(1)).await?;
    evaluate(&client).await?;
    evaluate(&client).await?;
    until("the alarm is raised", async || is_failing(true).await).await?;
    has_alerts_for(&alertmanager, &["a", "b"]).await?;
    let leader = cluster.leader(1).await?;
    assert!(!cluster.log(leader).contains(PASSWORD));
    cluster.kill(leader)?;
    set_password(PASSWORD)?;
    has_alerts_for(&alertmanager, &["b"]).await?;

    // A recurrence that is delivered together with the earlier resolution stays active.
    set_password("wrong")?;
    for value in [1, 1, 13] {
        b.push(counter(value)).await?;
        evaluate(&client).await?;
    }
    set_password(PASSWORD)?;
    let has_recurred = async || {
        let alerts = has_alerts_for(&alertmanager, &["b"]).await.ok()?;
        (alerts[0]["annotations"]["value"] == "13").then_some(())
    };
    until("the recurrence is delivered", has_recurred).await
}
