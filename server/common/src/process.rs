//! Resource usage and limits of this process, exported under the standard Prometheus process metric names.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Sets the gauges and counters of the process. Where the platform does not tell, it sets none.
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
        // As the kernel counts what goes to disks: blocks of its cache that were touched, many times a small write's own
        // bytes where those blocks are large.
        counter!("unum_disk_written_bytes_total").absolute(io.write_bytes);
    }
}

/// Sets nothing: only Linux tells.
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

/// The most files that a process is to have open: more than connections that it could serve.
const FILES_MAX: u64 = 1 << 20;

/// The soft limit that macOS always accepts. It may reject a higher one even if the hard limit is infinite.
const MACOS_OPEN_MAX: u64 = 10_240;

/// Lets the process have as many files open as the system allows; says how many that are.
pub fn raise_open_files() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let most = limit.maximum.unwrap_or(FILES_MAX).min(FILES_MAX);
    let raised = Rlimit { current: Some(most.max(limit.current.unwrap_or(most))), maximum: limit.maximum };
    // Where that is refused, the limit is what it was.
    if setrlimit(Resource::Nofile, raised).is_err() && cfg!(target_os = "macos") && open_files_max() < MACOS_OPEN_MAX {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(MACOS_OPEN_MAX.min(most)), ..raised });
    }
    open_files_max()
}

/// Files that the process may have open, connections included.
pub fn open_files_max() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(FILES_MAX).min(FILES_MAX)
}

/// What the process has in memory; none where the platform does not tell.
pub fn resident_bytes() -> Option<u64> {
    let pages = std::fs::read_to_string("/proc/self/statm").ok()?;
    Some(pages.split(' ').nth(1)?.parse::<u64>().ok()? * page_bytes())
}

/// Pages that a thread of this process has taken so far, by its number at the system.
pub fn pages_taken_by(thread: i32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/self/task/{thread}/stat")).ok()?;
    // Behind the name, which may have anything in it.
    stat.rsplit_once(") ")?.1.split(' ').nth(7)?.parse().ok()
}

/// Bytes of a page.
#[cfg(target_os = "linux")]
pub fn page_bytes() -> u64 {
    procfs::page_size()
}

/// Bytes of a page, as most have them.
#[cfg(not(target_os = "linux"))]
pub fn page_bytes() -> u64 {
    4096
}
