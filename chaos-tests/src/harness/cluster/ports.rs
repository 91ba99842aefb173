//! Port allocation for processes that may be restarted.
//!
//! A port is unbound while its replica is down, so probing alone would let a concurrent test process take it. Each
//! process therefore reserves blocks of ports by binding abstract Unix sockets, which the kernel releases when it exits.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use anyhow::{bail, ensure};
use parking_lot::Mutex;

/// The first port allocated to tests. All test ports are below the kernel's ephemeral range, so that an outgoing
/// connection cannot take a server's port during a restart.
const FIRST: u16 = 20_000;
const BLOCK_PORTS: u16 = 64;
const BLOCKS: u16 = 187;

/// The maximum number of port blocks that one process reserves. Beyond it, the oldest block is released.
const RESERVED_BLOCKS_MAX: usize = 96;

static PORTS: Mutex<Ports> = Mutex::new(Ports::new());

struct Ports {
    reservations: VecDeque<UnixDatagram>,
    /// The unallocated ports of the most recently reserved block.
    unused: Range<u16>,
}

impl Ports {
    const fn new() -> Self {
        Self { reservations: VecDeque::new(), unused: 0..0 }
    }

    fn take(&mut self, count: u16) -> anyhow::Result<u16> {
        ensure!(count <= BLOCK_PORTS, "{count} consecutive ports exceed the limit of {BLOCK_PORTS}");
        let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
        for _ in 0..BLOCKS * BLOCK_PORTS {
            if self.unused.len() < count.into() {
                self.reserve_block()?;
            }
            let first = self.unused.start;
            self.unused.start += count;
            if (first..first + count).all(is_free) {
                return Ok(first);
            }
        }
        bail!("no {count} consecutive ports are free in {FIRST}..{}", FIRST + BLOCKS * BLOCK_PORTS)
    }

    fn reserve_block(&mut self) -> anyhow::Result<()> {
        // Start at a random block, so that the ports of a process that has just exited are unlikely to be reused.
        let start = rand::random_range(0..BLOCKS);
        for block in (start..BLOCKS).chain(0..start) {
            let first = FIRST + block * BLOCK_PORTS;
            match UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("unum-test-ports-{first}"))?) {
                Err(error) if error.kind() == ErrorKind::AddrInUse => continue,
                reservation => self.reservations.push_back(reservation?),
            }
            if self.reservations.len() > RESERVED_BLOCKS_MAX {
                self.reservations.pop_front();
            }
            self.unused = first..first + BLOCK_PORTS;
            return Ok(());
        }
        bail!("other test processes have reserved all ports")
    }
}

/// A port on which nobody listens, and that no running test process has been given.
pub fn free() -> anyhow::Result<u16> {
    free_in_a_row(1)
}

/// The first of `count` consecutive ports that are [`free`].
pub fn free_in_a_row(count: u16) -> anyhow::Result<u16> {
    PORTS.lock().take(count)
}

/// An unused loopback address.
pub fn free_address() -> anyhow::Result<String> {
    Ok(format!("127.0.0.1:{}", free()?))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn independent_allocators_never_share_a_port() {
        let mut allocators: Vec<_> = (0..60).map(|_| Ports::new()).collect();
        let ports: BTreeSet<_> = allocators.iter_mut().map(|ports| ports.take(7).unwrap()).collect();
        assert_eq!(ports.len(), allocators.len());
    }
}
