//! Compares this replica's destinations and clock with those of the other members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use unum_common::{clock, ticker};
use unum_proto::model::ReplicaId;
use unum_raft::{AlarmKind, Group};

use super::POLL_INTERVAL;
use super::settings::{Destination, Format, Kind};
use crate::cluster::peer_monitor::{Destinations, PeerMonitor};
use crate::cluster::remote_clock::RemoteClock;

/// How long a delivery failure or clock measurement stays valid. A webhook cannot be probed, so without expiry a
/// replica that stopped sending would be considered failing forever.
const ATTEMPT_LIFETIME: Duration = Duration::from_secs(90);

const CLOCK_OFFSET_MAX: Duration = Duration::from_secs(10);

struct Attempt {
    at: Instant,
    has_failed: bool,
    clock: Option<RemoteClock>,
}

pub(super) struct Health {
    group: Group,
    peers: PeerMonitor,
    /// The last attempt, by destination.
    attempts: Mutex<BTreeMap<u64, Option<Attempt>>>,
}

impl Health {
    pub(super) fn new(group: Group, peers: PeerMonitor, destinations: &[Destination]) -> Self {
        // `rate()` misses the first event of a series that did not exist before.
        metrics::counter!("unum_notifications_total", "outcome" => "failed").increment(0);
        Self { group, peers, attempts: Mutex::new(destinations.iter().map(|one| (one.id, None)).collect()) }
    }

    pub(super) fn record(&self, destination: &Destination, has_failed: bool, clock: Option<RemoteClock>) {
        // Track the clock only for periodic requests, because only they can show that a clock offset has been
        // corrected.
        let is_regular = matches!(destination.kind, Kind::Alertmanager { .. } | Kind::Webhook(Format::Heartbeat));
        let attempt = Attempt { at: Instant::now(), has_failed, clock: clock.filter(|_| is_regular && !has_failed) };
        self.attempts.lock().insert(destination.id, Some(attempt));
    }

    /// The replica that sends the cluster's alerts to a destination. There is none without a leader.
    pub(super) fn sender(&self, destination: u64) -> Option<ReplicaId> {
        let leader = self.group.reachable_leader()?;
        let others = self.peers.others().into_iter().filter(|(id, peer)| peer.is_reachable || *id == leader);
        let mut members: BTreeMap<_, _> = others.filter_map(|(id, peer)| Some((id, peer.destinations?))).collect();
        members.insert(self.group.replica(), self.own());
        Some(choose_sender(leader, &members, destination))
    }

    fn own(&self) -> Destinations {
        let attempts = self.attempts.lock();
        attempts.iter().map(|(id, last)| (*id, last.as_ref().is_none_or(|last| !last.has_failed))).collect()
    }

    pub(super) async fn run(&self) {
        loop {
            self.check();
            ticker::next(POLL_INTERVAL).await;
        }
    }

    fn check(&self) {
        for last in self.attempts.lock().values_mut() {
            last.take_if(|last| last.at.elapsed() > ATTEMPT_LIFETIME);
        }
        let (own, others) = (self.own(), self.peers.others());
        let raise = |kind, count: usize| self.group.raise(kind, (count > 0).then_some(count as u64));
        raise(AlarmKind::NotificationsFailing, own.values().filter(|is_working| !**is_working).count());
        let of_others = others.values().filter_map(|peer| peer.destinations.as_ref()).flat_map(BTreeMap::keys);
        raise(
            AlarmKind::NotificationsDiffer,
            of_others.filter(|id| !own.contains_key(id)).collect::<BTreeSet<_>>().len(),
        );
        self.peers.advertise_destinations(own);

        let from_members =
            offset_from_most(others.values().filter(|peer| peer.is_reachable).filter_map(|peer| peer.clock));
        let from_destinations = offset_from_most(self.attempts.lock().values().flatten().filter_map(|last| last.clock));
        let offset = from_members.max(from_destinations);
        self.group.raise(AlarmKind::ClockOffset, (offset > CLOCK_OFFSET_MAX).then_some(offset.as_secs()));
    }
}

/// The lower median of the local clock's offsets from `clocks`. More than half of the clocks differ by at least this
/// much.
fn offset_from_most(clocks: impl Iterator<Item = RemoteClock>) -> Duration {
    let mut offsets: Vec<_> = clocks.map(|remote| remote.offset(clock::now_us())).collect();
    offsets.sort_unstable();
    offsets.get(offsets.len().saturating_sub(1) / 2).copied().unwrap_or_default()
}

/// Chooses the replica that sends alerts to `destination`. Among the members configured with it, prefers one that can
/// deliver, then the leader, then the lowest ID. A leader whose settings are unknown is assumed to be
/// the sender.
fn choose_sender(leader: ReplicaId, members: &BTreeMap<ReplicaId, Destinations>, destination: u64) -> ReplicaId {
    let ranks = members.iter().filter_map(|(id, all)| Some((!all.get(&destination)?, *id != leader, *id)));
    ranks.min().filter(|_| members.contains_key(&leader)).map_or(leader, |(.., id)| id)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each member's destination works (`+`), fails (`!`), is absent (`-`) or is unknown (`?`). Replica 2 leads.
    #[test]
    fn follower_sends_alerts_only_if_the_leader_cannot() {
        for (states, expected) in [("+++", 2), ("+-+", 1), ("-!+", 3), ("!!!", 2), ("!-!", 1), ("+?+", 2)] {
            let known = (1..).map(ReplicaId::from).zip(states.chars()).filter(|(_, state)| *state != '?');
            let members =
                known.map(|(id, state)| (id, Destinations::from_iter((state != '-').then_some((7, state == '+')))));
            assert_eq!(choose_sender(2.into(), &members.collect(), 7), ReplicaId::from(expected), "{states}");
        }
    }

    #[test]
    fn clock_skew_is_reported_only_for_a_clock_that_disagrees_with_most_others() {
        for (hours, expected) in [(&[][..], false), (&[0, 48], false), (&[-48, -48], true), (&[1], true)] {
            let clocks = hours
                .iter()
                .map(|hours: &i64| RemoteClock::new(clock::now_us() + hours * 3_600_000_000, Duration::ZERO));
            assert_eq!(offset_from_most(clocks) > CLOCK_OFFSET_MAX, expected, "{hours:?}");
        }
    }
}
