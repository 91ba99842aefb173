//! The published text of a definition: masked, sorted, hashed and bounded.

use unum_proto::schemas::definition;

use super::masking::masked;
use crate::readers::redact::{Dialect, hash};

/// Leaves room for the other columns within the limit of a row.
pub(super) const BYTES_MAX: usize = 60 * 1024;

const FINGERPRINT_CHARS: usize = 16;

/// The lines of one table.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    pub definition: Vec<String>,
    /// What release 0.4.0 omitted. In the definition, it would look like DDL when an agent is upgraded.
    pub details: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Definition {
    pub text: String,
    /// Only a hash, if the lines do not fit beside the text.
    pub details: String,
    /// Covers truncated lines too, but no masked constant, which could otherwise be guessed from it.
    pub fingerprint: String,
    pub is_cut: bool,
    pub seen_at_us: i64,
}

impl Definition {
    pub(super) fn of(lines: Lines, seen_at_us: i64) -> Self {
        let [whole, details] = [lines.definition, lines.details].map(|mut lines| {
            lines.sort_unstable();
            lines.join("\n")
        });
        let short_hash = |text: &str| hash(text)[..FINGERPRINT_CHARS].to_owned();
        let text = whole[..whole.floor_char_boundary(BYTES_MAX)].to_owned();
        let fits = details.is_empty() || text.len() + details.len() <= BYTES_MAX;
        let details =
            if fits { details } else { definition::line(definition::HASHED_DETAILS, "", &short_hash(&details)) };
        Self { is_cut: text.len() < whole.len(), text, details, fingerprint: short_hash(&whole), seen_at_us }
    }
}

/// The line of one object, with its secrets masked.
pub(crate) fn line(kind: &str, name: &str, text: &str, dialect: Dialect) -> String {
    if !text.contains('\'') {
        return definition::line(kind, name, text);
    }
    definition::line(kind, name, &masked(kind, name, text, dialect))
}
