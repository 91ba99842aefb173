//! Packet delay and reordering: holds each packet from a netfilter queue for a random time.
//!
//! It runs as a separate process on each affected sandbox host and is stopped when the fault ends.

use std::collections::BinaryHeap;
use std::time::{Duration, Instant};

use anyhow::Context;
use nfq::{Message, Queue, Verdict};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

/// The NFQUEUE number in the iptables rule.
const QUEUE: u16 = 0;

/// Poll interval while idle.
const POLL_INTERVAL: Duration = Duration::from_micros(500);

/// The maximum number of delayed packets; beyond it, they are released early. The kernel's queue, which precedes this
/// one, holds 1,024 packets and drops the rest.
const DELAYED_MAX: usize = 10_000;

struct DelayedPacket {
    due: Instant,
    packet: Message,
}

impl PartialEq for DelayedPacket {
    fn eq(&self, other: &Self) -> bool {
        self.due == other.due
    }
}

impl Eq for DelayedPacket {}

impl PartialOrd for DelayedPacket {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for DelayedPacket {
    /// Reversed, so that the max-heap yields the earliest deadline.
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        other.due.cmp(&self.due)
    }
}

/// Delays each packet by up to `max`. Runs until the process is killed.
///
/// # Errors
/// Fails if the netfilter queue is unavailable.
pub fn delay(max: Duration, seed: u64) -> anyhow::Result<()> {
    let mut random = SmallRng::seed_from_u64(seed);
    let mut queue = Queue::open().context("netlink")?;
    queue.bind(QUEUE).context("the queue")?;
    queue.set_nonblocking(true);
    let mut held = BinaryHeap::new();
    loop {
        let came = match queue.recv() {
            Ok(packet) => {
                let due = Instant::now() + max.mul_f64(random.random());
                held.push(DelayedPacket { due, packet });
                true
            }
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => false,
            Err(error) => return Err(error).context("a packet"),
        };
        while held.peek().is_some_and(|first: &DelayedPacket| first.due <= Instant::now() || held.len() > DELAYED_MAX) {
            if let Some(DelayedPacket { mut packet, .. }) = held.pop() {
                packet.set_verdict(Verdict::Accept);
                queue.verdict(packet).context("a verdict")?;
            }
        }
        if !came {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
