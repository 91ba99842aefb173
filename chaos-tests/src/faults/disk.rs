//! Disk faults: power loss, I/O errors, full, frozen or slow disks, and bit flips in a store.

use std::io::{Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use rand::Rng;
use rand::rngs::SmallRng;

use super::membership;
use super::process::pause;
use crate::harness::cluster::{Cluster, Frozen, Process, WAIT_TIMEOUT, until, until_in};
use crate::harness::host::ToolFailed;

/// How long a replica may take to exit after sync failures are injected. It syncs constantly under load.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// The number of syncs that succeed before failures start.
const GOOD_SYNCS: std::ops::Range<u32> = 5..60;

/// The name of the metric that counts a replica's storage writes.
const ROUNDS: &str = "unum_storage_write_seconds_count";

/// The number of bytes in which one bit is flipped.
const FLIPPED: usize = 8;

/// Simulates a simultaneous power cut: kills the replicas and keeps only the data that reached their devices.
pub fn cut_power(cluster: &mut Cluster, targets: &[u64]) -> anyhow::Result<()> {
    // Hold the pause guards until all targets are killed. On an error, dropping the guards resumes the remaining
    // replicas.
    let stopped = pause(cluster, targets)?;
    let images: Vec<_> = targets.iter().map(|id| cluster.disk(*id)?.copy()).collect::<anyhow::Result<_>>()?;
    for (id, image) in targets.iter().zip(images) {
        cluster.kill(*id)?;
        cluster.disk_mut(*id)?.replace_by(image)?;
    }
    drop(stopped);
    Ok(())
}

/// Copies the disk images of these replicas while all of them are paused.
pub fn snapshot(cluster: &Cluster, targets: &[u64]) -> anyhow::Result<Vec<(u64, PathBuf)>> {
    let _stopped = pause(cluster, targets)?;
    targets.iter().map(|id| Ok((*id, cluster.disk(*id)?.copy()?))).collect()
}

/// Restarts replicas from earlier disk images.
pub fn roll_back(cluster: &mut Cluster, snapshots: Vec<(u64, PathBuf)>) -> anyhow::Result<()> {
    for (id, image) in snapshots {
        cluster.kill(id)?;
        cluster.disk_mut(id)?.replace_by(image)?;
        cluster.spawn(id)?;
    }
    Ok(())
}

/// Makes every sync fail after a random number of successful ones, and expects each replica to exit. Failing only one
/// sync is not enough, because that sync might belong to a compaction.
pub async fn fail_sync(cluster: &mut Cluster, targets: &[u64], random: &mut SmallRng) -> anyhow::Result<()> {
    for id in targets {
        let inject = format!("inject=fdatasync:error=EIO:when={}+", random.random_range(GOOD_SYNCS));
        let _tracer = Tracer::attach(cluster, *id, &inject).await?;
        let (code, log) = cluster.wait_until_ended_within(*id, EXIT_TIMEOUT).await?;
        anyhow::ensure!(code == Some(1), "replica {id} ended with {code:?} after a failed sync:\n{log}");
    }
    Ok(())
}

/// Delays every sync of these replicas by `time`.
pub async fn hold_syncs(cluster: &Cluster, targets: &[u64], time: Duration) -> anyhow::Result<Vec<Tracer>> {
    let (mut tracers, inject) = (Vec::new(), format!("inject=fdatasync:delay_enter={}", time.as_micros()));
    for id in targets {
        tracers.push(Tracer::attach(cluster, *id, &inject).await?);
    }
    Ok(tracers)
}

/// Delays the syncs of a replica's history files by `time`. The Raft log uses another system call.
pub async fn hold_history_syncs(cluster: &Cluster, id: u64, time: Duration) -> anyhow::Result<Tracer> {
    Tracer::attach(cluster, id, &format!("inject=fsync:delay_enter={}", time.as_micros())).await
}

/// An strace process that injects faults into a replica's system calls. Dropping it detaches it.
#[derive(Debug)]
pub struct Tracer {
    replica: u64,
    traced: u32,
    strace: Process,
}

impl Tracer {
    /// Attaches to all threads of a replica.
    async fn attach(cluster: &Cluster, id: u64, inject: &str) -> anyhow::Result<Self> {
        let traced = cluster.process(id)?.id();
        let args = ["-f", "-qq", "-o", "/dev/null", "-p", &traced.to_string(), "-e", inject].map(str::to_owned);
        let strace = Process::spawn("strace".as_ref(), &args, &cluster.dir().join("strace.log"))?;
        let mut tracer = Self { replica: id, traced, strace };
        let attached = async || match tracer.strace.ended() {
            Ok(None) => is_traced(traced).then_some(Ok(())),
            Ok(Some((_, log))) => Some(Err(ToolFailed(format!("strace: {log}")))),
            Err(error) => Some(Err(ToolFailed(format!("strace: {error:#}")))),
        };
        until("strace is attached", attached).await??;
        Ok(tracer)
    }

    /// Detaches from the replica.
    ///
    /// # Errors
    /// Fails if strace exited early while the replica was still running.
    pub fn end(mut self, cluster: &Cluster) -> anyhow::Result<()> {
        if let Some((code, log)) = self.strace.ended()? {
            // strace also exits when its replica is replaced.
            let is_member = !cluster.still_members(&[self.replica]).is_empty();
            if is_member && cluster.process(self.replica)?.id() == self.traced {
                bail!(ToolFailed(format!("strace exited with {code:?}: {log}")));
            }
            return Ok(());
        }
        // On SIGTERM, strace detaches from each thread between system calls, then exits with that signal.
        self.strace.terminate(WAIT_TIMEOUT)?;
        Ok(())
    }
}

/// Whether each thread of a process has a tracer.
fn is_traced(process: u32) -> bool {
    let Ok(threads) = std::fs::read_dir(format!("/proc/{process}/task")) else { return false };
    let traced = |status: String| status.lines().any(|line| line.starts_with("TracerPid:") && !line.ends_with("\t0"));
    threads.flatten().all(|thread| std::fs::read_to_string(thread.path().join("status")).is_ok_and(traced))
}

/// The strace command prefix. With `-D`, strace runs as a grandchild, so the spawned process is the replica.
pub fn traced(inject: &str) -> [&str; 9] {
    ["strace", "-D", "-f", "-qq", "--seccomp-bpf", "-o", "/dev/null", "-e", inject]
}

/// A file that fills a disk. Dropping it deletes it.
#[derive(Debug)]
pub struct Ballast(PathBuf);

impl Drop for Ballast {
    fn drop(&mut self) {
        // The disk may already have been removed.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Fills the disks until `left` bytes are free: too few to accept pushes, but enough for other writes.
pub fn fill_to(cluster: &Cluster, targets: &[u64], left: u64) -> anyhow::Result<Vec<Ballast>> {
    let fill = |id: &u64| {
        let dir = cluster.disk(*id)?.dir();
        let stat = rustix::fs::statvfs(dir)?;
        let path = dir.join("ballast");
        let file = Ballast(path.clone());
        let ballast = std::fs::File::create(path)?;
        rustix::fs::fallocate(
            &ballast,
            rustix::fs::FallocateFlags::empty(),
            0,
            (stat.f_bavail * stat.f_frsize).saturating_sub(left).max(1),
        )?;
        Ok(file)
    };
    targets.iter().map(fill).collect()
}

/// Fills the disks of these replicas to the last block.
pub fn fill(cluster: &mut Cluster, targets: &[u64]) -> anyhow::Result<Vec<Ballast>> {
    let mut all = Vec::new();
    for id in targets {
        let path = cluster.disk(*id)?.dir().join("ballast");
        let mut file = std::fs::File::create(&path)?;
        all.push(Ballast(path));
        while file.write_all(&[1; 64 * 1024]).is_ok() {}
        while file.write_all(&[1; 512]).is_ok() {}
    }
    Ok(all)
}

/// After space is freed on a full disk, waits until the replica either writes again or exits, and restarts it if it
/// exits. A new write proves that the replica survived, because a replica never writes after a failed write.
pub async fn restart_if_exited(cluster: &mut Cluster, id: u64) -> anyhow::Result<()> {
    let mut before = None;
    let what = format!("replica {id} writes or exits after disk space is freed");
    let ended = until(&what, async || match cluster.ended(id) {
        Ok(Some(ended)) => Some(Some(ended)),
        _ => {
            let rounds = cluster.metric(id, ROUNDS)?;
            (rounds > *before.get_or_insert(rounds)).then_some(None)
        }
    });
    if let Some((code, log)) = ended.await? {
        anyhow::ensure!(code == Some(1), "replica {id} ended with {code:?}:\n{log}");
        cluster.spawn(id)?;
    }
    Ok(())
}

/// Freezes the file systems of these replicas.
pub fn freeze(cluster: &mut Cluster, targets: &[u64]) -> anyhow::Result<Vec<Frozen>> {
    let frozen: Vec<Frozen> = targets.iter().map(|id| cluster.disk(*id)?.freeze()).collect::<anyhow::Result<_>>()?;
    Ok(frozen)
}

/// Kills a replica and flips bits in its store. It must either start without data loss, or report the corruption and be
/// replaced.
pub async fn flip_bits(cluster: &mut Cluster, id: u64, random: &mut SmallRng) -> anyhow::Result<()> {
    cluster.kill(id)?;
    let dir = &cluster.member(id).data_dir;
    // Compaction moves the store to the directory named in `current`.
    let current = std::fs::read_to_string(dir.join("current")).unwrap_or_else(|_| "sled".to_owned());
    let store = dir.join(current.trim_end()).join("db");
    let mut file = std::fs::File::options().read(true).write(true).open(&store).context("the store's file")?;
    let length = file.metadata()?.len();
    for _ in 0..FLIPPED {
        let place = random.random_range(0..length);
        let mut byte = [0];
        file.seek(SeekFrom::Start(place))?;
        file.read_exact(&mut byte)?;
        byte[0] ^= 1 << random.random_range(0..8);
        file.seek(SeekFrom::Start(place))?;
        file.write_all(&byte)?;
    }
    drop(file);
    cluster.spawn(id)?;
    // Wait until the replica responds or exits.
    let came_up = until_in(EXIT_TIMEOUT, "the replica answers or exits", async || match cluster.ended(id) {
        Ok(Some((code, log))) => Some(Err((code, log))),
        _ => cluster.answers(id).await.then_some(Ok(())),
    })
    .await?;
    if let Err((code, log)) = came_up {
        anyhow::ensure!(code == Some(1), "replica {id} ended with {code:?} over flipped bits:\n{log}");
        let check = cluster.run_offline(&["check", "--data-dir", &cluster.member(id).data_dir.to_string_lossy()])?;
        anyhow::ensure!(
            check.code == Some(1),
            "replica {id} does not start, and its directory passes: {check:?}\n{log}"
        );
        return membership::replace(cluster, id).await;
    }
    Ok(())
}
