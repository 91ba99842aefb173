//! Tests of `diagnose()` and of the rule `incident`, on real replicas with a scripted database.

use std::time::{Duration, Instant};

use unum_chaos_tests::counter::counter;
use unum_chaos_tests::faults::disk::hold_history_syncs;
use unum_chaos_tests::findings::{evaluate, rows, without_builtin_rules};
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::host::skip_unless;
use unum_chaos_tests::harness::query::reaches;
use unum_chaos_tests::webhook_receiver::Receiver;
use unum_client::{Client, NodeDescription, NodeKey, Publisher, Table, TableSnapshot, Value};
use unum_proto::schemas::current;
use unum_report::{Nodes, Reference, Request, Timestamp, collect, diagnose, diagnose_since};

const STATES: &str = "SELECT state FROM inspection.findings ORDER BY id";
const STATUS: &str = "SELECT status FROM inspection.rules WHERE name = 'incident'";
const BLOCKED: &str = "UPDATE orders SET status = ? WHERE id = ?";
const WAITERS: u64 = 200;

type Row = Vec<(&'static str, Value)>;

/// A built-in table. Columns that a row omits are NULL.
pub(crate) fn table(name: &str, rows: Vec<Row>) -> anyhow::Result<TableSnapshot> {
    let columns = current::table(name).unwrap().columns;
    let add = |table: Table, row: Row| {
        let value = |name: &str| row.iter().find(|(own, _)| *own == name).map_or(Value::Null, |cell| cell.1.clone());
        table.row(Vec::from_iter(columns.iter().map(|(name, ..)| value(name))))
    };
    Ok(rows.into_iter().fold(Table::new(name, columns)?, add).snapshot())
}

/// A database in which session 7 of the user `support` can block many others.
struct Database {
    client: Client,
    publisher: Publisher,
    pushed: Instant,
    waited_s: f64,
}

impl Database {
    /// Starts with a healthy history, and enables the rule.
    async fn start(client: &Client) -> anyhow::Result<Self> {
        let mut node = NodeDescription::new(NodeKey::parse("mysql", "a")?);
        node.ttl_ms = 600_000;
        let publisher = client.publisher(node);
        let mut database = Self { client: client.clone(), publisher, pushed: Instant::now(), waited_s: 0.0 };
        for _ in 0..6 {
            database.push(0).await?;
            client.query("CREATE SAMPLE").await?;
        }
        client.query("ALTER RULE incident ENABLE").await?;
        Ok(database)
    }

    async fn push(&mut self, waiters: u64) -> anyhow::Result<()> {
        // The extra second makes the wait significant however fast the samples are taken.
        let elapsed_s = std::mem::replace(&mut self.pushed, Instant::now()).elapsed().as_secs_f64() + 1.0;
        self.waited_s += waiters as f64 * elapsed_s;
        let sample: Row = vec![
            ("digest", "d1".into()),
            ("digest_text", BLOCKED.into()),
            ("wait_class", "lock".into()),
            ("wait_event", "InnoDB row lock".into()),
            ("samples", (self.waited_s as u64).into()),
            ("db_time_s", self.waited_s.into()),
        ];
        let wait = |number: u64| -> Row {
            vec![("waiting_id", (100 + number).into()), ("blocking_id", 7u64.into()), ("seconds", 30.0.into())]
        };
        // Vary `transaction_s` so that every push differs, because an unchanged push would be committed only later.
        let holder: Row = vec![
            ("transaction_s", (30.0 + elapsed_s).into()),
            ("id", 7u64.into()),
            ("user", "support".into()),
            ("command", "Sleep".into()),
        ];
        let tables = vec![
            table("session_samples", vec![sample.clone()])?,
            table("session_activity", vec![sample])?,
            table("lock_waits", (0..waiters.min(3)).map(wait).collect())?,
            table("processlist", vec![holder])?,
        ];
        let refused = self.publisher.push(tables).await?.refused;
        anyhow::ensure!(refused.is_empty(), "{refused:?}");
        Ok(())
    }

    /// Takes samples, and returns the states of all findings once the last one is analyzed.
    async fn run(&mut self, samples: usize, waiters: u64) -> anyhow::Result<Vec<String>> {
        for _ in 1..samples {
            self.push(waiters).await?;
            self.client.query("CREATE SAMPLE").await?;
        }
        self.push(waiters).await?;
        evaluate(&self.client).await?;
        rows(&self.client, STATES).await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn rules_wait_for_samples_that_take_longer_than_their_interval() -> anyhow::Result<()> {
    const LACKS_SAMPLES: &str =
        "SELECT name FROM inspection.rules WHERE message LIKE '%no samples are being taken' ORDER BY name";
    const RULE: &str = "CREATE RULE sampled SEVERITY INFO AS SELECT node_type, node_id, 'waits' AS item, 1 AS value, \
                        NULL AS reference FROM history.lock_waits WHERE FALSE";
    if skip_unless(&["strace", "-o", "/dev/null", "true"]) {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    let _database = Database::start(&client).await?;
    client.query(RULE).await?;
    // A sample has two syncs, so it takes longer than its interval and the grace period of 5 s together.
    let tracer = hold_history_syncs(&cluster, 1, Duration::from_secs(4)).await?;
    client.query("ALTER HISTORY ON").await?;
    client.query("ALTER HISTORY INTERVAL 1 SECOND").await?;
    let evaluated = |id: u64| format!("SELECT name FROM inspection.rules WHERE last_sample_id >= {id} ORDER BY name");
    reaches(&client, &evaluated(7), &["incident", "sampled"]).await?;
    let has_gone_on = async || {
        assert_eq!(rows(&client, LACKS_SAMPLES).await.ok()?, [""; 0]);
        (rows(&client, &evaluated(9)).await.ok()?.len() == 2).then_some(())
    };
    until("two more slow samples are evaluated", has_gone_on).await?;

    tracer.end(&cluster)?;
    client.query("ALTER HISTORY OFF").await?;
    reaches(&client, LACKS_SAMPLES, &["incident", "sampled"]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn diagnosis_without_incidents_lists_the_data_that_was_not_collected() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    let missing = "statements_summary: pg_stat_statements is not installed";
    let read_only = "config: SET CONFIG lacks privileges; grant unum ALTER SYSTEM ON PARAMETER <setting> and EXECUTE \
                     ON FUNCTION pg_reload_conf";
    for (id, unavailable) in [("a", missing), ("b", &format!("{read_only}; {missing}")), ("c", ""), ("d", read_only)] {
        let mut node = NodeDescription::new(NodeKey::parse("postgres", id)?);
        node.ttl_ms = 600_000;
        let source = [("source", "postgres"), ("kind", "postgres"), ("state", "ok"), ("unavailable", unavailable)];
        let source = source.into_iter().map(|(column, text)| (column, text.into())).collect();
        client.publisher(node).push(vec![table("sources", vec![source])?]).await?;
    }
    for _ in 0..6 {
        client.query("CREATE SAMPLE").await?;
    }
    let sql = "SELECT status, summary FROM diagnose(4, 6) WHERE kind = 'Not collected'";
    assert_eq!(rows(&client, sql).await?, [format!("no data|postgres/a and 1 more: {missing}")]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn steady_lag_is_the_last_finding_of_a_report_but_not_an_incident() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    let mut times = Vec::new();
    for rising_s in [0.0, 0.0, 0.0, 0.0, 100.0, 200.0] {
        for (id, lag_s) in [("delayed", 3600.0), ("rising", rising_s), ("close", 59.0)] {
            let mut node = NodeDescription::new(NodeKey::parse("mysql", id)?);
            node.ttl_ms = 600_000;
            let row = vec![("role", "replica".into()), ("is_running", true.into()), ("lag_s", lag_s.into())];
            client.publisher(node).push(vec![table("replication", vec![row])?]).await?;
        }
        client.query("CREATE SAMPLE").await?;
        times.push(Timestamp(std::time::UNIX_EPOCH.elapsed()?.as_micros().try_into()?));
    }
    let request = Request { from: times[3], to: times[5], nodes: Nodes::default(), reference: Reference::Preceding };
    let report = unum_report::collect(&client, &request, &mut |_| ()).await?;
    let found = Vec::from_iter(report.findings.iter().map(|one| format!("{} {}", one.kind, one.node)));
    assert_eq!(found, ["replication mysql/rising", "replication mysql/delayed"]);
    assert!(!report.findings[0].is_steady && report.findings[1].is_steady);
    assert!(client.query(report.findings[1].next_steps[0].sql.as_ref().unwrap()).await?.row_count() >= 6);
    assert_eq!(diagnose(&client, &request).await?.findings.len(), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn screening_only_recent_samples_finds_the_earlier_onset_and_skips_ended_incidents() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = without_builtin_rules(&cluster).await?;
    let mut database = Database::start(&client).await?;
    client.query("ALTER RULE incident DISABLE").await?;
    let mut times = Vec::new();
    for waiters in [0, WAITERS, WAITERS, WAITERS, 0, 0] {
        database.push(waiters).await?;
        client.query("CREATE SAMPLE").await?;
        times.push(Timestamp(std::time::UNIX_EPOCH.elapsed()?.as_micros().try_into()?));
    }
    let request = Request { from: times[0], to: times[5], nodes: Nodes::default(), reference: Reference::Preceding };
    let onset = diagnose(&client, &request).await?.findings[0].onset;
    assert!(onset.from < times[1]);
    assert_eq!(diagnose_since(&client, &request, times[2]).await?.findings[0].onset, onset);
    assert!(diagnose_since(&client, &request, times[3]).await?.findings.is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn an_incident_alerts_once_with_its_cause_and_resolves_only_when_it_ends() -> anyhow::Result<()> {
    let receiver = Receiver::start().await?;
    let config = receiver.section("json", "") + "[alerts]\nconsole_url = 'https://unum.example'";
    let mut cluster = Cluster::start_with(3, &config).await?;
    let client = without_builtin_rules(&cluster).await?;
    let mut database = Database::start(&client).await?;
    assert_eq!(database.run(1, 0).await?, [""; 0]);
    assert_eq!(rows(&client, STATUS).await?, ["ok"]);

    assert_eq!(database.run(3, WAITERS).await?, ["firing"]);
    let alert = until("the alert arrives", async || receiver.alerts("json", "incident").pop()).await?;
    assert_eq!(alert["generatorURL"], "https://unum.example/#/incident?finding=1");
    for annotation in ["summary", "cause"] {
        assert!(alert["annotations"][annotation].to_string().contains("support"), "{alert}");
    }
    let graded = "SELECT grade, culprit IS NOT NULL FROM current_incidents() WHERE status = 'incident'";
    assert_eq!(rows(&client, graded).await?, [format!("{}|1", alert["annotations"]["grade"].as_str().unwrap())]);

    // Continue the incident until an ordinary reference period would lie entirely within it.
    assert_eq!(database.run(42, WAITERS).await?, ["firing"]);
    let leader = cluster.leader(1).await?;
    assert!(cluster.metric(leader, "unum_analysis_cpu_seconds_sum").is_some_and(|seconds| seconds > 0.0));
    cluster.kill(leader)?;
    for waiters in [WAITERS, 0, WAITERS] {
        assert_eq!(database.run(2, waiters).await?, ["firing"]);
    }
    // Samples without new data must not resolve the finding.
    for _ in 0..3 {
        client.query("CREATE SAMPLE").await?;
    }
    evaluate(&client).await?;
    assert_eq!(rows(&client, STATES).await?, ["unknown"]);

    database.run(4, 0).await?;
    assert_eq!(database.run(1, 0).await?, ["resolved"]);
    let explained = "SELECT node_id, cause LIKE '%support%' FROM diagnose(1) WHERE status = 'incident'";
    assert_eq!(rows(&client, explained).await?, ["a|1"]);
    let is_resolved = async || receiver.alerts("json", "incident").pop().filter(|last| last["status"] == "resolved");
    until("the resolution arrives", is_resolved).await?;
    assert!(receiver.alerts("json", "incident").iter().all(|other| other["id"] == alert["id"]));

    assert_eq!(database.run(3, WAITERS).await?, ["resolved", "firing"]);
    // The default reference of this period contains the first incident.
    let last: u64 = rows(&client, "SELECT MAX(sample_id) FROM information_schema.history_samples").await?[0].parse()?;
    let recurrence = format!("SELECT DISTINCT node_id FROM diagnose({}, {last}) WHERE status = 'incident'", last - 2);
    // The killed replica has an incident too.
    assert_eq!(rows(&client, &format!("{recurrence} AND node_id <> 'unum_{leader}'")).await?, ["a"]);

    let samples = "SELECT UNIX_TIMESTAMP(sampled_at) * 1000000 DIV 1 FROM information_schema.history_samples";
    let times =
        rows(&client, &format!("{samples} WHERE sample_id IN ({}, {last}) ORDER BY sample_id", last - 2)).await?;
    let (from, to) = (Timestamp(times[0].parse()?), Timestamp(times[1].parse()?));
    let request = Request { from, to, nodes: Nodes::default(), reference: Reference::Preceding };
    let report = collect(&client, &request, &mut |_| {}).await?;
    let mut reported: Vec<_> = report.findings.iter().map(|found| format!("{}|{}", found.node, found.kind)).collect();
    reported.sort();
    let diagnosed = format!(
        "SELECT DISTINCT CONCAT(node_type, '/', node_id), kind FROM diagnose({}, {last}) WHERE status = 'incident' ORDER BY 1, 2",
        last - 2
    );
    assert_eq!(reported, rows(&client, &diagnosed).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn analysis_obeys_grants_and_purges_and_reports_its_failures() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = without_builtin_rules(&cluster).await?;
    assert_eq!(rows(&root, "SELECT status FROM current_incidents()").await?, ["no data"]);
    let mut database = Database::start(&root).await?;
    assert_eq!(database.run(3, WAITERS).await?, ["firing"]);

    root.query("CREATE USER dba").await?;
    root.query("GRANT reader TO dba").await?;
    let dba = cluster.client_as(authority.certificates("user/dba")?)?;
    let diagnose = "SELECT * FROM diagnose(6, NOW(), 'mysql/a', 1, 6)";
    assert!(rows(&root, diagnose).await?[0].contains("support"));
    let partial = rows(&dba, diagnose).await?.concat();
    assert!(partial.contains("|withheld|") && !partial.contains("support") && !partial.contains(BLOCKED), "{partial}");
    assert_eq!(rows(&dba, STATES).await?, [""; 0]);
    for (sql, message) in [
        ("SELECT * FROM diagnose(1)", "unknown finding 1"),
        ("SELECT * FROM diagnose()", "wrong arguments"),
        ("SELECT * FROM diagnose(1, 6, NULL, 1)", "wrong arguments"),
        ("SELECT * FROM diagnose(6, 1)", "is not before"),
        ("SELECT * FROM diagnose(1, 6, 'mysql/'' OR 1')", "no node matches"),
    ] {
        let error = dba.query(sql).await.unwrap_err().to_string();
        assert!(error.contains(message), "{sql}: {error}");
    }

    // End the incident, but make the analysis fail: one of its queries returns a row per node, which exceeds the
    // lowered row limit.
    root.query("SET CONFIG unum `sql.result_rows_max` = 100 WAIT 60s").await?;
    for number in 0..100 {
        let node = NodeDescription::new(NodeKey::parse("worker", &format!("w{number}"))?);
        root.publisher(node).push(counter(0)).await?;
    }
    database.run(4, 0).await?;
    assert_eq!([rows(&root, STATUS).await?, rows(&root, STATES).await?], [["error"], ["unknown"]]);

    root.query("PURGE HISTORY OF cluster_processlist").await?;
    assert_eq!(rows(&root, STATES).await?, [""; 0]);
    Ok(())
}
