//! `node_info`: one row that describes this host.

use std::time::Instant;

use sysinfo::{MINIMUM_CPU_UPDATE_INTERVAL, MemoryRefreshKind, System};
use unum_proto::model::{Invalid, NodeDescription, Row, TableSnapshot, Value};
use unum_proto::schemas::PublishedTable;
use unum_proto::typed_rows;
use unum_sdk::Table;

use super::cgroup::{self, CpuBound};
use super::facts::HostFacts;
use super::network::{self, Bytes, DeviceClasses, Traffic};
use super::platform::IoWait;
use crate::process::ProcessFacts;

pub(super) const TABLE: PublishedTable = PublishedTable {
    name: "node_info",
    comment: "Host utilization, hardware and software; one row per node",
    key: Some(&[]),
    counters: None,
    columns: COLUMNS,
};

typed_rows! {
    /// The columns of `node_info`: the seven of the original design, then the details.
    const COLUMNS;
    fn row(now: &HostSample<'_>, node: &NodeDescription) {
        let Measures { cpu, iowait, memory, swap, traffic, load, system, bounds, facts } = &now.measures;
        let disk = facts.and_then(|facts| facts.disk);
        // sysinfo returns 0 for values that it cannot read.
        let known = |number: u64| (number > 0).then_some(number);
        let rate = |bytes: Option<u64>| bytes.filter(|_| now.seconds > 0.0).map(|bytes| round(bytes as f64 / now.seconds));
    }
    "cpu": Float64, "CPU usage since the last push, in percent of all cores or of the cgroup limit" => cpu.map(round);
    "net": Float64, "Bytes received and sent per second, excluding loopback and stacked interfaces" => rate(traffic.map(|bytes| bytes.received.saturating_add(bytes.sent)));
    "memory": Float64, "Memory usage in percent" => memory.and_then(|memory| percent(memory.used, memory.total));
    "disk": Float64, "Usage of all disks in percent, calculated as by df" => disk.and_then(|disk| percent(disk.used, disk.usable()));
    "node_type": Text, "Node type" => node.key.node_type.as_str();
    "ip": Text, "Node address" => node.ip.as_str();
    "id": Text, "Node ID, unique within the node type" => node.key.id.as_str();
    "load1": Float64, "1-minute load average" => load.as_ref().map(|load| load.one);
    "load5": Float64, "5-minute load average" => load.as_ref().map(|load| load.five);
    "load15": Float64, "15-minute load average" => load.as_ref().map(|load| load.fifteen);
    "cpu_iowait": Float64, "Percent of host CPU time spent in I/O wait (Linux only)" => iowait.map(round);
    "memory_total": UInt64, "Host memory in bytes, or the cgroup limit if lower" => memory.map(|memory| memory.total);
    "memory_used": UInt64, "Used memory in bytes" => memory.map(|memory| memory.used);
    "swap_total": UInt64, "Total swap in bytes" => swap.map(|swap| swap.total);
    "swap_used": UInt64, "Used swap in bytes" => swap.map(|swap| swap.used);
    "disk_total": UInt64, "Total size of all disks in bytes" => disk.map(|disk| disk.total);
    "disk_used": UInt64, "Used disk space in bytes" => disk.map(|disk| disk.used);
    "net_recv": Float64, "Bytes received per second" => rate(traffic.map(|bytes| bytes.received));
    "net_sent": Float64, "Bytes sent per second" => rate(traffic.map(|bytes| bytes.sent));
    "cores": UInt64, "Logical CPU cores" => system.and_then(|system| known(system.cpus().len() as u64));
    "physical_cores": UInt64, "Physical CPU cores" => facts.and_then(|facts| facts.physical_cores);
    "hostname": Text, "Host name" => system.and_then(|_| System::host_name().ok());
    "os": Text, "Operating system name and version" => facts.and_then(|facts| facts.os.as_deref());
    "kernel": Text, "Kernel version" => facts.and_then(|facts| facts.kernel.as_deref());
    "arch": Text, "CPU architecture" => System::cpu_arch();
    "version": Text, "Software version reported by the node" => node.version.as_str();
    "booted_at": Timestamp, "Host boot time" => facts.and_then(|facts| facts.booted_at_us);
    "uptime_s": UInt64, "Host uptime in seconds" => system.and_then(|_| System::uptime().ok()).and_then(known);
    "started_at": Timestamp, "Start time of the publisher or the monitored database" => now.started_at_us;
    "processes": UInt64, "Number of processes (agents on Linux only)" => facts.and_then(|facts| facts.processes);
    "cpu_limit": Float64, "Cgroup CPU limit in cores; NULL if unlimited" => bounds.cpus.map(|cpus| round(cpus.limit));
    "memory_limit": UInt64, "Cgroup memory limit in bytes; NULL if unlimited" => bounds.memory.map(|memory| memory.limit);
    "pids_limit": UInt64, "Cgroup limit on processes and threads; NULL if unlimited" => bounds.pids;
    "process_cpu": Float64, "CPU usage of the monitored database or program, in percent of one core" => None::<f64>;
    "process_memory": UInt64, "Memory of the database or program in bytes" => None::<u64>;
    "process_heap": UInt64, "Heap of the database process in bytes, if reported" => None::<u64>;
    "process_open_files": UInt64, "Open files of the database or program" => None::<u64>;
    "process_threads": UInt64, "Threads of the database or program" => None::<u64>;
}

