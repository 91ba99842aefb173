//! Publisher registration: acquiring and releasing the lease on a node name. Any replica forwards these requests to the
//! leader.

use std::time::Duration;

use unum_catalog::Proposal;
use unum_common::clock;
use unum_common::tunable::Tunable;
use unum_proto::model::{NodeKey, NotRegistered, Principal, Registered, Registration};
use unum_raft::{Group, ProposeError};

use crate::service::auth::principal::speaks_for;
use crate::service::ingest::quota::Limits;
use crate::service::mutation::catalog::check_node;

/// How long a registration may take, on its way to the leader included.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(5);

/// A publisher that asks for a name that another one keeps is written down this often at most.
const RIVAL_PAUSE_US: i64 = 10_000_000;

/// Serves publishers on one replica.
#[derive(Debug, Clone)]
pub struct PublisherService {
    group: Group,
    limits: Tunable<Limits>,
}

impl PublisherService {
    /// A service of a replica of that group.
    pub fn new(group: Group, limits: Tunable<Limits>) -> Self {
        Self { group, limits }
    }

    /// Whether somebody may push in a node's name.
    ///
    /// # Errors
    /// Says that he may not.
    pub async fn permit(&self, who: &Principal, node: &NodeKey) -> Result<(), ProposeError> {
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

    /// Gives a name to a publisher: the epoch of its pushes, or who holds the name.
    pub async fn register(&self, registration: Registration) -> Result<Registered, ProposeError> {
        let now_us = clock::now_us();
        let refused = self.refused(&registration).map(NotRegistered::Held);
        if let Some(refused) = refused.or_else(|| self.known_already(&registration, now_us)) {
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

    /// Gives a name back; false if another publisher has it by now.
    pub async fn release(&self, node: NodeKey, epoch: u64) -> Result<bool, ProposeError> {
        self.decided(Proposal::release(clock::now_us(), node, epoch)).await
    }

    async fn decided<O>(&self, proposal: Proposal<O>) -> Result<O, ProposeError> {
        let proposed = tokio::time::timeout(REGISTER_TIMEOUT, self.group.propose_anywhere(&proposal)).await;
        proposed.unwrap_or_else(|_| {
            Err(ProposeError::OutcomeUnknown(format!("not committed within {} ms", REGISTER_TIMEOUT.as_millis())))
        })
    }

    /// Why nobody is to have that name now: it is a replica's, or there are too many.
    fn refused(&self, registration: &Registration) -> Option<String> {
        let Registration { node, take_over, .. } = registration;
        if *take_over && let Err(why) = check_node(&self.group, &node.to_string()) {
            return Some(why);
        }
        let (state, most) = (self.group.state_reader().newest(), self.limits.get().nodes);
        let is_known = state.publishers.contains_key(node) || state.nodes.contains_key(node);
        (!is_known && state.publishers.len() >= 2 * most).then(|| {
            format!(
                "node {node} exceeds the node quota; the limit is {most} nodes: remove nodes with `DROP NODE`, or \
                 raise limits.nodes_max"
            )
        })
    }

    /// What the catalog says without an entry in the log: the name had another epoch since, or the publisher was told moments ago who
    /// has it, and that holds. So one that asks again and again writes nothing.
    fn known_already(&self, registration: &Registration, now_us: i64) -> Option<NotRegistered> {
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
