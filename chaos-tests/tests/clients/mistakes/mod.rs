//! Makes the mistakes in `cases.txt` with real processes, and checks each message for its cause and its remedy.

use anyhow::{Context, Result, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, ports};
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::manual::{Shell, read, root};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn typical_mistakes_get_a_cause_and_a_remedy() -> Result<()> {
    if let Some(why) = missing(false, &["bash", "curl", "gzip"]) {
        skip(&why);
        return Ok(());
    }
    let Some(postgres) = Database::start_current(Kind::Postgres, &[]).await? else { return Ok(()) };
    let (plain, (secure, authority)) = tokio::try_join!(Cluster::start(1), Cluster::start_secured(1))?;
    let dir = root()?.join("chaos-tests/tests/clients/mistakes");
    let mut shell = Shell::start()?;
    shell.output(&format!(
        "export UNUM_ENDPOINTS={} HTTP={} SECURE={} CERTS='{}' PG_PORT={} SPARE_PORT={}\n{}",
        plain.member(1).addr,
        plain.member(1).http_addr,
        secure.member(1).addr,
        authority.issue("user/root")?.display(),
        postgres.port,
        ports::free_in_a_row(7)?,
        read(&dir.join("setup.sh"))?,
    ))?;

    let mut failures = Vec::new();
    for case in read(&dir.join("cases.txt"))?.split("\n$ ").skip(1) {
        let command = case.lines().next().context("an empty case")?;
        let output = shell.output(&format!("({command}) 2>&1 || echo FAILED"))?;
        let has = |marker: &str| {
            let expected = case.lines().skip(1).find_map(|line| line.strip_prefix(marker));
            expected.is_some_and(|expected| output.contains(expected))
        };
        if !(output.ends_with("FAILED\n") && has("! ") && has("> ")) || has("- ") {
            failures.push(format!("$ {}\n{output}", case.trim_end()));
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}
