//! The resource usage of this process, without its children.

use std::time::{Duration, Instant};

use super::{files, portable, proc};
use crate::process::ProcessFacts;

/// The unit of times in `/proc`. It is part of Linux's ABI on every architecture that Rust supports.
const TICKS_PER_SECOND: f64 = 100.0;

const OPEN_FILES: &str = "/proc/self/fd";

/// How long a listing of the open files is reused, for each file in it. An entry costs about 2 µs, so listing takes
/// 0.01% of a core however many connections the program has.
const LISTING_PAUSE_PER_FILE: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
pub(super) struct OwnProcess {
    /// The number of open files in the last listing, and when the next one is due.
    listed: Option<(u32, Instant)>,
}

impl OwnProcess {
    pub(super) fn read(&mut self, booted_at_us: Option<i64>) -> ProcessFacts {
        if !files::has_procfs() {
            return portable::own_process().unwrap_or_default();
        }
        let status = files::text("/proc/self/status").unwrap_or_default();
        let (cpu, started) = files::text("/proc/self/stat").as_deref().and_then(proc::parse_process_times).unzip();
        let seconds = |ticks: u64| ticks as f64 / TICKS_PER_SECOND;
        ProcessFacts {
            cpu_s: cpu.map(seconds),
            memory: proc::parse_resident_bytes(&status),
            open_files: self.open_files(),
            threads: proc::parse_threads(&status),
            started_at_us: booted_at_us.zip(started).map(|(boot, ticks)| boot + (seconds(ticks) * 1e6) as i64),
            ..ProcessFacts::default()
        }
    }

    fn open_files(&mut self) -> Option<u64> {
        // Since Linux 6.2, the directory's size is the number of its entries.
        match std::fs::metadata(OPEN_FILES).ok()?.len() {
            0 => self.list_open_files(Instant::now()).map(u64::from),
            count => Some(count),
        }
    }

    fn list_open_files(&mut self, now: Instant) -> Option<u32> {
        if self.listed.is_none_or(|(_, due)| now >= due) {
            // The listing itself has one file open.
            let count = u32::try_from(std::fs::read_dir(OPEN_FILES).ok()?.count()).ok()?.saturating_sub(1);
            self.listed = Some((count, now + LISTING_PAUSE_PER_FILE * count));
        }
        self.listed.map(|(count, _)| count)
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::fs::File;

    use super::*;

    #[test]
    fn listing_of_open_files_is_reused_until_its_pause_is_over() {
        // Other tests open and close a few files meanwhile.
        const FILES: u32 = 300;
        let (mut process, start) = (OwnProcess::default(), Instant::now());
        let before = process.list_open_files(start).unwrap();
        let _files: Vec<_> = (0..FILES).map(|_| File::open("/dev/null").unwrap()).collect();
        assert_eq!(process.list_open_files(start), Some(before));
        assert!(process.list_open_files(start + LISTING_PAUSE_PER_FILE * before) >= Some(FILES));
    }
}
