//! The memory limit of this process.

use std::sync::OnceLock;

/// What is assumed where the system does not tell.
const UNKNOWN: u64 = 4 * 1024 * 1024 * 1024;

/// The memory of the machine, or less where a control group allows less; as it was when this was asked first.
pub fn limit_bytes() -> u64 {
    static LIMIT: OnceLock<u64> = OnceLock::new();
    *LIMIT.get_or_init(|| crate::collect::memory_limit().unwrap_or(UNKNOWN))
}
