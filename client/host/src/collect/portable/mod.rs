//! Mounts, network counters and process usage from `sysinfo`, for platforms without `/proc`.
//!
//! This module is compiled everywhere so that it can be tested on Linux.

#[cfg(feature = "full")]
mod disks;

use sysinfo::{Networks, Pid, ProcessRefreshKind, ProcessesToUpdate, System};

#[cfg(feature = "full")]
pub(super) use self::disks::mounts;
use super::proc::NetDevice;
use crate::process::ProcessFacts;

/// Reads the counters of every interface. `sysinfo` has none for dropped packets or FIFO errors.
pub(super) fn net_devices() -> Vec<NetDevice> {
    let networks = Networks::new_with_refreshed_list();
    let devices = networks.iter().flatten().map(|(name, data)| NetDevice {
        name: name.to_string_lossy().into_owned(),
        counters: vec![
            ("bytes-sent", data.total_transmitted()),
            ("bytes-recv", data.total_received()),
            ("packets-sent", data.total_packets_transmitted()),
            ("packets-recv", data.total_packets_received()),
            ("errin", data.total_errors_on_received()),
            ("errout", data.total_errors_on_transmitted()),
        ],
    });
    let mut devices: Vec<_> = devices.collect();
    devices.sort_by(|a, b| a.name.cmp(&b.name));
    devices
}

/// Reads the resource usage of this process. `sysinfo` has no thread count.
pub(super) fn own_process() -> Option<ProcessFacts> {
    let (pid, mut system) = (Pid::from_u32(std::process::id()), System::new().ok()?);
    let wanted = ProcessRefreshKind::nothing().without_tasks().with_cpu().with_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, wanted);
    let process = system.process(pid)?;
    Some(ProcessFacts {
        cpu_s: Some(process.accumulated_cpu_time() as f64 / 1e3),
        memory: Some(process.memory()),
        open_files: process.open_files().map(|count| count as u64),
        started_at_us: Some(process.start_time() as i64 * 1_000_000),
        ..ProcessFacts::default()
    })
}
