//! Fuzz target for the times that `unum report` accepts. Any text is refused or resolves, without a panic.

use chrono::FixedOffset;
use unum_report::{Timestamp, When};

pub fn run(input: &[u8]) {
    let Some(when) = std::str::from_utf8(input).ok().and_then(|text| text.parse::<When>().ok()) else { return };
    let (now, zone) = (Timestamp(1_772_330_400_000_000), FixedOffset::east_opt(3600).expect("a valid offset"));
    let start = when.resolve(now, None, &zone).expect("a fixed offset has no ambiguous times");
    let end = when.resolve(now, Some(start), &zone).expect("a fixed offset has no ambiguous times");
    assert!(end >= start, "{when:?}");
}

pub fn seeds() -> Vec<Vec<u8>> {
    ["03:12", "yesterday 15:00 UTC", "10m ago", "-1h30m", "2026-03-01T03:12:05.5-03:30"].map(Vec::from).to_vec()
}
