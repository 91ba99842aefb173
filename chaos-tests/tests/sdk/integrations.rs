//! Runs the Python tests of HTTP push, `unum mcp` and the Python package.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;
use unum_chaos_tests::checker::{self, Verdict};
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, until};
use unum_chaos_tests::harness::host::skip_unless;
use unum_chaos_tests::harness::third_party;
use unum_chaos_tests::op_log;

const ROOT: &str = "..";

pub(crate) fn pytest(cluster: &Cluster, arguments: &[&str], env: &[(&str, String)]) -> anyhow::Result<()> {
    if skip_unless(&["python3", "-m", "pip", "show", "--quiet", "pytest"]) {
        return Ok(());
    }
    let mut command = Command::new("python3");
    command.args(["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"]).args(arguments).current_dir(ROOT);
    command.envs(env.iter().cloned());
    command.env("TEST_UNUM", binary("unum")?).env("TEST_ENDPOINT", &cluster.endpoints()[0]);
    command.env("TEST_HTTP", &cluster.member(1).http_addr);
    if let Some(authority) = &cluster.authority {
        command.env("TEST_ROOT_CERTS", authority.issue("user/root")?);
        command.env("TEST_NODE_CERTS", authority.issue("node/app/own")?);
    }
    let output = command.output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn http_push_behaves_like_unum_push() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[limits]\ntable_rows_max = 30000\n").await?;
    pytest(&cluster, &["chaos-tests/tests/sdk/integrations/test_http_push.py"], &[])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mcp_server_works_with_the_official_client() -> anyhow::Result<()> {
    pytest(&third_party::cluster_with_a_node().await?, &["chaos-tests/tests/sdk/integrations/test_mcp.py"], &[])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn python_package_passes_its_tests_over_tls() -> anyhow::Result<()> {
    let (cluster, _authority) = Cluster::start_secured(1).await?;
    pytest(&cluster, &["client/python/tests", "--ignore=client/python/tests/node"], &[])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn python_package_is_linearizable_when_the_leader_is_killed() -> anyhow::Result<()> {
    if skip_unless(&["python3", "--version"]) {
        return Ok(());
    }
    let mut cluster = Cluster::start(3).await?;
    let file = cluster.dir().join("history.ndjson").display().to_string();
    let path = format!("PYTHONPATH={ROOT}/client/python/src");
    let script = format!("{ROOT}/client/python/tests/failover.py");
    let command = ["env", &path, "python3", "-B", &script, &file].map(str::to_owned);
    third_party::verify_failover(&mut cluster, &command, |member| &member.http_addr).await?;
    let history = op_log::load(Path::new(&file))?;
    assert!(history.len() > 100, "only {} operations", history.len());
    assert_eq!(checker::check(&history), Verdict::Valid);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn python_package_rejects_a_different_cluster_at_the_same_address() -> anyhow::Result<()> {
    if skip_unless(&["python3", "--version"]) {
        return Ok(());
    }
    let mut cluster = Cluster::start(1).await?;
    let dir = cluster.dir().to_path_buf();
    let path = format!("PYTHONPATH={ROOT}/client/python/src");
    let script = format!("{ROOT}/client/python/tests/replaced.py");
    let (endpoint, shared) = (cluster.member(1).http_addr.clone(), dir.display().to_string());
    let args = [path, "python3".to_owned(), "-B".to_owned(), script, endpoint, shared];
    let mut python = Process::spawn(Path::new("env"), &args, &dir.join("python.log"))?;
    until("the client has used the cluster", async || dir.join("pinned").exists().then_some(())).await?;

    cluster.kill(1)?;
    std::fs::remove_dir_all(&cluster.member(1).data_dir)?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    std::fs::write(dir.join("replaced"), "")?;
    let (code, log) = until("the script ends", async || python.ended().ok().flatten()).await?;
    assert_eq!(code, Some(0), "{log}");
    Ok(())
}
