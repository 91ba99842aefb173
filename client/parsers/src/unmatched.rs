//! The explanation for input that has text but yields no rows.

use super::{Format, Reading};

/// The cause and the remedy of [`ParseError::NoColumns`](super::ParseError::NoColumns) for input that is not blank.
pub fn explain(reading: &Reading, bytes: &[u8]) -> String {
    let why = match (&reading.pattern, reading.format) {
        (Some(_), _) => "no line matches --pattern; compare it with a line of the input",
        (_, Some(Format::SlowLog)) => "no entry matches --format slow-log; for other logs, use --pattern",
        _ if !bytes.trim_ascii().contains(&b'\n') => "the input is one line; with curl, use --data-binary, not -d",
        _ => "no line matches the format; choose another --format, or use --pattern",
    };
    format!("{why}; if no rows are expected, pass --schema to publish an empty table")
}
