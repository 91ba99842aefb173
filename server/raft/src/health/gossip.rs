//! The exchange of progress reports and eviction notices between replicas.
//!
//! A follower reports to the leader. Without a leader it reports to any other member, because it may have been removed
//! while offline. A replica confirms an eviction notice with its other peers. It exits if a majority of them agree, or
//! if all reachable peers report its removal for several consecutive rounds.

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::time::MissedTickBehavior;
use unum_proto::model::{Address, ReplicaId};
use unum_storage::StoreId;

use super::alarm::AlarmKind;
use super::progress::Progress;
use crate::error::ProposeError;
use crate::group::Group;
use crate::membership::eviction::{Stop, StopReason};
use crate::recovery::durable_state::DurableState;
use crate::transport::roster::Member;
use crate::transport::{Report, ReportAnswer, wiped};

/// How often a follower reports its progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A replica exits after this many consecutive rounds in which every reachable peer reports its removal.
const REMOVAL_ROUNDS: u32 = 5;

/// Why a progress report was rejected.
#[derive(Debug)]
pub enum ReportError {
    /// This replica could not confirm its leadership. Retry on the leader.
    NotLeader(ProposeError),
    /// The reporter was removed or wiped, or its state or log has diverged.
    MustStop(Stop),
}

/// A member's reply to a progress report.
pub(crate) struct ProgressReply {
    /// This replica's durable state, as the member remembers it.
    pub had: DurableState,
    /// The term and index of the member's last entry.
    pub last: (u64, u64),
    /// Whether the member is the leader.
    pub leads: bool,
}

impl Group {
    /// Builds this replica's progress report.
    pub(crate) fn own_progress(&self) -> Progress {
        let state = self.newest.state();
        // Read the durable state after the catalog state, so that it covers the reported revision. Read it before
        // borrowing the metrics, because holding that borrow during disk I/O would block Raft. An undecodable
        // high-water mark is reported at the next startup.
        let had = DurableState::committed_in(&self.store, self.inbound().committed_in_log()).unwrap_or_default();
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = &metrics.membership_config;
        if membership.membership().get_node(&self.replica()).is_some() {
            let index = membership.log_id().map_or(0, |log_id| log_id.index);
            self.member_at.fetch_max(index + 1, Ordering::AcqRel);
        }
        Progress {
            replica: self.replica(),
            last_log: metrics.last_log_index.unwrap_or(0),
            revision: state.revision,
            state_hash: state.hash(),
            member_at: self.member_at.load(Ordering::Acquire).checked_sub(1),
            had,
            alarms: self.own_alarms(),
            catalog_bytes_max: self.room.own(),
        }
    }

