//! Tests that a replica with corrupted files serves either complete data or none.
//!
//! Each case corrupts one location in a fresh copy of a stopped replica's data directory and runs `unumd check`, which
//! reads it as startup does. The check must either report the corruption and how to rejoin, or find the original vote,
//! log chain, and final revision and state hash. Anything else is silent data loss.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, Finished, Setup, binary, run, write_key_file};
use unum_chaos_tests::harness::host::print_line;

/// The number of cases that run concurrently.
const WORKERS: u64 = 4;

#[derive(Debug, Clone, Copy)]
enum Damage {
    FlipBit,
    ZeroPage,
    Truncate,
}

/// An xorshift generator, seeded with the case number so that each case is reproducible.
struct Random(u64);

impl Random {
    fn new(case: u64) -> Self {
        Self((case + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    fn below(&mut self, end: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % end
    }
}

fn files(dir: &Path, found: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        match path.is_dir() {
            true => files(&path, found)?,
            false => found.push(path),
        }
    }
    found.sort();
    Ok(())
}

fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let path = entry?.path();
        let target = to.join(path.file_name().expect("entries have names"));
        match path.is_dir() {
            true => copy(&path, &target)?,
            false => drop(std::fs::copy(&path, &target)?),
        }
    }
    Ok(())
}

/// Corrupts a random location and returns a description of it.
fn damage(dir: &Path, case: u64) -> anyhow::Result<String> {
    let mut random = Random::new(case);
    let mut all = Vec::new();
    files(dir, &mut all)?;
    all.retain(|path| path.file_name().is_none_or(|name| name != "LOCK"));
    // Choose files uniformly regardless of size, because each has a distinct role.
    let path = &all[random.below(all.len() as u64) as usize];
    let mut bytes = std::fs::read(path)?;
    let kind = [Damage::FlipBit, Damage::FlipBit, Damage::ZeroPage, Damage::Truncate][random.below(4) as usize];
    // Skip the trailing zeros, which may be most of sled's file.
    let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1) as u64;
    if used == 0 {
        return Ok(format!("{} is empty", path.display()));
    }
    let at = random.below(used) as usize;
    match kind {
        Damage::FlipBit => bytes[at] ^= 1 << random.below(8),
        Damage::ZeroPage => {
            let start = at - at % 4096;
            let end = bytes.len().min(start + 4096);
            bytes[start..end].fill(0);
        }
        Damage::Truncate => bytes.truncate(at),
    }
    std::fs::write(path, &bytes)?;
    Ok(format!("{kind:?} at byte {at} of {} used in {}", used, path.strip_prefix(dir)?.display()))
}

fn check(dir: &Path, key_file: Option<&Path>) -> anyhow::Result<Finished> {
    let (dir, key_file) = (dir.to_string_lossy(), key_file.map(Path::to_string_lossy));
    let mut args = vec!["check", "--data-dir", &dir];
    args.extend(key_file.iter().flat_map(|path| ["--key-file", path]));
    run(&binary("unumd")?, &args, "")
}

/// The report lines that must match: the vote, the log with its hash chain, and the state after replay. The stored
/// catalog may lag, because it is not synced with the log.
fn contents(report: &str) -> Vec<&str> {
    let behind = |line: &&str| line.starts_with("revision ") || line.ends_with(" tables");
    let rest = |line| log(line).map_or(line, |(_, rest)| rest);
    report.lines().filter(|line| !behind(line)).map(rest).collect()
}

/// Splits the report's log line into the first index and the rest.
fn log(line: &str) -> Option<(u64, &str)> {
    let (first, rest) = line.strip_prefix("log entries ")?.split_once(' ')?;
    Some((first.parse().ok()?, rest))
}

/// Whether the log in the `damaged` report starts no later than in the intact report `whole`. An earlier start is
/// harmless, because log purges are not synced and are simply repeated.
fn begins_no_later(damaged: &str, whole: &str) -> bool {
    let first = |report: &str| report.lines().find_map(log).map(|(first, _)| first);
    first(damaged).zip(first(whole)).is_some_and(|(damaged, whole)| damaged <= whole)
}

/// Classifies the damage as detected or harmless. Any other result is a bug.
fn judge(whole: &str, finished: &Finished) -> Result<&'static str, String> {
    match finished.code {
        Some(0) if contents(&finished.stdout) == contents(whole) && begins_no_later(&finished.stdout, whole) => {
            Ok("harmless")
        }
        Some(0) => Err(format!("silently other:\n{}instead of\n{whole}", finished.stdout)),
        Some(1) if finished.stderr.contains("the store is corrupt") && finished.stderr.contains("--join") => {
            Ok("detected")
        }
        _ => Err(format!("neither detected nor harmless: {finished:?}")),
    }
}

/// Builds a data directory with a purged log, Raft snapshots, grown tables and a vote.
async fn stopped_replica(dir: &Path, encrypted: bool) -> anyhow::Result<Original> {
    let config = "[raft]\nraft_snapshot_entries = 40\nraft_log_entries_kept = 20\n";
    let mut cluster = Cluster::prepare_with(Setup { encrypted, ..Setup::plain(1, config) })?;
    cluster.start_all().await?;
    let client = cluster.client(1)?;
    for node in ["a", "b", "c", "d"] {
        let mut publisher = publisher(&client, node);
        for value in 1..=30 {
            publisher.push(counter(value)).await?;
        }
    }
    assert_eq!(cluster.stop(1)?, Some(0));
    copy(&cluster.member(1).data_dir, dir)?;
    let key_file = cluster.key_file().map(|from| (from, dir.with_extension("key")));
    key_file.as_ref().map(|(from, to)| std::fs::copy(from, to)).transpose()?;
    let key_file = key_file.map(|(_, to)| to);
    let whole = check(dir, key_file.as_deref())?;
    assert_eq!(whole.code, Some(0), "{whole:?}");
    print_line(&whole.stdout);
    Ok(Original { dir: dir.to_owned(), key_file, whole: whole.stdout })
}

