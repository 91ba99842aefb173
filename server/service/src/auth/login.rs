//! Password authentication: exchanges a password for a token that every replica accepts for some minutes.
//!
//! The replica that verified the password signs the token, which records the password's revision. Changing the password
//! or dropping the user invalidates the token immediately. Privileges are looked up for each request. Password checks
//! are rate limited per address.

mod repeated;
mod session;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use unum_catalog::State;
pub use unum_catalog::access::password::{NATIVE, SHA2};
use unum_catalog::access::password::{SALT_CHARS, Verifier};
use unum_catalog::access::{Account, Kind};
use unum_common::clock;
use unum_common::rate_limit::RateLimiter;
use unum_proto::model::{Principal, ROOT, UserName, Who};
use unum_proto::pki::tls::{Certificates, PresentedCertificate};
use unum_raft::{BarrierError, Group};

use self::repeated::{Attempt, RepeatedLogins};
use self::session::{Logouts, SessionId, session_id};
pub use self::session::{Session, SessionToken};
use crate::audit::{AuditLog, Entry, Outcome};
use crate::auth::mysql_scramble;
use crate::auth::mysql_scramble::Scramble;
use crate::turns::Turns;

/// Lifetime of a login token.
const VALID: Duration = Duration::from_secs(15 * 60);

/// Per-address rate limit on password checks. Further attempts wait.
const ATTEMPTS_PER_ADDRESS_PER_S: u32 = 20;

/// Maximum concurrent password checks. Each occupies a thread for several milliseconds.
const CONCURRENT_CHECKS_MAX: usize = 2;

/// How long a login may wait for its password check.
const TIMEOUT: Duration = Duration::from_secs(5);

/// How long a login waits for a quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);

/// Capacity of the cache of verified tokens.
const KNOWN_MAX: usize = 10_000;

/// Why a login failed.
#[derive(Debug, thiserror::Error)]
pub enum LogInError {
    /// Authentication is disabled.
    #[error("authentication is disabled on this cluster; connect without a user and password")]
    NotNeeded,
    /// The user name or password is wrong. The client is not told which.
    #[error(
        "invalid user name or password; an administrator can set one with CREATE USER or ALTER USER, and root logs in \
         only by certificate"
    )]
    Wrong,
    /// Too many other logins are waiting.
    #[error("too many login attempts; retry later or try another replica")]
    Busy,
    /// The replica cannot confirm that the password is current.
    #[error(transparent)]
    Barrier(#[from] BarrierError),
}

/// The signed contents of a login token.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Claims {
    user: UserName,
    /// The revision at which the password was set.
    since: u64,
    /// The revision at which the password was verified.
    seen_at: u64,
    /// Expiry in microseconds since the epoch, compared with the verifier's clock.
    until_us: i64,
}

/// A bearer token with a valid signature.
#[derive(Debug, Clone)]
struct VerifiedToken {
    claims: Claims,
    signers: Vec<PresentedCertificate>,
    /// Set if the token is the value of a console cookie.
    session: Option<SessionId>,
}

/// Logs users in at one replica. Clones share it.
#[derive(Debug, Clone)]
pub struct LogInService(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    group: Group,
    audit: AuditLog,
    /// `None` if authentication is disabled.
    certificates: Option<Certificates>,
    rates: RateLimiter,
    /// The attempts that wait for each network's rate limit.
    rate_turns: Turns<String>,
    places: Semaphore,
    known: Mutex<HashMap<String, VerifiedToken>>,
    /// Digests of verified passwords, each with the revision at which it was set.
    remembered: Mutex<HashMap<UserName, (u64, [u8; 32])>>,
    repeated: RepeatedLogins,
    logouts: Logouts,
}