    /// Handles a peer's progress report. Returns this replica's view of the cluster, or why the peer must stop.
    pub async fn report(&self, report: Report) -> Result<ReportAnswer, ReportError> {
        let progress = report.progress;
        if let Some(why) = self.removed(progress.replica, progress.member_at) {
            return Err(ReportError::MustStop(why));
        }
        // A replica that has never seen itself in a membership may be joining. Only a confirmed leader can tell.
        if self.leads() && progress.member_at.is_none() && !self.is_member(progress.replica) {
            self.confirm_read_index().await.map_err(ReportError::NotLeader)?;
            if !self.is_member(progress.replica) {
                return Err(ReportError::MustStop(removed(progress.replica)));
            }
        }
        // Store ids identify members, so disclose them only to a reporter that presents its own.
        let own = report.stores.iter().find(|(replica, _)| *replica == progress.replica).map(|(_, store)| *store);
        let known_by = self.peers.store_of(progress.replica);
        if own.is_some() && known_by.is_some() && own != known_by {
            return Err(ReportError::MustStop(wiped(progress.replica)));
        }
        let is_itself = own.is_some() && own == known_by;
        let stores = if is_itself { self.peers.all() } else { Vec::new() };
        let had = if is_itself { self.peers.had(progress.replica) } else { DurableState::default() };
        let known = |all| ReportAnswer { all, stores, members: self.roster.members(), had, has: self.inbound().has() };
        // Discard reports from non-members and from senders with an unverified store id.
        if !is_itself || !self.is_member(progress.replica) {
            return Ok(ReportAnswer { stores: Vec::new(), ..known(Vec::new()) });
        }
        // This replica has diverged from the cluster, so neither its log nor its record of the reporter's state can be
        // trusted.
        if self.peers.contradicted_from().is_some() {
            return Ok(ReportAnswer {
                had: DurableState::default(),
                has: DurableState::default(),
                ..known(Vec::new())
            });
        }
        // A replica that was left behind is expected to differ. Keep its report so that its alarm propagates.
        let says_so = progress.alarms.iter().any(|alarm| alarm.kind == AlarmKind::LeftBehind);
        let disputed =
            report.fingerprint.filter(|reported| !says_so && self.inbound().disputes(*reported, progress.had));
        if let Some(disputed) = disputed {
            // Either replica may be on the minority's fork, and the other's log may be too short to detect the fork.
            self.peers.forked_at(disputed.id.index).await;
        }
        if says_so || disputed.is_some() || self.inbound().contradicts(progress.had) {
            let replica = progress.replica;
            self.newest.progress().report(progress);
            return Err(ReportError::MustStop(Stop { replica, reason: StopReason::LeftBehind }));
        }
        if let Some(difference) = self.newest.progress().difference(&progress) {
            // Either replica could be wrong. Ask the other members; their majority decides.
            self.peers.doubt();
            return Err(ReportError::MustStop(diverged(progress.replica, &difference)));
        }
        self.peers.remember(std::slice::from_ref(&progress)).await;
        if !self.leads() {
            return Ok(known(Vec::new()));
        }
        if let Some(addr) = &report.addr {
            self.follow_member(progress.replica, addr);
        }
        self.learn(report.stores).await;
        self.newest.progress().report(self.own_progress());
        self.newest.progress().report(progress);
        Ok(known(self.newest.progress().all()))
    }

    /// Learns members' store ids from a report, because two followers may never have exchanged messages. Ignores
    /// non-members: recording one would use up its replica id permanently.
    async fn learn(&self, stores: Vec<(ReplicaId, StoreId)>) {
        for (replica, store) in stores {
            let is_new = replica != self.replica() && self.is_member(replica) && !self.peers.knows(replica);
            if is_new && let Err(error) = self.inbound().meet(replica, store).await {
                tracing::debug!(replica = u64::from(replica), %error, "the peer's data directory is not yet known");
            }
        }
    }

    /// Whether `replica` is in the log's latest membership.
    pub(crate) fn is_member(&self, replica: ReplicaId) -> bool {
        self.raft.metrics().borrow_watched().membership_config.membership().get_node(&replica).is_some()
    }

