//! `node_info` for a node that runs inside another program.
//!
//! The process belongs to that program, so this starts no subprocess or thread and changes no process-wide state.
//! Without a helper process to abandon, it must not touch a mount that can hang. `disk` counts only local disks anyway.

use std::time::{Duration, Instant};

use sysinfo::MINIMUM_CPU_UPDATE_INTERVAL;
use unum_proto::model::{Invalid, NodeDescription, Row, TableSnapshot};

use super::facts::HostFacts;
use super::host::{self, HostCollector};
use super::mounts::{self, Mount};
use super::network::DeviceClasses;
use super::own_process::OwnProcess;
use super::platform;
use crate::process::{CpuMeter, ProcessFacts};

/// How often the disks are listed and the network devices classified again.
const DEVICES_INTERVAL: Duration = Duration::from_secs(60);

/// Reads `node_info` for this process and its host. Rates cover the time since the previous call, so reuse one
/// collector.
///
/// `processes` and `process_heap` are NULL. The disk columns and `process_threads` need Linux.
#[derive(Debug)]
pub struct EmbeddedCollector {
    host: HostCollector,
    facts: HostFacts,
    disks: Vec<Mount>,
    devices_read_at: Instant,
    process: OwnProcess,
    cpu: CpuMeter,
    last: Option<Reading>,
}

#[derive(Debug)]
struct Reading {
    host: Row,
    process: ProcessFacts,
    cpu: Option<f64>,
    at: Instant,
}

impl EmbeddedCollector {
    /// Creates a collector and starts measuring rates. It reads files, so do not call it on an async runtime's thread.
    pub fn new() -> Self {
        let (facts, mut process, mut cpu) = (HostFacts::read(), OwnProcess::default(), CpuMeter::default());
        cpu.measure(process.read(facts.booted_at_us).cpu_s, Instant::now());
        let disks = platform::safe_disks();
        Self { host: HostCollector::new(), facts, disks, devices_read_at: Instant::now(), process, cpu, last: None }
    }

    /// Reads `node_info` for `node`.
    ///
    /// Rates over less than 200 ms are noise. The first call therefore blocks until the collector is that old, and a
    /// call that soon after a reading repeats its measurements.
    ///
    /// # Errors
    /// If the table is invalid, which would be a bug.
    pub fn collect(&mut self, node: &NodeDescription) -> Result<TableSnapshot, Invalid> {
        let recent = self.last.take().filter(|last| last.at.elapsed() < MINIMUM_CPU_UPDATE_INTERVAL);
        let reading = recent.unwrap_or_else(|| self.read(node));
        let info = host::with_program(reading.host.clone(), node, &reading.process, reading.cpu);
        self.last = Some(reading);
        info
    }

    fn read(&mut self, node: &NodeDescription) -> Reading {
        if self.devices_read_at.elapsed() >= DEVICES_INTERVAL {
            self.disks = platform::safe_disks();
            self.facts.device_classes = DeviceClasses::default();
            self.devices_read_at = Instant::now();
        }
        let space = |disk: &Mount| platform::measure_space(&disk.path, disk.device).ok().flatten();
        self.facts.disk = mounts::total(self.disks.iter().filter_map(|disk| Some((disk, space(disk)?))));
        // `with_program` replaces the start time.
        let (started_at_us, whole_host) = (0, false);
        let host = self.host.read_with(node, started_at_us, whole_host, &mut self.facts);
        let (process, at) = (self.process.read(self.facts.booted_at_us), Instant::now());
        Reading { host, cpu: self.cpu.measure(process.cpu_s, at), process, at }
    }
}

impl Default for EmbeddedCollector {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use procfs::process::Process;
    use procfs::{CurrentSI, KernelStats};
    use unum_proto::model::{NodeKey, Value};

    use super::*;
    use crate::collect::files;

    fn node() -> NodeDescription {
        NodeDescription::new(NodeKey::parse("web", "web_1").unwrap())
    }

    fn number(info: &TableSnapshot, column: &str) -> Option<f64> {
        match &info.rows[0][info.schema.position(column).unwrap()] {
            Value::Null => None,
            Value::Float64(number) => Some(*number),
            Value::UInt64(number) => Some(*number as f64),
            Value::Timestamp(us) => Some(*us as f64 / 1e6),
            other => panic!("node_info.{column} is {other:?}"),
        }
    }

    /// Collects after this process has used CPU time, memory and files, and compares the result with procfs.
    fn collect_and_check() -> TableSnapshot {
        const BYTES: usize = 32 << 20;
        const FILES: usize = 50;
        let stat = || Process::myself().unwrap().stat().unwrap();
        let ticks = || {
            let stat = stat();
            stat.utime + stat.stime
        };
        let mut collector = EmbeddedCollector::new();
        let _touched = std::hint::black_box(vec![1u8; BYTES]);
        let _files: Vec<_> = (0..FILES).map(|_| std::fs::File::open("/dev/null").unwrap()).collect();
        let before = ticks();
        while ticks() == before {}
        let info = collector.collect(&node()).unwrap();

        let started_s = (stat().starttime / procfs::ticks_per_second() + KernelStats::current().unwrap().btime) as f64;
        assert!((number(&info, "started_at").unwrap() - started_s).abs() <= 2.0, "{info:?}");
        assert!(number(&info, "process_cpu") > Some(0.0), "{info:?}");
        assert!(number(&info, "process_memory") >= Some(BYTES as f64), "{info:?}");
        assert!(number(&info, "process_open_files") >= Some(FILES as f64), "{info:?}");
        assert!(number(&info, "memory") > Some(0.0) && number(&info, "cores") >= Some(1.0), "{info:?}");
        assert_eq!(number(&info, "processes"), None);
        info
    }

    #[test]
    fn row_has_the_usage_of_this_process_and_its_host() {
        let info = collect_and_check();
        assert!(number(&info, "process_threads") >= Some(1.0), "{info:?}");
        assert!(number(&info, "disk_total") > Some(0.0), "{info:?}");
    }

    #[test]
    fn without_procfs_only_disks_and_threads_are_missing() {
        files::HIDE_PROCFS.set(true);
        let info = collect_and_check();
        assert_eq!((number(&info, "process_threads"), number(&info, "disk")), (None, None));
    }

    #[test]
    fn recent_measurements_are_repeated_with_the_current_identity() {
        let mut collector = EmbeddedCollector::new();
        collector.collect(&node()).unwrap();
        let last = collector.last.as_mut().unwrap();
        // A time in the future stays recent, however slowly the test runs.
        last.at += Duration::from_secs(3600);
        last.cpu = Some(12.34);
        let info = collector.collect(&NodeDescription { ip: "192.0.2.7".into(), ..node() }).unwrap();
        assert_eq!(number(&info, "process_cpu"), Some(12.34));
        assert_eq!(info.rows[0][info.schema.position("ip").unwrap()], Value::from("192.0.2.7"));
    }
}
