//! Tests of `unumd demo`.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use unum_chaos_tests::harness::cluster::{Process, binary, ports, run, signal, until, until_in};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::query::first;
use unum_client::Client;

#[tokio::test]
#[ignore = "area tier"]
async fn demo_listens_on_the_chosen_ports() -> anyhow::Result<()> {
    let (first, temporary) = (ports::free_in_a_row(6)?, tempfile::tempdir()?);
    let arguments = ["demo", "--first-port", &first.to_string(), "-e", "SELECT SLEEP(20)"].map(str::to_owned);
    let demo = Process::spawn(&binary("unumd")?, &arguments, &temporary.path().join("log"))?;
    let console = Http::new(&format!("127.0.0.1:{}", first + 5));
    until("the last console answers", async || console.status("SELECT 1").ok().filter(|status| *status == 200)).await?;

    let endpoint = format!("--endpoints=127.0.0.1:{first}");
    let help = run(&binary("unum")?, &["sql", &endpoint], "\\h totals_by\n")?;
    assert!(help.stdout.starts_with("totals_by_version('table', from, to"), "{help:?}");
    demo.terminate(Duration::from_secs(30)).map(drop)
}

#[test]
#[ignore = "gate tier"]
fn demo_runs_queries_and_removes_its_directory() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let output = Command::new(binary("unumd")?)
        .args(["demo", "--format", "csv", "-e", "SELECT id, node_type FROM cluster_node_infos ORDER BY id"])
        .args(["-e", "SELECT count(*) AS replicas FROM replicas"])
        .args(["-e", "SELECT name FROM cluster_queues WHERE depth > 0 ORDER BY name"])
        .env("TMPDIR", temporary.path())
        .output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{stderr}");
    let expected =
        "id,node_type\nunum_1,unum\nunum_2,unum\nunum_3,unum\nweb_demo,web\nreplicas\n3\nname\nmail\nreports\n";
    assert_eq!(String::from_utf8(output.stdout)?, expected);
    assert_eq!(stderr, "");
    assert_eq!(std::fs::read_dir(temporary.path())?.count(), 0, "the temporary directory is not empty");
    Ok(())
}

#[test]
#[ignore = "area tier"]
fn demo_program_applies_a_setting() -> anyhow::Result<()> {
    let output = Command::new(binary("unumd")?)
        .args(["demo", "--format", "csv", "-e", "SET CONFIG web log.level = 'debug' WAIT"])
        .args(["-e", "SELECT value FROM cluster_config WHERE node_type = 'web'"])
        .output()?;
    assert!(output.status.success() && output.stdout.ends_with(b"value\ndebug\n"), "{output:?}");
    Ok(())
}

#[test]
#[ignore = "area tier"]
fn demo_exits_with_1_on_an_invalid_statement() -> anyhow::Result<()> {
    let output = Command::new(binary("unumd")?).args(["demo", "-e", "SELECT * FROM nodess"]).output()?;
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8(output.stderr)?.contains("did you mean nodes?"));
    Ok(())
}

#[tokio::test]
async fn demo_removes_its_directory_on_sigterm() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let files = || std::fs::read_dir(temporary.path()).map(Iterator::count).unwrap_or(0);
    // Standard input stays open: the demo waits for statements.
    let mut child =
        Command::new(binary("unumd")?).arg("demo").env("TMPDIR", temporary.path()).stdin(Stdio::piped()).spawn()?;
    until("the demo has made its directory", async || (files() > 0).then_some(())).await?;
    signal(child.id(), "TERM")?;
    let ended = until("the demo exits", async || child.try_wait().ok()?).await?;
    assert!(ended.success(), "{ended:?}");
    assert_eq!(files(), 0, "the temporary directory is not empty");
    Ok(())
}

