//! The fair-share limit, which keeps one consumer from exhausting a shared resource.

/// The most that one consumer may use: three quarters of `all`, rounded up.
pub const fn share(all: usize) -> usize {
    all - all / 4
}

/// Like `share`, for a number of bytes.
pub const fn share_of_bytes(all: u64) -> u64 {
    all - all / 4
}
