//! Clocks and sleeping.

use std::ffi::c_int;
use std::time::Duration;

use libc::{clockid_t, timespec};

use super::Outcome;
use crate::caller::Caller;
use crate::scheduler::Event;

/// The clocks at the start of a simulation. The wall clock starts at 2027-01-01T00:00:00Z.
const MONOTONIC_START: Duration = Duration::from_secs(86_400);
const WALL_START: Duration = Duration::from_secs(1_798_761_600);

fn duration_of(time: &timespec) -> Duration {
    Duration::new(time.tv_sec.cast_unsigned(), time.tv_nsec as u32)
}

/// The simulated time that lies `duration` ahead.
pub(super) fn deadline_after(caller: &Caller, duration: &timespec) -> Duration {
    caller.kernel().scheduler.now().saturating_add(duration_of(duration))
}

/// The simulated time at which the monotonic clock shows `time`.
pub(super) fn deadline_at(time: &timespec) -> Duration {
    duration_of(time).saturating_sub(MONOTONIC_START)
}

pub(super) unsafe fn clock_gettime(caller: &Caller, clock: clockid_t, time: *mut timespec) -> Outcome<c_int> {
    let mut kernel = caller.kernel();
    let now = kernel.scheduler.now();

    let reading = match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => {
            let host = kernel.current_host();
            let error_ns = kernel.clock_errors_ns.get(&host).copied().unwrap_or(0);
            Duration::from_nanos_u128((WALL_START + now).as_nanos().saturating_add_signed(error_ns.into()))
        }
        libc::CLOCK_THREAD_CPUTIME_ID | libc::CLOCK_PROCESS_CPUTIME_ID => Duration::ZERO,
        _ => MONOTONIC_START + now + kernel.monotonic_lead,
    };
    let reading = timespec { tv_sec: reading.as_secs().cast_signed(), tv_nsec: reading.subsec_nanos().into() };
    // SAFETY: The caller passes a place for the result.
    unsafe { time.write(reading) };
    Ok(0)
}

pub(super) unsafe fn nanosleep(caller: &Caller, duration: *const timespec, rest: *mut timespec) -> Outcome<c_int> {
    // SAFETY: The contracts are equal.
    unsafe { clock_nanosleep(caller, libc::CLOCK_MONOTONIC, 0, duration, rest) }
}

pub(super) unsafe fn clock_nanosleep(
    caller: &Caller,
    clock: clockid_t,
    flags: c_int,
    time: *const timespec,
    _rest: *mut timespec,
) -> Outcome<c_int> {
    assert_eq!(clock, libc::CLOCK_MONOTONIC, "sleeping on another clock is not simulated");
    // SAFETY: The caller passes a valid time.
    let time = unsafe { &*time };
    let deadline = if flags & libc::TIMER_ABSTIME == 0 { deadline_after(caller, time) } else { deadline_at(time) };
    caller.wait(Event::Nothing, Some(deadline));
    Ok(0)
}
