//! A rolling upgrade from the previous release under load, and planted bugs that the release fixtures must expose.
//!
//! `UNUM_PREVIOUS_RELEASE` is the directory with `unumd` and `unum` of release 0.5.0 (26150cc7).
//! `UNUM_RELEASE_BELOW_FLOOR` has `unumd` of release 0.4.0 (c9d87a92).

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use unum_client::FeatureLevel;

use super::trial::{Trial, cannot_run, case};
use crate::checker::{Verdict, check};
use crate::harness::cluster::{Cluster, Process, Setup, WAIT_TIMEOUT, binary, until};
use crate::harness::fails_with;
use crate::harness::host::print_line;
use crate::harness::release::{Fixture, connection_flags, succeed};
use crate::run_report::Coverage;
use crate::scenarios::planted;
use crate::scenarios::run::{until_written, user};
use crate::violation::BROKEN;
use crate::workload::{PAUSE_MAX, Traffic, Workload};

pub(super) const TRIAL: Trial = Trial {
    name: "upgrade",
    about: "a rolling upgrade, rollback and finalization under load",
    cases: &[
        case!(Area 60 reworded_refusal_is_found),
        case!(Manual 600 rolling),
        case!(Manual 600 rolling_with_tls),
        case!(Manual 600 rolling_from_below_the_floor),
        case!(Manual 300 leader_dies_during_the_raise),
        case!(Manual 300 raise_with_one_member_down),
        case!(Manual 120 replica_exits_beside_a_member_below_the_floor),
    ],
};

const PREVIOUS_RELEASE: &str = "UNUM_PREVIOUS_RELEASE";
const RELEASE_BELOW_FLOOR: &str = "UNUM_RELEASE_BELOW_FLOOR";

/// The release whose backup the previous release restores at the level below the floor.
const BACKUP_BELOW_FLOOR: &str = "c9d87a92";

/// A short log, so that a restarted replica needs a Raft snapshot from the leader.
const CONFIG: &str = "[raft]\nraft_snapshot_entries = 50\nraft_log_entries_kept = 10\n";

const WORKLOAD: Workload = Workload {
    writers: 4,
    duplicating: 1,
    readers: 3,
    watchers: 0,
    removed: 1,
    changers: 1,
    operators: 0,
    agents_die: true,
    pause_max: PAUSE_MAX,
};

/// Opens a data directory at feature level 1, with the planted `bug` enabled if given. The bug triggers only if a
/// rejection is stored as text.
fn fixture_with(bug: Option<&str>) -> anyhow::Result<Fixture> {
    cannot_run(binary(planted::UNUMD).err().map(|error| error.to_string()))?;
    let env = bug.map(|bug| (planted::VARIABLE.to_owned(), bug.to_owned())).into_iter().collect();
    Fixture::open_with("99fde63", "plain", Setup { unumd: planted::UNUMD.into(), env, ..Setup::plain(1, "") })
}

async fn reworded_refusal_is_found(_: u64) -> anyhow::Result<()> {
    fixture_with(None)?.verify_hashes()?;
    fails_with(fixture_with(Some("reword-refusal"))?.verify_hashes(), "state hashes")
}

async fn rolling(seed: u64) -> anyhow::Result<()> {
    Upgrade::start(at_the_floor(false).await?, seed).await?.roll_forward_back_and_forward(seed).await
}

async fn rolling_with_tls(seed: u64) -> anyhow::Result<()> {
    Upgrade::start(at_the_floor(true).await?, seed).await?.roll_forward_back_and_forward(seed).await
}

async fn rolling_from_below_the_floor(seed: u64) -> anyhow::Result<()> {
    Upgrade::start(below_the_floor().await?, seed).await?.roll_forward_back_and_forward(seed).await
}

