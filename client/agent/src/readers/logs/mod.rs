//! Reading of a database's log. Each engine lists its [`LogFormat`]s in its [`Logging`].

mod journal;
pub(crate) mod lines;
mod location;
mod reader;
mod saved;

use std::fmt;
use std::path::PathBuf;

use super::redact::Dialect;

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

/// How the logs of an engine are read and redacted.
#[derive(Debug)]
pub(crate) struct Logging {
    /// The dialect of the statements in its logs.
    pub dialect: Dialect,
    pub formats: &'static [&'static LogFormat],
    /// Finds the message files of a distribution's package. They stand in for those of a remote server, because most
    /// messages are the same in all versions. Blocks on the file system.
    pub packaged_messages: fn() -> Vec<PathBuf>,
}

impl Logging {
    pub(crate) const NONE: Self = Self { dialect: Dialect::MySql, formats: &[], packaged_messages: Vec::new };
}