/// The inputs of one `node_info` row.
struct HostSample<'a> {
    measures: Measures<'a>,
    /// Time since the previous row.
    seconds: f64,
    started_at_us: i64,
}

/// Host measurements. Unavailable ones are `None`.
#[derive(Default)]
struct Measures<'a> {
    cpu: Option<f64>,
    iowait: Option<f64>,
    memory: Option<ByteUsage>,
    swap: Option<ByteUsage>,
    traffic: Option<Bytes>,
    load: Option<sysinfo::LoadAvg>,
    system: Option<&'a System>,
    bounds: cgroup::Bounds,
    facts: Option<&'a HostFacts>,
}

/// Capacity and usage in bytes.
#[derive(Debug, Clone, Copy)]
struct ByteUsage {
    total: u64,
    used: u64,
}

/// Reads this host's `node_info`. Rates are since the last reading.
#[derive(Debug)]
pub(super) struct HostCollector {
    // `None` on unsupported platforms.
    system: Option<System>,
    traffic: Option<Traffic>,
    cpus: Option<CpuBound>,
    io_wait: IoWait,
    refreshed: Instant,
    /// The facts that [`HostCollector::read`] reuses, and when they were read.
    #[cfg(feature = "full")]
    facts: Option<(HostFacts, Instant)>,
}

impl HostCollector {
    /// Takes the baseline for the first reading's rates.
    pub(super) fn new() -> Self {
        let mut system = System::new().ok();
        system.iter_mut().for_each(System::refresh_cpu_usage);
        Self {
            system,
            traffic: network::read(&mut DeviceClasses::default()),
            cpus: cgroup::read().cpus,
            io_wait: IoWait::new(),
            refreshed: Instant::now(),
            #[cfg(feature = "full")]
            facts: None,
        }
    }

    /// Reads this host's `node_info` row for `node`. Usage is relative to this process's cgroup limits unless `whole`
    /// is set.
    ///
    /// Waits until 200 ms after [`HostCollector::new`] or the last reading, because CPU utilization over a shorter
    /// interval is noise.
    pub(super) fn read_with(
        &mut self,
        node: &NodeDescription,
        started_at_us: i64,
        whole: bool,
        facts: &mut HostFacts,
    ) -> Row {
        std::thread::sleep(MINIMUM_CPU_UPDATE_INTERVAL.saturating_sub(self.refreshed.elapsed()));
        if let Some(system) = &mut self.system {
            system.refresh_cpu_usage();
            system.refresh_memory_specifics(MemoryRefreshKind::everything());
        }
        let seconds = self.refreshed.elapsed().as_secs_f64();
        self.refreshed = Instant::now();
        let measures = self.measures(seconds, whole, facts);
        let row = row(&HostSample { measures, seconds, started_at_us }, node);
        self.follow_resize();
        row
    }

