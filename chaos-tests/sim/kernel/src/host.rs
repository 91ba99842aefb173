//! Simulated machines, and the faults of their power, clocks and links.

use std::net::Ipv4Addr;

use crate::caller::Caller;
use crate::network::Link;
use crate::process::Process;

/// A machine, named by its address. Every address is a host, and is reachable until a fault says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host(pub Ipv4Addr);

impl Host {
    /// The host of a simulation's first process.
    pub const FIRST: Self = Self(Ipv4Addr::new(192, 0, 2, 254));

    /// Sets the state of the link from this host to `other`. The opposite direction is a separate link.
    pub fn set_link(self, other: Self, link: Link) {
        Caller::expect().kernel().network.set_link(self, other, link);
    }

    /// Resets all its connections at both ends, as a firewall does that has lost its state.
    pub fn reset_connections(self) {
        Caller::expect().kernel().network.reset_connections(self);
    }

    /// Kills its processes without closing their connections. It answers no packet until [`Self::power_on`].
    pub fn power_off(self) {
        let caller = Caller::expect();
        let mut kernel = caller.kernel();
        assert_ne!(self, kernel.current_host(), "a process cannot turn its own host off");

        for process in (0..kernel.processes.len()).map(Process) {
            if kernel.processes[process.0].host == self {
                kernel.kill(process);
            }
        }
        kernel.network.power_off(self);
    }

    /// Lets it answer packets again.
    pub fn power_on(self) {
        Caller::expect().kernel().network.power_on(self);
    }

    /// Sets how far its wall clock is ahead, or behind if negative.
    pub fn set_clock_error_ms(self, error_ms: i64) {
        Caller::expect().kernel().clock_errors_ns.insert(self, error_ms * 1_000_000);
    }
}
