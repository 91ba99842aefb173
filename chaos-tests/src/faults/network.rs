//! Network faults between sandbox hosts: partitions, flapping, packet loss, latency and bandwidth limits.
//!
//! Packets are dropped on ingress, so each direction can be cut independently. Unless the fault targets clients, they
//! can still reach every replica, which tests that an isolated replica does not serve their requests.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use super::target::Target;
use crate::harness::cluster::{Cluster, Filter, Host, Process, binary, filter_clients, until};
use crate::harness::host::ToolFailed;

/// The duration of each up or down phase of a flapping link.
const FLAP_MS: std::ops::Range<u64> = 50..500;

/// The shape of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    /// Isolates the leader from all other replicas.
    LeaderAlone,
    /// Isolates one follower from all other replicas.
    FollowerAlone,
    /// Isolates the leader and one follower from the rest.
    LeaderWithOne,
    /// Drops traffic from the other replicas to the leader.
    ToLeader,
    /// Drops traffic from the leader to the other replicas.
    FromLeader,
    /// Connects each replica only to its neighbors, so that the replicas see different majorities.
    Ring,
    /// Lets clients reach only one follower.
    ClientsAtOne,
}

impl Link {
    /// The replica on which the partition is centered.
    pub fn around(self) -> Target {
        match self {
            Self::FollowerAlone | Self::ClientsAtOne => Target::Follower,
            Self::LeaderAlone | Self::LeaderWithOne | Self::ToLeader | Self::FromLeader | Self::Ring => Target::Leader,
        }
    }

    /// The replicas without two-way contact with a quorum.
    pub fn cut_off(self, cluster: &Cluster, around: u64) -> Vec<u64> {
        let ids: Vec<u64> = cluster.members.iter().map(|member| member.id).collect();
        match self {
            Self::LeaderAlone | Self::FollowerAlone | Self::ToLeader | Self::FromLeader => vec![around],
            Self::LeaderWithOne if ids.len() > 4 => vec![around, after(&ids, around, 1)],
            Self::LeaderWithOne | Self::Ring | Self::ClientsAtOne => Vec::new(),
        }
    }

    /// The blocked `(from, to)` pairs among `ids`.
    fn blocked(self, ids: &[u64], around: u64) -> Vec<(u64, u64)> {
        let after = |id: u64, steps: usize| after(ids, id, steps);
        let blocked = |from: u64, to: u64| match self {
            Self::LeaderAlone | Self::FollowerAlone => from == around || to == around,
            Self::LeaderWithOne => {
                let inside = [around, after(around, 1)];
                inside.contains(&from) != inside.contains(&to)
            }
            Self::ToLeader => to == around,
            Self::FromLeader => from == around,
            Self::Ring if ids.len() <= 3 => [from, to].contains(&around) && [from, to].contains(&after(around, 1)),
            Self::Ring => after(from, 1) != to && after(to, 1) != from,
            Self::ClientsAtOne => false,
        };
        let pairs = ids.iter().flat_map(|from| ids.iter().map(|to| (*from, *to)));
        pairs.filter(|(from, to)| from != to && blocked(*from, *to)).collect()
    }
}

/// The replica `steps` positions after `id`, wrapping around.
fn after(ids: &[u64], id: u64, steps: usize) -> u64 {
    let place = ids.iter().position(|other| *other == id).unwrap_or_default();
    ids[(place + steps) % ids.len()]
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LeaderAlone => "isolated leader",
            Self::FollowerAlone => "isolated follower",
            Self::LeaderWithOne => "leader with one follower",
            Self::ToLeader => "one way, to the leader",
            Self::FromLeader => "one way, from the leader",
            Self::Ring => "ring",
            Self::ClientsAtOne => "clients at one replica",
        })
    }
}

