//! Port allocation for processes that may be restarted.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::bail;

/// Below the range that the kernel gives to outgoing connections: nobody takes one between two starts.
const FIRST: u16 = 20_000;
const COUNT: u16 = 12_000;

static NEXT: AtomicU16 = AtomicU16::new(0);

/// A port on which nobody listens, and that this process has not given out before.
pub fn free() -> anyhow::Result<u16> {
    free_in_a_row(1)
}

/// The first of so many ports in a row that are like it.
pub fn free_in_a_row(count: u16) -> anyhow::Result<u16> {
    // Test processes that run beside each other begin at different places.
    let begin = (std::process::id() as u16).wrapping_mul(97) % COUNT;
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    for _ in 0..COUNT {
        // All of them at once: another thread takes the next ones.
        let offset = (begin + NEXT.fetch_add(count, Ordering::Relaxed) % COUNT) % COUNT;
        let row = FIRST + offset..FIRST + offset + count;
        if row.end <= FIRST + COUNT && row.clone().all(is_free) {
            return Ok(row.start);
        }
    }
    bail!("no {count} free ports in a row in {FIRST}..{}", FIRST + COUNT)
}
