//! The blocking host collector of earlier releases. Unlike [`HostTables`], it reads in the calling process.
#![allow(deprecated)]

use std::net::IpAddr;
use std::time::{SystemTime, UNIX_EPOCH};

use unum_proto::model::{Invalid, NodeDescription, TableSnapshot};
use unum_sdk::Table;

use super::disk_space::MountSpace;
use super::{HostTables, host, host_ip, platform};

/// Reads `node_info` for the whole host. Rates cover the time since the previous call, so reuse one collector.
#[deprecated(note = "use `HostTables::collect_info`, which an unresponsive mount cannot block")]
#[derive(Debug)]
pub struct HostCollector {
    reader: host::HostCollector,
    started_at_us: i64,
}

impl HostCollector {
    /// Creates a collector and starts measuring rates.
    pub fn new() -> Self {
        let started = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { reader: host::HostCollector::new(), started_at_us: started.as_micros().try_into().unwrap_or(i64::MAX) }
    }

    /// The host's address, as [`host_ip`] returns it.
    pub fn ip(&self) -> IpAddr {
        host_ip()
    }

    /// Reads `node_info` for `node`. Blocks until at least 200 ms have passed since the previous measurement.
    ///
    /// # Errors
    /// If the table is invalid.
    pub fn collect(&mut self, node: &NodeDescription) -> Result<TableSnapshot, Invalid> {
        let disks = platform::mounts().into_iter().filter(|mount| mount.is_disk);
        let disks: Vec<_> = disks
            .map(|mount| MountSpace { space: platform::measure_space(&mount.path, mount.device).ok().flatten(), mount })
            .collect();
        let whole_host = true;
        let row = self.reader.read(node, self.started_at_us, whole_host, &disks);
        Ok(Table::new(host::TABLE.name, host::TABLE.columns)?.row(row).snapshot())
    }
}

impl Default for HostCollector {
    fn default() -> Self {
        Self::new()
    }
}

impl HostTables {
    /// The host's address.
    #[deprecated(note = "use `collect::host_ip`")]
    pub fn ip(&self) -> IpAddr {
        host_ip()
    }
}