/// The filter rules for each host. `None` is the clients' host.
fn rules(cluster: &Cluster, link: Link, around: u64) -> anyhow::Result<Vec<(Option<Host>, Vec<String>)>> {
    let ids: Vec<u64> = cluster.members.iter().map(|member| member.id).collect();
    if link == Link::ClientsAtOne {
        let hidden = ids.iter().filter(|id| **id != around);
        let rules = hidden.map(|id| Ok(format!("ip daddr {} drop", host(cluster, *id)?.ip())));
        return Ok(vec![(None, rules.collect::<anyhow::Result<_>>()?)]);
    }
    let blocked = link.blocked(&ids, around);
    let mut all = Vec::new();
    for to in ids {
        let from = blocked.iter().filter(|(_, other)| *other == to);
        let rules: Vec<String> = from
            .map(|(from, _)| Ok(format!("ip saddr {} drop", host(cluster, *from)?.ip())))
            .collect::<anyhow::Result<_>>()?;
        if !rules.is_empty() {
            all.push((Some(host(cluster, to)?.clone()), rules));
        }
    }
    Ok(all)
}

fn install(rules: &[(Option<Host>, Vec<String>)]) -> anyhow::Result<Vec<Filter>> {
    let one = |(host, rules): &(Option<Host>, Vec<String>)| match host {
        Some(host) => host.filter(rules),
        None => filter_clients(rules),
    };
    rules.iter().map(one).collect()
}

fn host(cluster: &Cluster, id: u64) -> anyhow::Result<&Host> {
    cluster.member(id).host.as_ref().context("the replicas do not run on separate hosts")
}

pub fn cut(cluster: &Cluster, link: Link, around: u64) -> anyhow::Result<Vec<Filter>> {
    install(&rules(cluster, link, around)?)
}

/// Repeatedly installs and heals a partition.
pub fn flap(cluster: &Cluster, link: Link, around: u64, seed: u64) -> anyhow::Result<Impairment> {
    let rules = rules(cluster, link, around)?;
    let mut first = Some(install(&rules)?);
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = Arc::clone(&stop);
    let thread = std::thread::spawn(move || {
        let mut random = SmallRng::seed_from_u64(seed);
        while !stopped.load(Ordering::SeqCst) {
            let filters = first.take().map_or_else(|| install(&rules), Ok)?;
            std::thread::sleep(Duration::from_millis(random.random_range(FLAP_MS)));
            drop(filters);
            std::thread::sleep(Duration::from_millis(random.random_range(FLAP_MS)));
        }
        Ok(())
    });
    Ok(Impairment::Flapping { stop, thread: Some(thread) })
}

/// Drops `percent` of the replicas' packets in each direction.
pub fn drop_packets(cluster: &Cluster, targets: &[u64], percent: u8) -> anyhow::Result<Vec<Filter>> {
    let rule = |way: &str| [format!("{way} eth0 numgen random mod 100 < {percent} drop")];
    let mut filters = Vec::new();
    for id in targets {
        let host = host(cluster, *id)?;
        filters.push(host.filter(&rule("iifname"))?);
        filters.push(host.filter_sent(&rule("oifname"))?);
    }
    Ok(filters)
}

/// Delays each outbound packet by a random time, which also reorders packets.
pub async fn delay(cluster: &Cluster, targets: &[u64], max_ms: u16, seed: u64) -> anyhow::Result<Vec<Impairment>> {
    let mut settings = Vec::new();
    for id in targets {
        let host = host(cluster, *id)?.clone();
        let mut command = host.enter();
        command.push(binary("unum-chaos")?.to_string_lossy().into_owned());
        let (max_ms, seed) = (max_ms.to_string(), seed.to_string());
        command.extend(["delay-packets", "--max-ms", &max_ms, "--seed", &seed].map(str::to_owned));
        let program = Process::spawn(command[0].as_ref(), &command[1..], &cluster.dir().join("delay.log"))?;
        // Wait for the queue, because `--queue-bypass` passes all packets until it is bound.
        let is_bound = || host.sh(&["grep", "-q", ".", "/proc/self/net/netfilter/nfnetlink_queue"]).is_ok();
        until("the packet queue is bound", async || is_bound().then_some(())).await?;
        let rule = ["OUTPUT", "-o", "eth0", "-j", "NFQUEUE", "--queue-num", "0", "--queue-bypass"];
        host.sh(&[&["iptables", "-A"], &rule[..]].concat())?;
        settings.push(Impairment::Queued { host, rule: rule.map(str::to_owned).to_vec(), program });
    }
    Ok(settings)
}

