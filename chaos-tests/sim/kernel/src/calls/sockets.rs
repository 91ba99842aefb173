//! The socket calls, in terms of `network`.

use std::ffi::{c_int, c_void};
use std::hash::Hash;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::slice;

use libc::{in_addr, iovec, sockaddr, sockaddr_in, socklen_t};
use rustix::io::Errno;

use super::poll::{object, open};
use super::{Failure, Outcome};
use crate::caller::Caller;
use crate::descriptors::{Fd, Object};
use crate::network::SocketId;

fn socket_of(caller: &Caller, fd: Fd) -> Outcome<SocketId> {
    match object(caller, fd)? {
        Object::Socket(socket) => Ok(socket),
        _ => Err(Failure::NotSimulated),
    }
}

unsafe fn read_address(address: *const sockaddr, length: socklen_t) -> Outcome<SocketAddrV4> {
    if length as usize != size_of::<sockaddr_in>() {
        return Err(Errno::AFNOSUPPORT.into());
    }
    // SAFETY: The caller's address has this size.
    let address = unsafe { address.cast::<sockaddr_in>().read_unaligned() };
    Ok(SocketAddrV4::new(Ipv4Addr::from(u32::from_be(address.sin_addr.s_addr)), u16::from_be(address.sin_port)))
}

/// Writes a result to a caller's buffer, and its size to `length`.
unsafe fn write_result<T, Buffer>(result: T, buffer: *mut Buffer, length: *mut socklen_t) {
    // SAFETY: The caller's buffer has `*length` bytes.
    unsafe {
        assert!(*length as usize >= size_of::<T>(), "truncated results are not simulated");
        buffer.cast::<T>().write_unaligned(result);
        length.write(size_of::<T>() as socklen_t);
    }
}

fn c_address(address: SocketAddrV4) -> sockaddr_in {
    sockaddr_in {
        sin_family: libc::AF_INET as libc::sa_family_t,
        sin_port: address.port().to_be(),
        sin_addr: in_addr { s_addr: address.ip().to_bits().to_be() },
        sin_zero: [0; 8],
    }
}

/// Refuses all other kinds of sockets, so that nothing reaches a real network.
pub(super) fn socket(caller: &Caller, domain: c_int, kind: c_int, _protocol: c_int) -> Outcome<Fd> {
    if domain != libc::AF_INET || kind & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) != libc::SOCK_STREAM {
        return Err(Errno::AFNOSUPPORT.into());
    }
    let host = caller.kernel().current_host();
    let socket = caller.kernel().network.open(host);
    Ok(open(caller, |_| Object::Socket(socket)))
}

pub(super) unsafe fn bind(caller: &Caller, fd: Fd, address: *const sockaddr, length: socklen_t) -> Outcome<c_int> {
    let socket = socket_of(caller, fd)?;
    // SAFETY: The caller passes a valid address.
    let address = unsafe { read_address(address, length) }?;
    caller.kernel().network.bind(socket, address)?;
    Ok(0)
}

pub(super) fn listen(caller: &Caller, fd: Fd, _backlog: c_int) -> Outcome<c_int> {
    let socket = socket_of(caller, fd)?;
    caller.kernel().network.listen(socket)?;
    Ok(0)
}

pub(super) unsafe fn accept4(
    caller: &Caller,
    fd: Fd,
    address: *mut sockaddr,
    length: *mut socklen_t,
    _flags: c_int,
) -> Outcome<Fd> {
    let listener = socket_of(caller, fd)?;
    let socket = caller.kernel().network.accept(listener)?;
    if !address.is_null() {
        // SAFETY: The caller passes a valid buffer.
        unsafe { write_result(c_address(caller.kernel().network.peer_address(socket)), address, length) };
    }
    Ok(open(caller, |_| Object::Socket(socket)))
}

pub(super) unsafe fn connect(caller: &Caller, fd: Fd, address: *const sockaddr, length: socklen_t) -> Outcome<c_int> {
    let socket = socket_of(caller, fd)?;
    // SAFETY: The caller passes a valid address.
    let address = unsafe { read_address(address, length) }?;

    let mut kernel = caller.kernel();
    let now = kernel.scheduler.now();
    kernel.network.connect(socket, address, now);
    Err(Errno::INPROGRESS.into())
}