#[test]
#[ignore = "area tier"]
fn failover_scenario_elects_another_leader_and_loses_no_push() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let output = Command::new(binary("unumd")?)
        .args(["demo", "--scenario", "failover", "--format", "csv"])
        .args(["-e", "SELECT COUNT(*) AS programs FROM cluster_progress WHERE pushes > 10"])
        .args(["-e", "SELECT id AS leader FROM replicas WHERE role = 'leader'"])
        .env("TMPDIR", temporary.path())
        .output()?;
    let (stdout, stderr) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
    assert_eq!(output.status.code(), Some(0), "{stderr}");
    let leader = stdout.strip_prefix("programs\n5\nleader\n").with_context(|| stdout.clone())?.trim();
    let crashed = stderr.lines().find_map(|line| line.strip_prefix("Replica ")?.strip_suffix(", the leader, crashes."));
    assert_ne!(crashed.with_context(|| stderr.clone())?, leader, "{stderr}");
    assert_eq!(stderr.matches(" succeeded, 0 failed.").count(), 2, "{stderr}");
    assert!(stderr.ends_with("Every read included all pushes that were acknowledged before it began.\n"), "{stderr}");
    assert_eq!(std::fs::read_dir(temporary.path())?.count(), 0, "the temporary directory is not empty");
    Ok(())
}

#[test]
#[ignore = "area tier"]
fn service_scenario_fails_requests_only_in_the_crash_and_finds_the_setting_better() -> anyhow::Result<()> {
    let by_version = "SELECT version, SUM(requests) > 100 AS served \
                      FROM totals_by_version('http', NOW() - INTERVAL 1 HOUR, NOW()) GROUP BY 1 ORDER BY 1";
    let output = Command::new(binary("unumd")?)
        .args(["demo", "--scenario", "service", "--format", "csv", "-e", by_version])
        .args(["-e", "SELECT state, verdict FROM inspection.rollouts"])
        .output()?;
    let (stdout, stderr) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
    assert_eq!(output.status.code(), Some(0), "{stderr}");
    assert_eq!(stdout, "version,served\n1.0,1\n2.0,1\nstate,verdict\ncompleted,better\n", "{stderr}");
    for (step, has_failures) in [("Deploy", false), ("Crash", true), ("Drain", false), ("Setting", false)] {
        let prefix = format!("{step}: ");
        let tally = stderr.lines().find_map(|line| line.strip_prefix(&prefix)).with_context(|| stderr.clone())?;
        assert_eq!(!tally.starts_with("0 of "), has_failures, "{stderr}");
    }
    assert!(stderr.contains("Verdict: better"), "{stderr}");
    Ok(())
}

/// The text in the column `v` of each row.
async fn values(client: &Client, sql: &str) -> anyhow::Result<Vec<String>> {
    let result = client.query(sql).await.with_context(|| sql.to_owned())?;
    Ok(result.rows().map(|row| row.get("v")).collect::<Result<_, _>>()?)
}