/// Limits the replicas' outbound bandwidth.
pub fn throttle(cluster: &Cluster, targets: &[u64], kbit: u32) -> anyhow::Result<Vec<Impairment>> {
    let mut settings = Vec::new();
    for id in targets {
        let host = host(cluster, *id)?.clone();
        let rate = format!("{kbit}kbit");
        host.sh(&[
            "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", &rate, "burst", "16kb", "latency", "400ms",
        ])?;
        settings.push(Impairment::Throttle(host));
    }
    Ok(settings)
}

/// A network impairment that is reverted on drop. Removing the host also removes it.
#[derive(Debug)]
pub enum Impairment {
    /// A flapping partition.
    Flapping {
        /// Tells the thread to stop.
        stop: Arc<AtomicBool>,
        /// The thread that toggles the filters.
        thread: Option<std::thread::JoinHandle<anyhow::Result<()>>>,
    },
    /// Packets delayed by a userspace queue.
    Queued {
        /// The host whose packets are delayed.
        host: Host,
        /// The iptables rule that diverts packets to the queue.
        rule: Vec<String>,
        /// The process that serves the queue, killed on drop.
        program: Process,
    },
    /// A bandwidth limit.
    Throttle(Host),
}

impl Impairment {
    /// Reverts the impairment.
    ///
    /// # Errors
    /// Fails if the impairment stopped early.
    pub fn end(mut self) -> anyhow::Result<()> {
        match &mut self {
            Self::Flapping { stop, thread } => {
                stop.store(true, Ordering::SeqCst);
                match thread.take().map(std::thread::JoinHandle::join) {
                    Some(Ok(result)) => result,
                    _ => bail!(ToolFailed("the link flapping thread panicked".to_owned())),
                }
            }
            Self::Queued { program, .. } => match program.ended()? {
                Some((code, log)) => bail!(ToolFailed(format!("the packet delay process exited with {code:?}: {log}"))),
                None => Ok(()),
            },
            Self::Throttle(_) => Ok(()),
        }
    }
}

impl Drop for Impairment {
    fn drop(&mut self) {
        match self {
            Self::Flapping { stop, thread } => {
                stop.store(true, Ordering::SeqCst);
                // Only `end` reports the thread's error. A plain drop is cleanup after another failure.
                let _ = thread.take().map(std::thread::JoinHandle::join);
            }
            Self::Queued { host, rule, .. } => {
                let rule: Vec<&str> = rule.iter().map(String::as_str).collect();
                let _ = host.sh(&[&["iptables", "-D"], &rule[..]].concat());
            }
            Self::Throttle(host) => {
                let _ = host.sh(&["tc", "qdisc", "del", "dev", "eth0", "root"]);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ring_partition_lets_each_replica_reach_a_different_majority() {
        let ids = [1, 2, 3, 4, 5];
        let blocked = Link::Ring.blocked(&ids, 2);
        for id in ids {
            let unseen = blocked.iter().filter(|(from, _)| *from == id).count();
            assert_eq!(unseen, 2, "{id}: {blocked:?}");
        }
        assert_eq!(Link::Ring.blocked(&[1, 2, 3], 3), [(1, 3), (3, 1)]);
    }

    #[test]
    fn partitions_block_the_expected_directions() {
        assert_eq!(Link::ToLeader.blocked(&[1, 2, 3], 2), [(1, 2), (3, 2)]);
        assert_eq!(Link::FromLeader.blocked(&[1, 2, 3], 2), [(2, 1), (2, 3)]);
        assert_eq!(Link::LeaderWithOne.blocked(&[1, 2, 3, 4, 5], 5).len(), 12);
        assert_eq!(Link::LeaderAlone.blocked(&[1, 2, 3], 1), [(1, 2), (1, 3), (2, 1), (3, 1)]);
    }
}
