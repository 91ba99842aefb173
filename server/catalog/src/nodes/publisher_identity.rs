//! The identity that pushes under a node's lease, and whether its credentials are still valid.

use unum_proto::model::{HostName, NodeKey, Principal, Who};
use unum_proto::stored::{IdentifyPublisher, PublisherIdentity};

use crate::State;
use crate::access::ActiveRoles;
use crate::change::Changed;
use crate::encoding::codec::Text;
use crate::encoding::record_map::record_map;
use crate::encoding::records::ensure;
use crate::transition::Transition;

record_map! {
    /// Who pushes under each lease, if authentication is enabled.
    pub(crate) struct Identities(RecordMap<b'w', NodeKey, PublisherIdentity, Text>);
    invariants: check_identities
}

/// How long after a revocation a push may still arrive on a connection that is about to be closed.
const REVOCATION_DELAY_US: i64 = 5_000_000;

/// The credentials of a node's publisher.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublisherCredentials {
    /// The authenticated identity.
    pub who: Who,
    /// How it authenticated.
    pub method: AuthMethod,
    /// Whether they can still publish the node.
    pub is_valid: bool,
}

/// How a publisher authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthMethod {
    /// With a client certificate.
    Certificate,
    /// With a password, which no certificate revocation affects.
    Password,
    /// Nothing is recorded, but the node is named like those of an enrolled host.
    Presumed,
}

impl State {
    /// The principal that is recorded for a node's lease.
    pub fn publisher_principal(&self, node: &NodeKey) -> Option<Principal> {
        principal_of(self.publisher_identities.get(node)?.value())
    }

    /// The recorded or presumed credentials of a node's publisher. Meaningless if authentication is disabled.
    pub fn publisher_credentials(&self, node: &NodeKey) -> Option<PublisherCredentials> {
        let (principal, method) = match self.publisher_principal(node) {
            Some(principal @ Principal::LoggedIn { .. }) => (principal, AuthMethod::Password),
            Some(principal) => (principal, AuthMethod::Certificate),
            None => (Principal::Known(Who::Node(HostName::owner_of(node)?.identity())), AuthMethod::Presumed),
        };
        let may_push = self.may_push(&principal, node);
        let (is_revoked, who) = match principal {
            Principal::Known(who) => (self.is_revoked(&who, self.last_authenticated_us(node)), who),
            Principal::LoggedIn { user, .. } => (false, Who::User(user)),
            Principal::Anybody => return None,
        };
        Some(PublisherCredentials { who, method, is_valid: may_push && !is_revoked })
    }

    pub(crate) fn may_push(&self, principal: &Principal, node: &NodeKey) -> bool {
        self.rights(principal, &ActiveRoles::All).is_ok_and(|rights| rights.speaks_for(node).is_ok())
    }

    /// The latest time at which the node's publisher is known to have had valid credentials.
    fn last_authenticated_us(&self, node: &NodeKey) -> i64 {
        let registered_us = self.publishers.get(node).map(|publisher| publisher.since_us);
        let pushed_us = self.nodes.get(node).map(|node| node.received_at_us.saturating_sub(REVOCATION_DELAY_US));
        registered_us.max(pushed_us).unwrap_or(i64::MAX)
    }
}

impl Transition<'_> {
    /// Records the identity of a lease's holder. It stays recorded for later leases, until it is replaced.
    pub(crate) fn identify_publisher(&mut self, step: IdentifyPublisher) -> Changed {
        let IdentifyPublisher { node_type, node_id, epoch, identity } = step;
        let identity = identity.filter(|identity| principal_of(identity).is_some());
        let (Ok(node), Some(identity)) = (NodeKey::parse(&node_type, &node_id), identity) else {
            return Changed::Nothing;
        };
        if self.state.publishers.get(&node).is_none_or(|publisher| publisher.epoch != epoch) {
            return Changed::Nothing;
        }
        self.state.publisher_identities.put(node, Some(identity));
        Changed::Made
    }

    pub(super) fn forget_publisher_identity(&mut self, node: &NodeKey) {
        self.state.publisher_identities.put(node.clone(), None);
    }
}

