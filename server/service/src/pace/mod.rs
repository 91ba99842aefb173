//! The pace: under overload, the leader asks all nodes to push less often. `docs/design/load.md` gives the reasons.
//!
//! Every replica measures how long its pushes wait, and reports that in its status. The leader derives the pace from
//! those delays, and replicates it.

mod controller;
#[cfg(test)]
mod simulation;

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::Instant;
use unum_catalog::nodes::pace::UNPACED_PERCENT;
use unum_catalog::{NodeStatus, Proposal, State};
use unum_common::{clock, run_queue, ticker};
use unum_proto::stored::change::Kind;
use unum_raft::{AlarmKind, Group, Role};

use self::controller::{Controller, Decision, Load, PERIOD};
use super::cluster::peer_monitor::PeerMonitor;
use super::ingest::PushDelays;
use super::proposal::try_commit;

/// The longest wait for the run queue to be measured. It is far above the delay that raises the pace.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The usual number of pushes per TTL. Agents push more often, so the pace of a fleet of agents rises more slowly.
const PUSHES_PER_TTL: f64 = 3.0;

/// What the pace is derived from.
pub struct Inputs {
    pub pushes: PushDelays,
    /// The runtime that serves the clients.
    pub clients: Handle,
    pub peers: PeerMonitor,
    /// Returns `nodes.pace_max`.
    pub pace_max: Box<dyn Fn() -> u32 + Send + Sync>,
}

/// Measures this replica's delay and, while it leads, sets the pace. Must not run on the clients' runtime.
pub async fn run(group: Group, inputs: Inputs) {
    let mut controller = Controller::default();
    loop {
        let began = Instant::now();
        ticker::next(PERIOD).await;
        let run_queue = tokio::time::timeout(PROBE_TIMEOUT, run_queue::delay(&inputs.clients)).await;
        let delay = run_queue.unwrap_or(PROBE_TIMEOUT).max(inputs.pushes.take_mean(began.elapsed()));
        inputs.peers.advertise_queue_delay(delay);
        metrics::gauge!("unum_queue_delay_seconds").set(delay.as_secs_f64());

        let pace = group.state_reader().newest().pace();
        if !group.leads_with_majority() {
            controller = Controller::default();
            continue;
        }
        let load = Load {
            delay: delay.max(delay_of_quorum(&group, &inputs.peers, delay)),
            has_late_samples: group.own_alarms().iter().any(|alarm| alarm.kind == AlarmKind::HistoryBehind),
        };
        match controller.decide(pace, (inputs.pace_max)().into(), load, Instant::now()) {
            Decision::Raise(higher) => {
                if set(&group, higher).await {
                    let state = group.state_reader().newest();
                    let delay = load.delay;
                    tracing::warn!(pace = state.pace(), ?delay, "overloaded; asking nodes to push less often");
                    let Ok(interval) = tokio::task::spawn_blocking(move || typical_interval(&state)).await else {
                        return;
                    };
                    controller.raised(interval.mul_f64(pace), Instant::now());
                }
            }
            Decision::Lower(lower) => {
                if set(&group, lower).await && group.state_reader().newest().pace_percent() == UNPACED_PERCENT {
                    tracing::warn!("the overload has ended; nodes push at their own intervals again");
                }
            }
            Decision::Keep => {}
        }
    }
}

/// Returns whether the pace was committed. It is rounded down, so that it reaches 1.
async fn set(group: &Group, pace: f64) -> bool {
    let percent = (pace * f64::from(UNPACED_PERCENT)) as u32;
    let proposal = Proposal::leader_change(clock::now_us(), Kind::SetPace(percent));
    try_commit("the pace", group.propose(&proposal)).await.is_some()
}

fn delay_of_quorum(group: &Group, peers: &PeerMonitor, own: Duration) -> Duration {
    let others = peers.others();
    let voters = group.members().members.into_iter().filter(|member| member.role != Role::Learner);
    let delays = voters.map(|voter| match others.get(&voter.id) {
        _ if voter.id == group.replica() => Some(own),
        Some(peer) if peer.is_reachable => Some(peer.queue_delay),
        _ => None,
    });
    slowest_of_fastest_quorum(delays.collect())
}

/// A minority of slow voters must not slow the fleet, unless the quorum needs them. An unreachable voter has no delay.
fn slowest_of_fastest_quorum(voters: Vec<Option<Duration>>) -> Duration {
    let quorum = voters.len() / 2 + 1;
    let mut delays: Vec<Duration> = voters.into_iter().flatten().collect();
    delays.sort_unstable();
    delays.into_iter().take(quorum).next_back().unwrap_or_default()
}

/// The mean interval of the fleet's pushes, estimated from the TTLs. A node counts as often as it pushes.
fn typical_interval(state: &State) -> Duration {
    let (mut per_second, mut weighted) = (0.0, 0.0);
    for node in state.nodes.values().filter(|node| node.status == NodeStatus::Up) {
        let rate = PUSHES_PER_TTL * 1000.0 / f64::from(node.description.ttl_ms);
        per_second += rate;
        weighted += rate * rate;
    }
    Duration::try_from_secs_f64(per_second / weighted).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use unum_catalog::{Command, StampedPush};
    use unum_proto::model::{NodeDescription, NodeKey, Push};

    use super::*;

    #[test]
    fn one_slow_follower_counts_only_if_the_quorum_needs_it() {
        for (voters, expected) in [
            ([Some(1), Some(2), Some(9)], 2),
            ([Some(1), Some(8), Some(9)], 8),
            ([Some(1), None, Some(9)], 9),
            ([Some(1), None, None], 1),
        ] {
            let delays = voters.map(|delay| delay.map(Duration::from_secs)).to_vec();
            assert_eq!(slowest_of_fastest_quorum(delays), Duration::from_secs(expected), "{voters:?}");
        }
    }

    #[test]
    fn nodes_that_rarely_push_hardly_change_the_typical_interval() {
        let mut state = State::default();
        assert_eq!(typical_interval(&state), Duration::ZERO);
        let push = |number: u32| {
            let mut node = NodeDescription::new(NodeKey::parse("web", &number.to_string()).unwrap());
            node.ttl_ms = if number < 10 { 15_000 } else { 86_400_000 };
            StampedPush::new(Push::new(node, 1, 1, Vec::new()).unwrap())
        };
        state.apply(1, Command::Pushes { received_at_us: 0, pushes: (0..100).map(push).collect() });
        assert_eq!(typical_interval(&state).as_secs(), 5);
    }
}
