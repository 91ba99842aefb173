//! Runs the host collectors as on a platform without `/proc`, and compares their tables with `/proc` and `df`.
//!
//! The host is in use during the tests, so each value must lie between reference values taken before and after it.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::Instant;

use unum_proto::model::{NodeDescription, NodeKey, Row, Value};

use super::disk_space::MountSpace;
use super::reader::{HostReader, HostRequest, HostResponse, Tables, Wanted};
use super::{files, host, platform};
use crate::subprocess::Kind;

/// The maximum number of attempts to compare a gauge with its reference readings. Unlike a counter, a gauge can briefly
/// leave the range between those readings.
const ATTEMPTS_MAX: usize = 20;

/// How far memory and disk usage may lie outside the range of their reference values.
const SLACK_BYTES: u64 = 32 << 20;

fn start() -> HostReader {
    files::HIDE_PROCFS.set(true);
    HostReader::start()
}

/// Does what `HostTables` does, but in this thread instead of helper processes.
fn collect(reader: &mut HostReader) -> Tables {
    let HostResponse::Mounts(mounts) = reader.answer(HostRequest::Mounts) else { panic!("expected mounts") };
    let space = |mount: super::mounts::Mount| {
        let space = platform::measure_space(&mount.path, mount.device).ok().flatten()?;
        Some(MountSpace { mount, space: Some(space) })
    };
    let spaces = mounts.into_iter().filter_map(space).collect();
    let node = NodeDescription::new(NodeKey::parse("host", "portable").unwrap());
    let question = HostRequest::Tables { node, started_at_us: 0, whole: false, spaces, wanted: Wanted::All };
    let HostResponse::Tables(tables) = reader.answer(question) else { panic!("expected tables") };
    tables
}

fn info<'a>(tables: &'a Tables, column: &str) -> &'a Value {
    &tables.info[host::TABLE.columns.iter().position(|(name, ..)| *name == column).unwrap()]
}

fn number(tables: &Tables, column: &str) -> f64 {
    match info(tables, column) {
        Value::Float64(number) => *number,
        Value::UInt64(number) => *number as f64,
        other => panic!("node_info.{column} is {other:?}"),
    }
}

/// The values of one property in `load` or `hardware`, by device.
fn property<T: std::str::FromStr>(rows: &Option<Vec<Row>>, kind: &str, name: &str) -> BTreeMap<String, T> {
    let value = |row: &Row| match &row[..] {
        [Value::Text(k), Value::Text(device), Value::Text(n), Value::Text(value)] if k == kind && n == name => {
            Some((device.clone(), value.parse().ok()?))
        }
        _ => None,
    };
    rows.iter().flatten().filter_map(value).collect()
}

fn numbers(line: &str) -> Vec<u64> {
    line.split_whitespace().filter_map(|word| word.parse().ok()).collect()
}

fn proc_line(path: &str, prefix: &str) -> Vec<u64> {
    numbers(std::fs::read_to_string(path).unwrap().lines().find_map(|line| line.strip_prefix(prefix)).unwrap())
}

fn near(value: u64, before: u64, after: u64) -> bool {
    (before.min(after).saturating_sub(SLACK_BYTES)..=before.max(after) + SLACK_BYTES).contains(&value)
}

fn eventually(attempt: impl Fn() -> Result<(), String>) {
    let mut errors = Vec::new();
    let passed = (0..ATTEMPTS_MAX).any(|_| attempt().map_err(|error| errors.push(error)).is_ok());
    assert!(passed, "{errors:#?}");
}

#[test]
fn linux_only_values_are_absent() {
    let tables = collect(&mut start());
    for column in ["cpu_iowait", "processes", "cpu_limit", "memory_limit", "pids_limit"] {
        assert_eq!(*info(&tables, column), Value::Null, "{column}");
    }
    for (kind, name) in [("cpu", "user"), ("net", "dropin"), ("io", "read_count/s")] {
        assert_eq!(property::<String>(&tables.load, kind, name), BTreeMap::new(), "{kind} {name}");
    }
    assert_eq!(property::<String>(&tables.hardware, "block", "size"), BTreeMap::new());
}

#[test]
fn cpu_matches_proc_stat() {
    let ticks = || {
        let ticks = proc_line("/proc/stat", "cpu ");
        let (total, idle) = (ticks[..8].iter().sum::<u64>(), ticks[3] + ticks[4]);
        (total as f64, (total - idle) as f64)
    };
    let stat = std::fs::read_to_string("/proc/stat").unwrap();
    let cores = stat.lines().filter(|line| line.starts_with("cpu") && !line.starts_with("cpu ")).count();
    eventually(|| {
        let before = ticks();
        let mut reader = start();
        // Use some CPU time, so that an idle host does not confirm a constant 0.
        while ticks().1 - before.1 < 30.0 {}
        let tables = collect(&mut reader);
        let after = ticks();
        assert_eq!(number(&tables, "cores"), cores as f64);
        assert!(number(&tables, "load1") >= 0.0);
        let (cpu, expected) = (number(&tables, "cpu"), 100.0 * (after.1 - before.1) / (after.0 - before.0));
        let idle = property::<f64>(&tables.load, "cpu", "idle")["usage"];
        assert!((idle - (1.0 - cpu / 100.0)).abs() <= 0.011, "idle {idle}, cpu {cpu}");
        (cpu > 0.0 && (cpu - expected).abs() <= 10.0).then_some(()).ok_or(format!("cpu {cpu}, expected {expected}"))
    });
}

