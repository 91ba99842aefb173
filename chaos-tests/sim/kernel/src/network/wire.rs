//! Packets in flight between hosts.
//!
//! Each direction of a connection delivers its packets in order. A packet that cannot arrive is retransmitted with
//! Linux's backoff, so an old connection stays silent for some time after a partition has healed. If only the
//! acknowledgments are lost, one packet arrives, and the next waits likewise.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddrV4;
use std::time::Duration;

use rand::Rng;
use rand::rngs::SmallRng;

use crate::host::Host;

const DELAY_MIN: Duration = Duration::from_micros(50);
const HEALTHY_DELAY_MAX: Duration = Duration::from_micros(500);

/// The first wait before a retransmission, for a connection request and for any other packet. Each wait doubles it.
const OPEN_RETRY: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(120);

/// The state of the network from one host to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    /// Packets take at most half a millisecond.
    Healthy,
    /// Packets take up to this much longer.
    Slow(Duration),
    /// Packets are lost.
    Down,
}

#[derive(Debug)]
pub(super) enum Packet {
    Open,
    Accepted,
    Data(Vec<u8>),
    Close,
    Reset,
}

/// One direction of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    pub(super) from: SocketAddrV4,
    pub(super) to: SocketAddrV4,
}

impl Route {
    pub(super) fn reversed(self) -> Self {
        Self { from: self.to, to: self.from }
    }

    pub(super) fn hosts(self) -> (Host, Host) {
        (Host(*self.from.ip()), Host(*self.to.ip()))
    }
}

#[derive(Debug, Default)]
struct Flow {
    /// Each packet with its earliest arrival.
    packets: VecDeque<(Duration, Packet)>,
    retransmissions: u32,
}

#[derive(Debug)]
pub(super) struct Wire {
    random: SmallRng,
    pub(super) links: BTreeMap<(Host, Host), Link>,
    pub(super) powered_off: BTreeSet<Host>,
    flows: BTreeMap<Route, Flow>,
    /// When each flow's first packet arrives.
    due: BTreeSet<(Duration, Route)>,
    /// The routes whose last packet has arrived while the way back was down.
    unacknowledged: BTreeSet<Route>,
}

impl Wire {
    pub(super) fn new(random: SmallRng) -> Self {
        let (links, powered_off, flows, due, unacknowledged) = Default::default();
        Self { random, links, powered_off, flows, due, unacknowledged }
    }

    pub(super) fn send(&mut self, route: Route, packet: Packet, now: Duration) {
        let delay_max = match self.links.get(&route.hosts()) {
            Some(Link::Slow(more)) => HEALTHY_DELAY_MAX + *more,
            _ => HEALTHY_DELAY_MAX,
        };
        let arrival = now + self.random.random_range(DELAY_MIN..=delay_max);

        let flow = self.flows.entry(route).or_default();
        if flow.packets.is_empty() {
            self.due.insert((arrival, route));
        }
        flow.packets.push_back((arrival, packet));
    }

    pub(super) fn is_in_use(&self, route: Route) -> bool {
        self.flows.contains_key(&route) || self.flows.contains_key(&route.reversed())
    }

    pub(super) fn discard(&mut self, is_lost: impl Fn(Route) -> bool) {
        self.flows.retain(|route, _| !is_lost(*route));
        self.due.retain(|(_, route)| !is_lost(*route));
    }

    pub(super) fn next_arrival(&self) -> Option<Duration> {
        self.due.first().map(|(arrival, _)| *arrival)
    }

    /// Takes a packet that has arrived by `now`.
    pub(super) fn receive(&mut self, now: Duration) -> Option<(Route, Packet)> {
        while self.next_arrival()? <= now {
            let (_, route) = self.due.pop_first()?;
            let flow = self.flows.get_mut(&route).expect("a due flow exists");

            let (from, to) = route.hosts();
            let is_down = |from, to| self.links.get(&(from, to)) == Some(&Link::Down);
            let is_stalled = is_down(to, from) && self.unacknowledged.contains(&route);
            if is_down(from, to) || is_stalled || self.powered_off.contains(&to) {
                let first = if matches!(flow.packets[0].1, Packet::Open) { OPEN_RETRY } else { RETRY };
                let wait = first.saturating_mul(2_u32.saturating_pow(flow.retransmissions)).min(RETRY_MAX);
                flow.retransmissions += 1;
                self.due.insert((now + wait, route));
                continue;
            }

            if is_down(to, from) {
                self.unacknowledged.insert(route);
            } else {
                self.unacknowledged.remove(&route);
            }
            let (_, packet) = flow.packets.pop_front().expect("a flow has packets");
            flow.retransmissions = 0;
            if let Some((arrival, _)) = flow.packets.front() {
                self.due.insert((*arrival, route));
            } else {
                self.flows.remove(&route);
            }
            return Some((route, packet));
        }
        None
    }
}
