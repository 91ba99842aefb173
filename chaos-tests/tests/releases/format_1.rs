//! Importing the data of release 36a310a.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use unum_chaos_tests::harness::cluster::{Cluster, Finished};
use unum_chaos_tests::harness::release::Fixture;

fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    match path.read_dir() {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_) => [(path.to_owned(), std::fs::read(path).unwrap())].into(),
    }
}

/// Starts replica 1 with the flags of that release, where `--initial-cluster` had the client port.
fn serve_with_old_flags(cluster: &Cluster) -> Finished {
    let member = cluster.member(1);
    let (dir, members) = (member.data_dir.to_str().unwrap(), format!("1={}", member.addr));
    let args = [
        "serve",
        "--id",
        "1",
        "--data-dir",
        dir,
        "--listen",
        &member.addr,
        "--http-listen",
        &member.http_addr,
        "--initial-cluster",
        &members,
    ];
    let rejected = cluster.run_offline(&args).unwrap();
    assert_eq!(rejected.code, Some(78), "{rejected:?}");
    assert!(rejected.stderr.contains(&format!("1={}", member.peer_addr)), "{rejected:?}");
    rejected
}

/// Runs the command that `unumd serve` prints.
fn import(fixture: &Fixture) -> Finished {
    let rejected = serve_with_old_flags(&fixture.cluster);
    let (_, command) = rejected.stderr.rsplit_once("unumd ").unwrap();
    fixture.cluster.run_offline(&command.split_whitespace().collect::<Vec<_>>()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_printed_command_imports_everything_and_leaves_the_original_untouched() -> anyhow::Result<()> {
    for (kind, has_unapplied_entries) in [("stopped", false), ("killed", true)] {
        let mut fixture = Fixture::open("36a310a", kind)?;
        let before = files(&fixture.path("1"));
        let imported = import(&fixture);
        assert_eq!(imported.code, Some(0), "{imported:?}");
        assert_eq!(!imported.stdout.contains("\n0 log entries replayed"), has_unapplied_entries, "{imported:?}");
        for note in ["table agents is imported as agents_", "column agents.revision is imported as revision__"] {
            assert!(imported.stdout.contains(note), "{imported:?}");
        }
        assert!(files(&fixture.path("1")) == before, "the original was modified");

        std::fs::remove_dir_all(fixture.path("1"))?;
        std::fs::rename(fixture.path("1.new"), fixture.path("1"))?;
        fixture.cluster.start_all().await?;
        fixture.verify_results()?;
        assert!(fixture.unum(&["upgrade", "status"])?.contains("no upgrade is in progress"));
    }
    Ok(())
}

#[test]
fn a_truncated_directory_is_not_imported() -> anyhow::Result<()> {
    let fixture = Fixture::open("36a310a", "stopped")?;
    std::fs::File::options().write(true).open(fixture.path("1/sled/db"))?.set_len(20_000)?;
    let imported = import(&fixture);
    assert!(imported.code == Some(1) && imported.stderr.contains("corrupt"), "{imported:?}");
    assert!(!fixture.path("1.new").exists());
    Ok(())
}

#[test]
fn a_client_port_in_the_initial_cluster_is_reported_with_the_peer_port() -> anyhow::Result<()> {
    assert!(serve_with_old_flags(&Cluster::prepare(1, "")?).stderr.contains("client port"));
    Ok(())
}
