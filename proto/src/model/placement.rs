//! Write modes for table snapshots: replace or append, in one push or several.
//!
//! By default, a snapshot replaces all of the node's rows in the table. For an append-only table, its rows are added
//! instead. A snapshot that exceeds the push size limit is sent in parts and becomes visible atomically with the last
//! one.

use serde::{Deserialize, Serialize};

use super::Invalid;

/// How the rows of a table snapshot combine with the stored rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The position in a multipart snapshot, or `None` for a complete snapshot.
    pub part: Option<Part>,
    /// If set, the rows are appended with these retention limits. Otherwise they replace the stored rows.
    pub added: Option<Kept>,
}

/// The position of one part in a multipart table snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The part number, starting at 1.
    pub number: u32,
    /// Whether this part completes the snapshot.
    pub is_last: bool,
}

/// Retention limits for an append-only table. The oldest rows are deleted first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// The maximum number of rows.
    pub rows: u64,
    /// The maximum total size of the values, in bytes.
    pub bytes: u64,
    /// The maximum time since a row was received, in milliseconds.
    pub age_ms: u64,
}

impl Kept {
    /// Retains as much as the server's limits allow.
    pub const ALL: Self = Self { rows: u64::MAX, bytes: u64::MAX, age_ms: u64::MAX };

    /// Returns the lower value of each limit.
    #[must_use]
    pub fn at_most(self, other: Self) -> Self {
        Self {
            rows: self.rows.min(other.rows),
            bytes: self.bytes.min(other.bytes),
            age_ms: self.age_ms.min(other.age_ms),
        }
    }
}

impl Placement {
    /// A complete snapshot that replaces the stored rows.
    pub const WHOLE: Self = Self { part: None, added: None };

    /// Creates a placement from its wire fields. A `number` of 0 means a complete snapshot.
    ///
    /// # Errors
    /// If `more` is set without a part number.
    pub(super) fn new(number: u32, more: bool, added: Option<Kept>) -> Result<Self, Invalid> {
        if number == 0 && more {
            return Err(Invalid::new("a part of a table that has no number", "count parts from 1"));
        }
        Ok(Self { part: (number > 0).then_some(Part { number, is_last: !more }), added })
    }

    /// Whether the rows become visible with this push, because no more parts follow.
    pub fn is_visible(&self) -> bool {
        self.part.is_none_or(|part| part.is_last)
    }
}
