//! Runs the scenarios of `chaos-tests/scenarios` against each SDK.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use unum_chaos_tests::harness::cluster::{binary, ports};
use unum_chaos_tests::harness::host::skip_unless;
use unum_chaos_tests::harness::source_path;

/// Three for each of three replicas.
const PORTS: u16 = 9;

/// Runs the scenarios whose marks match a pytest expression.
fn run(sdk: &str, marks: &str) -> Result<()> {
    if skip_unless(&["python3", "-c", "import pytest"]) || skip_unless(&["strace", "-V"]) {
        return Ok(());
    }
    let unumd = binary("unumd")?;
    let output = Command::new("python3")
        .args(["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", &source_path("chaos-tests/scenarios")])
        .args(["-m", marks, &format!("--sdk={sdk}"), &format!("--first-port={}", ports::free_in_a_row(PORTS)?)])
        .arg(format!("--binaries={}", unumd.parent().context("unumd has no directory")?.display()))
        .output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    Ok(())
}

#[test]
#[ignore = "gate tier"]
fn python_passes_the_basic_scenarios() -> Result<()> {
    run("python", "gate")
}

#[test]
#[ignore = "area tier"]
fn python_passes_the_other_scenarios() -> Result<()> {
    run("python", "not gate")
}

#[test]
#[ignore = "gate tier"]
fn rust_passes_the_basic_scenarios() -> Result<()> {
    run("rust", "gate")
}

#[test]
#[ignore = "area tier"]
fn rust_passes_the_other_scenarios() -> Result<()> {
    run("rust", "not gate")
}

#[test]
#[ignore = "gate tier"]
fn go_passes_the_basic_scenarios() -> Result<()> {
    run("go", "gate")
}

#[test]
#[ignore = "area tier"]
fn go_passes_the_other_scenarios() -> Result<()> {
    run("go", "not gate")
}
