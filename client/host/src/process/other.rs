//! Stand-in for platforms without `/proc`, where only a process's own metrics are available.

use super::facts::{ProcessFacts, ProcessSelector};

#[derive(Debug, Default)]
pub(super) struct Reader {}

impl Reader {
    pub(super) fn read(&mut self, _found_by: ProcessSelector) -> Option<ProcessFacts> {
        None
    }
}
