//! The packages of `deploy/package.sh`, and the manual in them.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use unum_chaos_tests::harness::cluster::{binary, run};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::manual::{Page, files, has_extension, read, root};

/// The steps are in `deploy/debian/test/single.sh`.
#[test]
#[ignore = "area tier"]
fn manual_works_under_systemd() -> Result<()> {
    if let Some(why) = missing(true, &["help2man", "mmdebstrap", "systemd-nspawn"]) {
        skip(&why);
        return Ok(());
    }
    let (deploy, server, packages) = (root()?.join("deploy"), binary("unumd")?, tempfile::tempdir()?);
    let binaries = server.parent().context("the server has no directory")?;
    let built =
        Command::new(deploy.join("package.sh")).arg(binaries).arg(packages.path()).arg("--for-tests").status()?;
    ensure!(built.success(), "package.sh failed: {built}");
    let tested = Command::new(deploy.join("test-packages.sh")).arg(packages.path()).status()?;
    ensure!(tested.success(), "test-packages.sh failed: {tested}");
    Ok(())
}

#[test]
#[ignore = "area tier"]
fn packaged_manual_has_a_sample_agent_file_and_no_broken_links() -> Result<()> {
    let out = tempfile::tempdir()?;
    let copied = run(&root()?.join("deploy/copy-manual.sh"), &[&out.path().to_string_lossy()], "")?;
    assert_eq!(copied.code, Some(0), "{copied:?}");
    for name in ["README.md", "docs/reference/SQL.md", "examples/agent.toml", "proto/proto/unum/v1/watch.proto"] {
        assert!(out.path().join(name).is_file(), "{name}");
    }
    for page in files(out.path())?.iter().filter(|path| has_extension(path, "md")) {
        for link in Page::parse(&read(page)?).links().iter().filter(|link| !link.contains(':')) {
            let target = link.split('#').next().unwrap_or_default();
            assert!(page.with_file_name(target).exists(), "{}: {link}", page.display());
        }
    }
    Ok(())
}
