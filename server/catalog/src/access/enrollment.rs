//! Enrollment tokens, with which agents and replicas obtain their first certificates.
//!
//! A token has a scope, a use limit and an expiry time, and is valid only while its creator has the required
//! privileges. Only a hash of its secret is stored. A retry with the same key for the same node does not count as
//! another use, unless the node's certificates were revoked in between.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use unum_proto::model::{UserName, Who};
use unum_proto::pki::enrollment::EnrollmentScope;

use super::privilege::{Privilege, Scope};
use super::rights::{ActiveRoles, Denied, Rights};
use crate::State;
use crate::encoding::codec::Postcard;
use crate::encoding::record_map::record_map;
use crate::transition::Transition;

record_map! {
    /// Enrollment tokens by their hashes.
    pub struct Tokens(RecordMap<b'e', TokenHash, EnrolmentGrant, Postcard, Postcard>);
}

/// The maximum number of unexpired tokens.
pub(super) const TOKENS_MAX: usize = 10_000;

/// The maximum number of tokens per creator.
pub(super) const TOKENS_PER_USER_MAX: usize = 1_000;

/// The maximum number of uses per token. Each use is stored in the token's record.
pub(super) const USES_MAX: u32 = 1_000;

/// The hash of a token's secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TokenHash(pub [u8; 32]);

/// An enrollment token's scope, limits and past uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnrolmentGrant {
    /// The identities that may enroll.
    pub whom: EnrollmentScope,
    /// The number of remaining uses.
    pub uses: u32,
    /// The expiry time on the leader's clock, in microseconds since the Unix epoch.
    pub until_us: i64,
    /// The token's creator, if authentication is enabled.
    pub by: Option<UserName>,
    /// The time of each use, by the hash of the enrolled identity and its key.
    pub used: BTreeMap<TokenHash, i64>,
}

impl State {
    /// A token's creator must hold the access that it confers: `PUSH` for its nodes, or everything for a replica.
    pub(crate) fn permit_token(&self, user: &UserName, rights: &Rights, grant: &EnrolmentGrant) -> Result<(), Denied> {
        match nodes_of(&grant.whom) {
            Some(nodes) => rights.need(&Privilege::Push(nodes), "create enrollment tokens for these nodes"),
            None if may_issue(rights, &grant.whom) => Ok(()),
            // A replica holds the whole catalog and can sign node certificates.
            None => Err(Denied(format!(
                "{user} may not create enrollment tokens for replicas; this requires the admin role (see \
                 docs/operate/SECURITY.md)"
            ))),
        }
    }
}

/// The nodes that a token can enroll, or `None` for a replica token, which confers full trust.
fn nodes_of(whom: &EnrollmentScope) -> Option<Scope> {
    match whom {
        EnrollmentScope::Nodes => Some(Scope::All),
        EnrollmentScope::OfType(node_type) => Some(Scope::Type(node_type.clone())),
        EnrollmentScope::Node(node) => Some(Scope::Node(node.clone())),
        EnrollmentScope::Replica(_) => None,
    }
}

fn may_issue(rights: &Rights, whom: &EnrollmentScope) -> bool {
    match nodes_of(whom) {
        Some(nodes) => rights.has(&Privilege::Push(nodes)),
        None => rights.cover(&Rights::EVERYTHING),
    }
}

