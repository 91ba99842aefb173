//! Certificate revocation, which invalidates all certificates issued to a subject up to a given time.

use unum_proto::model::{UserName, Who};

use super::privilege::Privilege;
use super::rights::{Denied, Rights};
use crate::State;
use crate::encoding::codec::{Postcard, Text};
use crate::encoding::record_map::record_map;
use crate::transition::Transition;

record_map! {
    /// The time up to which each identity's certificates are invalid, in microseconds by the leader's clock.
    pub(crate) struct Revocations(RecordMap<b'x', Who, i64, Text, Postcard>);
}

/// The maximum number of identities with revoked certificates.
pub(super) const REVOKED_MAX: usize = 100_000;

impl State {
    /// Whether a certificate issued to `who` at `made_at_us` (microseconds since the Unix epoch) has been revoked.
    pub fn is_revoked(&self, who: &Who, made_at_us: i64) -> bool {
        self.revoked.get(who).is_some_and(|until_us| made_at_us <= *until_us.value())
    }

    /// Authorizes revoking the certificates of `of`, which requires the admin privilege for that kind of identity. If
    /// `of` is a user, the caller must also hold all of that user's privileges.
    pub(crate) fn permit_revoking(&self, user: &UserName, rights: &Rights, of: &Who) -> Result<(), Denied> {
        let (privilege, what) = match of {
            Who::Replica(_) => (Privilege::ReplicationAdmin, "revoke the certificates of replicas"),
            Who::Node(_) => (Privilege::NodeAdmin, "revoke the certificates of nodes"),
            Who::User(_) => (Privilege::UserAdmin, "revoke the certificates of users"),
        };
        rights.need(&privilege, what)?;
        match of {
            Who::User(name) if self.rights_of_any(name).is_some_and(|theirs| !rights.cover(&theirs)) => Err(Denied(
                format!("{user} may not revoke the certificates of {name}, who has privileges that {user} lacks"),
            )),
            _ => Ok(()),
        }
    }
}

impl Transition<'_> {
    /// Keeps the certificates of dropped users from authenticating later users with the same names.
    pub(super) fn revoke_dropped_users(&mut self, names: &[&UserName]) -> Result<(), String> {
        if !self.state.apply_rules().revokes_dropped_users() {
            return Ok(());
        }
        if self.state.revoked.len() + names.len() > REVOKED_MAX {
            return Err(format!(
                "DROP USER would exceed the limit of {REVOKED_MAX} revoked identities; use REVOKE instead"
            ));
        }
        names.iter().try_for_each(|name| self.revoke_certificates(Who::User((*name).clone())).map(drop))
    }

    /// Revokes all certificates issued to `of` so far. The cutoff never moves backward.
    pub(crate) fn revoke_certificates(&mut self, of: Who) -> Result<bool, String> {
        let before = self.state.revoked.get(&of).cloned();
        if before.is_none() && self.state.revoked.len() >= REVOKED_MAX {
            return Err(format!(
                "the limit of {REVOKED_MAX} revoked identities has been reached; create a new certificate \
                 authority (CA)"
            ));
        }
        let until_us = before.as_ref().map_or(self.at_us, |before| self.at_us.max(*before.value()));
        self.forget_service_keys(&of);
        self.state.revoked.put(of, Some(until_us));
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::ROOT;

    use super::*;
    use crate::change::{CatalogChange, Changed};
    use crate::{Command, Outcome};

    #[test]
    fn revocation_affects_only_earlier_certificates() {
        let (mut state, who) = (State::default(), "node/tikv/tikv_1".parse::<Who>().unwrap());
        let change = CatalogChange::RevokeCertificates { of: who.clone() };
        let command = Command::Change { at_us: 1_000, change_key: "k".into(), change };
        let applied = state.apply_entry(1, &command.encode().unwrap()).unwrap();
        assert_eq!(applied.outcome, Outcome::Changed(Ok(Changed::Made)));
        let restored = state.restored();
        assert_eq!(restored.part(), state.part());
        for (made_at_us, revoked) in [(0, true), (1_000, true), (1_001, false)] {
            assert_eq!(restored.is_revoked(&who, made_at_us), revoked);
        }
        assert!(!restored.is_revoked(&Who::User(ROOT.parse().unwrap()), 0));
    }
}
