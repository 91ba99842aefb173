//! Runs the tests of the Go SDK, which start their own replicas. `.ci/go` fills Go's caches for them.

use std::process::Command;

use anyhow::ensure;
use unum_chaos_tests::harness::cluster::binary;
use unum_chaos_tests::harness::host::skip_unless;

fn go_test(module: &str) -> anyhow::Result<()> {
    if skip_unless(&["go", "version"]) {
        return Ok(());
    }
    let mut command = Command::new("go");
    // Go's cache of results does not notice a new build of the replica.
    command.args(["-C", module, "test", "-race", "-count=1", "./..."]);
    command.env("TEST_UNUMD", binary("unumd")?).env("TEST_UNUM", binary("unum")?);
    let output = command.output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    Ok(())
}

#[test]
#[ignore = "gate tier"]
fn sdk_passes_its_tests() -> anyhow::Result<()> {
    go_test("../client/go")
}

#[test]
#[ignore = "area tier"]
fn examples_pass_their_tests() -> anyhow::Result<()> {
    go_test("../client/go/examples")
}
