//! Reading of a database's log. Each engine supplies a [`LogFormat`], and lists it in [`formats`].

pub(crate) mod formats;
mod journal;
pub(crate) mod lines;
mod location;
mod reader;
mod saved;

use std::fmt;

pub(crate) use self::location::{Location, Log, LogSettings};
pub(crate) use self::reader::LogReader;
pub(crate) use self::saved::Saved;
pub(crate) use super::records::Record;

/// The maximum length of a log line. Longer lines are cut or skipped. Parsers apply the same limit to each field.
pub(crate) const LINE_BYTES_MAX: usize = 256 * 1024;

/// Converts lines to records. A new parser may start within an entry, and must ignore the rest of it.
pub(crate) trait LogParser: fmt::Debug + Send {
    /// Parses a line, which has no line break.
    fn line(&mut self, line: &str, out: &mut Vec<Record>);

    /// Parses the start of a line that exceeds [`LINE_BYTES_MAX`]. Returns false if the line's entry is lost.
    fn cut_line(&mut self, _start: &str, _out: &mut Vec<Record>) -> bool {
        false
    }

    /// Applies the server's settings to the following lines.
    fn configure(&mut self, _settings: &LogSettings) {}

    /// Emits a pending entry, because the file has no more lines for now.
    fn idle(&mut self, _out: &mut Vec<Record>) {}
}

#[derive(Debug)]
pub(crate) struct LogFormat {
    pub name: &'static str,
    /// The suffix of the log files in a directory; `.log` if empty.
    pub extension: &'static str,
    pub parser: fn() -> Box<dyn LogParser>,
    /// Whether entries of severity error or fatal fill `database_errors`.
    pub counts_errors: bool,
    /// The messages whose names and numbers are kept; see [`super::redact::message`].
    pub templates: &'static [&'static str],
    /// Builds a sample log with `value` wherever application data can occur, escaped as the server would escape it.
    pub example: fn(value: &str) -> String,
}