/// The seed selects the moment of the crash.
async fn leader_dies_during_the_raise(seed: u64) -> anyhow::Result<()> {
    let mut upgrade = Upgrade::start(below_the_floor().await?, seed).await?;
    upgrade.cluster.make_leader(1).await?;
    upgrade.cluster.stop(2)?;
    upgrade.install(Version::New)?;
    upgrade.cluster.spawn(2)?;

    // The raise takes a few milliseconds, so `until` would poll too rarely.
    let begins = async {
        while !upgrade.cluster.log(2).contains("raising the feature level") {
            tokio::time::sleep(Duration::from_micros(200)).await;
        }
    };
    tokio::time::timeout(WAIT_TIMEOUT, begins).await.context("the raise does not begin")?;
    let delay = Duration::from_millis(seed % 8 * 2);
    tokio::time::sleep(delay).await;
    upgrade.cluster.kill(1)?;
    let was_raised = upgrade.cluster.log(2).contains("feature level raised");
    print_line(&format!("killed the leader {delay:?} into the raise; it had ended: {was_raised}"));

    upgrade.cluster.wait_until_answers(2).await?;
    upgrade.verify_level(FeatureLevel::FLOOR).await?;
    upgrade.restart(1, Version::Old).await?;
    upgrade.verify_service().await?;
    upgrade.finish().await
}

async fn raise_with_one_member_down(seed: u64) -> anyhow::Result<()> {
    let mut upgrade = Upgrade::start(below_the_floor().await?, seed).await?;
    upgrade.cluster.kill(1)?;
    upgrade.replace(2, Version::New).await?;
    upgrade.verify_level(FeatureLevel::FLOOR).await?;
    upgrade.restart(1, Version::Old).await?;
    upgrade.verify_service().await?;
    upgrade.finish().await
}

async fn replica_exits_beside_a_member_below_the_floor(_: u64) -> anyhow::Result<()> {
    let old = release_dir(RELEASE_BELOW_FLOOR)?.join("unumd").display().to_string();
    let mut cluster = Cluster::prepare_with(Setup { unumd: old.clone(), ..Setup::plain(3, "") })?;
    cluster.start_all().await?;
    cluster.client_of_all()?.query("CREATE SAMPLE").await?;
    cluster.stop(3)?;
    let data_dir = format!("--data-dir={}", cluster.member(3).data_dir.display());
    let check = || succeed(Path::new(&old), &["check".to_owned(), data_dir.clone()]);
    let before = check()?;

    // Neither an upgraded member nor a joining replica runs.
    cluster.set_program("unumd");
    cluster.spawn(3)?;
    cluster.join(4)?;
    for id in [3, 4] {
        let (code, log) = cluster.wait_until_ended(id).await?;
        let has_remedy = log.contains("runs version 0.4.0") && log.contains("upgrade every replica to 0.5.0 first");
        ensure!(code == Some(78) && has_remedy, "replica {id} exited with {code:?}: {log}");
    }
    let after = check()?;
    ensure!(after == before, "{BROKEN}: the directory changed from\n{before}\nto\n{after}");

    cluster.set_program(&old);
    cluster.spawn(3)?;
    cluster.wait_until_answers(3).await?;
    let level = cluster.client(3)?.upgrade_status().await?.feature_level;
    ensure!(level < FeatureLevel::FLOOR, "{BROKEN}: the level was raised to {level}");
    Ok(())
}

/// The directory that the environment variable names.
fn release_dir(variable: &str) -> anyhow::Result<PathBuf> {
    let dir = std::env::var_os(variable);
    cannot_run(dir.is_none().then(|| format!("set {variable}; see docs/design/compatibility.md")))?;
    Ok(std::fs::canonicalize(dir.unwrap_or_default())?)
}

fn previous_setup(size: u64) -> anyhow::Result<Setup> {
    let unumd = release_dir(PREVIOUS_RELEASE)?.join("unumd").display().to_string();
    Ok(Setup { unumd, ..Setup::plain(size, CONFIG) })
}