fn check_identities(state: &State) -> Result<(), String> {
    ensure(state.publisher_identities.keys().all(|node| state.publishers.contains_key(node)), "an identity has a lease")
}

pub(crate) fn principal_of(identity: &PublisherIdentity) -> Option<Principal> {
    match (identity.who.parse::<Who>().ok()?, identity.password_revision) {
        (who, None) => Some(Principal::Known(who)),
        (Who::User(user), Some(since)) => Some(Principal::LoggedIn { user, since }),
        (Who::Replica(_) | Who::Node(_), Some(_)) => None,
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{Evidence, FeatureLevel, Instance, Registration};

    use super::*;
    use crate::change::CatalogChange;
    use crate::{Command, Outcome, Proposal};

    const HOST: &str = "node/unum-host/db1";

    fn node() -> NodeKey {
        NodeKey::parse("postgres", "db1__5432").unwrap()
    }

    fn apply(state: &mut State, command: &Command) -> Outcome {
        state.apply_entry(state.revision + 1, &command.encode().unwrap()).unwrap().outcome
    }

    fn register(state: &mut State, at_us: i64) {
        let instance = Instance::new("a", Evidence::default()).unwrap();
        let registration = Registration { node: node(), instance, take_over: false, after: None };
        apply(state, &Command::Register { at_us, registration });
    }

    fn registered(level: FeatureLevel) -> State {
        let mut state = State::default();
        for level in 2..=level.get() {
            apply(&mut state, &Command::SetLevel { at_us: 0, level: FeatureLevel::new(level) });
        }
        register(&mut state, 10);
        state
    }

    fn identify(state: &mut State, epoch: u64, who: &str) -> Outcome {
        apply(state, Proposal::identify_publisher(11, &node(), epoch, &who.parse().unwrap()).command())
    }

    fn credentials(who: &str, method: AuthMethod, is_valid: bool) -> Option<PublisherCredentials> {
        Some(PublisherCredentials { who: who.parse().unwrap(), method, is_valid })
    }

    #[test]
    fn below_feature_level_4_the_host_is_presumed_until_it_is_revoked() {
        let mut state = registered(FeatureLevel::V3);
        let epoch = state.last_epoch(&node());
        assert!(matches!(identify(&mut state, epoch, "user/root"), Outcome::Illegal(_)));
        assert_eq!(state.publisher_credentials(&node()), credentials(HOST, AuthMethod::Presumed, true));

        let change = CatalogChange::RevokeCertificates { of: HOST.parse().unwrap() };
        apply(&mut state, &Command::Change { at_us: 20, change_key: "k".into(), change });
        assert_eq!(state.publisher_credentials(&node()), credentials(HOST, AuthMethod::Presumed, false));
        // Only a new certificate can register after the revocation.
        register(&mut state, 30);
        assert_eq!(state.publisher_credentials(&node()), credentials(HOST, AuthMethod::Presumed, true));
    }

    #[test]
    fn identity_of_the_lease_holder_survives_a_snapshot_and_is_deleted_with_the_lease() {
        let mut state = registered(FeatureLevel::V4);
        let epoch = state.last_epoch(&node());
        assert_eq!(identify(&mut state, epoch, "user/root"), Outcome::Changed(Ok(Changed::Made)));
        assert_eq!(identify(&mut state, epoch - 1, HOST), Outcome::Changed(Ok(Changed::Nothing)));

        let mut restored = state.restored();
        assert_eq!(restored.hash(), state.hash());
        assert_eq!(restored.publisher_credentials(&node()), credentials("user/root", AuthMethod::Certificate, true));

        apply(&mut restored, &Command::RemoveNode { at_us: 20, node: node() });
        assert_eq!(restored.publisher_principal(&node()), None);
    }
}
