//! The verdict of a checker, built from its findings.

use std::fmt;

/// The prefix of a displayed invalid verdict.
pub const INVALID: &str = "INVALID";

/// The result of checking a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// No guarantee was violated.
    Valid,
    /// The violations found.
    Invalid(Vec<String>),
    /// The check was inconclusive, which also counts as a failure.
    Unknown(String),
}

impl Verdict {
    /// Returns the worse verdict, merging the violations if both are invalid.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Invalid(mut all), Self::Invalid(more)) => {
                all.extend(more);
                Self::Invalid(all)
            }
            (invalid @ Self::Invalid(_), _) | (_, invalid @ Self::Invalid(_)) => invalid,
            (unknown @ Self::Unknown(_), _) | (_, unknown @ Self::Unknown(_)) => unknown,
            (Self::Valid, Self::Valid) => Self::Valid,
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Valid => f.write_str("valid"),
            Self::Invalid(what) => write!(f, "{INVALID}: {}", what.join("; ")),
            Self::Unknown(why) => write!(f, "UNKNOWN: {why}"),
        }
    }
}

/// Maximum number of violations shown per checker.
pub(super) const SHOWN_MAX: usize = 12;

/// Converts a list of violations to a verdict.
pub(super) fn verdict_from(mut wrong: Vec<String>) -> Verdict {
    wrong.truncate(SHOWN_MAX);
    if wrong.is_empty() { Verdict::Valid } else { Verdict::Invalid(wrong) }
}