pub(super) unsafe fn getsockname(
    caller: &Caller,
    fd: Fd,
    address: *mut sockaddr,
    length: *mut socklen_t,
) -> Outcome<c_int> {
    let socket = socket_of(caller, fd)?;
    // SAFETY: The caller passes a valid buffer.
    unsafe { write_result(c_address(caller.kernel().network.local_address(socket)), address, length) };
    Ok(0)
}

pub(super) unsafe fn getpeername(
    caller: &Caller,
    fd: Fd,
    address: *mut sockaddr,
    length: *mut socklen_t,
) -> Outcome<c_int> {
    let socket = socket_of(caller, fd)?;
    if caller.kernel().network.error(socket).is_some() {
        return Err(Errno::NOTCONN.into());
    }
    // SAFETY: The caller passes a valid buffer.
    unsafe { write_result(c_address(caller.kernel().network.peer_address(socket)), address, length) };
    Ok(0)
}

pub(super) unsafe fn getsockopt(
    caller: &Caller,
    fd: Fd,
    level: c_int,
    name: c_int,
    value: *mut c_void,
    length: *mut socklen_t,
) -> Outcome<c_int> {
    let socket = socket_of(caller, fd)?;
    if (level, name) != (libc::SOL_SOCKET, libc::SO_ERROR) {
        return Err(Errno::NOPROTOOPT.into());
    }
    let error: c_int = caller.kernel().network.error(socket).map_or(0, Errno::raw_os_error);
    // SAFETY: The caller passes a valid buffer.
    unsafe { write_result(error, value, length) };
    Ok(0)
}

/// Options have no effect.
pub(super) fn setsockopt(
    caller: &Caller,
    fd: Fd,
    _level: c_int,
    _name: c_int,
    _value: *const c_void,
    _length: socklen_t,
) -> Outcome<c_int> {
    socket_of(caller, fd).map(|_| 0)
}

pub(super) unsafe fn recv(caller: &Caller, fd: Fd, buffer: *mut c_void, length: usize, flags: c_int) -> Outcome<isize> {
    let socket = socket_of(caller, fd)?;
    let bytes = caller.kernel().network.receive(socket, length, flags & libc::MSG_PEEK != 0)?;
    // SAFETY: The caller's buffer has room for `length` bytes, and no more were received.
    unsafe { buffer.cast::<u8>().copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
    Ok(bytes.len().cast_signed())
}

pub(super) unsafe fn send(
    caller: &Caller,
    fd: Fd,
    bytes: *const c_void,
    length: usize,
    _flags: c_int,
) -> Outcome<isize> {
    // SAFETY: The caller's buffer has `length` bytes.
    unsafe { writev(caller, fd, &iovec { iov_base: bytes.cast_mut(), iov_len: length }, 1) }
}

pub(super) unsafe fn writev(caller: &Caller, fd: Fd, slices: *const iovec, count: c_int) -> Outcome<isize> {
    let socket = socket_of(caller, fd)?;
    let mut bytes = Vec::new();
    // SAFETY: The caller passes `count` slices.
    for part in unsafe { slice::from_raw_parts(slices, count as usize) } {
        // SAFETY: Each slice is valid.
        bytes.extend_from_slice(unsafe { slice::from_raw_parts(part.iov_base.cast::<u8>(), part.iov_len) });
    }

    let mut kernel = caller.kernel();
    let (now, length) = (kernel.scheduler.now(), bytes.len());
    bytes.hash(&mut kernel.digest);
    kernel.network.send(socket, bytes, now)?;
    Ok(length.cast_signed())
}

pub(super) fn shutdown(caller: &Caller, fd: Fd, how: c_int) -> Outcome<c_int> {
    let socket = socket_of(caller, fd)?;
    if how != libc::SHUT_RD {
        let mut kernel = caller.kernel();
        let now = kernel.scheduler.now();
        kernel.network.shut_down(socket, now);
    }
    Ok(0)
}
