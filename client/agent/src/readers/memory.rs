//! The table `memory_consumers`.

use unum_proto::model::TableSnapshot;
use unum_proto::schemas::current::MEMORY_CONSUMERS;

use super::rows::Rows;

/// The number of consumers that have their own row.
pub(crate) const CONSUMERS_MAX: usize = 50;

const OTHER: &str = "(other)";

/// Builds the table from each consumer's name and bytes. Calls `stack_of` only for the published ones.
pub(crate) fn table(mut consumers: Vec<(&str, i64)>, stack_of: impl Fn(&str) -> Option<String>) -> TableSnapshot {
    // MySQL's count is negative if it saw memory being freed, but not being allocated.
    consumers.retain(|(_, bytes)| *bytes > 0);
    consumers.sort_unstable_by(|a, b| b.1.cmp(&a.1).then_with(|| a.0.cmp(b.0)));
    let (mut rows, mut other_bytes) = (Rows::of(&MEMORY_CONSUMERS), 0_i64);
    for (rank, (name, bytes)) in consumers.into_iter().enumerate() {
        if rank < CONSUMERS_MAX && name != OTHER {
            rows.add([("consumer", name.into()), ("bytes", bytes.into()), ("stack", stack_of(name).into())]);
        } else {
            other_bytes = other_bytes.saturating_add(bytes);
        }
    }
    rows.add([("consumer", OTHER.into()), ("bytes", other_bytes.into())]);
    rows.snapshot()
}
