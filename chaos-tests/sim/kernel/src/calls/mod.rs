//! The C library functions that this crate replaces.
//!
//! The linker prefers a program's own definition of a symbol, so std, tokio and mio call these. A handler is `unsafe` if
//! it uses a pointer, and then has the safety contract of its C function.
//!
//! Code that makes system calls directly, as rustix does, is not simulated.

mod machine;
mod poll;
mod sockets;
mod threads;
mod time;

use std::ffi::{CStr, c_char, c_int, c_long, c_uint, c_ulong, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

use libc::{DIR, clockid_t, epoll_event, iovec, pthread_attr_t, pthread_t, sockaddr, socklen_t, timespec};
use rustix::io::Errno;

use self::threads::Start;
use crate::caller::Caller;

/// Why a handler returns no value.
enum Failure {
    /// The real function is responsible, as for a real file.
    NotSimulated,
    Error(Errno),
}

impl From<Errno> for Failure {
    fn from(error: Errno) -> Self {
        Self::Error(error)
    }
}

type Outcome<T> = Result<T, Failure>;

/// The type of a C function's result.
trait Returned {
    /// The value that means "see `errno`".
    const FAILED: Self;
}

impl Returned for i32 {
    const FAILED: Self = -1;
}

impl Returned for i64 {
    const FAILED: Self = -1;
}

impl Returned for isize {
    const FAILED: Self = -1;
}

impl<T> Returned for *mut T {
    const FAILED: Self = std::ptr::null_mut();
}

fn failed<T: Returned>(error: Errno) -> T {
    // SAFETY: This is the calling thread's own variable.
    unsafe { *libc::__errno_location() = error.raw_os_error() };
    T::FAILED
}

/// The address of the C library's function. A `OnceLock` could itself make one of these calls.
fn look_up(name: &str, cache: &AtomicPtr<c_void>) -> *mut c_void {
    if cache.load(Ordering::Relaxed).is_null() {
        let name = CStr::from_bytes_with_nul(name.as_bytes()).expect("a C string");
        // SAFETY: The name is a C string.
        let address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
        assert!(!address.is_null(), "the C library lacks {name:?}");
        cache.store(address, Ordering::Relaxed);
    }
    cache.load(Ordering::Relaxed)
}

/// Defines each function, which calls the handler of its name in `$module`, and `real::NAME`, which calls the original.
macro_rules! intercept {
    ($($module:ident { $(fn $name:ident($($argument:ident: $type:ty),*) -> $output:ty;)* })*) => {
        $($(
            #[unsafe(no_mangle)]
            unsafe extern "C" fn $name($($argument: $type),*) -> $output {
                #[allow(unused_unsafe, reason = "some handlers are safe")]
                // SAFETY: The caller upholds the function's contract.
                let outcome = Caller::enter().map(|caller| unsafe { $module::$name(&caller, $($argument),*) });
                match outcome {
                    Some(Ok(output)) => output,
                    Some(Err(Failure::Error(error))) => failed(error),
                    // SAFETY: As above.
                    None | Some(Err(Failure::NotSimulated)) => unsafe { real::$name($($argument),*) },
                }
            }
        )*)*

        mod real {
            use super::*;

            $($(
                pub(super) unsafe fn $name($($argument: $type),*) -> $output {
                    static ADDRESS: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
                    type Function = unsafe extern "C" fn($($type),*) -> $output;
                    let address = look_up(concat!(stringify!($name), "\0"), &ADDRESS);
                    // SAFETY: The signature is the C library's, and the caller upholds the function's contract.
                    unsafe { std::mem::transmute::<*mut c_void, Function>(address)($($argument),*) }
                }
            )*)*
        }
    };
}

// `syscall`, `fcntl`, `ioctl` and `open64` are variadic. Linux passes such integer arguments like fixed ones.
intercept! {
    time {
        fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int;
        fn nanosleep(duration: *const timespec, rest: *mut timespec) -> c_int;
        fn clock_nanosleep(clock: clockid_t, flags: c_int, time: *const timespec, rest: *mut timespec) -> c_int;
    }
    threads {
        fn pthread_create(thread: *mut pthread_t, options: *const pthread_attr_t, start: Start, argument: *mut c_void) -> c_int;
        fn pthread_join(thread: pthread_t, output: *mut *mut c_void) -> c_int;
        fn sched_yield() -> c_int;
        fn syscall(number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_long;
    }
    poll {
        fn epoll_create1(flags: c_int) -> c_int;
        fn epoll_ctl(epoll: c_int, operation: c_int, fd: c_int, event: *mut epoll_event) -> c_int;
        fn epoll_wait(epoll: c_int, events: *mut epoll_event, capacity: c_int, timeout_ms: c_int) -> c_int;
        fn eventfd(count: c_uint, flags: c_int) -> c_int;
        fn write(fd: c_int, bytes: *const c_void, length: usize) -> isize;
        fn fcntl(fd: c_int, command: c_int, argument: usize) -> c_int;
        fn ioctl(fd: c_int, request: c_ulong, argument: usize) -> c_int;
        fn close(fd: c_int) -> c_int;
    }
    sockets {
        fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int;
        fn bind(fd: c_int, address: *const sockaddr, length: socklen_t) -> c_int;
        fn listen(fd: c_int, backlog: c_int) -> c_int;
        fn accept4(fd: c_int, address: *mut sockaddr, length: *mut socklen_t, flags: c_int) -> c_int;
        fn connect(fd: c_int, address: *const sockaddr, length: socklen_t) -> c_int;
        fn getsockname(fd: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int;
        fn getpeername(fd: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int;
        fn getsockopt(fd: c_int, level: c_int, name: c_int, value: *mut c_void, length: *mut socklen_t) -> c_int;
        fn setsockopt(fd: c_int, level: c_int, name: c_int, value: *const c_void, length: socklen_t) -> c_int;
        fn recv(fd: c_int, buffer: *mut c_void, length: usize, flags: c_int) -> isize;
        fn send(fd: c_int, bytes: *const c_void, length: usize, flags: c_int) -> isize;
        fn writev(fd: c_int, slices: *const iovec, count: c_int) -> isize;
        fn shutdown(fd: c_int, how: c_int) -> c_int;
    }
    machine {
        fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize;
        fn getpid() -> c_int;
        fn gethostname(buffer: *mut c_char, length: usize) -> c_int;
        fn sysinfo(info: *mut libc::sysinfo) -> c_int;
        fn open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int;
        fn opendir(path: *const c_char) -> *mut DIR;
        fn statx(directory: c_int, path: *const c_char, flags: c_int, mask: c_uint, status: *mut libc::statx) -> c_int;
        fn fsync(fd: c_int) -> c_int;
        fn fdatasync(fd: c_int) -> c_int;
    }
}