/// An intact data directory, which each case copies and damages.
struct Original {
    dir: PathBuf,
    key_file: Option<PathBuf>,
    /// The output of `unumd check` for the intact directory.
    whole: String,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn data_directory_corruption_is_detected_or_harmless() -> anyhow::Result<()> {
    assert!(detected_cases(0..16).await? > 0, "no case hit anything");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn data_directory_corruption_is_detected_or_harmless_at_many_positions() -> anyhow::Result<()> {
    assert!(detected_cases(16..320).await? > 80, "too few corruptions hit live data");
    Ok(())
}

/// Checks that no case loses data silently, and returns how many were detected. The case number selects the location
/// and kind of damage.
async fn detected_cases(cases: Range<u64>) -> anyhow::Result<u64> {
    let dir = tempfile::Builder::new().prefix("unum-damage-").tempdir()?;
    let (plain, encrypted) = (dir.path().join("plain"), dir.path().join("encrypted"));
    let originals = Arc::new([stopped_replica(&plain, false).await?, stopped_replica(&encrypted, true).await?]);

    // Control: `judge` must detect a state that changed silently.
    let whole = &originals[0].whole;
    let finished = |stdout: String| Finished { code: Some(0), stdout, stderr: String::new() };
    assert_fails(judge(whole, &finished(whole.replace("state hash", "state hash 1"))), "silently other");
    let first = whole.lines().find_map(log).map(|(first, _)| first).unwrap_or_default();
    let begins = |at: u64| finished(whole.replace(&format!("log entries {first} "), &format!("log entries {at} ")));
    assert_fails(judge(whole, &begins(first + 1)), "silently other");
    assert_eq!(judge(whole, &begins(0)), Ok("harmless"));

    let workers = (0..WORKERS).map(|worker| {
        let (dir, originals) = (dir.path().to_owned(), Arc::clone(&originals));
        tokio::task::spawn_blocking(move || -> anyhow::Result<Vec<(String, Result<&'static str, String>)>> {
            let mut judged = Vec::new();
            for case in (cases.start + worker..cases.end).step_by(WORKERS as usize) {
                // Each worker alternates between the two originals.
                let original = &originals[(case / WORKERS % 2) as usize];
                let damaged = dir.join(case.to_string());
                copy(&original.dir, &damaged)?;
                let what = damage(&damaged, case)?;
                let found = check(&damaged, original.key_file.as_deref())?;
                judged.push((format!("case {case}: {what}"), judge(&original.whole, &found)));
                std::fs::remove_dir_all(&damaged)?;
            }
            Ok(judged)
        })
    });
    let (mut detected, mut harmless, mut wrong) = (0, 0, Vec::new());
    for worker in workers.collect::<Vec<_>>() {
        for (case, verdict) in worker.await?? {
            match verdict {
                Ok("detected") => detected += 1,
                Ok(_) => harmless += 1,
                Err(why) => wrong.push(format!("{case}: {why}")),
            }
        }
    }
    eprintln!("cases {cases:?}: {detected} detected, {harmless} harmless, {} wrong", wrong.len());
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
    Ok(detected)
}

/// A distinctive node ID to search for on disk.
const CANARY: &str = "canary-of-a-push";

/// Pushes the canary to three replicas and counts the files that contain it.
async fn files_with_a_push(encrypted: bool) -> anyhow::Result<(Cluster, usize)> {
    // The canary is visible in small log entries, which are uncompressed. Compressed Raft snapshots are encrypted too.
    let mut cluster = Cluster::prepare_with(Setup { encrypted, ..Setup::plain(3, "") })?;
    cluster.start_all().await?;
    publisher(&cluster.client(1)?, CANARY).push(counter(7)).await?;
    (1..=3).try_for_each(|id| cluster.stop(id).map(drop))?;
    let mut all = Vec::new();
    cluster.members.iter().try_for_each(|member| files(&member.data_dir, &mut all))?;
    let has = |path: &&PathBuf| {
        std::fs::read(path).is_ok_and(|bytes| memchr::memmem::find(&bytes, CANARY.as_bytes()).is_some())
    };
    let found = all.iter().filter(has).count();
    Ok((cluster, found))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn encrypted_directory_has_no_plaintext_and_supports_key_rotation() -> anyhow::Result<()> {
    assert!(files_with_a_push(false).await?.1 >= 3, "the plaintext must be detectable without encryption");
    let (mut cluster, found) = files_with_a_push(true).await?;
    assert_eq!(found, 0);
    let key_file = cluster.key_file().expect("the cluster has a key file");
    let refused = check(&cluster.member(1).data_dir, None)?;
    assert!(refused.code == Some(78) && refused.stderr.contains("--key-file"), "{refused:?}");
    let former = std::fs::read_to_string(&key_file)?;
    write_key_file(&key_file, "")?;
    let refused = check(&cluster.member(1).data_dir, Some(&key_file))?;
    assert!(refused.code == Some(78) && refused.stderr.contains("no key in"), "{refused:?}");
    // Rotate the key: start once with both keys, then with only the new one.
    write_key_file(&key_file, &former)?;
    let new = std::fs::read_to_string(&key_file)?;
    for keys in [new.as_str(), new.lines().next().expect("the file has two keys")] {
        std::fs::write(&key_file, keys)?;
        cluster.start_all().await?;
        assert_eq!(read_counter(&cluster.client(2)?, CANARY).await?, 7);
        (1..=3).try_for_each(|id| cluster.stop(id).map(drop))?;
    }
    Ok(())
}
