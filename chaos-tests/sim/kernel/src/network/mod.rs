//! Non-blocking TCP sockets over IPv4. Their buffers have no limit, so a write never blocks.

mod wire;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddrV4;
use std::ops::Range;
use std::time::Duration;

use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP, c_int};
use rand::rngs::SmallRng;
use rustix::io::Errno;

pub use self::wire::Link;
use self::wire::{Packet, Route, Wire};
use crate::host::Host;

pub(crate) type SocketId = u64;

const EPHEMERAL_PORTS: Range<u16> = 32_768..61_000;

#[derive(Debug)]
enum State {
    New,
    /// With the connections that are not yet accepted.
    Listening(VecDeque<SocketId>),
    Connecting,
    Connected,
    Failed(Errno),
}

#[derive(Debug)]
struct Socket {
    state: State,
    /// From this socket to its peer. A port is 0 while it is unknown.
    route: Route,
    received: VecDeque<u8>,
    has_sent_close: bool,
    has_received_close: bool,
}

#[derive(Debug)]
pub(crate) struct Network {
    wire: Wire,
    sockets: BTreeMap<SocketId, Socket>,
    listeners: BTreeMap<SocketAddrV4, SocketId>,
    /// The connected and connecting sockets, by their outgoing route.
    connections: BTreeMap<Route, SocketId>,
    last_id: SocketId,
    last_port: u16,
    /// The sockets whose pollers are not yet notified.
    changed: Vec<SocketId>,
}

/// What processes do.
impl Network {
    pub(crate) fn new(random: SmallRng) -> Self {
        let (sockets, listeners, connections, changed) = Default::default();
        Self { wire: Wire::new(random), sockets, listeners, connections, last_id: 0, last_port: 0, changed }
    }

    fn socket(&mut self, id: SocketId) -> &mut Socket {
        self.sockets.get_mut(&id).expect("a socket exists until it is closed")
    }

    pub(crate) fn open(&mut self, host: Host) -> SocketId {
        let unknown = SocketAddrV4::new(host.0, 0);
        self.add(State::New, Route { from: unknown, to: unknown })
    }

    fn add(&mut self, state: State, route: Route) -> SocketId {
        let socket =
            Socket { state, route, received: VecDeque::new(), has_sent_close: false, has_received_close: false };
        self.last_id += 1;
        self.sockets.insert(self.last_id, socket);
        self.last_id
    }

    fn next_port(&mut self) -> u16 {
        let next = self.last_port + 1;
        self.last_port = if EPHEMERAL_PORTS.contains(&next) { next } else { EPHEMERAL_PORTS.start };
        self.last_port
    }

    pub(crate) fn bind(&mut self, id: SocketId, address: SocketAddrV4) -> Result<(), Errno> {
        let port = if address.port() == 0 { self.next_port() } else { address.port() };
        let local = &mut self.socket(id).route.from;
        if !address.ip().is_unspecified() && address.ip() != local.ip() {
            return Err(Errno::ADDRNOTAVAIL);
        }
        local.set_port(port);
        Ok(())
    }

    pub(crate) fn listen(&mut self, id: SocketId) -> Result<(), Errno> {
        let address = self.socket(id).route.from;
        if self.listeners.contains_key(&address) {
            return Err(Errno::ADDRINUSE);
        }
        self.listeners.insert(address, id);
        self.socket(id).state = State::Listening(VecDeque::new());
        Ok(())
    }

    pub(crate) fn accept(&mut self, id: SocketId) -> Result<SocketId, Errno> {
        match &mut self.socket(id).state {
            State::Listening(backlog) => backlog.pop_front().ok_or(Errno::AGAIN),
            _ => Err(Errno::INVAL),
        }
    }

    /// Starts to connect.
    pub(crate) fn connect(&mut self, id: SocketId, to: SocketAddrV4, now: Duration) {
        let ip = *self.socket(id).route.from.ip();
        let route = loop {
            let route = Route { from: SocketAddrV4::new(ip, self.next_port()), to };
            let is_known = [route, route.reversed()].iter().any(|end| self.connections.contains_key(end));
            if !is_known && !self.wire.is_in_use(route) {
                break route;
            }
        };

        let socket = self.socket(id);
        (socket.state, socket.route) = (State::Connecting, route);
        self.connections.insert(route, id);
        self.wire.send(route, Packet::Open, now);
    }

    pub(crate) fn local_address(&mut self, id: SocketId) -> SocketAddrV4 {
        self.socket(id).route.from
    }

    pub(crate) fn peer_address(&mut self, id: SocketId) -> SocketAddrV4 {
        self.socket(id).route.to
    }

    pub(crate) fn error(&mut self, id: SocketId) -> Option<Errno> {
        match self.socket(id).state {
            State::Failed(error) => Some(error),
            _ => None,
        }
    }

    pub(crate) fn send(&mut self, id: SocketId, bytes: Vec<u8>, now: Duration) -> Result<(), Errno> {
        let socket = self.socket(id);
        let route = socket.route;
        match socket.state {
            State::Connected if !socket.has_sent_close => self.wire.send(route, Packet::Data(bytes), now),
            State::Connected | State::Failed(_) => return Err(Errno::PIPE),
            _ => return Err(Errno::NOTCONN),
        }
        Ok(())
    }

