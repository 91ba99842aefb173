//! The shortest time between the runs of a watch.

use std::time::Duration;

use unum_proto::model::Invalid;

const INTERVAL_MS_DEFAULT: u32 = 1000;
const INTERVAL_MS_MIN: u32 = 100;
const INTERVAL_MS_MAX: u32 = 60_000;

/// A validated interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Interval(pub(super) Duration);

impl Interval {
    /// `None` selects the default.
    ///
    /// # Errors
    /// If it is out of range.
    pub fn from_ms(ms: Option<u32>) -> Result<Self, Invalid> {
        match ms.unwrap_or(INTERVAL_MS_DEFAULT) {
            ms @ INTERVAL_MS_MIN..=INTERVAL_MS_MAX => Ok(Self(Duration::from_millis(ms.into()))),
            ms => Err(Invalid::new(
                format!("the watch interval of {ms} ms is out of range"),
                format!("use {INTERVAL_MS_MIN} to {INTERVAL_MS_MAX} ms"),
            )),
        }
    }
}
