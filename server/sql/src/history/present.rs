//! Lets a range that ends now read the current rows, as if a sample were taken for it.
//!
//! Built-in counters are left out. Their increases are stored, and computing one more interval would replay the whole
//! open block for every query.

use std::sync::Arc;

use unum_catalog::tables::pushed_rows;

use super::counters::has_counters;
use super::samples::Point;
use crate::tables::past::Past;
use crate::tables::read_context::ReadContext;

const SECOND_US: i64 = 1_000_000;

/// How far a client's idea of the present may lag.
const CLIENT_LAG_US_MAX: i64 = 5 * SECOND_US;

/// A view whose latest sample is the current state, if a range of `table` up to `end` must include that.
pub(super) fn view(view: &ReadContext, table: &str, end: Point, now_us: i64) -> Option<Arc<ReadContext>> {
    let Point::Time(end_us) = end else { return None };
    pushed_rows::table(&view.state, table)?;
    if view.reader.is_rule() || view.sample_id().is_some() || has_counters(table) {
        return None;
    }

    // `NOW()` has whole seconds, so it can precede the latest sample.
    let is_this_second = end_us >= now_us - now_us.rem_euclid(SECOND_US);
    let is_recent = end_us > view.state.history().latest()?.at_us && end_us >= now_us - CLIENT_LAG_US_MAX;
    if !is_this_second && !is_recent {
        return None;
    }
    let state = view.state.with_unwritten_sample(now_us)?;
    Some(Arc::new(view.with_past(Arc::new(state), Past::default())))
}
