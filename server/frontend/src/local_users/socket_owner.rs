//! Asks Linux who owns the other end of a local TCP connection. See sock_diag(7).

use std::io::{Error, ErrorKind, Read, Result};
use std::net::{IpAddr, SocketAddr};

use bytes::{Buf, BufMut};
use socket2::{Domain, Protocol, Socket, Type};

const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;

/// The sizes of `nlmsghdr`, and of that with `inet_diag_req_v2` or `inet_diag_msg`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: u32 = 72;
const REPLY_BYTES: usize = 88;

/// The user ID of the socket that is connected from `client` to `server`.
///
/// This is one lookup in a hash table, whereas `/proc/net/tcp` lists every socket of the host.
///
/// # Errors
/// `NotFound` if no process of this network namespace has that socket open.
pub(super) fn of(client: SocketAddr, server: SocketAddr) -> Result<u32> {
    let kernel = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, Some(Protocol::from(NETLINK_SOCK_DIAG)))?;
    // The kernel queues its reply before `send` returns.
    kernel.set_nonblocking(true)?;
    kernel.send(&request(client, server))?;
    let mut reply = [0; REPLY_BYTES];
    (&kernel).read(&mut reply).and_then(|bytes| owner_in(&reply[..bytes]))
}

fn request(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
    let addresses = [client, server].map(|end| end.ip().to_canonical());
    let mut request = Vec::new();
    request.put_u32_ne(REQUEST_BYTES);
    request.put_u16_ne(SOCK_DIAG_BY_FAMILY);
    request.put_u16_ne(NLM_F_REQUEST);
    // The sequence number and the sender.
    request.put_bytes(0, 8);
    request.put_slice(&[if addresses[0].is_ipv4() { AF_INET } else { AF_INET6 }, IPPROTO_TCP, 0, 0]);
    // Any state.
    request.put_u32_ne(u32::MAX);
    request.put_u16(client.port());
    request.put_u16(server.port());
    for address in addresses {
        match address {
            IpAddr::V4(address) => request.extend(address.octets().into_iter().chain([0; 12])),
            IpAddr::V6(address) => request.extend(address.octets()),
        }
    }
    // Any interface, and any cookie.
    request.put_u32_ne(0);
    request.put_u64_ne(u64::MAX);
    request
}

fn owner_in(reply: &[u8]) -> Result<u32> {
    let from = |offset: usize| reply.get(offset..).unwrap_or_default();
    if from(4).try_get_u16_ne()? != SOCK_DIAG_BY_FAMILY {
        return Err(Error::from_raw_os_error(from(HEADER_BYTES).try_get_i32_ne()?.saturating_neg()));
    }
    let state = from(HEADER_BYTES + 1).try_get_u8()?;
    let (uid, inode) = (from(REPLY_BYTES - 8).try_get_u32_ne()?, from(REPLY_BYTES - 4).try_get_u32_ne()?);
    // A closed socket has no inode, and appears to be root's. Without a match, the kernel returns the port's listener.
    if inode == 0 || state == TCP_LISTEN { Err(ErrorKind::NotFound.into()) } else { Ok(uid) }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_an_open_connection_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let connection = TcpStream::connect(server).unwrap();
        let (_accepted, client) = listener.accept().unwrap();
        assert_eq!(of(client, server).unwrap(), rustix::process::geteuid().as_raw());

        let mapped = |end: SocketAddr| format!("[::ffff:127.0.0.1]:{}", end.port()).parse().unwrap();
        assert_eq!(of(mapped(client), mapped(server)).unwrap(), rustix::process::geteuid().as_raw());
        assert_eq!(of(server, "127.0.0.1:1".parse().unwrap()).unwrap_err().kind(), ErrorKind::NotFound);

        drop(connection);
        assert_eq!(of(client, server).unwrap_err().kind(), ErrorKind::NotFound);
    }
}
