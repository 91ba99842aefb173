//! Alerting trial: the operator is notified of each failure of Unum itself, and of its resolution.
//!
//! Unum has its default settings. The operator is a receiver that gets both Unum's webhook and the notifications of a
//! real Alertmanager.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::ensure;
use serde_json::{Value, json};
use unum_client::{Client, DataType, NodeDescription, NodeKey, Publisher, Table};

use super::trial::{Trial, cannot_run, case};
use crate::counter::counter;
use crate::findings::{HIGH_COUNTER, evaluate, rows};
use crate::harness::alertmanager::{Alertmanager, PROGRAM};
use crate::harness::cluster::{Cluster, Process, Setup, binary, run, until, until_in};
use crate::harness::host::{Mount, missing, print_line};
use crate::webhook_receiver::Receiver;

pub(super) const TRIAL: Trial = Trial {
    name: "alerts",
    about: "Unum's own failures reach the operator (Alertmanager, libfaketime, root)",
    cases: &[
        case!(Area 480 no_quorum),
        case!(Manual 480 all_replicas_killed),
        case!(Manual 600 full_disk),
        case!(Manual 480 failing_rule),
        case!(Manual 600 noisy_rule),
        case!(Area 480 leader_without_settings),
        case!(Manual 600 leader_that_cannot_deliver),
        case!(Area 480 clock_days_behind),
        case!(Manual 480 clock_days_ahead),
        case!(Manual 600 restore),
    ],
};

const NOTIFIED_WITHIN: Duration = Duration::from_secs(180);
const TWO_DAYS_MINUTES: i32 = 2 * 24 * 60;

const ALERTMANAGER: &str = "alertmanager";
const BOTH: &[&str] = &[ALERTMANAGER, "webhook"];

struct Operator {
    receiver: Receiver,
    /// The replicas' configuration file.
    config: String,
    _process: Process,
    alertmanager: Alertmanager,
}

impl Operator {
    async fn start() -> anyhow::Result<Self> {
        cannot_run(missing(false, &[PROGRAM]))?;
        let receiver = Receiver::start().await?;
        let routing = json!({
            "route": {"receiver": "all", "group_by": ["alertname"], "group_wait": "1s", "group_interval": "5s"},
            "receivers": [{"name": "all", "webhook_configs": [{"url": format!("{}/{ALERTMANAGER}", receiver.url)}]}],
        });
        let alertmanager = Alertmanager::prepare(&routing)?;
        let (process, address) = (alertmanager.start().await?, &alertmanager.address);
        std::fs::write(alertmanager.path("token"), "token")?;
        let token = format!("bearer_token_file = '{}'", alertmanager.path("token"));
        let config = format!("[alertmanager]\nurls = ['http://{address}']\n{token}\n")
            + &receiver.section("webhook", &token)
            + &receiver.section("heartbeat", "format = 'heartbeat'");
        Ok(Self { receiver, config, _process: process, alertmanager })
    }

    /// Waits until every route has delivered an alert for each of `names`, and the latest delivery of each such alert
    /// has `status`.
    async fn wait_for_alerts(&self, routes: &[&str], status: &str, names: &[&str]) -> anyhow::Result<()> {
        let started = Instant::now();
        for name in names {
            for route in routes {
                let has_status = async || {
                    let alerts = self.receiver.alerts(route, name).into_iter();
                    let latest: BTreeMap<_, Value> = alerts.map(|alert| (alert["labels"].to_string(), alert)).collect();
                    (!latest.is_empty() && latest.values().all(|alert| alert["status"] == status)).then_some(())
                };
                let left = NOTIFIED_WITHIN.saturating_sub(started.elapsed());
                until_in(left, &format!("{name} is {status} at the {route}"), has_status).await?;
            }
        }
        print_line(&format!("{} {status} after {} s", names.join(" and "), started.elapsed().as_secs()));
        Ok(())
    }
}

/// Creates the critical rule `name`, and returns a node for which it fires at the next evaluation.
async fn add_problem(client: &Client, name: &str) -> anyhow::Result<Publisher> {
    let mut node = NodeDescription::new(NodeKey::parse("test", name)?);
    node.ttl_ms = 600_000;
    let mut node = client.publisher(node);
    node.push(counter(11)).await?;
    client.query(&format!("CREATE RULE {name} SEVERITY CRITICAL {HIGH_COUNTER} AND node_id = '{name}'")).await?;
    Ok(node)
}

fn doctor_fails_with(cluster: &Cluster, alarm: &str) -> anyhow::Result<()> {
    let doctor = run(&binary("unum")?, &["doctor", "--endpoints", &cluster.endpoints().join(",")], "")?;
    ensure!(doctor.code == Some(1) && doctor.stdout.contains(alarm), "{doctor:?}");
    Ok(())
}

