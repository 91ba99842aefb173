//! `memory_consumers`.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::routing::{MethodRouter, get};
use mysql_async::prelude::Queryable;
use tokio::task::JoinSet;
use unum_chaos_tests::harness::cluster::{Process, binary, free_address, run, until, until_in};
use unum_chaos_tests::harness::databases::Kind;
use unum_chaos_tests::harness::host::{sh, skip_unless};
use unum_chaos_tests::harness::http::Http;

use super::{Monitor, mysql, node};

const PROGRAM: &str = "tests/databases/heap.go";
const HEAP: &str = "/debug/pprof/heap";
const HAS_ROWS: &str = "SELECT COUNT(*) > 1 AS has_rows FROM cluster_memory_consumers";

fn http_node(id: &str, kind: &str, address: &str) -> String {
    format!(
        "[[node]]\ntype = 'go'\nid = '{id}'\ninterval = '500ms'\n\
         [[node.source]]\nkind = '{kind}'\nurl = 'http://{address}'\ninterval = '1s'\ntimeout = '10m'\n"
    )
}

async fn fetch(address: &str, parameters: &str) -> Result<Vec<u8>> {
    let request = format!("GET {HEAP}{parameters}");
    until("the program serves a profile", async || {
        Http::new(address)
            .send(&request, "")
            .ok()
            .filter(|response| response.status == 200)
            .map(|response| response.body)
    })
    .await
}