#[test]
fn memory_matches_proc_meminfo() {
    let bytes = |name| proc_line("/proc/meminfo", name)[0] * 1024;
    let total = bytes("MemTotal:");
    eventually(|| {
        let mut reader = start();
        let before = total - bytes("MemAvailable:");
        let tables = collect(&mut reader);
        let after = total - bytes("MemAvailable:");
        assert_eq!(number(&tables, "memory_total"), total as f64);
        assert_eq!(number(&tables, "swap_total"), bytes("SwapTotal:") as f64);
        assert_eq!(property::<u64>(&tables.load, "memory", "total")["virtual"], total);
        assert_eq!(property::<u64>(&tables.hardware, "memory", "capacity")["memory"], total);
        let used = number(&tables, "memory_used");
        assert!((number(&tables, "memory") - 100.0 * used / total as f64).abs() <= 0.01);
        near(used as u64, before, after).then_some(()).ok_or(format!("used {used}, expected {before} to {after}"))
    });
}

#[test]
fn disks_match_df() {
    // Total, used and available bytes.
    let df = |path: &String| {
        let output = Command::new("df").args(["-Pk", path]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let kib = numbers(String::from_utf8_lossy(&output.stdout).lines().nth(1).unwrap());
        [kib[0], kib[1], kib[2]].map(|kib| kib * 1024)
    };
    let paths = property::<String>(&collect(&mut start()).hardware, "disk", "path");
    assert!(!paths.is_empty(), "no disk was found");
    eventually(|| {
        let mut reader = start();
        let before: Vec<_> = paths.values().map(df).collect();
        let tables = collect(&mut reader);
        let after: Vec<_> = paths.values().map(df).collect();
        let mut sums = [0.0; 3];
        for (i, name) in ["total", "used", "free"].into_iter().enumerate() {
            let values = property::<u64>(&tables.load, "disk", name);
            for ((device, before), after) in paths.keys().zip(&before).zip(&after) {
                let (value, before, after) = (values[device], before[i], after[i]);
                if !near(value, before, after) {
                    return Err(format!("{device} {name} {value}, expected {before} to {after}"));
                }
                sums[i] += value as f64;
            }
        }
        let [total, used, free] = sums;
        assert_eq!((number(&tables, "disk_total"), number(&tables, "disk_used")), (total, used));
        assert!((number(&tables, "disk") - 100.0 * used / (used + free)).abs() <= 0.01);
        Ok(())
    });
}

#[test]
fn network_matches_proc_net_dev() {
    const SENT_BYTES: usize = 1024;
    let counters = || -> BTreeMap<String, Vec<u64>> {
        let text = std::fs::read_to_string("/proc/net/dev").unwrap();
        let lines = text.lines().filter_map(|line| line.rsplit_once(':'));
        lines.map(|(name, counters)| (name.trim().to_owned(), numbers(counters))).collect()
    };
    let (started, before) = (Instant::now(), counters());
    let mut reader = start();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    TcpStream::connect(listener.local_addr().unwrap()).unwrap().write_all(&[0; SENT_BYTES]).unwrap();
    listener.accept().unwrap().0.read_exact(&mut [0; SENT_BYTES]).unwrap();
    let tables = collect(&mut reader);
    let (after, seconds) = (counters(), started.elapsed().as_secs_f64());

    let devices: Vec<_> = before.keys().filter(|device| after.contains_key(*device)).collect();
    for (name, i) in
        [("bytes-recv", 0), ("packets-recv", 1), ("errin", 2), ("bytes-sent", 8), ("packets-sent", 9), ("errout", 10)]
    {
        let values = property::<u64>(&tables.load, "net", name);
        for &device in &devices {
            let (value, expected) = (values[device], before[device][i]..=after[device][i]);
            assert!(expected.contains(&value), "{device} {name} {value}, expected {expected:?}");
        }
    }
    assert!(property::<u64>(&tables.load, "net", "bytes-recv")["lo"] >= before["lo"][0] + SENT_BYTES as u64);

    // Rates exclude loopback, and cover at least sysinfo's minimum interval.
    let external = devices.iter().filter(|device| **device != "lo");
    for (column, i) in [("net_recv", 0), ("net_sent", 8)] {
        let bytes: u64 = external.clone().map(|device| after[*device][i] - before[*device][i]).sum();
        let rate_max = bytes as f64 / sysinfo::MINIMUM_CPU_UPDATE_INTERVAL.as_secs_f64();
        let rate = number(&tables, column);
        assert!(rate <= rate_max + 0.01, "{column} is {rate}, but {bytes} bytes passed in {seconds} s");
    }
    assert!((number(&tables, "net") - number(&tables, "net_recv") - number(&tables, "net_sent")).abs() <= 0.02);
}
