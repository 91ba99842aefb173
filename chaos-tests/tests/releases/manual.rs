//! Runs the recorded programs that use every name in the last release's manual.

#[expect(clippy::useless_conversion, reason = "the program stays as it was recorded")]
#[path = "../../../server/tests/releases/26150cc7/manual.rs"]
mod program;

use std::path::Path;

use anyhow::anyhow;
use unum_chaos_tests::harness::cluster::{Cluster, free_address};
use unum_chaos_tests::harness::release::{LAST_RELEASE, RELEASES, succeed};
use unum_chaos_tests::harness::source_path;

#[tokio::test(flavor = "multi_thread")]
async fn rust_program_runs_without_authentication() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let (endpoints, closed_address) = (cluster.endpoints().join(","), free_address()?);
    program::without_authentication(&endpoints, &closed_address, cluster.dir()).await.map_err(|error| anyhow!(error))
}

#[tokio::test(flavor = "multi_thread")]
async fn rust_program_runs_with_authentication() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let endpoints = cluster.endpoints().join(",");
    let (node, root, ca) = (authority.issue("node/web/web_1")?, authority.issue("user/root")?, authority.trust_dir()?);
    program::with_authentication(&endpoints, &node, &root, &ca).await.map_err(|error| anyhow!(error))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn python_program_runs() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let dir = tempfile::tempdir()?;
    let mut command = vec![
        format!("--chdir={}", dir.path().display()),
        format!("PYTHONPATH={}", source_path("client/python/src")),
        format!("HTTP_ADDRESS={}", cluster.member(1).http_addr),
        format!("CLOSED_ADDRESS={}", free_address()?),
    ];
    command.extend(["python3", "-B", "-W", "error"].map(String::from));
    command.push(source_path(&format!("{RELEASES}/{LAST_RELEASE}/manual.py")));
    succeed(Path::new("env"), &command).map(drop)
}
