//! What would differ between runs or machines: randomness, identities and the files that describe the machine.
//!
//! All other files are real.

use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::slice;

use libc::DIR;
use rand::RngCore;
use rustix::io::Errno;

use super::{Failure, Outcome, real};
use crate::caller::Caller;
use crate::descriptors::Fd;

/// Above Linux's highest process ID, so that no signal can reach a real process.
const FIRST_PID: c_int = 5_000_000;

const HOST_NAME: &CStr = c"simulated";

/// These directories do not exist in a simulation.
const HIDDEN: [&[u8]; 3] = [b"/etc", b"/proc", b"/sys"];

pub(super) unsafe fn getrandom(caller: &Caller, buffer: *mut c_void, length: usize, _flags: c_uint) -> Outcome<isize> {
    if length > 0 {
        // SAFETY: The caller's buffer has `length` bytes, and is initialized before it becomes a slice.
        let buffer = unsafe {
            buffer.write_bytes(0, length);
            slice::from_raw_parts_mut(buffer.cast::<u8>(), length)
        };
        caller.kernel().random.fill_bytes(buffer);
    }
    Ok(length.cast_signed())
}

pub(super) fn getpid(caller: &Caller) -> Outcome<c_int> {
    Ok(FIRST_PID + caller.kernel().current_process().0 as c_int)
}

pub(super) unsafe fn gethostname(_: &Caller, buffer: *mut c_char, length: usize) -> Outcome<c_int> {
    let bytes = HOST_NAME.count_bytes() + 1;
    if length < bytes {
        return Err(Errno::NAMETOOLONG.into());
    }
    // SAFETY: The caller's buffer has `length` bytes.
    unsafe { buffer.copy_from_nonoverlapping(HOST_NAME.as_ptr(), bytes) };
    Ok(0)
}

pub(super) fn sysinfo(_: &Caller, _info: *mut libc::sysinfo) -> Outcome<c_int> {
    Err(Errno::NOSYS.into())
}

unsafe fn check_visible(path: *const c_char) -> Outcome<()> {
    if path.is_null() {
        return Ok(());
    }
    // SAFETY: The caller passes a C string.
    let path = unsafe { CStr::from_ptr(path) }.to_bytes();
    if HIDDEN.iter().any(|directory| path.starts_with(directory)) { Err(Errno::NOENT.into()) } else { Ok(()) }
}

pub(super) unsafe fn open64(caller: &Caller, path: *const c_char, flags: c_int, mode: c_uint) -> Outcome<Fd> {
    // SAFETY: The caller passes a C string.
    let fd = unsafe {
        check_visible(path)?;
        real::open64(path, flags, mode)
    };
    if fd >= 0 {
        let mut kernel = caller.kernel();
        let process = kernel.current_process();
        kernel.files.insert(fd, process);
    }
    Ok(fd)
}

pub(super) unsafe fn opendir(_: &Caller, path: *const c_char) -> Outcome<*mut DIR> {
    // SAFETY: The caller passes a C string.
    unsafe { check_visible(path) }?;
    Err(Failure::NotSimulated)
}

pub(super) unsafe fn statx(
    _: &Caller,
    _directory: Fd,
    path: *const c_char,
    _flags: c_int,
    _mask: c_uint,
    _status: *mut libc::statx,
) -> Outcome<c_int> {
    // SAFETY: The caller passes a C string or null.
    unsafe { check_visible(path) }?;
    Err(Failure::NotSimulated)
}

/// A real file loses nothing in a simulated crash, so syncing it would only take real time.
pub(super) fn fsync(_: &Caller, _fd: Fd) -> Outcome<c_int> {
    Ok(0)
}

pub(super) fn fdatasync(caller: &Caller, fd: Fd) -> Outcome<c_int> {
    fsync(caller, fd)
}
