//! Defines `sync_file_range` as `fdatasync` in every program that links this crate.
//!
//! sled 0.34 treats a write as durable once `sync_file_range` has returned, and records that in later segments. The
//! real call does not flush the drive's cache, so after a power loss such a record can describe data that never
//! arrived, and the store does not open. On other systems sled calls `fsync`.

#![cfg(target_os = "linux")]

use std::ffi::{c_int, c_uint};

use unum_common::fault_injection::{Bug, planted};

// SAFETY: This is the signature in POSIX. The call accesses no memory, and an invalid descriptor is an error.
unsafe extern "C" {
    safe fn fdatasync(fd: c_int) -> c_int;
}

/// Makes the whole file durable, which includes the range. Returns -1 and sets `errno` on failure.
// SAFETY: The signature is that of the C library's function, and this one does all that the callers expect of that.
#[unsafe(no_mangle)]
pub extern "C" fn sync_file_range(fd: c_int, _offset: i64, _bytes: i64, _flags: c_uint) -> c_int {
    if planted(Bug::AckBeforeSync) {
        return 0;
    }
    fdatasync(fd)
}
