//! Incident trial: the report's first finding names the cause of incidents staged on real databases.
//!
//! The driver and the cases are in `chaos-tests/incidents`.

use anyhow::{Context, bail};
use tokio::process::Command;

use super::trial::{Trial, cannot_run, case};
use crate::harness::cluster::{binary, ports};
use crate::harness::host::{missing, sh};
use crate::harness::source_path;

pub(super) const TRIAL: Trial = Trial {
    name: "incidents",
    about: "the report names the cause of staged incidents, and finds nothing on healthy databases",
    cases: &[case!(Area 480 short_incidents), case!(Manual 2700 development_and_controls), case!(Manual 2700 holdout)],
};

const PORTS: u16 = 40;

const POSTGRES: &str = "/opt/unum-databases/postgresql-18/bin/postgres";
const MYSQL: &str = "/opt/unum-databases/mysql-server-8.4/bin/mysqld";
const VALKEY: &str = "/opt/unum-databases/valkey-server-9/bin/valkey-server";

async fn short_incidents(seed: u64) -> anyhow::Result<()> {
    cannot_run(missing(false, &[POSTGRES, VALKEY, "mariadbd"]))?;
    record(&["--quick"], "7m", seed).await
}

async fn development_and_controls(seed: u64) -> anyhow::Result<()> {
    cannot_run(missing(false, &[POSTGRES, MYSQL, "mariadbd", "taskset"]))?;
    record(&["development", "controls", "--misses=1"], "44m", seed).await
}

async fn holdout(seed: u64) -> anyhow::Result<()> {
    cannot_run(missing(true, &[POSTGRES, MYSQL, VALKEY, "mariadbd", "mkfs.ext4", "fsfreeze"]))?;
    record(&["holdout", "--misses=1"], "44m", seed).await
}

/// Runs the driver, and keeps the recording if it fails. `timeout` must expire before the case's limit, so that the
/// driver can stop its servers.
async fn record(arguments: &[&str], timeout: &str, seed: u64) -> anyhow::Result<()> {
    let drivers = sh("python3", &["-c", "import mysql.connector, psycopg, redis"]);
    cannot_run(drivers.err().map(|error| format!("install .ci/requirements.txt: {error}")))?;
    let unumd = binary("unumd")?;
    let directory = tempfile::tempdir()?;
    let status = Command::new("timeout")
        .args(["--foreground", timeout, "python3", "-B", "-m", "incidents", "record"])
        .arg(directory.path().join("recording"))
        .args(arguments)
        .args([format!("--seed={seed}"), format!("--port={}", ports::free_in_a_row(PORTS)?)])
        .arg("--bin")
        .arg(unumd.parent().context("unumd has no parent directory")?)
        .current_dir(source_path("chaos-tests"))
        .status()
        .await?;
    if !status.success() {
        bail!("the driver ended with {status}; its recording is in {}", directory.keep().display());
    }
    Ok(())
}