/// Rewrites the shared configuration file, and makes only `replica` reload it.
fn reload(cluster: &Cluster, replica: u64, config: &str) -> anyhow::Result<()> {
    std::fs::write(cluster.dir().join("unum.toml"), config)?;
    cluster.signal(replica, "HUP")
}

async fn no_quorum(_: u64) -> anyhow::Result<()> {
    let operator = Operator::start().await?;
    let mut cluster = Cluster::start_with(3, &operator.config).await?;
    cluster.kill(1)?;
    cluster.kill(2)?;
    operator.wait_for_alerts(BOTH, "firing", &["unum_no_leader"]).await?;
    // Give the surviving replica time to persist its notification state, which it does after the delivery. That state
    // must survive the restart.
    tokio::time::sleep(Duration::from_secs(2)).await;
    cluster.kill(3)?;
    cluster.start_all().await?;
    operator.wait_for_alerts(BOTH, "resolved", &["unum_no_leader"]).await
}

async fn all_replicas_killed(_: u64) -> anyhow::Result<()> {
    let operator = Operator::start().await?;
    let mut cluster = Cluster::start_with(3, &operator.config).await?;
    let client = cluster.client_of_all()?;
    let _node = add_problem(&client, "high").await?;
    evaluate(&client).await?;
    operator.wait_for_alerts(BOTH, "firing", &["high"]).await?;
    until("the heartbeat repeats", async || (operator.receiver.messages("heartbeat").len() > 1).then_some(())).await?;
    (1..=3).try_for_each(|replica| cluster.kill(replica))?;
    operator.wait_for_alerts(&[ALERTMANAGER], "resolved", &["unum_heartbeat"]).await?;
    // The outage must not look like a recovery.
    operator.wait_for_alerts(BOTH, "firing", &["high"]).await?;
    let restarted = Instant::now();
    cluster.start_all().await?;
    operator.wait_for_alerts(&[ALERTMANAGER], "firing", &["unum_heartbeat"]).await?;
    let is_alive = async || operator.receiver.last_message_at("heartbeat").filter(|at| *at > restarted).map(drop);
    until("the heartbeat webhook is called again", is_alive).await
}

async fn full_disk(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(true, &["mount"]))?;
    let operator = Operator::start().await?;
    let mut cluster = Cluster::prepare(1, &operator.config)?;
    let disk = Mount::tmpfs(&cluster.member(1).data_dir, 400)?;
    cluster.start_all().await?;
    let client = cluster.client(1)?;
    let _node = add_problem(&client, "high").await?;
    let ballast = cluster.member(1).data_dir.join("ballast");
    std::fs::write(&ballast, vec![1; 300 << 20])?;
    operator.wait_for_alerts(BOTH, "firing", &["unum_disk_full", "high"]).await?;
    assert_eq!(rows(&client, "SELECT last_sample_id FROM inspection.findings WHERE rule = 'high'").await?, ["NULL"]);
    std::fs::remove_file(&ballast)?;
    operator.wait_for_alerts(BOTH, "resolved", &["unum_disk_full"]).await?;
    assert_eq!(cluster.stop(1)?, Some(0));
    disk.unmount()
}

async fn failing_rule(_: u64) -> anyhow::Result<()> {
    let operator = Operator::start().await?;
    let mut cluster = Cluster::start_with(3, &operator.config).await?;
    let client = cluster.client_of_all()?;
    let _node = add_problem(&client, "high").await?;
    let view = "CREATE OR REPLACE VIEW v AS SELECT node_type, node_id, value FROM cluster_counter";
    client.query(view).await?;
    client
        .query(&format!("CREATE RULE broken SEVERITY CRITICAL {}", HIGH_COUNTER.replace("cluster_counter", "v")))
        .await?;
    client.query(&view.replace(", value", "")).await?;
    operator.wait_for_alerts(BOTH, "firing", &["unum_rule_failing"]).await?;
    doctor_fails_with(&cluster, "rule_failing")?;
    // The next leader must resolve an alert that it did not send.
    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    client.query(view).await?;
    operator.wait_for_alerts(BOTH, "resolved", &["unum_rule_failing"]).await?;
    let alerts = operator.receiver.alerts("webhook", "unum_rule_failing");
    let of_rule = alerts.iter().filter(|alert| alert["labels"]["item"] == "broken");
    assert_eq!(Vec::from_iter(of_rule.map(|alert| &alert["status"])), ["firing", "resolved"]);
    operator.wait_for_alerts(BOTH, "firing", &["unum_silent"]).await
}