async fn await_values(client: &Client, sql: &str, expected: &[&str]) -> anyhow::Result<()> {
    let mut last = Ok(Vec::new());
    let matched = until(sql, async || {
        last = values(client, sql).await;
        last.as_ref().is_ok_and(|values| values == expected).then_some(())
    });
    matched.await.with_context(|| format!("expected {expected:?}, found {last:?}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn the_incident_can_be_found_and_repaired() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let args = ["demo", "--scenario", "incident"].map(str::to_owned);
    let demo = Process::spawn(&binary("unumd")?, &args, &dir.path().join("demo.log"))?;
    let has_said = async |text: &str| {
        let said = until_in(Duration::from_secs(180), text, async || demo.log().contains(text).then_some(()));
        said.await.with_context(|| demo.log())
    };
    has_said("12 databases named sim_* are simulated").await?;
    let log = demo.log();
    let printed = |prefix| log.lines().find_map(|line| line.strip_prefix(prefix)).with_context(|| log.clone());
    let console = Http::new(printed("Console: http://")?.trim_end_matches('/'));
    assert_eq!(console.send("GET /", "")?.status, 200);
    let client = Client::connect(printed("Endpoints: ")?.split(',')).await?.with_timeout(Duration::from_secs(60));

    has_said("The incident continues").await?;
    let simulated = "SELECT CONCAT(COUNT(*)) AS v FROM nodes WHERE id LIKE 'sim%' AND labels LIKE '%simulated%'";
    assert_eq!(values(&client, simulated).await?, ["12"]);
    await_values(&client, "SELECT state AS v FROM inspection.rollouts", &["rolled back"]).await?;
    let costs = "SELECT DISTINCT value AS v FROM cluster_config WHERE `key` = 'random_page_cost'";
    await_values(&client, costs, &["1.1"]).await?;

    let runaway = "SELECT node_id AS v FROM cluster_session_activity WHERE `user` = 'analyst' AND db_time_s > 25";
    await_values(&client, runaway, &["sim_analytics_2"]).await?;
    // `NOW()` has whole seconds, so it can precede this sample.
    let last: u64 = first(&client, "CREATE SAMPLE", "sample_id").await?;
    let range = format!("(SELECT last_sample_id FROM information_schema.history_baselines), {last}");
    // A finding needs 20 s of it, so the history must have counted the statement from its start.
    let counted = format!("SELECT SUM(db_time_s) AS s FROM totals('session_activity', {range}) WHERE user = 'analyst'");
    let counted_s: f64 = first(&client, &counted, "s").await?;
    assert!(counted_s > 24.0, "the history has only {counted_s} s of the statement");
    // The continuous analysis has low priority, and can skip many samples on a busy machine.
    let diagnose = format!(
        "SELECT node_id, COALESCE(cause, summary) AS cause, COALESCE(next_step_sql, '') AS step
        FROM diagnose({range}) WHERE kind <> 'Range' ORDER BY 1"
    );
    let incidents = client.clone().with_timeout(Duration::from_secs(180)).query(&diagnose).await?;
    let expected = [
        ("sim_analytics_2", "analyst"),
        ("sim_billing_2", "random_page_cost was changed from 1.1 to 40 by deploy"),
        ("sim_catalog_2", "signal 11"),
        ("sim_shop_1", "support"),
    ];
    assert!(incidents.row_count() == expected.len() && incidents.warnings.is_empty(), "{incidents:?}");
    for (incident, (node, culprit)) in incidents.rows().zip(expected) {
        let (cause, step): (String, String) = (incident.get("cause")?, incident.get("step")?);
        assert!(incident.get::<String>("node_id")? == node && cause.contains(culprit), "{node}: {cause}");
        if step.starts_with("KILL") && node == "sim_shop_1" {
            client.query(&step).await?;
        }
    }
    // The runaway statement may harm no other work, and the diagnosis then advises no KILL.
    for id in values(&client, "SELECT CONCAT(id) AS v FROM cluster_processlist WHERE `user` = 'analyst'").await? {
        client.query(&format!("KILL {id} ON NODE 'postgres/sim_analytics_2'")).await?;
    }
    let stuck = "SELECT node_id AS v FROM cluster_processlist WHERE transaction_s > 10";
    await_values(&client, stuck, &[]).await?;

    // The bad plan is no longer new when the value is set a second time.
    let before: u64 = first(&client, "CREATE SAMPLE", "sample_id").await?;
    client.query("SET CONFIG 'sim_billing_2' random_page_cost = 40 WAIT").await?;
    let samples = format!("SELECT CONCAT(MAX(sample_id) > {before} + 3) AS v FROM information_schema.history_samples");
    await_values(&client, &samples, &["1"]).await?;
    // The default reference would include the first time, unless the continuous analysis has found that.
    let calm = "SELECT CONCAT(first_sample_id, ', ', last_sample_id) AS v FROM information_schema.history_baselines";
    let calm = values(&client, calm).await?.concat();
    let again =
        format!("SELECT cause AS v FROM diagnose({before}, NOW(), NULL, {calm}) WHERE node_id = 'sim_billing_2'");
    let causes = values(&client.clone().with_timeout(Duration::from_secs(180)), &again).await?;
    assert!(!causes.is_empty() && causes.iter().all(|cause| cause.contains("random_page_cost")), "{causes:?}");

    let latest_change = async || values(&client, "SELECT CONCAT(MAX(id)) AS v FROM config_changes").await;
    let changed = "SELECT node_type AS v FROM cluster_config WHERE `key` = 'work_mem' AND value = '64MB'";
    client.query("SET CONFIG postgres work_mem = '64MB' CANARY 1").await?;
    await_values(&client, changed, &["postgres"]).await?;
    client.query(&format!("RESUME CHANGE {}", latest_change().await?.concat())).await?;
    await_values(&client, changed, &["postgres"; 5]).await?;

    assert_eq!(demo.terminate(Duration::from_secs(60))?, Some(0));
    Ok(())
}
