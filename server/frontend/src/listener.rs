//! Listening sockets. Every port of a replica is bound here.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::fd::AsFd;

use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::Handle;
use unum_proto::pki::tls::Certificates;

use super::connections::{Bounds, Connections, MemberAddresses, SharedSlots};
use super::local_users::LocalUsers;

/// The listen backlog, capped by `net.core.somaxconn`. On overflow a client can consider itself connected, and a MySQL
/// client would then wait forever for the server's greeting.
const WAITING_MAX: u32 = 4096;

fn listen(addr: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if addr.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // A previous process's connections may still be in `TIME_WAIT`.
    socket.set_reuseaddr(true)?;
    socket.bind(addr)?;
    socket.listen(WAITING_MAX)
}

/// Rejects listen flags that specify the same port. The bind error would wrongly suggest that another process uses the
/// port.
pub fn check_distinct(flags: &[(&str, SocketAddr)]) -> std::io::Result<()> {
    let covers = |a: &SocketAddr, b: &SocketAddr| a == b || (a.ip().is_unspecified() && a.is_ipv4() == b.is_ipv4());
    let overlap =
        |a: &SocketAddr, b: &SocketAddr| a.port() != 0 && a.port() == b.port() && (covers(a, b) || covers(b, a));
    for (index, (flag, addr)) in flags.iter().enumerate() {
        if let Some((earlier, _)) = flags[..index].iter().find(|(_, other)| overlap(addr, other)) {
            let message = format!(
                "{earlier} and {flag} both use port {}; give each its own port (by default, --peer-listen and \
                 --mysql-listen use the --listen port plus 2 and 6)",
                addr.port()
            );
            return Err(std::io::Error::new(ErrorKind::AddrInUse, message));
        }
    }
    Ok(())
}

/// A bound socket.
#[derive(Debug)]
pub struct Listener {
    socket: TcpListener,
    addr: SocketAddr,
    /// Enables mutual TLS if set.
    certificates: Option<Certificates>,
    local_users: LocalUsers,
    slots: SharedSlots,
}

impl Listener {
    /// Binds the address of a flag; port 0 picks one.
    ///
    /// # Errors
    /// If the address cannot be bound. The message gives the remedy.
    pub fn bind(flag: &str, addr: SocketAddr) -> anyhow::Result<Self> {
        let socket = listen(addr).map_err(|error| {
            let remedy = match error.kind() {
                ErrorKind::AddrInUse => format!("stop the process that is using it, or choose another {flag}"),
                ErrorKind::AddrNotAvailable => {
                    format!("set {flag} to an IP address of this host, or pass this host's own --config file")
                }
                ErrorKind::PermissionDenied if addr.port() < 1024 => format!("give {flag} a port above 1023"),
                _ => format!("choose another {flag}"),
            };
            std::io::Error::new(error.kind(), format!("cannot listen on {addr}: {error}; {remedy}"))
        })?;
        let addr = socket.local_addr()?;
        Ok(Self { socket, addr, certificates: None, local_users: LocalUsers::Admitted, slots: SharedSlots::default() })
    }

    /// Enables mutual TLS if certificates are given, and sets the local users that are served.
    #[must_use]
    pub fn secured(self, certificates: Option<Certificates>, local_users: LocalUsers) -> Self {
        Self { certificates, local_users, ..self }
    }

    /// Duplicates the socket. Both handles share one backlog, so no connection is lost when another server takes over.
    ///
    /// # Errors
    /// If the process has run out of file descriptors.
    pub fn again(&self) -> std::io::Result<Self> {
        let socket = std::net::TcpListener::from(self.socket.as_fd().try_clone_to_owned()?);
        Ok(Self {
            socket: TcpListener::from_std(socket)?,
            addr: self.addr,
            certificates: self.certificates.clone(),
            local_users: self.local_users,
            slots: SharedSlots::default(),
        })
    }

    /// Lets another runtime wait for connections. Otherwise they would be noticed only when this one polls its sockets.
    pub fn moved_to(self, runtime: &Handle) -> std::io::Result<Self> {
        let socket = self.socket.into_std()?;
        let _entered = runtime.enter();
        Ok(Self { socket: TcpListener::from_std(socket)?, ..self })
    }

    /// The bound local address.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// The server's TLS certificates.
    pub(super) fn certificates(&self) -> Option<Certificates> {
        self.certificates.clone()
    }

    pub(super) fn local_users(&self) -> LocalUsers {
        self.local_users
    }

    /// The slots that this listener has once it accepts connections.
    pub fn slots(&self) -> SharedSlots {
        self.slots.clone()
    }

    /// Starts accepting connections within `bounds`.
    pub(super) fn connections(self, bounds: Bounds, members: MemberAddresses) -> Connections {
        let connections = Connections::new(self.socket, bounds, members);
        connections.share_slots(&self.slots);
        connections
    }
}