/// Serves a minimal TiDB status port with this profile, and returns its address.
async fn serve(servers: &mut JoinSet<()>, heap: MethodRouter) -> Result<String> {
    let address = free_address()?;
    let listener = tokio::net::TcpListener::bind(&address).await?;
    let router = Router::new()
        .route(HEAP, heap)
        .route("/metrics", get(|| async { "go_goroutines 7\n" }))
        .fallback(|| async { r#"{"version": "v8.5.0"}"# });
    servers.spawn(async move { axum::serve(listener, router).await.unwrap() });
    Ok(address)
}

fn returning(body: Vec<u8>) -> MethodRouter {
    get(move || std::future::ready(body.clone()))
}

async fn sample(monitor: &Monitor) -> Result<u64> {
    let result = monitor.client.query("CREATE SAMPLE").await?;
    let row = result.rows().next().context("CREATE SAMPLE returned no row")?;
    Ok(row.get("sample_id")?)
}

/// Waits for the agent's next read, which can take a minute.
async fn wait_for_consumer(monitor: &Monitor, condition: &str) -> Result<()> {
    let sql = format!("SELECT COUNT(*) > 0 AS is_seen FROM cluster_memory_consumers WHERE {condition}");
    until_in(Duration::from_secs(150), &sql, async || (monitor.text(&sql).await == "1").then_some(())).await
}

async fn most_grown(monitor: &Monitor, from: u64) -> Result<String> {
    let to = sample(monitor).await?;
    let growth = "COALESCE(new_bytes, 0) - COALESCE(old_bytes, 0)";
    let sql = format!("SELECT consumer FROM diff('memory_consumers', {from}, {to}) ORDER BY {growth} DESC LIMIT 1");
    Ok(monitor.text(&sql).await)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn go_heap_is_published_and_bad_profiles_block_no_other_table() -> Result<()> {
    if skip_unless(&["go", "version"]) {
        return Ok(());
    }
    let (dir, address, mut servers) = (tempfile::tempdir()?, free_address()?, JoinSet::new());
    let program = dir.path().join("heap");
    sh("go", &["build", "-o", &program.to_string_lossy(), PROGRAM])?;
    let _program = Process::spawn(&program, std::slice::from_ref(&address), &dir.path().join("log"))?;
    let nodes = [
        http_node("tidb", "tidb", &serve(&mut servers, returning(fetch(&address, "").await?)).await?),
        http_node("program", "pprof", &address),
        http_node("hung", "tidb", &serve(&mut servers, get(std::future::pending::<()>)).await?),
        http_node("large", "tidb", &serve(&mut servers, returning(vec![0; 17 << 20])).await?),
    ];
    let mut monitor = Monitor::start(&nodes.concat()).await?;
    let held = "SELECT node_id, consumer, bytes FROM cluster_memory_consumers \
        WHERE stack LIKE 'main.hold%main.main%' ORDER BY 1";
    monitor.expect(held, "program main.hold 67108864\ntidb main.hold 67108864").await;
    let others = "SELECT node_id FROM cluster_metrics WHERE name = 'go_goroutines' ORDER BY 1";
    monitor.expect(others, "hung\nlarge\ntidb").await;
    let problems = "SELECT node_id FROM cluster_source_problems \
        WHERE table_name = 'memory_consumers' AND is_optional AND cause LIKE '%limit%'";
    monitor.expect(problems, "large").await;
    monitor.expect(&problems.replace("limit", "no response within 2s"), "hung").await;
    let costs = "SELECT source FROM cluster_source_costs WHERE node_id = 'program' AND collector = 'memory_consumers'";
    monitor.expect(costs, "pprof").await;
    let file = dir.path().join("agent.toml");
    std::fs::write(&file, http_node("absent", "pprof", &free_address()?))?;
    let checked = run(&binary("unum")?, &["agent", "--check", "--config", file.to_str().unwrap()], "")?;
    assert!(checked.code == Some(1) && checked.stdout.contains("FAILS"), "{checked:?}");
    monitor.finish()
}

/// The ten largest functions according to Go, as `bytes name`.
fn top_ten(profile: &Path) -> Result<Vec<String>> {
    let path = profile.to_str().unwrap();
    let args = ["tool", "pprof", "-top", "-inuse_space", "-unit=B", "-nodefraction=0", "-symbolize=none", path];
    let output = run(Path::new("go"), &args, "")?;
    ensure!(output.code == Some(0), "{}", output.stderr);
    let lines = output.stdout.lines().skip_while(|line| !line.contains("flat%")).skip(1);
    let entry = |line: &str| {
        let words: Vec<_> = line.split_whitespace().collect();
        // A function that only calls others has 0, without a unit.
        Some(format!("{} {}", words.first()?.strip_suffix('B')?, words.get(5)?))
    };
    Ok(lines.filter_map(entry).take(10).collect())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn etcd_heap_matches_go_tool_pprof_and_outlasts_the_process() -> Result<()> {
    if skip_unless(&["go", "version"]) || skip_unless(&["etcd", "--version"]) {
        return Ok(());
    }
    let (dir, address, peer) = (tempfile::tempdir()?, free_address()?, free_address()?);
    let args = [
        "--enable-pprof".to_owned(),
        format!("--data-dir={}", dir.path().join("data").display()),
        format!("--listen-client-urls=http://{address}"),
        format!("--advertise-client-urls=http://{address}"),
        format!("--listen-peer-urls=http://{peer}"),
        format!("--initial-advertise-peer-urls=http://{peer}"),
        format!("--initial-cluster=default=http://{peer}"),
    ];
    let etcd = Process::spawn(Path::new("etcd"), &args, &dir.path().join("log"))?;
    fetch(&address, "?gc=1").await?;
    let mut monitor = Monitor::start(&http_node("etcd", "pprof", &address)).await?;
    monitor.expect(HAS_ROWS, "1").await;
    let before = sample(&monitor).await?;

    // 500 kB in Base64.
    let put = format!(r#"{{"key": "YQ==", "value": "{}"}}"#, "YWFh".repeat(166_667));
    for _ in 0..200 {
        let response = Http::new(&address).send("POST /v3/kv/put", &put)?;
        ensure!(response.status == 200, "{}", response.text());
    }
    let (profile, file) = (fetch(&address, "?gc=1").await?, dir.path().join("heap.pb.gz"));
    std::fs::write(&file, &profile)?;
    let expected = top_ten(&file)?;
    wait_for_consumer(&monitor, "bytes > 50000000").await?;
    etcd.kill()?;
    assert_eq!(most_grown(&monitor, before).await?, expected[0].split_once(' ').unwrap().1);

    let mut servers = JoinSet::new();
    monitor.restart(&http_node("copy", "pprof", &serve(&mut servers, returning(profile)).await?))?;
    let top = "SELECT bytes, consumer FROM cluster_memory_consumers WHERE node_id = 'copy' AND consumer <> '(other)' \
        ORDER BY bytes DESC, CAST(consumer AS BINARY) LIMIT 10";
    monitor.expect(top, &expected.join("\n")).await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn user_variables_rank_first_by_growth_on_mysql_and_mariadb() -> Result<()> {
    for kind in [Kind::Mysql, Kind::Mariadb] {
        let Some((server, url)) = mysql::start(kind, &[]).await? else { return Ok(()) };
        let mut monitor = Monitor::start(&node("n", &url, "tables = ['memory_consumers']")).await?;
        monitor.expect(HAS_ROWS, "1").await;
        if kind == Kind::Mariadb {
            monitor
                .expect("SELECT state FROM cluster_sources WHERE unavailable LIKE '%disabled instruments%'", "ok")
                .await;
            server
                .query("UPDATE performance_schema.setup_instruments SET ENABLED = 'YES' WHERE NAME LIKE 'memory/%'")?;
        }
        let before = sample(&monitor).await?;
        let mut conn = mysql_async::Conn::from_url(format!("mysql://root@127.0.0.1:{}", server.port)).await?;
        for number in 0..20 {
            conn.query_drop(format!("SET @v{number} = REPEAT('x', 10000000)")).await?;
        }
        wait_for_consumer(&monitor, "consumer LIKE '%user_var%' AND bytes >= 200000000").await?;
        assert_eq!(most_grown(&monitor, before).await?, "memory/sql/user_var_entry::value");
        conn.disconnect().await?;
        monitor.finish()?;
    }
    Ok(())
}
