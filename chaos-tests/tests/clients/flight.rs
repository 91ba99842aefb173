//! Tests of Arrow Flight SQL with the driver used by notebooks and data frame libraries.

use std::path::Path;

use anyhow::{Context, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, Setup, run};
use unum_chaos_tests::harness::host::skip_unless;
use unum_chaos_tests::harness::third_party;

const SCRIPT: &str = "tests/clients/flight_clients/clients.py";

const JAVA: &str = "tests/clients/flight_clients/java/Clients.java";

/// Runs the Java client, or reports a skip if its driver is missing.
fn java(cluster: &Cluster, more: &[&str]) -> anyhow::Result<()> {
    let driver = third_party::clients_dir().join("flight-java");
    if skip_unless(&["java", "-version"]) || skip_unless(&["test", "-d", &driver.to_string_lossy()]) {
        return Ok(());
    }
    let endpoint = cluster.endpoints().remove(0);
    let (host, port) = endpoint.split_once(':').context("a port")?;
    let drivers = format!("{}/*", driver.display());
    let args = [
        third_party::JAVA_QUICK_START,
        "--add-opens=java.base/java.nio=ALL-UNNAMED",
        "-cp",
        &drivers,
        JAVA,
        host,
        port,
    ];
    let asked = run(Path::new("java"), &[&args, more].concat(), "")?;
    eprintln!("{}", asked.stdout);
    ensure!(asked.code == Some(0), "{}{}", asked.stdout, asked.stderr);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn flight_clients_fetch_data_frames() -> anyhow::Result<()> {
    let cluster = third_party::cluster_with_a_node().await?;
    third_party::python(SCRIPT, &["open", &format!("grpc://{}", cluster.endpoints()[0])])?;
    java(&cluster, &[])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn flight_clients_authenticate_with_a_password() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let root = cluster.client_of_all()?;
    root.query("CREATE USER ann IDENTIFIED BY 'correct: horses'").await?;
    root.query("GRANT reader TO ann").await?;
    let dir = cluster.authority.clone().expect("the cluster has a CA").issue("user/root")?;
    let authority = dir.join("replicas-authority.pem");
    let authority = authority.to_string_lossy();
    third_party::python(SCRIPT, &["users", &format!("grpc+tls://{}", cluster.endpoints()[0]), &authority])?;
    third_party::wait_for_node(&cluster).await?;
    java(&cluster, &["correct: horses", &authority])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn flight_client_survives_leader_failure() -> anyhow::Result<()> {
    if skip_unless(&["python3", "-c", "import adbc_driver_flightsql, pyarrow"]) {
        return Ok(());
    }
    let mut cluster = Cluster::start(3).await?;
    third_party::wait_for_node(&cluster).await?;
    let command = ["python3", SCRIPT, "go-on"].map(str::to_owned);
    eprintln!("{}", third_party::verify_failover(&mut cluster, &command, |member| &member.addr).await?);
    Ok(())
}
