//! Certificate enrollment for agents and replicas.
//!
//! A token authorizes the first certificate; an agent renews with its current certificate. Any replica can issue them.
//! Each use of a token is committed to the Raft log, so its use limit holds exactly, even across crashes.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngCore;
use unum_catalog::access::{ActiveRoles, Denied, EnrolmentGrant, TokenHash};
use unum_catalog::change::CatalogChange;
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_common::rate_limit::RateLimiter;
use unum_common::text::hex;
use unum_proto::model::{Invalid, Principal, Who};
use unum_proto::pki::enrollment::{CertificateRequest, EnrollmentScope, EnrolmentToken, IssuedCertificate};
use unum_proto::pki::tls::Certificates;
use unum_raft::{Group, ProposeError};

use crate::audit::{AuditLog, Entry, Outcome, atomic_entry};
use crate::auth::login::network_of;

/// Maximum lifetime of an enrollment token.
const TTL_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

/// Timeout for creating or redeeming a token, including forwarding to the leader.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Per-address rate limit against token guessing.
const ATTEMPTS_PER_ADDRESS_PER_S: u32 = 20;

/// Issues certificates on one replica.
#[derive(Debug)]
pub struct EnrolmentService {
    group: Group,
    audit: AuditLog,
    certificates: Option<Certificates>,
    rates: RateLimiter,
}

/// Derives a change key that only retries of the same request share.
fn key_of(what: &str, hash: TokenHash) -> String {
    format!("{what} {}", hex(&hash.0[..16]))
}

fn refused(invalid: Invalid) -> ProposeError {
    ProposeError::Refused(invalid.to_string())
}

impl EnrolmentService {
    /// Creates the service. `certificates` is `None` if authentication is disabled.
    pub fn new(group: Group, audit: AuditLog, certificates: Option<Certificates>) -> Self {
        Self { group, audit, certificates, rates: RateLimiter::default() }
    }

    fn certificates(&self) -> Result<&Certificates, ProposeError> {
        let why = "authentication is disabled on this cluster; agents do not need tokens or certificates";
        self.certificates.as_ref().ok_or_else(|| ProposeError::Refused(why.to_owned()))
    }

    /// Creates an enrollment token for `whom`.
    pub async fn create_token(
        &self,
        by: &Principal,
        whom: EnrollmentScope,
        ttl: Duration,
        uses: u32,
    ) -> Result<EnrolmentToken, ProposeError> {
        let authority = self.certificates()?.authority_fingerprint().map_err(refused)?;
        if uses == 0 || ttl.is_zero() || ttl > TTL_MAX {
            let why = format!(
                "a token must allow at least one use and have a positive lifetime of at most {0} days; pass --ttl \
                 {0}d or less, since an enrolled agent no longer needs its token",
                TTL_MAX.as_secs() / 86_400
            );
            return Err(ProposeError::Refused(why));
        }
        let mut secret = [0; 32];
        rand::rng().fill_bytes(&mut secret);
        let (hash, now_us) = (TokenHash(EnrolmentToken::hash(&secret)), clock::now_us());
        let until_us = now_us + i64::try_from(ttl.as_micros()).unwrap_or(i64::MAX);
        let statement = format!("token create for {whom}, {uses} times");
        let change = CatalogChange::CreateToken {
            hash,
            grant: EnrolmentGrant { whom, uses, until_us, by: by.user().cloned(), used: BTreeMap::new() },
        };
        let proposal = Proposal::change(now_us, key_of("token", hash), change).by(by, &ActiveRoles::All);
        let made = self.decided(&*self.fresh().await?, proposal, [&by.to_string(), "", &statement]).await;
        self.record(by.to_string(), String::new(), statement, &made);
        made.map(|_| EnrolmentToken { authority, secret })
    }

