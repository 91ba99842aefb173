//! Fuzz target for the text that a program stores in a `TIMESTAMP` column. Any text is refused or read, without a panic.

use chrono::DateTime;
use unum_proto::model::{DataType, Value};

pub fn run(input: &[u8]) {
    let Ok(text) = std::str::from_utf8(input) else { return };
    let read = unum_sdk::column_value(text, Some(DataType::Timestamp), usize::MAX);
    // Leap seconds have no agreed value.
    let expected = DateTime::parse_from_rfc3339(text).ok().filter(|_| !text.contains(":60"));
    if let (Ok(value), Some(expected)) = (read, expected) {
        assert_eq!(value, Value::Timestamp(expected.timestamp_micros()), "{text}");
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    ["2026-03-01", "2026-03-01 03:12:05", "2026-03-01T03:12:05.5-03:30", "2026-03-01T03:12:05+01:00[Europe/Berlin]"]
        .map(Vec::from)
        .to_vec()
}
