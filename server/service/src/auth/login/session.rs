//! Console sessions: login tokens that the issuing replica renews while they are in use.
//!
//! A session token is a login token followed by the session's end, so the same checks apply to it. Only the replica that
//! verified the password renews it. Otherwise a token forged by a compromised replica could outlive that replica's
//! revocation.

use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use unum_catalog::Proposal;
use unum_common::clock;
use unum_proto::model::{ClusterId, FeatureLevel, Principal, ReplicaId, UserName, Who};
use unum_proto::pki::tls::Certificates;
use unum_proto::stored::EndSession;
use unum_proto::stored::change::Kind;
use unum_raft::Group;

use super::{Claims, LogInError, LogInService, VALID};

/// The time after a login beyond which a session is not renewed.
const SESSION_MAX: Duration = Duration::from_secs(12 * 60 * 60);

/// Maximum number of logged-out sessions that a replica remembers.
const LOGOUTS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("it is not zero");

/// How long a logout waits until the other replicas learn of it.
const LOGOUT_TIMEOUT: Duration = Duration::from_secs(3);

/// The payload of a session token.
#[derive(Debug, Serialize, Deserialize)]
struct Payload {
    claims: Claims,
    /// When the session ends, in microseconds since the epoch. Together with the user name, this time identifies the
    /// session.
    ends_at_us: i64,
}

/// Identifies a session by its user and end time, which are the same in all of its tokens.
pub(super) type SessionId = (UserName, i64);

impl Payload {
    fn id(&self) -> SessionId {
        (self.claims.user.clone(), self.ends_at_us)
    }
}

fn logout_key((user, ends_at_us): &SessionId) -> String {
    format!("logout {ends_at_us} {user}")
}

/// The session of a verified token. A plain login token has none.
pub(super) fn session_id(certificates: &Certificates, token: &str) -> Option<SessionId> {
    certificates.vouched::<Payload>(token).ok().map(|(payload, _)| payload.id())
}

/// A session whose token has been verified.
#[derive(Debug)]
pub struct Session {
    payload: Payload,
    /// Whether this replica signed the token.
    is_own: bool,
}

impl Session {
    pub fn principal(&self) -> Principal {
        Principal::LoggedIn { user: self.payload.claims.user.clone(), since: self.payload.claims.since }
    }
}

/// A signed session token.
pub struct SessionToken {
    pub text: String,
    pub valid_for: Duration,
}

/// Sessions that logged out on this replica. They are remembered so that a request still in flight cannot restore the
/// cookie by renewing it.
#[derive(Debug)]
pub(super) struct Logouts(Mutex<LruCache<SessionId, ()>>);

impl Logouts {
    /// Fails if the session has logged out, on this replica or another.
    pub(super) fn check(&self, group: &Group, session: &SessionId) -> Result<(), String> {
        let is_committed = || group.state_reader().newest().change_keys.revision_of(&logout_key(session)).is_some();
        if self.0.lock().contains(session) || is_committed() {
            return Err("the session has ended; log in again".to_owned());
        }
        Ok(())
    }
}

impl Default for Logouts {
    fn default() -> Self {
        let mut sessions = LruCache::unbounded();
        // Unlike `new`, this allocates nothing in advance.
        sessions.resize(LOGOUTS_MAX);
        Self(Mutex::new(sessions))
    }
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}

impl LogInService {
    /// The cluster in which this service's sessions are valid.
    pub fn cluster_id(&self) -> ClusterId {
        self.0.group.cluster_id()
    }

    /// The replica that signs this service's tokens.
    pub fn replica(&self) -> ReplicaId {
        self.0.group.replica()
    }

    /// Verifies a password and starts a session. Returns the user's canonical name and the token.
    pub async fn open_session(
        &self,
        user: &str,
        password: String,
        address: &str,
    ) -> Result<(UserName, SessionToken), LogInError> {
        let claims = self.verify_password(user, password, address).await?;
        let payload = Payload { claims, ends_at_us: clock::now_us() + micros(SESSION_MAX) };
        let token = self.sign(&payload).ok_or(LogInError::NotNeeded)?;
        Ok((payload.claims.user, token))
    }

    /// Verifies a session token. The error explains why it is not valid.
    pub fn session(&self, token: &str) -> Result<Session, String> {
        let certificates = self.0.certificates.as_ref().ok_or_else(|| LogInError::NotNeeded.to_string())?;
        let (payload, signers) = certificates.vouched::<Payload>(token).map_err(|invalid| invalid.to_string())?;
        self.0.check_token(&payload.claims, &signers)?;
        let is_own = signers.first().is_some_and(|signer| signer.who == Who::Replica(self.replica()));
        self.0.logouts.check(&self.0.group, &payload.id())?;
        Ok(Session { payload, is_own })
    }

    /// Returns a new token if the current one is past half of its lifetime and may be extended.
    pub fn renew_session(&self, Session { mut payload, is_own }: Session) -> Option<SessionToken> {
        let (now_us, old_until_us) = (clock::now_us(), payload.claims.until_us);
        let is_due = old_until_us.saturating_sub(now_us) < micros(VALID) / 2;
        payload.claims.until_us = payload.ends_at_us.min(now_us + micros(VALID));
        (is_own && is_due && payload.claims.until_us > old_until_us).then(|| self.sign(&payload))?
    }

    /// Makes all replicas reject the session's tokens. Without a quorum, the others accept them until they expire.
    pub async fn close_session(&self, session: &Session) {
        let (id, group) = (session.payload.id(), &self.0.group);
        let proposal = Proposal::stored_change(clock::now_us(), logout_key(&id), Kind::EndSession(EndSession {}));
        self.0.logouts.0.lock().put(id, ());
        if group.state_reader().newest().level() < FeatureLevel::V6 {
            return;
        }
        match tokio::time::timeout(LOGOUT_TIMEOUT, group.propose_anywhere(&proposal)).await {
            Ok(Ok(_)) => {}
            failure => tracing::warn!(?failure, "cannot tell the other replicas of a logout"),
        }
    }

    fn sign(&self, payload: &Payload) -> Option<SessionToken> {
        let left_us = payload.claims.until_us.saturating_sub(clock::now_us());
        let valid_for = Duration::from_micros(left_us.try_into().unwrap_or_default());
        Some(SessionToken { text: self.0.certificates.as_ref()?.vouch(payload)?, valid_for })
    }
}
