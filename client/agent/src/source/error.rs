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
    /// A MySQL error number.
    Mysql(u16),
    /// An SQLSTATE.
    Postgres(String),
    /// The first word of a Redis error.
    Redis(String),
}

/// Rejected logins without a code of their own. Drivers report some, PgBouncer has one code for all errors, and
/// PostgreSQL uses 28000 also for rules that no password satisfies.
const REJECTED_LOGIN: [&str; 5] = ["authentication failed", "password missing", "wrongpass", "noauth", "err auth "];

impl SourceError {
    pub(crate) fn new(cause: Cause, text: impl Into<String>) -> Self {
        Self { cause, text: text.into() }
    }

    pub(crate) fn is_mysql(&self, numbers: &[u16]) -> bool {
        matches!(&self.cause, Cause::Mysql(number) if numbers.contains(number))
    }

    pub(crate) fn code(&self) -> DiagnosticCode {
        let message = self.text.to_lowercase();
        match &self.cause {
            Cause::Own => DiagnosticCode::Failed,
            Cause::Timeout => DiagnosticCode::Timeout,
            Cause::Mysql(1045 | 1698) => DiagnosticCode::AuthenticationFailed,
            Cause::Mysql(1142 | 1143 | 1227 | 1370 | 8121) => DiagnosticCode::PermissionDenied,
            Cause::Postgres(state) if state == "28P01" => DiagnosticCode::AuthenticationFailed,
            Cause::Postgres(state) if state == "42501" => DiagnosticCode::PermissionDenied,
            Cause::Redis(word) if word == "NOPERM" => DiagnosticCode::PermissionDenied,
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
        for (cause, code) in [
            (Cause::Mysql(1045), DiagnosticCode::AuthenticationFailed),
            (Cause::Mysql(1227), DiagnosticCode::PermissionDenied),
            (Cause::Postgres("28P01".into()), DiagnosticCode::AuthenticationFailed),
            (Cause::Postgres("42501".into()), DiagnosticCode::PermissionDenied),
            (Cause::Postgres("53300".into()), DiagnosticCode::Failed),
        ] {
            assert_eq!(SourceError::new(cause, "Zugriff verweigert").code(), code);
        }
        assert_eq!(SourceError::from("the command wrote: authentication failed").code(), DiagnosticCode::Failed);
    }
}
