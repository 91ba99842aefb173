//! Bounds the cost of reading `/proc` for many processes, which is up to 50 µs for each file.

use std::time::Duration;

/// The number of processes that are scanned without a pause.
const UNPACED_MAX: u64 = 100;

/// Keeps a scan to about 0.25% of a core.
const PAUSE_PER_PROCESS_MS: u64 = 20;

const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The minimum time between two scans of this many processes or threads.
pub(crate) fn scan_pause(processes: u64) -> Duration {
    Duration::from_millis(processes.saturating_sub(UNPACED_MAX).saturating_mul(PAUSE_PER_PROCESS_MS)).min(PAUSE_MAX)
}
