//! Runs the tests of the Python package's `Node`. `UNUM_TEST_FULL=1` runs the long cases at their full size.

use serde_json::json;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::host::skip_unless;

use crate::sdk::integrations::pytest;

const TESTS: &str = "client/python/tests/node";

async fn run_over_tls(files: &[&str]) -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let host = authority.issue("node/unum-host/own")?.display().to_string();
    let paths: Vec<String> = files.iter().map(|file| format!("{TESTS}/{file}")).collect();
    let arguments: Vec<&str> = paths.iter().map(String::as_str).collect();
    pytest(&cluster, &arguments, &[("TEST_HOST_CERTS", host)])
}

/// Describes the replicas as JSON, for tests that start and kill them.
fn described(cluster: &Cluster) -> anyhow::Result<String> {
    let program = cluster.program()?.display().to_string();
    let mut replicas = Vec::new();
    for member in &cluster.members {
        let command = [vec![program.clone()], cluster.serve_args(member.id)].concat();
        let directory = member.data_dir.display().to_string();
        replicas.push(json!({"id": member.id, "http": member.http_addr, "directory": directory, "command": command}));
    }
    Ok(serde_json::to_string(&replicas)?)
}

async fn run_with_stopped_replicas(file: &str) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    for id in 1..=3 {
        cluster.kill(id)?;
    }
    let single = Cluster::prepare(1, "")?;
    let env = [("TEST_REPLICAS", described(&cluster)?), ("TEST_SINGLE", described(&single)?)];
    let tests = format!("{TESTS}/{file}");
    pytest(&cluster, &[tests.as_str()], &env)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn publishes_tables_and_applies_settings() -> anyhow::Result<()> {
    run_over_tls(&["test_registration.py", "test_tables.py", "test_settings.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn maps_python_types_to_columns_and_back() -> anyhow::Result<()> {
    if skip_unless(&["python3", "-c", "import attrs, fastapi, httpx, numpy, pandas, pydantic, uvicorn"]) {
        return Ok(());
    }
    run_over_tls(&["test_mapping.py", "test_released_mapping.py", "test_pydantic.py", "test_fastapi.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn survives_crashes_and_forks() -> anyhow::Result<()> {
    run_over_tls(&["test_processes.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn declared_counters_lose_no_counts() -> anyhow::Result<()> {
    run_over_tls(&["test_declarations.py", "test_counters.py", "test_histograms.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn settings_survive_deploys() -> anyhow::Result<()> {
    run_over_tls(&["test_deploys.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn starts_with_its_settings() -> anyhow::Result<()> {
    run_over_tls(&["test_settings_file.py", "test_settings_protocol.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn guard_tells_crashes_from_deploys() -> anyhow::Result<()> {
    run_over_tls(&["test_guard.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn recipes_for_uvicorn_django_and_celery_work() -> anyhow::Result<()> {
    if skip_unless(&["python3", "-c", "import celery, django, fastapi, flask, gunicorn, uvicorn"]) {
        return Ok(());
    }
    run_over_tls(&["test_frameworks.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn holds_presence() -> anyhow::Result<()> {
    run_over_tls(&["test_presence_protocol.py", "test_presence.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn node_info_matches_the_rust_collector() -> anyhow::Result<()> {
    if skip_unless(&["python3", "-c", "import psutil"]) {
        return Ok(());
    }
    run_over_tls(&["test_node_info.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn each_gunicorn_worker_is_a_node() -> anyhow::Result<()> {
    if skip_unless(&["python3", "-c", "import flask, gunicorn"]) {
        return Ok(());
    }
    run_over_tls(&["test_gunicorn.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn survives_killed_and_frozen_replicas() -> anyhow::Result<()> {
    run_with_stopped_replicas("test_outages.py").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn clients_outlive_certificates_and_timeouts() -> anyhow::Result<()> {
    run_over_tls(&["test_long_lived.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn follows_a_query() -> anyhow::Result<()> {
    run_over_tls(&["test_follow_protocol.py", "test_follow.py"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn followers_survive_outages_and_restores() -> anyhow::Result<()> {
    run_with_stopped_replicas("test_follow_outages.py").await
}
