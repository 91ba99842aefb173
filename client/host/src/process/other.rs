//! Where there is no `/proc`, nothing is known of a process but what it says itself.

use super::facts::{FoundBy, ProcessFacts};

pub(super) fn read(_found_by: FoundBy) -> Option<ProcessFacts> {
    None
}
