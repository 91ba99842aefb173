//! Reporting of guarantee violations, which load, timing or a slow machine can never excuse.
//!
//! `unum-trial` and `unum-chaos` recognize a violation by [`BROKEN`], which separates it from a failure of the test setup.

use std::fmt;

/// The prefix of every message about a violated guarantee.
pub const BROKEN: &str = "broken promise";

/// A kind of guarantee violation, named by its symptom.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Violation {
    /// Acknowledged data is missing.
    Lost,
    /// An atomic operation is partly visible.
    Torn,
    /// A read missed a write that was acknowledged before it began.
    Stale,
    /// Two replicas, or two reads at one revision, disagree.
    Divergence,
    /// A query returned incorrect rows.
    WrongRows,
    /// An unauthorized party gained access.
    UnauthorizedAccess,
}

impl Violation {
    /// Builds the error for this violation.
    pub fn error(self, what: impl fmt::Display) -> anyhow::Error {
        anyhow::anyhow!("{BROKEN} ({self}): {what}")
    }

    /// Checks a guarantee.
    ///
    /// # Errors
    /// Fails if `kept` is false.
    pub fn ensure(self, kept: bool, what: impl FnOnce() -> String) -> anyhow::Result<()> {
        if kept { Ok(()) } else { Err(self.error(what())) }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lost => "lost",
            Self::Torn => "torn",
            Self::Stale => "stale",
            Self::Divergence => "divergence",
            Self::WrongRows => "wrong rows",
            Self::UnauthorizedAccess => "unauthorized access",
        })
    }
}