    /// sysinfo keeps its first list of cores. A new list is also a new baseline, so it is made after a reading.
    fn follow_resize(&mut self) {
        if let Some(system) = &mut self.system
            && self.io_wait.cores().is_some_and(|cores| cores != system.cpus().len())
        {
            system.refresh_cpu_list(sysinfo::CpuRefreshKind::nothing().with_usage());
        }
    }

    fn measures<'a>(&'a mut self, seconds: f64, whole: bool, facts: &'a mut HostFacts) -> Measures<'a> {
        let bounds = cgroup::read();
        let traffic = network::read(&mut facts.device_classes);
        let traffic_before = std::mem::replace(&mut self.traffic, traffic);
        let cpus_before = std::mem::replace(&mut self.cpus, bounds.cpus);
        let bytes = self.traffic.as_ref().zip(traffic_before).map(|(now, before)| now.since(&before));
        let iowait = self.io_wait.percent();
        let system = self.system.as_ref();
        let host_cpu = system.filter(|system| !system.cpus().is_empty() && self.io_wait.has_cpu_times());
        let host_cpu = host_cpu.map(|system| f64::from(system.global_cpu_usage()));
        // sysinfo returns 0 for values that it cannot read.
        let known = system.filter(|system| system.total_memory() > 0);
        let host_memory = known.map(|system| ByteUsage { total: system.total_memory(), used: system.used_memory() });
        let cores = system.map_or(0, |system| system.cpus().len()) as f64;
        let cpu = match bounds.cpus.filter(|now| !whole && now.limit < cores && now.used_us.is_some()) {
            Some(now) => cpus_before.and_then(|before| busy(now, before, seconds)),
            None => host_cpu,
        };
        let own_memory =
            bounds.memory.filter(|bound| !whole && host_memory.is_none_or(|host| bound.limit < host.total));
        let own_memory = own_memory.map(|bound| ByteUsage { total: bound.limit, used: bound.used });
        Measures {
            cpu,
            iowait,
            memory: own_memory.or(host_memory),
            swap: known.map(|system| ByteUsage { total: system.total_swap(), used: system.used_swap() }),
            traffic: bytes,
            load: load_average(),
            system,
            bounds,
            facts: Some(&*facts),
        }
    }
}

#[cfg(feature = "full")]
impl HostCollector {
    /// Like [`HostCollector::read_with`], with facts that are at most a minute old.
    pub(super) fn read(
        &mut self,
        node: &NodeDescription,
        started_at_us: i64,
        whole: bool,
        spaces: &[super::disk_space::MountSpace],
    ) -> Row {
        const FACTS_AGE_MAX: std::time::Duration = std::time::Duration::from_secs(60);
        let recent = self.facts.take().filter(|(_, read_at)| read_at.elapsed() < FACTS_AGE_MAX);
        let (mut facts, read_at) = recent.unwrap_or_else(|| (HostFacts::read(), Instant::now()));
        facts.disk = super::mounts::total(spaces.iter().filter_map(|space| Some((&space.mount, space.space?))));
        facts.processes = super::platform::processes();
        let row = self.read_with(node, started_at_us, whole, &mut facts);
        self.facts = Some((facts, read_at));
        row
    }

    /// CPU and memory state at the last reading. `None` on unsupported platforms.
    pub(super) fn system(&self) -> Option<&System> {
        self.system.as_ref()
    }
}

/// Builds `node_info` for a monitored program from its process's resource usage, plus `host` if it runs locally.
///
/// # Errors
/// Fails if the reported values exceed the table limits.
#[cfg(feature = "full")]
pub fn info_of_program(
    node: &NodeDescription,
    host: Option<&TableSnapshot>,
    process: &ProcessFacts,
    cpu: Option<f64>,
) -> Result<TableSnapshot, Invalid> {
    let row = host.and_then(|host| host.rows.first().cloned()).unwrap_or_else(|| unread(node, 0));
    with_program(row, node, process, cpu)
}

