//! Collection of host information as table snapshots.
//!
//! [`HostTables`] reads the single-row `node_info` and the tables under `tables`, and tracks which need to be pushed.
//!
//! Accessing a hung mount can block forever, so reads run in helper subprocesses (`reader`, `disk_space`), and the
//! caller is told which did not respond. `embedded` reads `node_info` inside another program, without subprocesses.
//!
//! Data comes from the portable `sysinfo` crate, supplemented on Linux by kernel files that `files` reads and `proc`,
//! `mounts`, `network` and `cgroup` parse. Where both have the data, `platform` chooses between those and `portable`.
//! Unavailable data yields NULL or an omitted row, never an error or 0.
//! This module needs no privileges and does not push.

mod address;
mod cgroup;
#[cfg(feature = "full")]
#[cfg(feature = "full")]
pub(crate) mod disk_space;
pub(crate) mod embedded;
mod facts;
pub(crate) mod files;
mod host;
#[cfg(feature = "full")]
mod host_tables;
mod mounts;
mod network;
mod own_process;
mod platform;
mod portable;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod portable_tests;
#[cfg_attr(not(feature = "full"), allow(dead_code, reason = "it also parses the files of the other host tables"))]
pub(crate) mod proc;
#[cfg(feature = "full")]
pub(crate) mod reader;
#[cfg(feature = "full")]
mod tables;
pub use address::host_ip;
#[cfg(feature = "full")]
pub use host::info_of_program;
#[cfg(feature = "full")]
pub use host_tables::{Collected, HostTables, PROCESSES_DEFAULT, PROCESSES_MAX};
pub use unum_proto::schemas::PublishedTable;

/// The memory available to this process in bytes: the smaller of physical memory and the cgroup limit.
pub fn memory_limit() -> Option<u64> {
    let of_group = cgroup::read().memory.map(|bound| bound.limit);
    let of_machine = sysinfo::System::new().ok().map(|mut system| {
        system.refresh_memory();
        system.total_memory()
    });
    let of_machine = of_machine.filter(|bytes| *bytes > 0);
    [of_group, of_machine].into_iter().flatten().min()
}

/// The tables that an agent publishes about its host.
#[cfg(feature = "full")]
pub const PUBLISHED_TABLES: [PublishedTable; 5] =
    [host::TABLE, tables::hardware::TABLE, tables::load::TABLE, tables::systeminfo::TABLE, tables::processes::TABLE];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn published_table_names_match_the_host_tables_list() {
        let names: BTreeSet<_> = super::PUBLISHED_TABLES.iter().map(|table| table.name).collect();
        assert_eq!(names, unum_proto::schemas::HOST_TABLES.into());
    }
}
