//! Data directories that releases recorded in `server/tests/releases`, and checks of the current build against them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};

use crate::harness::cluster::{Cluster, Setup, binary, run};
use crate::harness::host::sh;
use crate::harness::source_path;

/// The directory with one subdirectory per release, for [`source_path`].
pub const RELEASES: &str = "server/tests/releases";

/// The subdirectory of the last release, which alone has recorded interfaces and programs.
pub const LAST_RELEASE: &str = "26150cc7";

/// A fixture, unpacked into the directory of a cluster that is not running yet.
#[derive(Debug)]
pub struct Fixture {
    /// A cluster whose data directories were written by the release. It has one replica, except in the fixture `cluster`.
    pub cluster: Cluster,
    env: Vec<String>,
}

impl Fixture {
    /// Unpacks the fixture `kind` of `release`.
    pub fn open(release: &str, kind: &str) -> anyhow::Result<Self> {
        Self::open_with(release, kind, Setup::plain(if kind == "cluster" { 3 } else { 1 }, ""))
    }

    /// Like [`Self::open`], with another server binary or environment.
    pub fn open_with(release: &str, kind: &str, setup: Setup) -> anyhow::Result<Self> {
        let env = setup.env.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let (certificates, encrypted) = (matches!(kind, "users" | "agent" | "secrets"), kind.ends_with("encrypted"));
        let mut cluster = Cluster::prepare_with(Setup { certificates, encrypted, ..setup })?;
        let archive = source_path(&format!("{RELEASES}/{release}/{kind}.tar.gz"));
        sh("tar", &["-xzf", &archive, "-C", &cluster.dir().to_string_lossy()])?;

        if let [single] = &cluster.members[..] {
            std::fs::rename(cluster.dir().join("data"), &single.data_dir)?;
        } else {
            for member in &cluster.members {
                std::fs::rename(cluster.dir().join(format!("data-{}", member.id)), &member.data_dir)?;
            }
            cluster.adopt_directories();
        }
        Ok(Self { cluster, env })
    }

    /// A file of the fixture.
    pub fn path(&self, name: &str) -> PathBuf {
        self.cluster.dir().join(name)
    }

    /// The output of `unumd check` for each replica. The replicas must be stopped.
    pub fn check(&self) -> anyhow::Result<String> {
        let mut reports = String::new();
        for member in &self.cluster.members {
            let mut args = self.env.clone();
            args.extend([self.cluster.program()?.display().to_string(), "check".to_owned()]);
            args.push(format!("--data-dir={}", member.data_dir.display()));
            args.extend(self.cluster.key_file().map(|file| format!("--key-file={}", file.display())));
            reports += &succeed(Path::new("env"), &args)?;
        }
        Ok(reports)
    }

    /// Verifies that replaying the directory gives the state hashes that the release computed.
    pub fn verify_hashes(&self) -> anyhow::Result<()> {
        let hashes = |report: &str| -> Vec<String> {
            report.lines().filter_map(|line| Some(line.split_once("state hash ")?.1.to_owned())).collect()
        };
        let (actual, expected) = (hashes(&self.check()?), hashes(&std::fs::read_to_string(self.path("check.txt"))?));
        ensure!(!expected.is_empty() && actual == expected, "state hashes {actual:?} instead of {expected:?}");
        Ok(())
    }

    /// The contents of the replicas' files of history samples and blocks.
    pub fn history_files(&self) -> anyhow::Result<BTreeMap<PathBuf, Vec<u8>>> {
        let mut files = BTreeMap::new();
        for member in &self.cluster.members {
            let dir = member.data_dir.join("history");
            if !dir.exists() {
                continue;
            }
            for entry in dir.read_dir()? {
                let path = entry?.path();
                if path.extension().is_some_and(|extension| extension == "sample" || extension == "block") {
                    files.insert(path.clone(), std::fs::read(path)?);
                }
            }
        }
        Ok(files)
    }

    /// Verifies that the running replica returns the results that the release returned.
    pub fn verify_results(&self) -> anyhow::Result<()> {
        self.verify_queries("queries.sql", "expected.csv", &[])
    }

    /// Like [`Self::verify_results`], after a restore. That holds the open configuration changes, which releases before
    /// 0.4.0 did not, so their rows of those changes are not compared.
    pub fn verify_restored_results(&self) -> anyhow::Result<()> {
        if self.path("directory-queries.sql").exists() {
            return self.verify_results();
        }
        let held = self.unum(&["sql", "--format=csv", "-e", "SELECT id FROM config_changes WHERE state = 'held'"])?;
        self.verify_queries("queries.sql", "expected.csv", &Vec::from_iter(held.lines().skip(1)))
    }

    /// Like [`Self::verify_results`], for results that a restore changes. Releases before 0.4.0 recorded none.
    pub fn verify_directory_results(&self) -> anyhow::Result<()> {
        if self.path("directory-queries.sql").exists() {
            self.verify_queries("directory-queries.sql", "directory-expected.csv", &[])?;
        }
        Ok(())
    }

    /// Omits the rows whose first value is in `omitted`.
    fn verify_queries(&self, queries: &str, expected: &str, omitted: &[&str]) -> anyhow::Result<()> {
        let actual = self.unum(&["sql", "--bail", "--format", "csv", "-f", &self.path(queries).to_string_lossy()])?;
        let expected = std::fs::read_to_string(self.path(expected))?;
        let is_compared = |row: &&str| {
            let Some((id, rest)) = row.split_once(',') else { return true };
            // The guard goes on to judge a paused rollout, and soon records what it cannot test.
            let is_live_evidence = rest.contains(",untested,") && expected.contains(&format!("\n{id},paused,"));
            !omitted.contains(&id) && !is_live_evidence
        };
        let is_equal = actual.lines().filter(is_compared).eq(expected.lines().filter(is_compared));
        ensure!(is_equal, "results:\n{actual}\ninstead of:\n{expected}");
        Ok(())
    }

    /// Replaces the stopped replica's directory with a restore of the fixture's file `backup`.
    pub fn restore(&mut self, backup: &str) -> anyhow::Result<()> {
        self.cluster.wipe(1)?;
        let restored = self.cluster.run_offline(&[
            "restore",
            &self.path(backup).to_string_lossy(),
            "--id=1",
            &format!("--data-dir={}", self.cluster.member(1).data_dir.display()),
            &format!("--initial-cluster={}", self.cluster.initial_cluster()),
        ])?;
        ensure!(restored.code == Some(0), "{restored:?}");
        Ok(())
    }

    /// Runs `unum` against the replica and returns its output.
    pub fn unum(&self, args: &[&str]) -> anyhow::Result<String> {
        let args: Vec<_> = args.iter().map(|arg| (*arg).to_owned()).chain(connection_flags(&self.cluster)?).collect();
        succeed(&binary("unum")?, &args)
    }
}

/// The flags with which `unum` connects to a cluster as its administrator.
pub fn connection_flags(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let mut flags = vec![format!("--endpoints={}", cluster.endpoints().join(","))];
    if let Some(authority) = &cluster.authority {
        authority.operator()?;
        flags.push(format!("--certs={}", authority.dir_of("user/root").display()));
    }
    Ok(flags)
}

/// Runs a program that must succeed, and returns its output.
pub fn succeed(program: &Path, args: &[String]) -> anyhow::Result<String> {
    let args: Vec<_> = args.iter().map(String::as_str).collect();
    let done = run(program, &args, "").with_context(|| program.display().to_string())?;
    ensure!(done.code == Some(0), "{args:?}: {done:?}");
    Ok(done.stdout)
}