impl LogInService {
    /// Creates the service. `certificates` is `None` if authentication is disabled.
    pub fn new(group: Group, audit: AuditLog, certificates: Option<Certificates>) -> Self {
        let (rates, places) = (RateLimiter::default(), Semaphore::new(CONCURRENT_CHECKS_MAX));
        let (known, remembered, repeated) = (Mutex::default(), Mutex::default(), RepeatedLogins::default());
        let (rate_turns, logouts) = (Turns::default(), Logouts::default());
        Self(Arc::new(Inner {
            group,
            audit,
            certificates,
            rates,
            rate_turns,
            places,
            known,
            remembered,
            repeated,
            logouts,
        }))
    }

    /// Whether authentication is enabled.
    pub fn is_needed(&self) -> bool {
        self.0.certificates.is_some()
    }

    /// Verifies a password and returns a token with its lifetime.
    pub async fn log_in(&self, user: &str, password: String, address: &str) -> Result<(String, Duration), LogInError> {
        let claims = self.verify_password(user, password, address).await?;
        let token = self.0.certificates.as_ref().and_then(|certificates| certificates.vouch(&claims));
        Ok((token.ok_or(LogInError::NotNeeded)?, VALID))
    }

    /// Verifies a password, audits the attempt, and returns the claims of a new token.
    async fn verify_password(&self, user: &str, password: String, address: &str) -> Result<Claims, LogInError> {
        if !self.is_needed() {
            return Err(LogInError::NotNeeded);
        }
        let claims = tokio::time::timeout(TIMEOUT, self.0.claims(user, password, address));
        self.0.audit_attempt(user, address, claims.await.unwrap_or(Err(LogInError::Busy)))
    }

    /// Authenticates a user for the lifetime of a connection.
    pub async fn log_in_here(&self, user: &str, password: String, address: &str) -> Result<Principal, LogInError> {
        let (this, remembered) = (&self.0, mysql_scramble::remembered(&password));
        let claims = tokio::time::timeout(TIMEOUT, this.claims(user, password, address));
        let Claims { user, since, .. } =
            this.audit_attempt(user, address, claims.await.unwrap_or(Err(LogInError::Busy)))?;
        this.remembered.lock().insert(user.clone(), (since, remembered));
        Ok(Principal::LoggedIn { user, since })
    }

    /// Authenticates a client that sends its password with every request. Successful checks are cached.
    pub async fn log_in_again(&self, user: &str, password: String, address: &str) -> Result<Principal, LogInError> {
        let (this, attempt) = (&self.0, Attempt::new(user, &network_of(address), &password));
        if let Some(who) = this.verified_before(user, &attempt) {
            return Ok(who);
        }
        let Ok(_turn) = tokio::time::timeout(TIMEOUT, this.repeated.queue(&attempt).lock_owned()).await else {
            return this.audit_attempt(user, address, Err(LogInError::Busy));
        };
        if let Some(who) = this.verified_before(user, &attempt) {
            return Ok(who);
        }
        let who = self.log_in_here(user, password, address).await;
        match &who {
            Ok(Principal::LoggedIn { since, .. }) => this.repeated.accepted(&attempt, *since),
            Err(LogInError::Wrong | LogInError::Barrier(_)) => this.repeated.rejected(&attempt),
            _ => {}
        }
        who
    }

    /// Authenticates by MySQL challenge-response. Returns `None` if the client must send the password itself.
    pub async fn log_in_scrambled(
        &self,
        user: &str,
        scramble: Scramble<'_>,
        address: &str,
    ) -> Result<Option<Principal>, LogInError> {
        let this = &self.0;
        this.wait_for_rate_limit(address).await;
        let (state, no_quorum) = this.accounts().await;
        let Some((user, account)) = account(&state, user) else { return Ok(None) };
        let is_his = match &account.password {
            Some(Verifier::Native(known)) => scramble.is_of_native(known),
            // A cache miss and a wrong response both require full authentication, to prevent user enumeration.
            Some(Verifier::Sha2(_)) => match this.remembered.lock().get(&user) {
                Some((since, known)) if *since == account.since && scramble.is_of_sha2(known) => true,
                _ => return Ok(None),
            },
            None => return Ok(None),
        };
        let since = account.since;
        let who =
            if is_his { Ok(Principal::LoggedIn { user: user.clone(), since }) } else { Err(rejection(no_quorum)) };
        this.audit_attempt(user.as_str(), address, who).map(Some)
    }