/// A new cluster of the previous release.
async fn at_the_floor(secured: bool) -> anyhow::Result<Cluster> {
    let mut cluster = Cluster::prepare_with(Setup { certificates: secured, encrypted: secured, ..previous_setup(3)? })?;
    cluster.start_all().await?;
    Ok(cluster)
}

/// A cluster of the previous release whose own upgrade was never finalized.
async fn below_the_floor() -> anyhow::Result<Cluster> {
    let mut fixture = Fixture::open_with(BACKUP_BELOW_FLOOR, "plain", previous_setup(1)?)?;
    fixture.restore("backup")?;
    let mut cluster = fixture.cluster;
    cluster.start_all().await?;
    for id in [2, 3] {
        cluster.join(id)?;
        cluster.wait_until_answers(id).await?;
        let promote = ["member", "promote", &id.to_string(), "--force"];
        until("the learner is promoted", async || cluster.unum(&promote).ok().filter(|done| done.code == Some(0)))
            .await?;
    }
    let level = cluster.client(1)?.upgrade_status().await?.feature_level;
    ensure!(level < FeatureLevel::FLOOR, "the cluster starts at level {level}");
    Ok(cluster)
}

#[derive(Debug, Clone, Copy)]
enum Version {
    Old,
    New,
}

struct Upgrade {
    cluster: Cluster,
    previous: PathBuf,
    traffic: Traffic,
    agents: Vec<Process>,
    /// Counts calls of `verify_service`.
    round: u64,
}

impl Upgrade {
    /// Starts the load, and one agent of each version.
    async fn start(cluster: Cluster, seed: u64) -> anyhow::Result<Self> {
        let previous = release_dir(PREVIOUS_RELEASE)?;
        let replicas: Vec<_> = cluster.members.iter().map(|member| (member.id, member.addr.clone())).collect();
        let traffic = Traffic::start(&replicas, user(&cluster).await?.as_ref(), WORKLOAD, seed)?;
        let mut this = Self { cluster, previous, traffic, agents: Vec::new(), round: 0 };
        // The agents push a table of the same name, so `apply` rejects it and stores the reason.
        let collector = "CREATE COLLECTOR journal ON TYPE agent EVERY '1m' AS 'SELECT 1 AS n'";
        this.unum(Version::Old, &["sql", "-e", collector])?;
        for (id, version) in [("old", Version::Old), ("new", Version::New)] {
            let file = this.cluster.dir().join(format!("{id}.toml"));
            std::fs::write(&file, "round = 0\n")?;
            let args = this.args(&[
                "agent",
                "--node-type=agent",
                "--id",
                id,
                "--interval=1s",
                "--every=1s",
                "--table=journal=printf 'n\\n1\\n'",
                "--config-file",
                &file.to_string_lossy(),
            ])?;
            this.agents.push(Process::spawn(&this.binary(version, "unum")?, &args, &file.with_extension("log"))?);
        }
        this.until_both_agents("cluster_config", "value = '0'").await?;
        Ok(this)
    }

    async fn roll_forward_back_and_forward(mut self, seed: u64) -> anyhow::Result<()> {
        // In each pass, the first replica gets a snapshot from a leader of the other version.
        for version in [Version::New, Version::Old, Version::New] {
            for id in [3, 2, 1] {
                self.replace(id, version).await.with_context(|| format!("replica {id} to {version:?}"))?;
                if id == 1 {
                    continue;
                }
                self.verify_level(FeatureLevel::FLOOR).await?;
                fails_with(self.unum(Version::New, &["upgrade", "finalize"]), "first upgrade replica")?;
                for leader in [id, 1] {
                    self.cluster.make_leader(leader).await?;
                    self.verify_service().await.with_context(|| format!("{id} is {version:?}, {leader} leads"))?;
                }
            }
            self.verify_service().await?;
        }
        self.finalize_with_a_crash(seed).await?;
        self.verify_service().await?;
        self.verify_old_binary_is_fenced().await?;
        self.verify_service().await?;
        self.finish().await
    }

