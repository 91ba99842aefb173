//! Publisher registration: acquiring and releasing the lease on a node name. Any replica forwards these requests to the
//! leader.

use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::Proposal;
use unum_common::clock;
use unum_common::tunable::Tunable;
use unum_proto::model::{FeatureLevel, NodeKey, NotRegistered, Principal, Registered, Registration};
use unum_proto::stored::Stop;
use unum_proto::stored::presence_step::Kind as Step;
use unum_raft::{Group, ProposeError};

use crate::auth::principal::speaks_for;
use crate::ingest::quota::Limits;
use crate::mutation::catalog::check_node;
use crate::presence;

/// Timeout for a registration, including forwarding to the leader.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of the read barrier that tells whether a rejected push has lost its lease.
const BARRIER_TIMEOUT: Duration = Duration::from_millis(250);

/// Minimum interval between log entries for a publisher that requests a lease held by another.
pub(crate) const RIVAL_PAUSE_US: i64 = 10_000_000;

/// Serves publishers on one replica.
#[derive(Debug, Clone)]
pub struct PublisherService {
    group: Group,
    limits: Tunable<Limits>,
}

impl PublisherService {
    /// Creates the service for the local replica.
    pub fn new(group: Group, limits: Tunable<Limits>) -> Self {
        Self { group, limits }
    }

    /// Checks that `who` may act as the node.
    ///
    /// # Errors
    /// If permission is denied or cannot be checked.
    pub(crate) async fn permit(&self, who: &Principal, node: &NodeKey) -> Result<(), ProposeError> {
        speaks_for(&self.group, who, node).await
    }

    /// Authorizes a client, then calls [`Self::register`].
    pub async fn register_as(&self, who: &Principal, registration: Registration) -> Result<Registered, ProposeError> {
        self.permit(who, &registration.node).await?;
        self.register(registration).await
    }

    /// Authorizes a client, then calls [`Self::release`].
    pub async fn release_as(&self, who: &Principal, node: NodeKey, epoch: u64) -> Result<bool, ProposeError> {
        self.permit(who, &node).await?;
        self.release(node, epoch).await
    }

    /// Like [`Self::release_as`], for a process that is ending. From feature level 6 on, its node turns `stopped`.
    pub async fn stop_as(&self, who: &Principal, node: NodeKey, epoch: u64) -> Result<bool, ProposeError> {
        if self.group.state_reader().newest().level() < FeatureLevel::V6 {
            return self.release_as(who, node, epoch).await;
        }
        self.permit(who, &node).await?;
        presence::commit(&self.group, &node, epoch, Step::Stop(Stop {})).await
    }

    /// Authorizes a client, then removes the node unless it has a later epoch. Returns whether it is removed.
    pub async fn remove_as(&self, who: &Principal, node: &NodeKey, epoch: u64) -> Result<bool, ProposeError> {
        self.permit(who, node).await?;
        check_node(&self.group, &node.to_string()).map_err(ProposeError::Refused)?;
        self.decided(Proposal::remove_own_node(clock::now_us(), node.clone(), epoch)).await
    }

    /// Acquires a node's lease for a publisher. Returns the epoch for its pushes, or the current holder.
    pub(crate) async fn register(&self, registration: Registration) -> Result<Registered, ProposeError> {
        let now_us = clock::now_us();
        let refused = self.refused(&registration).map(NotRegistered::Held);
        if let Some(refused) = refused.or_else(|| self.reject_locally(&registration, now_us)) {
            return Ok(Err(refused));
        }
        let node = registration.node.clone();
        let registered = self.decided(Proposal::register(now_us, registration)).await?;
        match &registered {
            Ok(epoch) => tracing::debug!(%node, epoch, "publisher registered"),
            Err(NotRegistered::Held(message)) => {
                tracing::warn!(%node, "registration rejected: another publisher holds the node's lease: {message}");
            }
            Err(NotRegistered::Late(last)) => tracing::debug!(%node, last, "ignoring an outdated registration"),
        }
        Ok(registered)
    }

    /// Releases a lease. Returns false if another publisher now holds it.
    pub(crate) async fn release(&self, node: NodeKey, epoch: u64) -> Result<bool, ProposeError> {
        self.decided(Proposal::release(clock::now_us(), node, epoch)).await
    }

    /// Whether the catalog rejects every push with this epoch. False if this replica cannot tell.
    pub async fn is_lost(&self, node: &NodeKey, epoch: u64) -> bool {
        // A follower may not have applied the latest registration, whether it is the caller's or a successor's.
        let Ok(state) = self.group.read_barrier(Instant::now() + BARRIER_TIMEOUT).await else { return false };
        match state.publishers.get(node) {
            Some(lease) => lease.epoch != epoch,
            None if state.is_there(node) => state.last_epoch(node) > epoch,
            None => state.last_epoch(node) >= epoch.max(1),
        }
    }

    async fn decided<O>(&self, proposal: Proposal<O>) -> Result<O, ProposeError> {
        let proposed = tokio::time::timeout(REGISTER_TIMEOUT, self.group.propose_for_node(&proposal)).await;
        proposed.unwrap_or_else(|_| {
            Err(ProposeError::OutcomeUnknown(format!("not committed within {} ms", REGISTER_TIMEOUT.as_millis())))
        })
    }

    /// Returns a rejection reason if the name belongs to a replica or a limit is reached.
    fn refused(&self, registration: &Registration) -> Option<String> {
        let Registration { node, take_over, .. } = registration;
        if *take_over && let Err(why) = check_node(&self.group, &node.to_string()) {
            return Some(why);
        }
        let (state, most) = (self.group.state_reader().newest(), self.limits.get().nodes);
        let is_known = state.publishers.contains_key(node) || state.nodes.contains_key(node);
        // The leader deletes the unused leases.
        let now_us = clock::now_us();
        let counts = |other: &&NodeKey| !state.has_unused_lease(other, now_us);
        let is_full =
            || state.publishers.len() >= 2 * most && state.publishers.keys().filter(counts).count() >= 2 * most;
        (!is_known && is_full()).then(|| {
            format!(
                "node {node} exceeds the node quota; the limit is {most} nodes: remove nodes with `DROP NODE`, or \
                 raise limits.nodes_max"
            )
        })
    }

    /// Rejects a registration from local state if its epoch is superseded, or if a recent rejection still applies.
    /// Repeated attempts therefore write nothing to the log.
    fn reject_locally(&self, registration: &Registration, now_us: i64) -> Option<NotRegistered> {
        let state = self.group.state_reader().newest();
        let last = state.last_epoch(&registration.node);
        if registration.after.is_some_and(|after| after < last) {
            return Some(NotRegistered::Late(last));
        }
        let holder = state.holder_against(&registration.node, &registration.instance, now_us)?;
        let rival = holder.rival.as_ref().filter(|rival| rival.instance.is_same(&registration.instance))?;
        if registration.take_over || now_us.saturating_sub(rival.last_us) >= RIVAL_PAUSE_US {
            return None;
        }
        state.draft(&Proposal::register(now_us, registration.clone())).ok()?.1.err()
    }
}