    /// Returns an eviction notice if a committed membership newer than log index `member_at` excludes `replica`.
    fn removed(&self, replica: ReplicaId, member_at: Option<u64>) -> Option<Stop> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = &metrics.membership_config;
        let at = (*membership.log_id())?;
        let committed = Some(at) <= metrics.last_applied;
        let newer = member_at.is_some_and(|member_at| at.index > member_at);
        let member = membership.membership().get_node(&replica).is_some();
        (committed && newer && !member).then(|| removed(replica))
    }

    /// Periodically reports this replica's progress, and learns the membership and any eviction from the replies.
    pub(crate) async fn report_progress(self) {
        let mut ticks = tokio::time::interval(REPORT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut rounds_removed = 0;
        for turn in 0.. {
            let met_stranger = tokio::select! {
                _ = ticks.tick() => false,
                () = self.roster.wait_for_unknown_sender() => true,
            };
            let progress = self.own_progress();
            if let Some(why) = self.removed(self.replica(), progress.member_at) {
                self.peers.stop(why);
            }
            for member in self.roster.members() {
                self.channels.set_address(member.to());
            }
            let others = self.roster.other_members();
            let leader = self.leader().map(|leader| leader.replica);
            // Ask all peers: an eviction notice needs confirmation, and any of them may know an unknown sender.
            if met_stranger || self.peers.is_doubted() {
                let answers =
                    futures::future::join_all(others.iter().map(|other| self.report_to(other, REPORT_INTERVAL))).await;
                // Count only the reachable peers. Peers that were also removed never reply, so a majority of all peers
                // may never confirm the removal.
                let reachable: Vec<_> =
                    others.iter().zip(answers).filter_map(|(other, answer)| answer.map(|_| other.replica)).collect();
                let is_removed = !reachable.is_empty() && reachable.iter().all(|id| self.peers.reports_removal(*id));
                rounds_removed = if is_removed { rounds_removed + 1 } else { 0 };
                if rounds_removed >= REMOVAL_ROUNDS {
                    self.peers.stop(removed(self.replica()));
                }
                // Rate-limit these rounds, because any sender can trigger them.
                tokio::time::sleep(REPORT_INTERVAL / 4).await;
                continue;
            }
            if leader == Some(self.replica()) {
                self.roster.forget_vouched();
                if let Some(addr) = self.advertised() {
                    self.follow_member(self.replica(), &addr);
                }
                continue;
            }
            // Without a leader, report to any other member, which may know that this replica was removed.
            let asked = others.iter().find(|member| Some(member.replica) == leader && turn % 4 != 3);
            if let Some(asked) = asked.or_else(|| others.get(turn / 4 % others.len().max(1))) {
                self.report_to(asked, REPORT_INTERVAL).await;
            }
        }
    }

    /// The address to announce. Cleared once the membership has it, so that a later manual update is not undone.
    fn advertised(&self) -> Option<Address> {
        let mut advertise = self.advertise.lock();
        let known = self.roster.members().into_iter().find(|member| member.replica == self.replica());
        if known.is_some_and(|own| advertise.as_ref().is_some_and(|addr| addr.to_string() == own.addr)) {
            *advertise = None;
        }
        advertise.clone()
    }

    /// Sends a progress report to `member` and processes the reply. Returns `None` if the RPC fails.
    pub(crate) async fn report_to(&self, member: &Member, timeout: Duration) -> Option<ProgressReply> {
        let addr = self.advertised();
        let progress = self.own_progress();
        let fingerprint = self.inbound().reported_fingerprint(progress.had);
        let report = Report { progress, stores: self.peers.all(), addr, fingerprint };
        let started = tokio::time::Instant::now();
        let mut reply = self.peer_client().report(member.to(), report, timeout).await;
        // TLS rejects a recovered replica that has taken over the member's address under another ID.
        if reply.is_err()
            && self.channels.certificates().is_some()
            && let Some(rest) = timeout.checked_sub(started.elapsed())
            && let Some(stop) = self.peer_client().successor_at(&member.addr, rest).await
        {
            reply = Ok(Err(stop));
        }
        match reply {
            Ok(Ok(ReportAnswer { all, stores, members, had, has })) => {
                self.roster.vouch(members);
                let leads = !all.is_empty();
                if leads {
                    // Only the leader has these reports first-hand.
                    if self.leader().is_some_and(|leader| leader.replica == member.replica) {
                        self.peers.remember(&all).await;
                    }
                    self.newest.progress().replace(all);
                }
                self.learn(stores).await;
                Some(ProgressReply { had, last: has.last, leads })
            }
            Ok(Err(why)) => {
                self.peers.record_eviction_notice(member.replica, why);
                Some(ProgressReply { had: DurableState::default(), last: (0, 0), leads: false })
            }
            Err(error) => {
                tracing::debug!(replica = u64::from(member.replica), %error, "progress report failed");
                None
            }
        }
    }

    /// Stops or excludes this replica once enough peers send the same eviction notice.
    pub(crate) async fn act_on_eviction_notices(self) {
        let others = |reason: &StopReason| {
            // Learners on an abandoned fork must not outvote the working quorum.
            let counts = |member: &Member| member.votes || *reason != StopReason::LeftBehind;
            self.roster.other_members().into_iter().filter(counts).map(|member| member.replica).collect()
        };
        // One notice suffices if the log has no membership yet: this replica has nothing to lose, and other members may
        // have been wiped too.
        let needed = |others: usize| if self.roster.members().is_empty() { 1 } else { others / 2 + 1 };
        let disable_voting = || {
            self.standing.disable_voting();
            self.raft.runtime_config().elect(false);
        };
        self.peers.heed(others, needed, disable_voting).await;
    }
}

fn diverged(replica: ReplicaId, how: &str) -> Stop {
    Stop { replica, reason: StopReason::Diverged(how.to_owned()) }
}

fn removed(replica: ReplicaId) -> Stop {
    Stop { replica, reason: StopReason::Removed }
}
