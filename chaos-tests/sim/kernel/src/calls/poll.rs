//! epoll, the eventfd that interrupts it, and the calls that apply to any descriptor.

use std::ffi::{c_int, c_uint, c_ulong, c_void};
use std::time::Duration;

use libc::epoll_event;

use super::{Failure, Outcome};
use crate::caller::{Caller, Woken};
use crate::descriptors::{Fd, Object};
use crate::scheduler::Event;

pub(super) fn open(caller: &Caller, object: impl FnOnce(Fd) -> Object) -> Fd {
    let mut kernel = caller.kernel();
    let process = kernel.current_process();
    kernel.descriptors.open(process, object)
}

pub(super) fn object(caller: &Caller, fd: Fd) -> Outcome<Object> {
    caller.kernel().descriptors.object(fd).ok_or(Failure::NotSimulated)
}

pub(super) fn epoll_create1(caller: &Caller, _flags: c_int) -> Outcome<Fd> {
    Ok(open(caller, Object::Epoll))
}

/// Every registration is for all events, and edge-triggered.
pub(super) unsafe fn epoll_ctl(
    caller: &Caller,
    epoll: Fd,
    operation: c_int,
    fd: Fd,
    event: *mut epoll_event,
) -> Outcome<c_int> {
    let Object::Epoll(epoll) = object(caller, epoll)? else { return Err(Failure::NotSimulated) };
    // A real descriptor, such as tokio's pipe for signals, never becomes ready.
    let Ok(object) = object(caller, fd) else { return Ok(0) };

    let mut kernel = caller.kernel();
    if operation == libc::EPOLL_CTL_DEL {
        kernel.descriptors.deregister((object, epoll, fd));
    } else {
        // SAFETY: The other operations have an event.
        kernel.descriptors.register((object, epoll, fd), unsafe { (*event).u64 });
        kernel.notify(object);
    }
    Ok(0)
}

pub(super) unsafe fn epoll_wait(
    caller: &Caller,
    epoll: Fd,
    events: *mut epoll_event,
    capacity: c_int,
    timeout_ms: c_int,
) -> Outcome<c_int> {
    let Object::Epoll(epoll) = object(caller, epoll)? else { return Err(Failure::NotSimulated) };
    let now = caller.kernel().scheduler.now();
    let deadline = u64::try_from(timeout_ms).ok().map(|timeout_ms| now + Duration::from_millis(timeout_ms));
    // A busy runtime only polls. It must not keep the others from running.
    if timeout_ms == 0 {
        caller.yield_now();
    }

    loop {
        let mut count = 0;
        while count < capacity
            && let Some(event) = next_event(caller, epoll)
        {
            // SAFETY: The caller's array has room for `capacity` events.
            unsafe { events.add(count as usize).write(event) };
            count += 1;
        }
        if count > 0 || timeout_ms == 0 || caller.wait(Event::Epoll(epoll), deadline) == Woken::ByDeadline {
            return Ok(count);
        }
    }
}

fn next_event(caller: &Caller, epoll: Fd) -> Option<epoll_event> {
    let mut kernel = caller.kernel();
    loop {
        let (object, token) = kernel.descriptors.pop_ready(epoll)?;
        let events = match object {
            Object::Socket(socket) => kernel.network.readiness(socket),
            Object::EventFd(_) | Object::Epoll(_) => libc::EPOLLIN,
        };
        if events != 0 {
            return Some(epoll_event { events: events.cast_unsigned(), u64: token });
        }
    }
}

pub(super) fn eventfd(caller: &Caller, _count: c_uint, _flags: c_int) -> Outcome<Fd> {
    Ok(open(caller, Object::EventFd))
}

/// An eventfd needs no counter, because mio never reads it.
pub(super) fn write(caller: &Caller, fd: Fd, _bytes: *const c_void, length: usize) -> Outcome<isize> {
    let object @ Object::EventFd(_) = object(caller, fd)? else { return Err(Failure::NotSimulated) };
    caller.kernel().notify(object);
    Ok(length.cast_signed())
}

pub(super) fn fcntl(caller: &Caller, fd: Fd, command: c_int, _argument: usize) -> Outcome<c_int> {
    let object = object(caller, fd)?;
    match command {
        libc::F_DUPFD_CLOEXEC => Ok(open(caller, |_| object)),
        libc::F_GETFD => Ok(libc::FD_CLOEXEC),
        libc::F_GETFL => Ok(libc::O_RDWR | libc::O_NONBLOCK),
        libc::F_SETFD | libc::F_SETFL => Ok(0),
        other => panic!("the fcntl command {other} is not simulated"),
    }
}

pub(super) fn ioctl(caller: &Caller, fd: Fd, request: c_ulong, _argument: usize) -> Outcome<c_int> {
    object(caller, fd)?;
    assert_eq!(request, libc::FIONBIO, "no other ioctl request is simulated");
    Ok(0)
}

pub(super) fn close(caller: &Caller, fd: Fd) -> Outcome<c_int> {
    caller.kernel().files.remove(&fd);
    object(caller, fd)?;
    caller.kernel().close(fd);
    Ok(0)
}
