//! The memory limit and memory use of this process.

use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System};

/// The fallback when the memory size cannot be read.
const UNKNOWN: u64 = 4 * 1024 * 1024 * 1024;

/// The smaller of physical memory and the cgroup limit.
pub fn limit_bytes() -> u64 {
    crate::collect::memory_limit().unwrap_or(UNKNOWN)
}

/// Resident memory of this process on any platform, or `None` if it cannot be read.
pub fn resident_bytes() -> Option<u64> {
    let (pid, mut system) = (Pid::from_u32(std::process::id()), System::new().ok()?);
    let memory = ProcessRefreshKind::nothing().without_tasks().with_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, memory);
    Some(system.process(pid)?.memory())
}

#[cfg(test)]
mod tests {
    #[test]
    fn resident_memory_includes_touched_pages_only() {
        const MIB: usize = 1 << 20;
        let _touched = std::hint::black_box(vec![1u8; 64 * MIB]);
        let _untouched = std::hint::black_box(Vec::<u8>::with_capacity(512 * MIB));
        let resident = super::resident_bytes().unwrap() as usize;
        assert!((64 * MIB..512 * MIB).contains(&resident), "{resident}");
    }
}