impl Transition<'_> {
    /// Stores a new token and deletes expired ones.
    pub(crate) fn create_token(&mut self, hash: TokenHash, grant: EnrolmentGrant) -> Result<bool, String> {
        let old = self.state.tokens.iter().filter(|(_, token)| token.until_us <= self.at_us);
        let old: Vec<TokenHash> = old.map(|(hash, _)| *hash).collect();
        if self.state.tokens.len() - old.len() >= TOKENS_MAX {
            return Err(format!(
                "the limit of {TOKENS_MAX} enrollment tokens has been reached; run REVOKE TOKENS or wait for \
                 tokens to expire"
            ));
        }
        let of_user = self.state.tokens.values().filter(|token| token.by == grant.by && grant.by.is_some());
        if of_user.count() >= TOKENS_PER_USER_MAX {
            return Err(format!(
                "the limit of {TOKENS_PER_USER_MAX} enrollment tokens per user has been reached; wait for tokens to \
                 expire, and use --uses to enroll several nodes with one token"
            ));
        }
        if grant.uses == 0 || grant.uses > USES_MAX {
            return Err(format!("the number of token uses must be between 1 and {USES_MAX}"));
        }
        old.into_iter().for_each(|hash| self.put_token(hash, None));
        self.put_token(hash, Some(grant));
        Ok(true)
    }

    /// Redeems a token for `who`. `by` is the hash of that identity and its key. Returns false for a retry.
    pub(crate) fn use_token(&mut self, hash: TokenHash, who: &Who, by: TokenHash) -> Result<bool, String> {
        let no_token =
            || "the token is used up, expired or unknown; create a new one with `unum token create`".to_owned();
        let known = self.state.tokens.get(&hash).map(|token| token.value().clone());
        let mut grant = known.filter(|grant| grant.until_us > self.at_us).ok_or_else(no_token)?;
        let rights = match &grant.by {
            Some(user) => self.state.rights_of(user, &ActiveRoles::All),
            None => Ok(Rights::EVERYTHING),
        };
        if !rights.is_ok_and(|rights| may_issue(&rights, &grant.whom)) {
            return Err(format!(
                "the token's creator is no longer authorized to enroll {}; create a new token",
                grant.whom
            ));
        }
        if !grant.whom.include(who) {
            return Err(format!(
                "the token is valid for {}, not for {who}; create one with `unum token create`",
                grant.whom
            ));
        }
        if grant.used.get(&by).is_some_and(|at_us| !self.state.is_revoked(who, *at_us)) {
            return Ok(false);
        }
        if grant.uses == 0 {
            return Err(no_token());
        }
        grant.uses -= 1;
        grant.used.insert(by, self.at_us);
        self.put_token(hash, Some(grant));
        Ok(true)
    }

    /// Deletes all tokens, and returns whether there were any.
    pub(crate) fn revoke_tokens(&mut self) -> bool {
        let all: Vec<TokenHash> = self.state.tokens.keys().copied().collect();
        all.iter().for_each(|hash| self.put_token(*hash, None));
        !all.is_empty()
    }

    fn put_token(&mut self, hash: TokenHash, grant: Option<EnrolmentGrant>) {
        self.state.tokens.put(hash, grant);
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::NodeKey;

    use super::*;
    use crate::change::{CatalogChange, Changed};
    use crate::{Command, Outcome};

    #[test]
    fn token_enforces_its_scope_use_limit_and_expiry() {
        let mut state = State::default();
        let mut ask = |at_us: i64, key: &str, change: CatalogChange| {
            let revision = state.revision + 1;
            let command = Command::Change { at_us, change_key: key.into(), change };
            let outcome = state.apply_entry(revision, &command.encode().unwrap()).unwrap().outcome;
            let restored = state.restored();
            assert_eq!(restored.part(), state.part());
            let Outcome::Changed(changed) = outcome else { panic!("{outcome:?}") };
            changed
        };
        let token = |hash: u8, uses| CatalogChange::CreateToken {
            hash: TokenHash([hash; 32]),
            grant: EnrolmentGrant {
                whom: EnrollmentScope::OfType("tikv".parse().unwrap()),
                uses,
                until_us: 100,
                by: None,
                used: BTreeMap::new(),
            },
        };
        let used = |hash: u8, node_type: &str, by: u8| CatalogChange::UseToken {
            hash: TokenHash([hash; 32]),
            node: NodeKey::parse(node_type, "1").unwrap(),
            by: TokenHash([by; 32]),
        };
        ask(1, "made", token(1, 2)).unwrap();
        assert!(ask(2, "1", used(1, "tidb", 1)).unwrap_err().contains("not for node/tidb/1"));
        assert!(ask(2, "2", used(9, "tikv", 1)).unwrap_err().contains("or unknown"));
        assert_eq!(ask(2, "3", used(1, "tikv", 1)), Ok(Changed::Made));
        assert_eq!(ask(3, "4", used(1, "tikv", 1)), Ok(Changed::Nothing), "the same use");
        assert!(
            ask(3, "5", used(1, "tidb", 1)).unwrap_err().contains("not for node/tidb/1"),
            "the token is invalid for another node"
        );
        assert_eq!(ask(4, "6", used(1, "tikv", 2)), Ok(Changed::Made));
        assert!(ask(5, "7", used(1, "tikv", 3)).unwrap_err().contains("used up"));
        // After a revocation, enrolling with the same key is not a retry, so it needs a token with uses left.
        let of = Who::Node(NodeKey::parse("tikv", "1").unwrap());
        ask(6, "revoked", CatalogChange::RevokeCertificates { of }).unwrap();
        assert!(ask(7, "8", used(1, "tikv", 1)).unwrap_err().contains("used up"));
        ask(8, "made again", token(2, 1)).unwrap();
        assert!(ask(100, "9", used(2, "tikv", 1)).unwrap_err().contains("expired"));
        ask(101, "another", token(3, 1)).unwrap();
        ask(101, "none", CatalogChange::RevokeTokens).unwrap();
        assert!(ask(102, "10", used(3, "tikv", 1)).unwrap_err().contains("or unknown"));
        assert!(state.tokens.is_empty(), "expired tokens are removed");
    }
}