    /// Stops the load, and checks its history.
    async fn finish(self) -> anyhow::Result<()> {
        let history = self.traffic.stop().await?;
        self.cluster.verify_equal_states().await.context(BROKEN)?;
        let (verdict, covered) = (check(&history), Coverage::of(&history));
        print_line(&format!(
            "{} writes, {} reads, longest pause of writes {} ms: {verdict}",
            covered.writes, covered.reads, covered.longest_without_write_ms
        ));
        ensure!(verdict == Verdict::Valid, "{BROKEN}: {verdict}");
        ensure!(covered.writes > 0 && covered.reads > 0, "there was no load");
        Ok(())
    }

    fn binary(&self, version: Version, name: &str) -> anyhow::Result<PathBuf> {
        match version {
            Version::Old => Ok(self.previous.join(name)),
            Version::New => binary(name),
        }
    }

    fn args(&self, args: &[&str]) -> anyhow::Result<Vec<String>> {
        Ok(args.iter().map(|arg| (*arg).to_owned()).chain(connection_flags(&self.cluster)?).collect())
    }

    fn unum(&self, version: Version, args: &[&str]) -> anyhow::Result<String> {
        succeed(&self.binary(version, "unum")?, &self.args(args)?)
    }

    fn install(&mut self, version: Version) -> anyhow::Result<()> {
        self.cluster.set_program(&self.binary(version, "unumd")?.to_string_lossy());
        Ok(())
    }

    /// Starts a stopped replica.
    async fn restart(&mut self, id: u64, version: Version) -> anyhow::Result<()> {
        self.install(version)?;
        self.cluster.spawn(id)?;
        self.cluster.wait_until_answers(id).await
    }

    async fn verify_level(&self, expected: FeatureLevel) -> anyhow::Result<()> {
        let client = self.cluster.client_of_all()?;
        let is_reached = async || client.upgrade_status().await.ok().filter(|status| status.feature_level == expected);
        until(&format!("the cluster is at level {expected}"), is_reached).await.map(drop)
    }

    /// Restarts a replica with another binary. Replica 3 stays down until it needs a Raft snapshot.
    async fn replace(&mut self, id: u64, version: Version) -> anyhow::Result<()> {
        ensure!(self.cluster.stop(id)? == Some(0), "replica {id} did not stop cleanly");
        if id == 3 {
            let client = self.cluster.client_of_all()?;
            let stopped_at = client.query("SELECT 1").await?.revision;
            let purged = format!("SELECT replica FROM cluster_raft_status WHERE first_log > {stopped_at} + 20");
            until("the log is purged", async || client.query(&purged).await.ok().filter(|rows| rows.row_count() == 2))
                .await?;
        }
        self.restart(id, version).await?;
        if id == 3 {
            until("a snapshot is installed", async || self.cluster.metric(id, "unum_raft_snapshots_installed_total"))
                .await?;
        }
        Ok(())
    }

    async fn until_both_agents(&self, table: &str, condition: &str) -> anyhow::Result<()> {
        let sql = format!("SELECT DISTINCT node_id FROM {table} WHERE node_type = 'agent' AND {condition}");
        let client = self.cluster.client_of_all()?;
        let found = until(&sql, async || client.query(&sql).await.ok().filter(|rows| rows.row_count() == 2)).await;
        found.map(drop).with_context(|| self.agents.iter().map(Process::log).collect::<String>())
    }

    /// Checks that writes succeed, that both agents publish and apply a setting, and that a stored rejection gives the
    /// same hash on every replica.
    async fn verify_service(&mut self) -> anyhow::Result<()> {
        self.round += 1;
        until_written(&self.traffic, self.traffic.recorder().now_us()).await?;
        let revision = self.cluster.client_of_all()?.query("SELECT 1").await?.revision;
        self.unum(Version::Old, &["sql", "-e", &format!("SET CONFIG agent round = {} WAIT 30s", self.round)])?;
        self.until_both_agents("cluster_config", &format!("value = '{}'", self.round)).await?;
        self.until_both_agents("cluster_load", &format!("revision > {revision}")).await?;
        self.until_both_agents("cluster_agents", &format!("message LIKE '%collector%' AND revision > {revision}"))
            .await?;
        self.verify_history().await
    }

