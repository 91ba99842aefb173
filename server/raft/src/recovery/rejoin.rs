//! Rollback detection at startup: a replica asks its peers for its last reported durable state before it participates.
//!
//! If its data directory was rolled back, it catches up from the leader. Until then it does not campaign, and votes
//! only for candidates that have the lost entries. A replica whose directory was copied does not vote until all other
//! voters have responded.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;
use unum_storage::{Batch, DirectoryId, Tree, keys};

use super::vote_guard::Part;
use crate::group::Group;
use crate::health::alarm::AlarmKind;
use crate::transport::roster::Member;

/// How long startup waits for peers, which may be starting at the same time.
const PEER_WAIT: Duration = Duration::from_secs(1);

/// The timeout of one request to a peer.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The retry interval during the initial wait.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The interval of later retries and catch-up checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Group {
    /// Runs rollback detection and lifts the voting restrictions as it becomes safe. Never returns. `copied_to` is set
    /// if the data directory is a copy.
    pub(crate) async fn run_rejoin(self, mut copied_to: Option<DirectoryId>) {
        let mut silent = self.roster.other_members();
        if self.standing.part() == Part::Votes {
            // This replica just bootstrapped the cluster, so it has no earlier state to lose.
            silent.clear();
        }
        silent.retain(|member| member.votes);
        if self.peers.contradicted_from().is_some() {
            self.standing.disable_voting();
        }
        if copied_to.is_some() {
            self.standing.is_copied();
        }
        let until = Instant::now() + PEER_WAIT;
        while !silent.is_empty() && Instant::now() < until && !self.query_peers(&mut silent, until).await {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        self.standing.take(if copied_to.is_some() { Part::Follows } else { Part::Votes });
        let (mut told_of_copy, mut told_of_past) = (false, false);
        loop {
            // Stop waiting for voters that have been removed.
            let fellows = self.roster.other_members();
            silent.retain(|member| fellows.iter().any(|fellow| fellow.replica == member.replica && fellow.votes));
            let waits = copied_to.is_some() && !silent.is_empty();
            if !waits {
                self.standing.take(Part::Votes);
            }
            let own = self.inbound().has();
            let lacks = self.standing.lacks(own);
            self.raft.runtime_config().elect(self.standing.may_campaign(own));
            self.raise(AlarmKind::Copied, waits.then_some(silent.len() as u64));
            self.raise(AlarmKind::FromThePast, lacks.map(|had| had.last.1.saturating_sub(own.last.1)));
            if lacks.is_none() && silent.is_empty() {
                if let Some(place) = copied_to.take() {
                    // Record the directory id only after catching up. If the replica restarts before then, it must
                    // detect the copy again.
                    self.persist_directory_id(place).await;
                }
                // Durable state only advances from here, so the peers' reports are no longer needed.
                self.standing.is_whole();
                return std::future::pending().await;
            }
            if waits && !std::mem::replace(&mut told_of_copy, true) {
                let silent: Vec<_> = silent.iter().map(|member| member.replica.to_string()).collect();
                tracing::warn!(
                    waits_for = silent.join(", "),
                    "the data directory was copied: this replica cannot vote until all other voters report its last \
                     known log position; start them, or remove any that are permanently lost"
                );
            }
            if let Some(had) = lacks {
                if !std::mem::replace(&mut told_of_past, true) {
                    tracing::warn!(%had, has = %own, "the data directory was rolled back: this replica cannot become leader until it has caught up");
                }
                // Passing a read barrier proves that this replica has all committed entries.
                if self.read_barrier(Instant::now() + POLL_INTERVAL).await.is_ok() {
                    self.standing.is_whole();
                    tracing::info!("replica caught up to its last known log position");
                    continue;
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            self.query_peers(&mut silent, Instant::now() + RESPONSE_TIMEOUT).await;
        }
    }

    /// Asks the `silent` members for this replica's last known state, and removes those that reply. Returns true as
    /// soon as the leader replies, because its information is the most recent.
    async fn query_peers(&self, silent: &mut Vec<Member>, until: Instant) -> bool {
        let timeout = RESPONSE_TIMEOUT.min(until.saturating_duration_since(Instant::now()));
        let asked = silent.iter().map(async |member| (member.replica, self.report_to(member, timeout).await));
        let mut answers: FuturesUnordered<_> = asked.collect();
        let (mut heard, mut has_leader) = (Vec::new(), false);
        while !has_leader && let Some((replica, answer)) = answers.next().await {
            if let Some(answer) = answer {
                self.standing.remembered(replica, answer.had, answer.last, self.inbound().has());
                has_leader = answer.leads;
                heard.push(replica);
            }
        }
        drop(answers);
        silent.retain(|member| !heard.contains(&member.replica));
        has_leader
    }

    async fn persist_directory_id(&self, place: DirectoryId) {
        let mut batch = Batch::default();
        batch.put(keys::PLACE.to_vec(), place.to_bytes());
        if let Err(error) = self.store.write(Tree::Meta, batch).await {
            // Harmless: the next startup repeats the check.
            tracing::warn!(%error, "cannot record the location of the data directory");
        }
    }
}
