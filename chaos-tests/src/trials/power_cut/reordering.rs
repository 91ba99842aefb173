//! Power loss on a drive that reorders cached writes: any subset of the unsynced ones can reach the disk.
//!
//! `write_cache.c` pauses a loaded replica just before a sync. Each copy of its directory then gives several crash
//! images, which must open and have every acknowledged push.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use tokio::task::JoinSet;
use unum_client::{Client, DataType, Table, Value};

use crate::counter::publisher;
use crate::harness::cluster::{Cluster, Setup, until};
use crate::harness::host::{missing, print_line, sh};
use crate::harness::source_path;
use crate::trials::trial::cannot_run;
use crate::violation::Violation;

/// Small limits, so that Raft snapshots, purges and rewrites of the store never pause for long.
const CONFIG: &str = "[raft]\nraft_snapshot_entries = 20\nraft_log_entries_kept = 5\n\
                      [storage]\ndisk_reserve_bytes = 0\ndisk_spare_bytes = 0\n";

/// The sizes of the writers' pushes. A few large ones fill several of sled's segments between two syncs.
const PUSH_KIB: [usize; 6] = [1, 20, 440, 440, 440, 440];

/// The unsynced bytes that a cut waits for.
const PENDING_BYTES_MIN: [u64; 3] = [1, 300_000, 1_000_000];

const IMAGES_PER_CUT: usize = 5;

/// The unit in which a drive can tear a write.
const BLOCK_BYTES: u64 = 4096;

/// A write that no sync has covered.
struct Write {
    /// Relative to the data directory.
    file: PathBuf,
    offset: u64,
    replaced: Vec<u8>,
    written: Vec<u8>,
}

pub(super) async fn check_images(seed: u64, images: usize) -> anyhow::Result<()> {
    cannot_run(missing(false, &["cc", "cp"]))?;
    let scratch = tempfile::tempdir()?;
    let mut cluster = start_replica(scratch.path()).await?;
    let acked = Arc::new(AtomicU64::new(0));
    let mut writers = JoinSet::new();
    for (id, kib) in PUSH_KIB.into_iter().enumerate() {
        writers.spawn(push_forever(cluster.client(1)?, id, kib, Arc::clone(&acked)));
    }

    let mut random = StdRng::seed_from_u64(seed);
    let (copy, image) = (scratch.path().join("copy"), scratch.path().join("image"));
    let (cuts, mut in_rewrites, mut pending_bytes_max) = (images.div_ceil(IMAGES_PER_CUT), 0, 0);
    for cut in 0..cuts {
        let wanted = acked.load(Ordering::SeqCst) + random.random_range(1..8);
        until("pushes are acknowledged", async || (acked.load(Ordering::SeqCst) >= wanted).then_some(())).await?;
        let bytes_min = PENDING_BYTES_MIN.choose(&mut random).context("no size")?;
        std::fs::write(scratch.path().join("request"), format!("{bytes_min}\n"))?;
        let pending = scratch.path().join("pending");
        until("the replica pauses", async || pending.exists().then_some(())).await.with_context(|| cluster.log(1))?;

        // The replica stays stopped while the images are checked, so that they have the machine.
        cluster.signal(1, "STOP")?;
        let data_dir = &cluster.member(1).data_dir;
        replace_with_copy(&copy, data_dir)?;
        let (writes, revision) = (read_pending(&pending, data_dir)?, acked.load(Ordering::SeqCst));
        in_rewrites += usize::from(stores_in(&copy)? > 1);
        pending_bytes_max = pending_bytes_max.max(writes.iter().map(|write| write.written.len()).sum());
        for _ in 0..IMAGES_PER_CUT {
            replace_with_copy(&image, &copy)?;
            lose_some(&image, &writes, &mut random)?;
            check(&cluster, &image, revision).with_context(|| format!("cut {cut}, {} writes", writes.len()))?;
        }
        std::fs::remove_file(pending)?;
        cluster.signal(1, "CONT")?;
        if let Some(ended) = writers.try_join_next() {
            ended??;
        }
    }

    writers.shutdown().await;
    let snapshots = cluster.metric(1, "unum_raft_snapshots_asked_total").unwrap_or_default();
    print_line(&format!(
        "{} images of {cuts} cuts, {in_rewrites} of them during rewrites; {snapshots} Raft snapshots; \
         up to {pending_bytes_max} unsynced bytes; no acknowledged push lost",
        cuts * IMAGES_PER_CUT
    ));
    ensure!(snapshots > 0.0, "the replica took no Raft snapshot");
    cluster.kill(1)
}