async fn noisy_rule(_: u64) -> anyhow::Result<()> {
    let operator = Operator::start().await?;
    let cluster = Cluster::start_with(1, &operator.config).await?;
    let client = cluster.client(1)?;
    let mut node = add_problem(&client, "earlier").await?;
    let noise = |round: i64| {
        let table = Table::new("noise", &[("n", DataType::Int64, "")])?;
        anyhow::Ok(vec![(0..1_100).fold(table, |table, n| table.row([(round * 10_000 + n).into()])).snapshot()])
    };
    node.push(noise(0)?).await?;
    let select = "SELECT node_type, node_id, n AS item, 1 AS value, 0 AS reference FROM cluster_noise";
    client.query(&format!("CREATE RULE noisy SEVERITY INFO AS {select}")).await?;
    operator.wait_for_alerts(BOTH, "firing", &["unum_rule_truncated"]).await?;
    doctor_fails_with(&cluster, "rule_truncated")?;
    for round in 1..=11 {
        node.push(noise(round)?).await?;
        evaluate(&client).await?;
    }
    let _node = add_problem(&client, "high").await?;
    operator.wait_for_alerts(BOTH, "firing", &["high"]).await?;
    client.query("ALTER RULE noisy DISABLE").await?;
    operator.wait_for_alerts(BOTH, "resolved", &["unum_rule_truncated"]).await
}

/// Impairs the leader, then repairs it. Checks that alerts for the leader's alarm and for a rule finding both fire and
/// resolve.
async fn with_impaired_leader(
    operator: &Operator,
    clocks: bool,
    alert: &str,
    set_impaired: impl Fn(&Cluster, u64, bool) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare_with(Setup { clocks, ..Setup::plain(3, &operator.config) })?;
    cluster.start_all().await?;
    let client = cluster.client_of_all()?;
    let _node = add_problem(&client, "high").await?;
    let leader = cluster.leader(1).await?;
    set_impaired(&cluster, leader, true)?;
    client.query("CREATE SAMPLE").await?;
    operator.wait_for_alerts(BOTH, "firing", &[alert, "high"]).await?;
    let alarms = operator.receiver.alerts("webhook", alert);
    ensure!(alarms.iter().all(|alarm| alarm["labels"]["replica"].as_str() == Some(&leader.to_string())), "{alarms:?}");
    client.query("DROP RULE high").await?;
    operator.wait_for_alerts(&[ALERTMANAGER], "resolved", &["high"]).await?;
    set_impaired(&cluster, leader, false)?;
    operator.wait_for_alerts(BOTH, "resolved", &[alert, "high"]).await
}

async fn leader_without_settings(_: u64) -> anyhow::Result<()> {
    let operator = Operator::start().await?;
    let configure = |cluster: &Cluster, leader, is_impaired| {
        reload(cluster, leader, if is_impaired { "" } else { &operator.config })
    };
    with_impaired_leader(&operator, false, "unum_notifications_differ", configure).await
}

async fn leader_that_cannot_deliver(_: u64) -> anyhow::Result<()> {
    let operator = Operator::start().await?;
    let configure = |cluster: &Cluster, leader, is_impaired| match is_impaired {
        true => reload(cluster, leader, &operator.config.replace("/token'", "/absent'")),
        false => Ok(std::fs::write(operator.alertmanager.path("absent"), "token")?),
    };
    with_impaired_leader(&operator, false, "unum_notifications_failing", configure).await
}

async fn with_wrong_clock(minutes: i32) -> anyhow::Result<()> {
    cannot_run(Setup::clocks_unavailable())?;
    let set_clock = |cluster: &Cluster, leader, is_wrong| cluster.set_clock(leader, if is_wrong { minutes } else { 0 });
    with_impaired_leader(&Operator::start().await?, true, "unum_clock_offset", set_clock).await
}

async fn clock_days_behind(_: u64) -> anyhow::Result<()> {
    with_wrong_clock(-TWO_DAYS_MINUTES).await
}

async fn clock_days_ahead(_: u64) -> anyhow::Result<()> {
    with_wrong_clock(TWO_DAYS_MINUTES).await
}

/// Checks alerts after a restore from an older copy. The restored cluster has the finding `kept`, but no record of the
/// later finding `lost`.
async fn restore(_: u64) -> anyhow::Result<()> {
    let operator = Operator::start().await?;
    let mut cluster = Cluster::start_with(1, &operator.config).await?;
    let client = cluster.client(1)?;
    let _kept = add_problem(&client, "kept").await?;
    evaluate(&client).await?;
    operator.wait_for_alerts(BOTH, "firing", &["kept"]).await?;
    cluster.stop(1)?;
    let copy = cluster.copy_directory(1)?;
    cluster.start_all().await?;
    let _lost = add_problem(&client, "lost").await?;
    evaluate(&client).await?;
    operator.wait_for_alerts(BOTH, "firing", &["lost"]).await?;
    cluster.kill(1)?;
    cluster.roll_back(1, &copy)?;
    let replica = cluster.recover(&[1])?;
    cluster.wait_until_answers(replica).await?;
    operator.wait_for_alerts(&[ALERTMANAGER], "resolved", &["lost"]).await?;
    operator.wait_for_alerts(BOTH, "firing", &["kept"]).await?;
    cluster.client(replica)?.query("DROP RULE kept").await?;
    operator.wait_for_alerts(BOTH, "resolved", &["kept"]).await
}
