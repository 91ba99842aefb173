//! This host's facts as table snapshots.
//!
//! [`HostTables`] reads `node_info`, one row, and all that an agent publishes besides, each table in a file under `tables`, and
//! knows which of them have to go out.
//!
//! What is asked here may never answer: a mount whose server is gone stops whoever looks at it, for good. So nothing is read in
//! this process. `reader` and `spaces` have the child processes that read, and whoever asks is told what did not answer.
//!
//! Collected by `sysinfo`, which works on every platform, and where that has gaps by `linux` and from the kernel's own
//! files, which are read by `files` and parsed by `proc`, `mounts`, `network` and `cgroup`. What the platform cannot tell is NULL
//! or a row less, never an error and never 0. Nothing here needs privileges, and nothing here pushes.

mod address;
mod cgroup;
mod deprecated;
pub(crate) mod disk_space;
mod files;
mod host;
mod host_tables;
#[cfg(target_os = "linux")]
mod linux;
mod mounts;
mod network;
#[cfg(not(target_os = "linux"))]
mod other;
mod proc;
pub(crate) mod reader;
mod tables;
pub use address::host_ip;
#[allow(deprecated)]
pub use deprecated::HostCollector;
pub use host::info_of_program;
pub use host_tables::{Collected, HostTables, PROCESSES_DEFAULT, PROCESSES_MAX};
#[cfg(not(target_os = "linux"))]
use other as linux;
pub use unum_proto::schemas::PublishedTable;

/// The memory that this process may use, bytes: the machine's, or less where its control group allows less.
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
pub const PUBLISHED_TABLES: [PublishedTable; 5] =
    [host::TABLE, tables::hardware::TABLE, tables::load::TABLE, tables::systeminfo::TABLE, tables::processes::TABLE];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn the_sql_engine_knows_every_host_table() {
        let names: BTreeSet<_> = super::PUBLISHED_TABLES.iter().map(|table| table.name).collect();
        assert_eq!(names, unum_proto::schemas::HOST_TABLES.into());
    }
}