    /// Every replica reads the same rows from all samples, whichever version wrote or sent its files.
    async fn verify_history(&self) -> anyhow::Result<()> {
        let sample = self.cluster.client_of_all()?.query("CREATE SAMPLE").await?;
        let sample: u64 = sample.rows().next().context("no sample")?.get("sample_id")?;
        let sql = format!(
            "SELECT CONCAT(COUNT(DISTINCT sample_id), ' samples, ', COUNT(*), ' rows') AS found FROM history.load \
             WHERE sample_id <= {sample}"
        );
        let mut results = Vec::new();
        for member in &self.cluster.members {
            let client = self.cluster.client(member.id)?;
            let result = until("the samples are readable", async || client.query(&sql).await.ok()).await?;
            results.push(result.rows().next().context("no row")?.get::<String>("found")?);
        }
        let is_complete = results[0].starts_with(&format!("{sample} samples"));
        ensure!(is_complete && results.iter().all(|one| *one == results[0]), "{BROKEN}: sample {sample}: {results:?}");
        Ok(())
    }

    /// Kills the leader while it finalizes. The seed selects the moment.
    async fn finalize_with_a_crash(&mut self, seed: u64) -> anyhow::Result<()> {
        let leader = self.cluster.leader(1).await?;
        let client = self.cluster.client(leader)?.with_timeout(Duration::from_secs(3));
        let started = std::time::Instant::now();
        ensure!(client.upgrade_status().await?.feature_level == FeatureLevel::FLOOR, "finalized too early");
        // Scale the delay by the duration of the `upgrade_status` probe above. Finalization repeats that probe, then
        // runs a read barrier and a commit. With the longest delays, the leader is killed after the commit.
        let delay = started.elapsed() * (1 << (seed % 8)) / 4;
        let finalizing = tokio::spawn(async move { client.finalize_upgrade().await });
        tokio::time::sleep(delay).await;
        self.cluster.kill(leader)?;
        let was_acknowledged = finalizing.await?.is_ok();
        let level = self.cluster.client_of_all()?.upgrade_status().await?.feature_level;
        print_line(&format!(
            "killed the leader {delay:.0?} into finalizing: acknowledged {was_acknowledged}, level {level}"
        ));
        ensure!(!was_acknowledged || level == FeatureLevel::NEWEST, "{BROKEN}: the finalization was lost");
        self.cluster.spawn(leader)?;
        self.cluster.wait_until_answers(leader).await?;
        self.unum(Version::New, &["upgrade", "finalize"])?;
        let status = self.unum(Version::New, &["upgrade", "status"])?;
        ensure!(status.contains("cluster feature level: 6"), "{status}");
        Ok(())
    }

    /// The old binary neither opens a finalized directory nor becomes a voter, and it damages nothing by trying.
    async fn verify_old_binary_is_fenced(&mut self) -> anyhow::Result<()> {
        self.cluster.wait_until_answers(2).await?;
        fails_with(self.replace(2, Version::Old).await, "format version 9")?;
        self.restart(2, Version::New).await?;

        self.install(Version::Old)?;
        self.cluster.join(4)?;
        let status = async || {
            self.unum(Version::New, &["upgrade", "status"]).ok().filter(|text| text.contains("upgrade replica 4"))
        };
        until("the old learner is reported", status).await?;
        fails_with(self.unum(Version::New, &["member", "promote", "4", "--force"]), "cannot be promoted")?;
        self.replace(4, Version::New).await?;
        until("the upgraded learner is promoted", async || self.unum(Version::New, &["member", "promote", "4"]).ok())
            .await
            .map(drop)
    }
}
