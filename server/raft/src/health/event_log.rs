//! Logging of leader changes and unreachable members for operators.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;
use unum_common::ticker;
use unum_proto::model::ReplicaId;

use super::alarm::AlarmKind;
use crate::group::Group;
use crate::group::leadership::Leadership;
use crate::types::Metrics;

/// How often reachability is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Group {
    /// Logs leader and reachability changes and updates their alarms. Never returns.
    pub(crate) async fn observe(self) {
        let mut logged = LoggedState { silent_after: self.unreachable_after(), ..LoggedState::default() };
        let mut leaders = self.leadership_changes.clone();
        loop {
            tokio::select! {
                changed = leaders.changed() => if changed.is_err() {
                    // Raft has stopped; `Group::failed` reports the cause.
                    std::future::pending().await
                },
                () = ticker::next(POLL_INTERVAL) => {
                    logged.track_unreachable(&self.raft.metrics().borrow_watched());
                    self.alarms.set(AlarmKind::Silent, logged.silent.iter().map(|id| u64::from(*id)));
                    self.alarms.set(AlarmKind::NoLeader, logged.leaderless_seconds(self.reachable_leader().is_some()));
                }
            }
            let now = Leadership::current(&self.raft);
            logged.track_leader(now.leader_id, now.term);
        }
    }
}

/// The last observed state, so that only changes are logged.
#[derive(Default)]
struct LoggedState {
    leader: Option<ReplicaId>,
    silent_after: Duration,
    /// When contact with a leader was lost.
    leaderless_since: Option<Instant>,
    /// When this replica became leader.
    leads_since: Option<Instant>,
    silent: BTreeSet<ReplicaId>,
}

impl LoggedState {
    /// Logs a new leader. Elections without a winner are not logged.
    fn track_leader(&mut self, leader: Option<ReplicaId>, term: u64) {
        let Some(leader) = leader.filter(|leader| Some(*leader) != self.leader) else { return };
        let before = self.leader.replace(leader).map_or("unknown".to_owned(), |id| format!("replica {id}"));
        metrics::counter!("unum_leader_changes_total").increment(1);
        tracing::info!(leader = u64::from(leader), term, before, "leader changed");
    }

    /// The seconds without a leader, once that has lasted longer than a normal election.
    fn leaderless_seconds(&mut self, has_leader: bool) -> Option<u64> {
        if has_leader {
            self.leaderless_since = None;
            return None;
        }
        let leaderless_for = self.leaderless_since.get_or_insert_with(Instant::now).elapsed();
        (leaderless_for >= self.silent_after).then_some(leaderless_for.as_secs())
    }

    /// Tracks unreachable members. Only the leader has the heartbeat replies needed for this.
    fn track_unreachable(&mut self, metrics: &Metrics) {
        let Some(answered) = &metrics.heartbeat else {
            self.silent.clear();
            self.leads_since = None;
            return;
        };
        let leads_for = self.leads_since.get_or_insert_with(Instant::now).elapsed();
        for (id, at) in answered {
            // For a member that has never replied to this leader, count from the start of its leadership.
            let silent_for = at.as_ref().map_or(leads_for, |at| at.elapsed());
            let is_silent = *id != metrics.id && silent_for >= self.silent_after;
            if is_silent && self.silent.insert(*id) {
                tracing::warn!(replica = u64::from(*id), "replica is unreachable");
            } else if !is_silent && self.silent.remove(id) {
                tracing::info!(replica = u64::from(*id), "replica is reachable again");
            }
        }
        self.silent.retain(|id| answered.contains_key(id));
    }
}