    /// Returns at most `limit` received bytes, or none after the last. A peek leaves them to be read again.
    pub(crate) fn receive(&mut self, id: SocketId, limit: usize, is_peek: bool) -> Result<Vec<u8>, Errno> {
        let socket = self.socket(id);
        if socket.received.is_empty() && !socket.has_received_close {
            return Err(self.error(id).unwrap_or(Errno::AGAIN));
        }

        let count = limit.min(socket.received.len());
        let bytes = socket.received.make_contiguous()[..count].to_vec();
        if !is_peek {
            socket.received.drain(..count);
        }
        Ok(bytes)
    }

    /// Ends the outgoing direction.
    pub(crate) fn shut_down(&mut self, id: SocketId, now: Duration) {
        let socket = self.socket(id);
        let route = socket.route;
        if matches!(socket.state, State::Connected) && !std::mem::replace(&mut socket.has_sent_close, true) {
            self.wire.send(route, Packet::Close, now);
        }
    }

    pub(crate) fn close(&mut self, id: SocketId, now: Duration) {
        let Socket { state, route, received, has_sent_close, .. } = self.sockets.remove(&id).expect("an open socket");
        if self.connections.get(&route) == Some(&id) {
            self.connections.remove(&route);
        }
        match state {
            State::Listening(backlog) => {
                self.listeners.remove(&route.from);
                backlog.into_iter().for_each(|waiting| self.close(waiting, now));
            }
            State::Connecting => self.wire.discard(|other| other == route),
            State::Connected if !received.is_empty() => self.wire.send(route, Packet::Reset, now),
            State::Connected if !has_sent_close => self.wire.send(route, Packet::Close, now),
            State::Connected | State::New | State::Failed(_) => {}
        }
    }

    /// The socket's state as epoll events.
    pub(crate) fn readiness(&mut self, id: SocketId) -> c_int {
        let socket = self.socket(id);
        match &socket.state {
            State::Listening(backlog) if !backlog.is_empty() => EPOLLIN,
            State::New | State::Listening(_) | State::Connecting => 0,
            State::Connected if socket.has_received_close => EPOLLOUT | EPOLLIN | EPOLLRDHUP,
            State::Connected if socket.received.is_empty() => EPOLLOUT,
            State::Connected => EPOLLOUT | EPOLLIN,
            State::Failed(_) => EPOLLOUT | EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR,
        }
    }
}

/// What happens to sockets.
impl Network {
    pub(crate) fn next_delivery(&self) -> Option<Duration> {
        self.wire.next_arrival()
    }

    pub(crate) fn pop_changed(&mut self) -> Option<SocketId> {
        self.changed.pop()
    }

    /// Delivers the packets that have arrived by `now`.
    pub(crate) fn deliver(&mut self, now: Duration) {
        while let Some((route, packet)) = self.wire.receive(now) {
            let back = route.reversed();
            match (self.connections.get(&back), self.listeners.get(&route.to), packet) {
                (Some(&id), _, packet) => self.deliver_to(id, packet),
                (None, Some(&listener), Packet::Open) => {
                    self.add_to_backlog(listener, back);
                    self.wire.send(back, Packet::Accepted, now);
                }
                (None, _, Packet::Reset) => {}
                (None, ..) => self.wire.send(back, Packet::Reset, now),
            }
        }
    }

    fn add_to_backlog(&mut self, listener: SocketId, route: Route) {
        let accepted = self.add(State::Connected, route);
        self.connections.insert(route, accepted);
        if let State::Listening(backlog) = &mut self.socket(listener).state {
            backlog.push_back(accepted);
        }
        self.changed.push(listener);
    }

    fn deliver_to(&mut self, id: SocketId, packet: Packet) {
        let socket = self.socket(id);
        match packet {
            Packet::Open => unreachable!("a route is not reused while a socket has it"),
            Packet::Accepted => socket.state = State::Connected,
            Packet::Data(bytes) => socket.received.extend(bytes),
            Packet::Close => socket.has_received_close = true,
            Packet::Reset => {
                let is_refusal = matches!(socket.state, State::Connecting);
                socket.state = State::Failed(if is_refusal { Errno::CONNREFUSED } else { Errno::CONNRESET });
                let route = socket.route;
                self.connections.remove(&route);
            }
        }
        self.changed.push(id);
    }

    pub(crate) fn set_link(&mut self, from: Host, to: Host, link: Link) {
        self.wire.links.insert((from, to), link);
    }

    pub(crate) fn reset_connections(&mut self, host: Host) {
        let is_affected = |route: Route| route.hosts().0 == host || route.hosts().1 == host;
        let affected: Vec<SocketId> =
            self.connections.iter().filter(|(route, _)| is_affected(**route)).map(|(_, id)| *id).collect();
        affected.into_iter().for_each(|id| self.deliver_to(id, Packet::Reset));
        self.wire.discard(is_affected);
    }

    /// Call it after closing the host's sockets, so that their last packets are lost too.
    pub(crate) fn power_off(&mut self, host: Host) {
        self.wire.powered_off.insert(host);
        self.wire.discard(|route| route.hosts().0 == host);
    }

    pub(crate) fn power_on(&mut self, host: Host) {
        self.wire.powered_off.remove(&host);
    }
}