    /// Returns the user's MySQL authentication plugin, or the default for an unknown user.
    pub async fn method(&self, user: &str) -> Result<&'static str, LogInError> {
        let (state, _) = self.0.accounts().await;
        let password = account(&state, user).and_then(|(_, account)| account.password.as_ref());
        Ok(password.map_or(SHA2, Verifier::method))
    }

    /// Verifies a login token and returns its principal.
    ///
    /// # Errors
    /// If the token is invalid or has expired.
    pub fn verify_token(&self, token: &str) -> Result<Principal, String> {
        let this = &self.0;
        let known = this.known.lock().get(token).cloned();
        let VerifiedToken { claims, signers, session } = match (known, &this.certificates) {
            (Some(known), _) => known,
            (None, Some(certificates)) => {
                let (claims, signers) = certificates.vouched(token).map_err(|invalid| invalid.to_string())?;
                let verified = VerifiedToken { claims, signers, session: session_id(certificates, token) };
                let mut known = this.known.lock();
                if known.len() >= KNOWN_MAX {
                    known.clear();
                }
                known.insert(token.to_owned(), verified.clone());
                verified
            }
            (None, None) => return Err(LogInError::NotNeeded.to_string()),
        };
        this.check_token(&claims, &signers)?;
        if let Some(session) = &session {
            this.logouts.check(&this.group, session)?;
        }
        Ok(Principal::LoggedIn { user: claims.user, since: claims.since })
    }
}

/// Looks up a user account, ignoring roles.
fn account<'a>(state: &'a State, user: &str) -> Option<(UserName, &'a Account)> {
    let name: UserName = user.parse().ok()?;
    let account = state.accounts.get(&name).filter(|known| known.kind == Kind::User)?;
    Some((name, account))
}

/// Returns the rate-limit key of an address. IPv6 is grouped by /64, since one client controls the whole prefix.
pub fn network_of(address: &str) -> String {
    match address.parse() {
        Ok(IpAddr::V6(address)) if address.to_ipv4_mapped().is_none() => format!("{:x?}", &address.segments()[..4]),
        _ => address.to_owned(),
    }
}

/// The error for a password mismatch. Without a quorum the accounts may be stale, so the client gets the barrier error
/// and can try another replica.
fn rejection(no_quorum: Option<BarrierError>) -> LogInError {
    no_quorum.map_or(LogInError::Wrong, LogInError::Barrier)
}

impl Inner {
    /// Checks a correctly signed token for expiry, untrusted signers and password changes.
    fn check_token(&self, claims: &Claims, signers: &[PresentedCertificate]) -> Result<(), String> {
        // No correct replica issues a token with a longer lifetime.
        let left_us = claims.until_us.saturating_sub(clock::now_us());
        if left_us < 0 || left_us > 2 * i64::try_from(VALID.as_micros()).unwrap_or(i64::MAX) {
            return Err("the token has expired; log in again".to_owned());
        }
        let state = self.group.state_reader().newest();
        // The signer must be a member. The replica that issued its certificate may have left, but must not be revoked.
        let is_member =
            |signer: &PresentedCertificate| matches!(signer.who, Who::Replica(id) if self.group.has_member(id));
        let revoked = signers.iter().find(|signer| state.is_revoked(&signer.who, signer.made_at_us));
        if let Some(signer) = revoked.or_else(|| signers.first().filter(|signer| !is_member(signer))) {
            return Err(format!("the token is signed by {}, which is no longer trusted; log in again", signer.who));
        }
        let since = state.accounts.get(&claims.user).map(|account| account.since);
        // This replica may be behind the one that verified the password. Root has no password.
        match since == Some(claims.since) || (state.revision < claims.seen_at && claims.user.as_str() != ROOT) {
            true => Ok(()),
            false => Err(format!("the password of {} was changed or the user was dropped; log in again", claims.user)),
        }
    }

