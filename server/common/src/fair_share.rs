//! The fair-share limit, which keeps one consumer from exhausting a shared resource.

/// Three quarters of so many.
pub const fn share(all: usize) -> usize {
    all - all / 4
}

/// The same of bytes.
pub const fn share_of_bytes(all: u64) -> u64 {
    all - all / 4
}
