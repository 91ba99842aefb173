//! The inputs of `node_info` that are slow to read or can block.

use sysinfo::System;

use super::mounts::Space;
use super::network::DeviceClasses;

/// Collectors keep these between rows, and update `disk` and `processes`. Unavailable ones are `None`.
#[derive(Debug)]
pub(super) struct HostFacts {
    pub(super) physical_cores: Option<u64>,
    pub(super) os: Option<String>,
    pub(super) kernel: Option<String>,
    pub(super) booted_at_us: Option<i64>,
    pub(super) device_classes: DeviceClasses,
    /// The space of all local disks.
    pub(super) disk: Option<Space>,
    pub(super) processes: Option<u64>,
}

impl HostFacts {
    /// Reads the values that describe the machine, and leaves `disk` and `processes` to the caller.
    pub(super) fn read() -> Self {
        // sysinfo returns 0 for values that it cannot read.
        let known = |number: &u64| *number > 0;
        Self {
            physical_cores: System::physical_core_count().ok().map(|cores| cores as u64).filter(known),
            os: System::long_os_version().ok(),
            kernel: System::kernel_version().ok(),
            booted_at_us: System::boot_time().ok().filter(known).map(|seconds| seconds as i64 * 1_000_000),
            device_classes: DeviceClasses::default(),
            disk: None,
            processes: None,
        }
    }
}
