//! Divides a large pushed table into parts that can be scanned in parallel.

use unum_catalog::tables::columnar::chunks::{self, ChunkView};
use unum_catalog::{State, Table};
use unum_proto::model::NodeKey;

/// The rows of a part, unless one node has more. A part takes about a millisecond, and starting it a twentieth of that.
const PART_ROWS: usize = 48 * 1024;

/// The fewest parts for which parallel work pays.
const PARTS_MIN: usize = 3;

/// Consecutive chunks of a table.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) first: NodeKey,
    pub(super) chunks: usize,
}

/// Divides the chunks that pass `is_read`. Returns `None` if they have too few rows.
pub(super) fn of(state: &State, table: &Table, is_read: impl Fn(&ChunkView<'_>) -> bool) -> Option<Vec<Part>> {
    let (mut parts, mut rows) = (Vec::<Part>::new(), 0);
    for chunk in chunks::chunks(state, table) {
        match parts.last_mut() {
            Some(part) if rows < PART_ROWS => part.chunks += 1,
            _ => {
                parts.push(Part { first: chunk.first().clone(), chunks: 1 });
                rows = 0;
            }
        }
        rows += if is_read(&chunk) { chunk.rows() } else { 0 };
    }
    (parts.len() >= PARTS_MIN).then_some(parts)
}
