//! The `jsonlog` format of PostgreSQL 15 and later: one object per line.

use super::entry::Entry;
use crate::readers::logs::{LogParser, LogSettings, Record};

#[derive(Debug, Default)]
pub(super) struct Parser {
    time_zone: String,
}

impl LogParser for Parser {
    fn line(&mut self, line: &str, out: &mut Vec<Record>) {
        // Any other line is the remainder of one that was skipped.
        if let Ok(entry) = serde_json::from_str::<Entry>(line) {
            entry.emit(&self.time_zone, out);
        }
    }

    /// Only a string can be this long, so the object is closed within it, before any partial escape.
    fn cut_line(&mut self, start: &str, out: &mut Vec<Record>) -> bool {
        let start = start.trim_end_matches(|c: char| c == '\\' || c.is_ascii_alphanumeric());
        let Ok(entry) = serde_json::from_str::<Entry>(&format!("{start}\"}}")) else { return false };
        entry.emit_start(&self.time_zone, out)
    }

    fn configure(&mut self, settings: &LogSettings) {
        self.time_zone.clone_from(&settings.time_zone);
    }
}
