//! Password authentication.
//!
//! The password is sent only to obtain a session token, which then accompanies each request.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tonic::Status;
use tonic::codegen::http::HeaderValue;
use tonic::transport::Channel;
use unum_proto::wire;
use unum_proto::wire::access_client::AccessClient;

/// Password credentials and a cached session token, shared by clones.
#[derive(Clone)]
pub(crate) struct LogIn(Arc<Inner>);

struct Inner {
    user: String,
    password: String,
    token: Mutex<Option<Token>>,
    /// Held while logging in, so that concurrent requests share one login.
    asks: tokio::sync::Mutex<()>,
}

#[derive(Clone)]
struct Token {
    header: HeaderValue,
    renewed_at: Instant,
}

/// Omits the password.
impl fmt::Debug for LogIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogIn").field("user", &self.0.user).finish_non_exhaustive()
    }
}

impl LogIn {
    pub(crate) fn new(user: String, password: String) -> Self {
        Self(Arc::new(Inner { user, password, token: Mutex::default(), asks: tokio::sync::Mutex::default() }))
    }

    fn token(&self) -> MutexGuard<'_, Option<Token>> {
        // Poisoning can be ignored, because no code panics while holding the lock.
        self.0.token.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn known(&self) -> Option<HeaderValue> {
        self.token().as_ref().filter(|token| Instant::now() < token.renewed_at).map(|token| token.header.clone())
    }

    /// Returns the `authorization` header value, logging in over `channel` if no fresh token is cached.
    pub(super) async fn shown(&self, channel: Channel) -> Result<HeaderValue, Status> {
        if let Some(known) = self.known() {
            return Ok(known);
        }
        let _one = self.0.asks.lock().await;
        if let Some(known) = self.known() {
            return Ok(known);
        }
        let request = wire::LogInRequest { user: self.0.user.clone(), password: self.0.password.clone() };
        let wire::LogInReply { token, valid_ms } = AccessClient::new(channel).log_in(request).await?.into_inner();
        let mut header = HeaderValue::try_from(format!("Bearer {token}"))
            .map_err(|_| Status::internal("the replica sent a malformed session token"))?;
        header.set_sensitive(true);
        // Renew after two thirds of the token's lifetime.
        let renewed_at = Instant::now() + Duration::from_millis(valid_ms / 3 * 2);
        *self.token() = Some(Token { header: header.clone(), renewed_at });
        Ok(header)
    }

    /// Discards a rejected token, unless a concurrent request has already replaced it.
    pub(super) fn forget(&self, void: &HeaderValue) {
        let mut token = self.token();
        if token.as_ref().is_some_and(|token| token.header == *void) {
            *token = None;
        }
    }
}
