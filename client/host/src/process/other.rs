//! Stand-in for platforms without `/proc`, where only a process's own metrics are available.

use super::facts::{FoundBy, ProcessFacts};

pub(super) fn read(_found_by: FoundBy) -> Option<ProcessFacts> {
    None
}
