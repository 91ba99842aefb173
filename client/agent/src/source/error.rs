//! Why a source cannot be read, classified where its driver reports it.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};
use unum_sdk::DiagnosticCode;

/// A failure of a source or of its account. It dereferences to its text, which contains no secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceError {
    pub(crate) cause: Cause,
    pub(crate) text: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Cause {
    /// The agent's own message, which includes its remedy, or a failed HTTP request.
    Own,
    /// The agent stopped waiting.
    Timeout,
    /// A database driver failed without a code from the server, as for a network or TLS error.
    Driver,
    /// The server answered with an error. `code` is in the engine's own notation.
    Server { code: String, refusal: Refusal },
}

/// What a server's error code means.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Refusal {
    Login,
    Privilege,
    /// The agent's account has reached a limit that does not affect other clients.
    AccountLimit,
    Other,
}

/// Rejected logins without a code of their own. Drivers report some, PgBouncer has one code for all errors, and
/// PostgreSQL uses 28000 also for rules that no password satisfies.
const REJECTED_LOGIN: [&str; 5] = ["authentication failed", "password missing", "wrongpass", "noauth", "err auth "];

impl SourceError {
    pub(crate) fn new(cause: Cause, text: impl Into<String>) -> Self {
        Self { cause, text: text.into() }
    }

    pub(crate) fn refusal(&self) -> Option<Refusal> {
        if let Cause::Server { refusal, .. } = self.cause { Some(refusal) } else { None }
    }

    pub(crate) fn code(&self) -> DiagnosticCode {
        let message = self.text.to_lowercase();
        match &self.cause {
            Cause::Own => DiagnosticCode::Failed,
            Cause::Timeout => DiagnosticCode::Timeout,
            Cause::Server { refusal: Refusal::Login, .. } => DiagnosticCode::AuthenticationFailed,
            Cause::Server { refusal: Refusal::Privilege, .. } => DiagnosticCode::PermissionDenied,
            _ if REJECTED_LOGIN.iter().any(|phrase| message.contains(phrase))
                || (message.starts_with("role ") && message.contains(" does not exist")) =>
            {
                DiagnosticCode::AuthenticationFailed
            }
            _ => DiagnosticCode::Failed,
        }
    }
}

impl Deref for SourceError {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for SourceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<String> for SourceError {
    fn from(text: String) -> Self {
        Self::new(Cause::Own, text)
    }
}

impl From<&str> for SourceError {
    fn from(text: &str) -> Self {
        Self::new(Cause::Own, text)
    }
}

impl From<SourceError> for String {
    fn from(error: SourceError) -> Self {
        error.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_codes_classify_errors_in_any_language() {
        for (refusal, code) in [
            (Refusal::Login, DiagnosticCode::AuthenticationFailed),
            (Refusal::Privilege, DiagnosticCode::PermissionDenied),
            (Refusal::Other, DiagnosticCode::Failed),
        ] {
            let cause = Cause::Server { code: String::new(), refusal };
            assert_eq!(SourceError::new(cause, "Zugriff verweigert").code(), code);
        }
        assert_eq!(SourceError::from("the command wrote: authentication failed").code(), DiagnosticCode::Failed);
    }
}
