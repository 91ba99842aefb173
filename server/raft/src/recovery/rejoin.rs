//! Rollback detection at startup: a replica asks its peers for its last reported durable state before it participates.
//!
//! If its data directory was rolled back, it catches up from the leader. Until then it does not campaign, and votes
//! only for candidates that have the lost entries. A replica whose directory was copied does not vote until all other
//! voters have responded.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;
use unum_storage::{Batch, Place, Tree, keys};

use super::vote_guard::Part;
use crate::group::Group;
use crate::health::alarm::AlarmKind;
use crate::transport::roster::Member;

/// How long others are waited for: all may start at the same moment.
const HEARD_WITHIN: Duration = Duration::from_secs(1);

/// How long one of them may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// Between two questions to those that did not.
const ASK_PAUSE: Duration = Duration::from_millis(50);

/// The same later, and between two looks whether all is there again.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

impl Group {
    /// Runs as long as the replica; when that takes its whole part, nothing is left to do. `copied_to` is where its directory is if it was copied
    /// there.
    pub(crate) async fn come_back(self, mut copied_to: Option<Place>) {
        let mut silent = self.roster.fellows();
        if self.standing.part() == Part::Votes {
            // It founded the group: there is nothing that it could have had.
            silent.clear();
        }
        silent.retain(|member| member.votes);
        if self.peers.contradicted_from().is_some() {
            self.standing.keep_out();
        }
        if copied_to.is_some() {
            self.standing.is_copied();
        }
        let until = Instant::now() + HEARD_WITHIN;
        while !silent.is_empty() && Instant::now() < until && !self.hear(&mut silent, until).await {
            tokio::time::sleep(ASK_PAUSE).await;
        }
        self.standing.take(if copied_to.is_some() { Part::Follows } else { Part::Votes });
        let (mut told_of_copy, mut told_of_past) = (false, false);
        loop {
            // One that was removed meanwhile has nothing to say.
            let fellows = self.roster.fellows();
            silent.retain(|member| fellows.iter().any(|fellow| fellow.replica == member.replica && fellow.votes));
            let waits = copied_to.is_some() && !silent.is_empty();
            if !waits {
                self.standing.take(Part::Votes);
            }
            let own = self.inbound().has();
            let lacks = self.standing.lacks(own);
            self.raft.runtime_config().elect(self.standing.may_stand(own));
            self.raise(AlarmKind::Copied, waits.then_some(silent.len() as u64));
            self.raise(AlarmKind::FromThePast, lacks.map(|had| had.last.1.saturating_sub(own.last.1)));
            if lacks.is_none() && silent.is_empty() {
                if let Some(place) = copied_to.take() {
                    // Not before it has all: a restart has to find out again that it was copied.
                    self.keep_place(place).await;
                }
                // What it has only grows: no message need be held against what they said any more.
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
                // All that a leader has whom most of the others follow.
                if self.read_barrier(Instant::now() + LOOK_INTERVAL).await.is_ok() {
                    self.standing.is_whole();
                    tracing::info!("replica caught up to its last known log position");
                    continue;
                }
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
            self.hear(&mut silent, Instant::now() + ANSWER_TIMEOUT).await;
        }
    }

    /// Asks members what they remember, and takes out those that say it. True as soon as a leader has: nobody knows better.
    async fn hear(&self, silent: &mut Vec<Member>, until: Instant) -> bool {
        let timeout = ANSWER_TIMEOUT.min(until.saturating_duration_since(Instant::now()));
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

    async fn keep_place(&self, place: Place) {
        let mut batch = Batch::default();
        batch.put(keys::PLACE.to_vec(), place.to_bytes());
        if let Err(error) = self.store.write(Tree::Meta, batch).await {
            // It asks again at the next start.
            tracing::warn!(%error, "cannot record the location of the data directory");
        }
    }
}
