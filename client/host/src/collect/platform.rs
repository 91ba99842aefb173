//! Host information whose source depends on the platform: `/proc` on Linux, and `portable` or nothing elsewhere.

use std::path::Path;

use super::mounts::{self, Mount, Space};
use super::proc::{self, NetDevice};
use super::{files, portable};

/// Measures the share of CPU time spent in iowait between calls.
#[derive(Debug)]
pub(super) struct IoWait {
    before: Option<Times>,
}

#[derive(Debug, Clone, Copy)]
struct Times {
    iowait: u64,
    total: u64,
    cores: usize,
}

impl IoWait {
    pub(super) fn new() -> Self {
        Self { before: times() }
    }

    /// The percentage of CPU time spent in iowait since the last call. `None` if it cannot be read or no time has
    /// passed.
    pub(super) fn percent(&mut self) -> Option<f64> {
        let now = times();
        let before = std::mem::replace(&mut self.before, now)?;
        let now = now?;
        let total = now.total.checked_sub(before.total).filter(|total| *total > 0)?;
        // The kernel's iowait counter can decrease.
        let iowait = now.iowait.saturating_sub(before.iowait);
        Some(100.0 * iowait as f64 / total as f64)
    }

    /// The number of online cores at the last call.
    pub(super) fn cores(&self) -> Option<usize> {
        self.before.map(|times| times.cores)
    }

    /// Whether CPU times were readable at the last call. If not, sysinfo returns 0.
    pub(super) fn has_cpu_times(&self) -> bool {
        !files::has_procfs() || self.before.is_some()
    }
}

fn times() -> Option<Times> {
    let stat = files::text("/proc/stat")?;
    let [user, nice, system, idle, iowait, irq, softirq, steal, ..] = proc::parse_stat(&stat)?.0;
    let cores = stat.lines().skip(1).take_while(|line| line.starts_with("cpu")).count();
    Some(Times { iowait, total: user + nice + system + idle + iowait + irq + softirq + steal, cores })
}

/// Processes on the host, as far as `/proc` shows them.
#[cfg(feature = "full")]
pub(super) fn processes() -> Option<u64> {
    let is_process = |entry: &std::fs::DirEntry| entry.file_name().to_string_lossy().parse::<u32>().is_ok();
    if !files::has_procfs() {
        return None;
    }
    Some(std::fs::read_dir("/proc").ok()?.flatten().filter(is_process).count() as u64)
}

/// Whether the load average is readable. sysinfo returns 0 for an empty file.
pub(super) fn has_load_average() -> bool {
    !files::has_procfs() || files::trimmed("/proc/loadavg").is_some()
}

/// The mounts with storage capacity that are visible to this process.
#[cfg(feature = "full")]
pub(super) fn mounts() -> Vec<Mount> {
    if !files::has_procfs() {
        return portable::mounts();
    }
    mounts::parse(&files::bytes("/proc/self/mountinfo").unwrap_or_default())
}

/// The local disks that a hung mount cannot block. Empty without `/proc`, because listing mounts can block there.
pub(super) fn safe_disks() -> Vec<Mount> {
    mounts::parse_safe_disks(&files::bytes("/proc/self/mountinfo").unwrap_or_default())
}

/// The counters of every network interface.
pub(super) fn net_devices() -> Vec<NetDevice> {
    if !files::has_procfs() {
        return portable::net_devices();
    }
    proc::parse_net_dev(&files::text("/proc/net/dev").unwrap_or_default())
}

/// The usage of the mount at `path`. `None` if it has no capacity, or is not on `device`. Blocks while the mount hangs.
#[cfg(unix)]
pub(super) fn measure_space(path: &Path, device: Option<(u32, u32)>) -> std::io::Result<Option<Space>> {
    let found = rustix::fs::stat(path)?.st_dev;
    if device.is_some_and(|device| device != (rustix::fs::major(found), rustix::fs::minor(found))) {
        return Ok(None);
    }
    let stat = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    let used = bytes(stat.f_blocks.saturating_sub(stat.f_bfree));
    Ok((stat.f_blocks > 0).then(|| Space { total: bytes(stat.f_blocks), used, available: bytes(stat.f_bavail) }))
}

#[cfg(not(unix))]
pub(super) fn measure_space(_path: &Path, _device: Option<(u32, u32)>) -> std::io::Result<Option<Space>> {
    Ok(None)
}
