//! Failed changes and the control of rollouts. The trials `rollouts` and `rollout-chaos` add workloads and faults.

use std::time::Duration;

use tokio::sync::watch;
use unum_chaos_tests::findings::rows;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, binary, run};
use unum_chaos_tests::harness::query::first;
use unum_chaos_tests::harness::rollouts::{JournaledFleet, sample_quickly, until_rows, until_sampled, until_state};
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigType, config_table};
use unum_client::{Client, NodeDescription, NodeKey};

use crate::reports::analysis::table;

const PUSH_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn start(client: &Client, value: &str, options: &str) -> anyhow::Result<u64> {
    first(client, &format!("SET CONFIG app mode = '{value}' ROLLOUT 1, 100% {options}"), "change_id").await
}

pub(super) async fn reaches(client: &Client, id: u64, expected: &str) -> anyhow::Result<()> {
    let reached = until_state(client, id, &[expected]).await?;
    assert!(reached.starts_with(expected), "{reached}");
    Ok(())
}

/// Checks the privileges needed to read rollouts. Requires one rollout that its guard has paused, and a user `dba`
/// without the `CONFIG` privilege.
async fn check_read_privileges(root: &Client, dba: &Client) -> anyhow::Result<()> {
    let findings = "SELECT 1 FROM inspection.findings WHERE rule = 'rollout_stopped'";
    until_rows(root, findings, 1).await?;
    root.query("GRANT SELECT ON cluster_config TO dba").await?;
    for table in ["rollouts", "rollout_nodes", "rollout_evidence"] {
        assert_fails(dba.query(&format!("SELECT * FROM inspection.{table}")).await, "SELECT ON config_changes");
    }
    assert_eq!(dba.query(findings).await?.row_count(), 0);

    root.query("REVOKE SELECT ON cluster_config FROM dba").await?;
    root.query("GRANT SELECT ON config_changes TO dba").await?;
    for sql in [findings, "SELECT * FROM inspection.rollouts"] {
        assert_eq!(dba.query(sql).await?.row_count(), 1, "{sql}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn failed_and_untested_rollouts_exit_with_1_and_need_force_to_continue() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let fleet = JournaledFleet::start(&cluster, vec![Vec::new(); 2]).await?;
    let (client, unum, endpoint) = (cluster.client(1)?, binary("unum")?, cluster.endpoints().join(","));
    let exits = |args: &[&str], code, part: &str| {
        let done = run(&unum, &[args, &["--endpoints", &endpoint]].concat(), "")?;
        let output = done.stdout + &done.stderr;
        assert!(done.code == Some(code) && output.contains(part), "{args:?}: {:?}: {output}", done.code);
        anyhow::Ok(())
    };
    let set =
        |rest: &str, code, part: &str| exits(&["sql", "-e", &format!("SET CONFIG app mode = {rest}")], code, part);
    let latest = async || first::<u64>(&client, "SELECT MAX(id) AS id FROM config_changes", "id").await;

    set("invalid CANARY 1 WAIT 1m", 1, "did not succeed")?;
    let id = latest().await?;
    assert_fails(client.query(&format!("RESUME CHANGE {id}")).await, "the canary failed");
    exits(&["sql", "-e", &format!("RESUME CHANGE {id} FORCE WAIT")], 1, "2 of 2 settings")?;

    set("a ROLLOUT 1, 100% DRY RUN", 0, "stage 2: app/n2")?;
    set("a ROLLOUT 1, 100% DRY RUN", 0, "will stop as untested")?;
    set("a ROLLOUT 1, 100% GUARD absent", 1, "not an enabled rule")?;
    set("invalid ROLLOUT 1, 100% WAIT", 1, "rolled back: app/n1: mode was rejected")?;
    until_rows(&client, "SELECT 1 FROM inspection.findings WHERE item LIKE 'rollback of%' AND state = 'firing'", 1)
        .await?;
    set("static ROLLOUT 1, 100% WAIT", 1, "untested: app/n1: mode takes effect only after a restart")?;
    set("b", 1, &format!("wait for it or run ROLLBACK CHANGE {}", latest().await?))?;
    exits(&["sql", "-e", &format!("CANCEL CHANGE {}", latest().await?)], 0, "keep the new value")?;

    set("a ROLLOUT 100% BAKE 1s WAIT", 1, "untested: there are no workload counters")?;
    let id = latest().await?;
    exits(&["rollout", &id.to_string()], 1, "stage 1: untested: app/n2")?;
    assert_fails(client.query(&format!("RESUME CHANGE {id}")).await, "FORCE");
    client.query(&format!("RESUME CHANGE {id} FORCE")).await?;
    exits(&["rollout", &id.to_string()], 0, "completed")?;
    assert!(fleet.journal()?.iter().map(|line| line.value.as_str()).eq(["a", "a"]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn rollout_pauses_without_privileges_or_metrics_and_its_guard_trips_on_a_down_node() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let args = |node| anyhow::Ok(vec!["--ttl=4s".into(), format!("--certs={}", authority.issue(node)?.display())]);
    let mut fleet = JournaledFleet::start(&cluster, vec![args("node/app/n1")?, args("node/app/n2")?]).await?;
    let root = cluster.client(1)?;
    let dba = cluster.client_as(authority.certificates("user/dba")?)?;
    for sql in ["CREATE USER dba", "GRANT operator TO dba", "GRANT CONFIG ON TYPE app TO dba"] {
        root.query(sql).await?;
    }
    let id = start(&dba, "a", "BAKE 1h").await?;
    reaches(&root, id, "baking").await?;
    root.query("REVOKE CONFIG ON TYPE app FROM dba").await?;
    reaches(&root, id, "paused at stage 1: the author dba may no longer").await?;
    assert_fails(dba.query(&format!("RESUME CHANGE {id} FORCE")).await, "dba may not");
    check_read_privileges(&root, &dba).await?;
    root.query(&format!("RESUME CHANGE {id}")).await?;
    reaches(&root, id, "baking").await?;

    root.query(&format!("PAUSE CHANGE {id}")).await?;
    fleet.kill(0)?;
    reaches(&root, id, "paused at stage 1: app/n1: the node is stale").await?;
    reaches(&root, id, "rolling back at stage 1: app/n1: the node is down").await?;
    fleet.restart(0)?;
    reaches(&root, id, "rolled back").await?;
    assert!(fleet.journal()?.iter().map(|line| line.value.as_str()).eq(["a", "initial"]));
    until_rows(
        &root,
        "SELECT 1 FROM cluster_audit_log WHERE user = 'root' AND statement LIKE 'rollout %rolled back%'",
        1,
    )
    .await
}

/// Publishes a database that has a long lock wait while its `mode` is `locking`. Returns only on an error.
async fn publish(client: &Client, id: &str, role: &str, applied: &watch::Sender<Vec<String>>) -> anyhow::Result<()> {
    let mut publisher = client.publisher(NodeDescription::new(NodeKey::parse("app", id)?));
    let journal = applied.clone();
    let _subscription = publisher.on_config(move |request| {
        journal.send_modify(|values| values.push(request.value));
        async { ConfigOutcome::Applied }
    });
    loop {
        let mode = applied.borrow().last().cloned().unwrap_or_else(|| "initial".to_owned());
        let wait = vec![("waiting_id", 2_u64.into()), ("blocking_id", 1_u64.into()), ("seconds", 30.0.into())];
        let tables = vec![
            config_table([ConfigEntry::new("mode", &mode, ConfigType::Text)])?,
            table("replication", vec![vec![("role", role.into())]])?,
            table("processlist", vec![vec![("id", 1_u64.into())]])?,
            table("lock_waits", if mode == "locking" { vec![wait] } else { Vec::new() })?,
        ];
        publisher.push(tables).await?;
        tokio::time::sleep(PUSH_INTERVAL).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn builtin_finding_on_the_standby_trips_the_guard_before_the_primary_changes() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let (primary, standby) = (watch::Sender::new(Vec::new()), watch::Sender::new(Vec::new()));
    let rollout = async {
        sample_quickly(&client, &["lock_wait"]).await?;
        until_rows(&client, "SELECT 1 FROM cluster_replication", 2).await?;
        until_sampled(&client, 3).await?;
        // The primary must get its own final stage, although the statement requests one stage and the primary's name
        // sorts first.
        let id = first(&client, "SET CONFIG app mode = 'locking' ROLLOUT 100% BAKE 1h", "change_id").await?;
        let stages = "SELECT stage, node_id FROM inspection.rollout_nodes ORDER BY stage";
        assert_eq!(rows(&client, stages).await?, ["1|standby", "2|primary"]);
        reaches(&client, id, "rolled back at stage 1: app/standby: rule lock_wait raised finding").await
    };
    tokio::select! {
        result = rollout => result?,
        result = publish(&client, "primary", "source", &primary) => result?,
        result = publish(&client, "standby", "replica", &standby) => result?,
    }
    assert_eq!(*standby.borrow(), ["locking", "initial"]);
    assert_eq!(*primary.borrow(), [""; 0]);
    Ok(())
}
