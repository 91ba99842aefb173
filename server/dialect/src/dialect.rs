//! Versions of the SQL dialect. A stored view or rule keeps the meaning with which it was created.

use unum_proto::model::FeatureLevel;

/// The rules by which a SELECT is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// `ANY_VALUE` always aggregates, `||` concatenates even conditions, `FOUND_ROWS()` is 0, and tables include the
    /// nodes that no longer run.
    Original,
    Current,
}

impl Dialect {
    /// The dialect of a stored definition.
    pub fn of(number: u32) -> Self {
        if number == 0 { Self::Original } else { Self::Current }
    }

    /// The number to store with a new definition. Replicas below level 6 would drop it.
    pub fn number_at(level: FeatureLevel) -> u32 {
        u32::from(level >= FeatureLevel::V6)
    }
}
