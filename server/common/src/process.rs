//! Resource usage and limits of this process, exported under the standard Prometheus process metric names.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Updates the process metrics, skipping those that `/proc` does not provide.
#[cfg(target_os = "linux")]
pub fn record() {
    use metrics::{counter, gauge};
    let Ok(process) = procfs::process::Process::myself() else { return };
    if let Ok(stat) = process.stat() {
        gauge!("process_resident_memory_bytes").set((stat.rss * procfs::page_size()) as f64);
        gauge!("process_threads").set(stat.num_threads as f64);
    }
    if let Ok(open) = process.fd_count() {
        gauge!("process_open_fds").set(open as f64);
        gauge!("process_max_fds").set(open_files_max() as f64);
    }
    if let Ok(io) = process.io() {
        // The kernel counts whole dirtied cache pages, so with large pages this far exceeds the size of small writes.
        counter!("unum_disk_written_bytes_total").absolute(io.write_bytes);
    }
}

/// Does nothing: process metrics are available only on Linux.
#[cfg(not(target_os = "linux"))]
pub fn record() {}

/// The CPU time of this process, in seconds. Only Linux reports it.
pub fn cpu_seconds() -> Option<f64> {
    #[cfg(target_os = "linux")]
    if let Ok(stat) = procfs::process::Process::myself().and_then(|process| process.stat()) {
        return Some((stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64);
    }
    None
}

/// The highest open file limit to request. It exceeds the number of connections that a replica can serve.
const FILES_MAX: u64 = 1 << 20;

/// The soft limit that macOS always accepts. It may reject a higher one even if the hard limit is infinite.
const MACOS_OPEN_MAX: u64 = 10_240;

/// Raises the soft open file limit toward the hard limit, and returns the result.
pub fn raise_open_files() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let most = limit.maximum.unwrap_or(FILES_MAX).min(FILES_MAX);
    let raised = Rlimit { current: Some(most.max(limit.current.unwrap_or(most))), maximum: limit.maximum };
    // On failure, the previous limit stays in effect.
    if setrlimit(Resource::Nofile, raised).is_err() && cfg!(target_os = "macos") && open_files_max() < MACOS_OPEN_MAX {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(MACOS_OPEN_MAX.min(most)), ..raised });
    }
    open_files_max()
}

/// The open file limit, which also covers sockets.
pub fn open_files_max() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(FILES_MAX).min(FILES_MAX)
}

/// The resident set size, or `None` without `/proc`.
pub fn resident_bytes() -> Option<u64> {
    let pages = std::fs::read_to_string("/proc/self/statm").ok()?;
    Some(pages.split(' ').nth(1)?.parse::<u64>().ok()? * page_bytes())
}

/// The number of minor page faults of the thread with this kernel id.
pub fn pages_taken_by(thread: i32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/self/task/{thread}/stat")).ok()?;
    // Count fields from the end of the thread name, which may contain spaces and parentheses.
    stat.rsplit_once(") ")?.1.split(' ').nth(7)?.parse().ok()
}

/// The memory page size.
#[cfg(target_os = "linux")]
pub fn page_bytes() -> u64 {
    procfs::page_size()
}

/// The most common memory page size.
#[cfg(not(target_os = "linux"))]
pub fn page_bytes() -> u64 {
    4096
}