async fn start_replica(scratch: &Path) -> anyhow::Result<Cluster> {
    let library = scratch.join("write_cache.so").display().to_string();
    let source = source_path("chaos-tests/src/trials/power_cut/write_cache.c");
    sh("cc", &["-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o", &library, &source, "-ldl"])?;
    let env = vec![("LD_PRELOAD".into(), library), ("WRITE_CACHE_DIR".into(), scratch.display().to_string())];
    let mut cluster = Cluster::prepare_with(Setup { env, ..Setup::plain(1, CONFIG) })?;
    cluster.start_all().await?;
    Ok(cluster)
}

/// Pushes random bytes, which neither a delta nor compression can shrink, and records the highest revision.
async fn push_forever(client: Client, id: usize, kib: usize, acked: Arc<AtomicU64>) -> anyhow::Result<()> {
    let mut publisher = publisher(&client, &id.to_string());
    let mut random = StdRng::seed_from_u64(id as u64);
    loop {
        let mut table = Table::new("noise", &[("bytes", DataType::Bytes, "")])?;
        for _ in 0..kib {
            let mut bytes = vec![0; 1024];
            random.fill(&mut bytes[..]);
            table = table.row([Value::Bytes(bytes)]);
        }
        match publisher.push(vec![table.snapshot()]).await {
            Ok(ack) => _ = acked.fetch_max(ack.revision, Ordering::SeqCst),
            // The replica can be stopped for longer than the timeout.
            Err(unum_client::Error::Deadline { .. } | unum_client::Error::OutcomeUnknown { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

fn replace_with_copy(to: &Path, from: &Path) -> anyhow::Result<()> {
    if to.exists() {
        std::fs::remove_dir_all(to)?;
    }
    sh("cp", &["--archive", &from.to_string_lossy(), &to.to_string_lossy()])
}

fn stores_in(data_dir: &Path) -> anyhow::Result<usize> {
    let entries: Vec<_> = data_dir.read_dir()?.collect::<Result<_, _>>()?;
    Ok(entries.iter().filter(|entry| entry.path().join("db").exists()).count())
}

fn read_pending(path: &Path, data_dir: &Path) -> anyhow::Result<Vec<Write>> {
    let (mut list, mut writes) = (BufReader::new(File::open(path)?), Vec::new());
    loop {
        let mut line = String::new();
        if list.read_line(&mut line)? == 0 {
            return Ok(writes);
        }
        let [offset, bytes, file] = line.trim_end().splitn(3, ' ').collect::<Vec<_>>()[..] else {
            anyhow::bail!("invalid line {line:?}");
        };
        let (mut replaced, mut written) = (vec![0; bytes.parse()?], vec![0; bytes.parse()?]);
        list.read_exact(&mut replaced)?;
        list.read_exact(&mut written)?;
        let file = Path::new(file).strip_prefix(data_dir)?.to_owned();
        writes.push(Write { file, offset: offset.parse()?, replaced, written });
    }
}

/// Undoes all writes, and then repeats a random subset of them, or of their blocks.
fn lose_some(image: &Path, writes: &[Write], random: &mut StdRng) -> anyhow::Result<()> {
    // A store that was replaced can have been deleted since its last write.
    let writes: Vec<_> = writes.iter().filter(|write| image.join(&write.file).exists()).collect();
    let open = |write: &Write| File::options().write(true).open(image.join(&write.file));
    for write in writes.iter().rev() {
        open(write)?.write_all_at(&write.replaced, write.offset)?;
    }

    let (is_torn, kept_share) = (random.random_bool(0.5), random.random_range(0.3..1.0));
    for write in writes {
        let file = open(write)?;
        let (mut offset, mut rest) = (write.offset, &write.written[..]);
        while !rest.is_empty() {
            let bytes =
                if is_torn { rest.len().min((BLOCK_BYTES - offset % BLOCK_BYTES) as usize) } else { rest.len() };
            if random.random_bool(kept_share) {
                file.write_all_at(&rest[..bytes], offset)?;
            }
            (offset, rest) = (offset + bytes as u64, &rest[bytes..]);
        }
    }
    Ok(())
}

/// The log's hash chain has no gaps, so an image that reaches a revision has every push before it.
fn check(cluster: &Cluster, image: &Path, acked: u64) -> anyhow::Result<()> {
    let done = cluster.run_offline(&["check", "--data-dir", &image.to_string_lossy()])?;
    Violation::Lost.ensure(done.code == Some(0), || format!("the image does not open: {}", done.stderr))?;
    let revisions = done.stdout.split("revision ").skip(1).filter_map(|rest| rest.split(',').next()?.parse().ok());
    let stored: u64 = revisions.max().with_context(|| format!("no revision in {}", done.stdout))?;
    Violation::Lost
        .ensure(stored >= acked, || format!("the image ends at revision {stored}, but {acked} was acknowledged"))
}