/// Builds `node_info` from a host's row, with the identity and resource usage of a program.
pub(super) fn with_program(
    mut row: Row,
    node: &NodeDescription,
    process: &ProcessFacts,
    cpu: Option<f64>,
) -> Result<TableSnapshot, Invalid> {
    // Use the program's start time, not the publisher's.
    let started_at = process.started_at_us.map_or(Value::Null, Value::Timestamp);
    let whole = |value: Option<u64>| value.map_or(Value::Null, Value::from);
    for (name, value) in [
        ("node_type", node.key.node_type.as_str().into()),
        ("id", node.key.id.as_str().into()),
        ("ip", node.ip.as_str().into()),
        ("version", node.version.as_str().into()),
        ("started_at", started_at),
        ("process_cpu", cpu.map_or(Value::Null, Value::from)),
        ("process_memory", whole(process.memory)),
        ("process_heap", whole(process.heap)),
        ("process_open_files", whole(process.open_files)),
        ("process_threads", whole(process.threads)),
    ] {
        if let Some(position) = COLUMNS.iter().position(|(column, ..)| *column == name) {
            row[position] = value;
        }
    }
    Ok(Table::new(TABLE.name, COLUMNS)?.row(row).snapshot())
}

/// The row for an unreadable host: its identity, without measurements.
#[cfg(feature = "full")]
pub(super) fn unread(node: &NodeDescription, started_at_us: i64) -> Row {
    row(&HostSample { measures: Measures::default(), seconds: 0.0, started_at_us }, node)
}

/// CPU usage as a percentage of the cgroup's quota. Capped at 100, because a group can briefly burst above its quota.
fn busy(now: CpuBound, before: CpuBound, seconds: f64) -> Option<f64> {
    let used_s = now.used_us?.saturating_sub(before.used_us?) as f64 / 1e6;
    (seconds > 0.0 && now.limit > 0.0).then(|| (100.0 * used_s / (now.limit * seconds)).min(100.0))
}

/// The host's load average. `None` if it is unreadable, or on Windows, which has none and where sysinfo returns zeros.
pub(super) fn load_average() -> Option<sysinfo::LoadAvg> {
    System::load_average().ok().filter(|_| cfg!(unix) && super::platform::has_load_average())
}

fn percent(part: u64, whole: u64) -> Option<f64> {
    (whole > 0).then(|| round(100.0 * part as f64 / whole as f64))
}

/// Rounds to two decimals, which exceeds the accuracy of these measurements.
fn round(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{NodeKey, Value};

    use super::*;

    fn node() -> NodeDescription {
        NodeDescription::new(NodeKey::parse("tikv", "tikv_1").unwrap())
    }

    fn value(row: &Row, column: &str) -> Value {
        row[COLUMNS.iter().position(|(name, ..)| *name == column).unwrap()].clone()
    }

    #[test]
    fn local_host_reports_plausible_measurements() {
        let row = HostCollector::new().read(&node(), 7, true, &[]);
        for column in ["cpu", "memory"] {
            let Value::Float64(percent) = value(&row, column) else { panic!("{column} of {row:?}") };
            assert!((0.0..=100.0).contains(&percent), "{column} is {percent}");
        }
        assert_eq!(value(&row, "disk"), Value::Null, "no disk was measured");
        assert_eq!(value(&row, "started_at"), Value::Timestamp(7));
    }

    #[test]
    fn unreadable_host_has_identity_and_null_measurements() {
        let row = unread(&node(), 7);
        let known = COLUMNS.iter().zip(&row).filter(|(_, value)| **value != Value::Null).map(|((name, ..), _)| *name);
        assert_eq!(known.collect::<Vec<_>>(), ["node_type", "ip", "id", "arch", "version", "started_at"]);
    }

    #[test]
    fn cgroup_cpu_usage_is_relative_to_its_quota() {
        let bound = |used_us| CpuBound { limit: 0.5, used_us: Some(used_us) };
        assert_eq!(busy(bound(250_000), bound(0), 1.0), Some(50.0));
        assert_eq!(busy(bound(900_000), bound(0), 1.0), Some(100.0));
        assert_eq!(busy(bound(1), bound(0), 0.0), None);
    }
}
