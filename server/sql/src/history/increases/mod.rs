//! Stored counter increases, and the functions that sum them: `totals()`, `rates()` and `node_totals()`.
//!
//! The unit of work is a `part`: one node's increases over consecutive samples. A `source` covers a range with parts. It
//! reads them from derived files where these exist (`stored`), and applies the rules of `deltas` to the samples
//! elsewhere (`computed`). A missing file therefore costs time, but never changes a result while its samples exist.
//!
//! - Queries: `scan` passes the parts to `rows` for `deltas()`, or to `totals`, which adds them up by bucket.
//! - Writing: `sample` stores the increases of each new sample. `merge` combines a source's parts into a larger file,
//!   and `schedule` decides which files should exist.
//! - After a block's samples have expired, `summaries` keeps its totals readable.

pub(super) mod buckets;
mod computed;
mod merge;
mod part;
mod rows;
mod sample;
pub(super) mod scan;
mod schedule;
mod source;
mod stored;
pub(super) mod summaries;
mod sums;
pub(super) mod totals;

pub use self::merge::Merge;
pub use self::sample::SampleWriter;
pub use self::schedule::{discard_invalid, is_valid, missing_files};
pub use self::summaries::{irreplaceable_files, summarize};
