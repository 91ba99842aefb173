//! Verifies what scripts depend on: output formats, exit codes, report fields, alerts and input formats.
//!
//! The last release's `scripts*.txt` are [transcripts](transcript) of shell commands, with the results of that
//! release's binaries. Each is replayed against its own replica. The files of the same names in this directory have the
//! commands for the next release: if `UNUM_FREEZE_DIR` is set, they are recorded there, unless the fixture exists.

mod fields;
mod http;
mod shell;
mod transcript;

use std::io::Write;
use std::path::Path;

use anyhow::Context;
use unum_chaos_tests::harness::release::{LAST_RELEASE, RELEASES};
use unum_chaos_tests::harness::source_path;

use self::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn scripts_for_the_last_release_still_produce_their_recorded_results() -> anyhow::Result<()> {
    replay("scripts.txt").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn full_report_still_has_every_field_of_the_last_release() -> anyhow::Result<()> {
    replay("scripts-report.txt").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn python_programs_for_the_last_release_still_produce_their_recorded_results() -> anyhow::Result<()> {
    replay("scripts-python.txt").await
}

async fn replay(name: &str) -> anyhow::Result<()> {
    if let Some(dir) = std::env::var_os("UNUM_FREEZE_DIR") {
        record(name, Path::new(&dir)).await?;
    }

    let released = std::fs::read_to_string(source_path(&format!("{RELEASES}/{LAST_RELEASE}/{name}")))?;
    let shell = Shell::start().await?;
    let mut failures = Vec::new();
    for step in transcript::parse(&released)? {
        let result = shell.run(&step).await.with_context(|| format!("{}\n{}", failures.join("\n"), step.name))?;
        let differences = step.differences(&result.lines);
        if !differences.is_empty() {
            failures.push(format!("{}\n{}\n{}", step.name, differences.join("\n"), result.stderr));
        }
    }
    assert!(failures.is_empty(), "results differ (- released, + now):\n\n{}", failures.join("\n"));
    Ok(())
}

async fn record(name: &str, dir: &Path) -> anyhow::Result<()> {
    let path = dir.join(name);
    if path.exists() {
        return Ok(());
    }
    let shell = Shell::start().await?;
    let mut text = String::from("Recorded from this release's binaries. Never edit or regenerate this file.\n");
    let steps = Path::new(&source_path("chaos-tests/tests/releases/scripts")).join(name);
    for mut step in transcript::parse(&std::fs::read_to_string(steps)?)? {
        let result = shell.run(&step).await.with_context(|| step.name.clone())?;
        // A broken step would otherwise be frozen as the expected behavior.
        anyhow::ensure!(result.lines[0] == format!("exit {}", step.exit_code), "{}: {result:#?}", step.name);
        step.expected = result.lines[1..].to_vec();
        text += &format!("\n{step}");
    }
    Ok(std::fs::File::create_new(path)?.write_all(text.as_bytes())?)
}
