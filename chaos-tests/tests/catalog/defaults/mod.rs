//! Default settings lose nothing, leak nothing and change nothing unasked. Each script runs real processes.

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{binary, ports};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::manual::{Shell, root};

/// Runs a script of this directory, which needs `programs`. `prefix` precedes its command.
fn run(script: &str, programs: &[&str], prefix: &str) -> Result<()> {
    if let Some(why) = missing(prefix.contains("unshare"), &[programs, &["bash", "curl"]].concat()) {
        skip(&why);
        return Ok(());
    }
    let (root, port) = (root()?, ports::free_in_a_row(14)?);
    let dir = root.join("chaos-tests/tests/catalog/defaults");
    let variables = format!("ROOT='{}' DIR='{}' PORT={port}", root.display(), dir.display());
    Shell::start()?.output(&format!("export {variables}\n{prefix} bash \"$DIR/{script}\" >cases.log 2>&1")).map(drop)
}

#[test]
fn backups_and_files_are_kept() -> Result<()> {
    run("backups.sh", &[], "")
}

#[test]
fn pushes_drop_and_change_no_rows() -> Result<()> {
    run("pushes.sh", &[], "")
}

#[test]
#[ignore = "gate tier"]
fn secrets_and_access_stay_private() -> Result<()> {
    run("leaks.sh", &["openssl"], "")
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "gate tier"]
fn only_admitted_local_users_are_served() -> Result<()> {
    run("local_users.sh", &["mariadb", "setpriv", "unshare"], "unshare --mount")
}

#[test]
#[ignore = "gate tier"]
fn statements_change_only_what_they_say() -> Result<()> {
    run("changes.sh", &["mariadb", "redis-server", "redis-cli"], "")
}

#[test]
#[ignore = "gate tier"]
fn old_or_incomplete_rows_say_so() -> Result<()> {
    run("freshness.sh", &["python3"], "")
}

#[test]
#[ignore = "area tier"]
fn defaults_fit_other_software() -> Result<()> {
    run("other_software.sh", &["python3"], r#"PYTHONPATH="$ROOT/client/python/src""#)
}

#[test]
fn rust_service_keeps_its_settings() -> Result<()> {
    run("services.sh", &[], &format!("POD='{}'", binary("unum-test-pod")?.display()))
}

#[test]
#[ignore = "gate tier"]
fn python_service_keeps_its_settings() -> Result<()> {
    run("services.sh", &["python3"], r#"POD="python3 -B $DIR/pod.py" PYTHONPATH="$ROOT/client/python/src""#)
}