    /// Redeems a token for a first certificate. A retry with the same public key does not count as another use.
    pub async fn enroll(
        &self,
        secret: &[u8],
        request: &CertificateRequest,
        address: &str,
    ) -> Result<IssuedCertificate, ProposeError> {
        let certificates = self.certificates()?;
        if self.rates.take(&network_of(address), ATTEMPTS_PER_ADDRESS_PER_S, std::time::Instant::now()).is_err() {
            return Err(ProposeError::Unavailable("too many enrollment requests from this address".to_owned()));
        }
        // Issue before redeeming, so that an invalid key does not consume a use.
        let made = self.made(certificates, request, None)?;
        let (hash, who) = (TokenHash(EnrolmentToken::hash(secret)), request.who.clone());
        let by = TokenHash(EnrolmentToken::hash(&[&request.public_key, who.to_string().as_bytes()].concat()));
        let change = match who.clone() {
            Who::Node(node) => CatalogChange::UseToken { hash, node, by },
            Who::Replica(replica) => CatalogChange::UseTokenOfReplica { hash, replica, by },
            Who::User(_) => {
                return Err(ProposeError::Refused(
                    "users cannot enroll with a token; use `unum cert issue`".to_owned(),
                ));
            }
        };
        let proposal = Proposal::change(clock::now_us(), format!("enroll {:032x}", rand::random::<u128>()), change);
        let used = self.decided(&*self.fresh().await?, proposal, [&who.to_string(), address, "enroll"]).await;
        match used {
            Ok(_) => self.record(who.to_string(), address.to_owned(), "enroll".to_owned(), &used),
            Err(_) => self.audit.record_unauthenticated(Entry {
                user: String::new(),
                address: address.to_owned(),
                statement: "enroll".to_owned(),
                outcome: outcome_of(&used),
            }),
        }
        used.map(|_| made)
    }

    /// Renews a node's certificate. `made_at_us` is the issue time of the certificate that its agent presented, so
    /// revoking that one also revokes the new one.
    pub async fn renew(
        &self,
        who: &Principal,
        made_at_us: i64,
        public_key: Vec<u8>,
    ) -> Result<IssuedCertificate, ProposeError> {
        match who {
            Principal::Known(shown @ Who::Node(_)) => {
                if self.fresh().await?.is_revoked(shown, made_at_us) {
                    return Err(Denied(format!("the certificate of {shown} was revoked")).into());
                }
                let request = CertificateRequest { who: shown.clone(), public_key, hosts: Vec::new() };
                // An issue time in the future would escape revocation.
                self.made(self.certificates()?, &request, Some(made_at_us.min(clock::now_us())))
            }
            _ => Err(Denied(
                "replicas renew only node certificates; use `unum cert issue` for other certificates".to_owned(),
            )
            .into()),
        }
    }

    fn made(
        &self,
        certificates: &Certificates,
        request: &CertificateRequest,
        made_at_us: Option<i64>,
    ) -> Result<IssuedCertificate, ProposeError> {
        let made = certificates.issue(request, made_at_us).map_err(refused)?;
        made.ok_or_else(|| {
            let replica = self.group.replica();
            let why = format!(
                "replica {replica} has no signing key to issue a certificate for {}; create one with `unum cert issue \
                 replica/{replica}`",
                request.who
            );
            // The request may succeed on another replica.
            ProposeError::Unavailable(why)
        })
    }

    /// Reads a state with all committed tokens, so that unknown ones can be rejected without a log entry.
    async fn fresh(&self) -> Result<std::sync::Arc<State>, ProposeError> {
        let state = self.group.read_barrier(tokio::time::Instant::now() + TIMEOUT).await;
        state.map_err(|error| ProposeError::Unavailable(error.to_string()))
    }

    async fn decided(
        &self,
        state: &State,
        proposal: Proposal<Result<unum_catalog::change::Changed, String>>,
        [user, address, statement]: [&str; 3],
    ) -> Result<Outcome, ProposeError> {
        let entry = atomic_entry(&self.group, user, address, statement);
        let proposal = &proposal.audited(entry);
        if let Err(why) = state.draft(proposal)?.1 {
            return Err(ProposeError::Refused(why));
        }
        match tokio::time::timeout(TIMEOUT, self.group.propose_anywhere(proposal)).await {
            Ok(Ok(Ok(_))) => Ok(Outcome::Committed),
            Ok(Ok(Err(why))) => Err(ProposeError::Refused(why)),
            Ok(Err(error)) => Err(error),
            Err(_) => Err(ProposeError::OutcomeUnknown(format!("not committed within {} s", TIMEOUT.as_secs()))),
        }
    }

    fn record(&self, user: String, address: String, statement: String, done: &Result<Outcome, ProposeError>) {
        self.audit.record(Entry { user, address, statement, outcome: outcome_of(done) });
    }
}

fn outcome_of(done: &Result<Outcome, ProposeError>) -> Outcome {
    done.as_ref().map_or_else(|_| Outcome::of_proposal(done), Outcome::clone)
}