    /// Returns a state with the current accounts. Without a quorum, returns this replica's latest state together with
    /// the barrier error.
    ///
    /// A login records its password's revision, so any newer state rejects a login that used a superseded password.
    async fn accounts(&self) -> (Arc<State>, Option<BarrierError>) {
        match self.group.read_barrier(Instant::now() + QUORUM_TIMEOUT).await {
            Ok(state) => (state, None),
            Err(error) => (self.group.state_reader().newest(), Some(error)),
        }
    }

    /// The user, if the password was verified recently and has not changed since.
    fn verified_before(&self, user: &str, attempt: &Attempt) -> Option<Principal> {
        let since = self.repeated.look_up(attempt)?;
        let state = self.group.state_reader().newest();
        let (user, _) = account(&state, user).filter(|(_, account)| account.since == since)?;
        Some(Principal::LoggedIn { user, since })
    }

    /// Waits until the address's rate limit allows another attempt. Attempts take turns, because two that wake for the
    /// same token can do so in the same order every time.
    async fn wait_for_rate_limit(&self, address: &str) {
        let network = network_of(address);
        let queue = self.rate_turns.queue(network.clone());
        let _turn = queue.lock().await;
        while let Err(wait) = self.rates.take(&network, ATTEMPTS_PER_ADDRESS_PER_S, std::time::Instant::now()) {
            tokio::time::sleep(wait).await;
        }
    }

    /// Records a login attempt in the audit log.
    fn audit_attempt<T>(&self, user: &str, address: &str, tried: Result<T, LogInError>) -> Result<T, LogInError> {
        let outcome = match &tried {
            Ok(_) => Outcome::Done,
            Err(error) => Outcome::Refused(error.to_string()),
        };
        // The name is untrusted input, so record it only if it is well formed.
        let user = user.parse::<UserName>().map_or_else(|_| String::new(), |name| name.to_string());
        let entry = Entry { user, address: address.to_owned(), statement: "log in".to_owned(), outcome };
        match &tried {
            Ok(_) => self.audit.record(entry),
            Err(_) => self.audit.record_unauthenticated(entry),
        }
        tried
    }

    async fn claims(&self, user: &str, password: String, address: &str) -> Result<Claims, LogInError> {
        let queue = self.repeated.shared_limits_queue(&Attempt::new(user, &network_of(address), &password));
        let turn = queue.lock().await;
        self.wait_for_rate_limit(address).await;
        // Without a quorum, the barrier takes too long to wait for in turn.
        drop(turn);
        let (state, no_quorum) = self.accounts().await;
        let known = account(&state, user);
        let verifier = known.as_ref().and_then(|(_, account)| account.password.clone());
        let _turn = queue.lock().await;
        let place = self.places.acquire().await.map_err(|_| LogInError::Busy)?;
        let is_his = tokio::task::spawn_blocking(move || {
            let is_slow = matches!(verifier, Some(Verifier::Sha2(_)));
            let is_his = verifier.is_some_and(|verifier| verifier.is_of(&password));
            if !is_slow {
                // Hash anyway, so that timing does not reveal which users exist.
                let _ = Verifier::sha2(&password, &"x".repeat(SALT_CHARS));
            }
            is_his
        });
        let is_his = is_his.await.unwrap_or(false);
        drop(place);
        match known {
            Some((user, account)) if is_his => {
                let until_us = clock::now_us() + i64::try_from(VALID.as_micros()).unwrap_or(i64::MAX);
                Ok(Claims { user, since: account.since, seen_at: state.revision, until_us })
            }
            _ => Err(rejection(no_quorum)),
        }
    }
}
