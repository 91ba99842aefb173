//! Stand-in for platforms without `/proc`, where only a process's own metrics are available.

use super::facts::{ProcessFacts, ProcessSelector};

pub(super) fn read(_found_by: ProcessSelector) -> Option<ProcessFacts> {
    None
}
