//! Mounts and network counters from `sysinfo`, for platforms without `/proc`.
//!
//! This module is compiled everywhere so that it can be tested on Linux.

mod disks;

use sysinfo::Networks;

pub(super) use self::disks::mounts;
use super::proc::NetDevice;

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
