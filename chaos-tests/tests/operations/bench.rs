//! Smoke test of `unum bench` on a small cluster: every workload runs and reports in both output formats.

use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, run, until};

const NODES: &str = "20";

fn bench(work: &str, args: &[&str]) -> anyhow::Result<Vec<serde_json::Value>> {
    let all: Vec<&str> = [&["bench", work, "--nodes", NODES, "--clients", "4", "--format", "json"], args].concat();
    let ended = run(&binary("unum")?, &all, "")?;
    assert_eq!(ended.code, Some(0), "{work}: {}", ended.stderr);
    assert!(work != "push" || !ended.stderr.contains("WARN"), "{}", ended.stderr);
    ended.stdout.lines().map(|line| Ok(serde_json::from_str(line)?)).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn every_workload_runs_and_reports_results() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    let endpoints: Vec<String> = (1..=3).map(|id| cluster.member(id).addr.clone()).collect();
    let metrics: Vec<String> = (1..=3).map(|id| cluster.member(id).http_addr.clone()).collect();
    let (endpoints, metrics) = (endpoints.join(","), metrics.join(","));
    let cluster_args = ["--endpoints", &endpoints, "--metrics", &metrics, "--seconds", "1", "--warm-up", "100ms"];
    for (work, more) in [
        ("point-select", &["--replica", "follower"][..]),
        ("scan", &["--replica", "leader", "--consistency", "stale"]),
        ("group-by", &[]),
        ("join", &[]),
        ("push", &["--row-bytes", "1024"]),
        ("push", &["--nodes-per-client", "1"]),
        ("mixed", &["--rate", "50", "--select-rate", "50"]),
        ("point-select", &["--protocol", "mysql"]),
        ("scan", &["--distinct", "--protocol", "mysql", "--consistency", "bounded:5s"]),
        ("point-select", &["--protocol", "flight"]),
        ("scan", &["--protocol", "flight", "--consistency", "stale"]),
        ("point-select", &["--protocol", "http"]),
        ("group-by", &["--protocol", "http", "--consistency", "stale"]),
    ] {
        let reports = bench(work, &[&cluster_args, more].concat())?;
        assert_eq!(reports.len(), if work == "mixed" { 2 } else { 1 });
        for report in reports {
            let number =
                |field: &str| report[field].as_f64().unwrap_or_else(|| panic!("{work}: no {field} in {report}"));
            assert!(report["work"].as_str().is_some_and(|name| name.starts_with(work)), "{report}");
            assert_eq!(number("errors"), 0.0, "{report}");
            assert!(number("ops_per_s") > 1.0 && number("server_cpu_us_per_op") > 0.0, "{report}");
            assert!(0.0 < number("p50_us") && number("p50_us") <= number("p99_us"), "{report}");
        }
    }
    let swarm = bench("swarm", &[&cluster_args[..], &["--interval", "200ms", "--nodes-per-client", "4"]].concat())?;
    let (report, progress) = swarm.split_last().expect("a report");
    assert_eq!(report["work"], "swarm");
    assert!(progress.iter().any(|second| second["acknowledged"].as_u64() > Some(0)), "{swarm:?}");
    let table = run(&binary("unum")?, &[&["bench", "scan", "--nodes", NODES], &cluster_args[..]].concat(), "")?;
    assert!(table.stdout.contains("| scan "), "{}", table.stdout);
    // An unreachable endpoint gives an error and no measurements.
    let args = ["bench", "scan", "--nodes", NODES, "--endpoints", "127.0.0.1:1", "--timeout", "1s"];
    let nobody = run(&binary("unum")?, &args, "")?;
    assert_eq!((nobody.code, nobody.stdout.as_str()), (Some(3), ""), "{}", nobody.stderr);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_recorded_node_is_replayed_as_a_fleet() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let (member, file) = (cluster.member(1), cluster.dir().join("recording").display().to_string());
    let args = ["agent", "--endpoints", &member.addr, "--node-type", "host", "--id", "a", "--interval", "500ms"];
    let _agent = Process::spawn(&binary("unum")?, &args.map(str::to_owned), &cluster.dir().join("agent.log"))?;
    let client = cluster.client(1)?;
    let count = async |sql: &str| client.query(sql).await.ok().map(|result| result.row_count());
    until("the agent pushes", async || count("SELECT 1 FROM nodes WHERE id = 'a'").await.filter(|n| *n == 1)).await?;

    let unum = binary("unum")?;
    let common = ["--endpoints", &member.addr, "--recording", &file, "--seconds", "2", "--warm-up", "500ms"];
    let record = |node| run(&unum, &[&["bench", "record", "--of-node", node], &common[..]].concat(), "").unwrap();
    assert!(record("host/b").stderr.contains("unknown node host/b"));
    // A busy machine may not complete two readings in that time.
    until("two readings are recorded", async || record("host/a").code.filter(|code| *code == 0)).await?;

    let reports = bench("fleet", &[&common[..], &["--interval", "500ms", "--metrics", &member.http_addr]].concat())?;
    assert_eq!(reports[0]["work"], "fleet-push");
    assert!(reports[0]["sent_bytes_per_op"].as_f64().unwrap() > 0.0, "{reports:?}");
    assert!(reports[0]["generator_cpu_percent"].as_f64().unwrap() < 100.0, "{reports:?}");
    assert_eq!(reports.last().unwrap()["work"], "fleet-node");
    assert_eq!(count("SELECT DISTINCT id FROM cluster_node_info WHERE node_type = 'bench_fleet'").await, Some(20));

    std::fs::write(&file, &std::fs::read(&file)?[..100])?;
    let truncated = run(&unum, &[&["bench", "fleet"], &common[..]].concat(), "")?;
    assert!(truncated.stderr.contains("it is truncated or damaged"), "{}", truncated.stderr);
    Ok(())
}
