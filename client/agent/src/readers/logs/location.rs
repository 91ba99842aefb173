//! Where a log is, and how the server writes it.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use unum_host::tail::Files;

use super::LogFormat;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Location {
    Files(Files),
    /// The journal of a systemd unit.
    Journal(String),
}

impl Location {
    /// A file, or the files in a directory that have the format's extension.
    pub(crate) fn of(path: PathBuf, format: &LogFormat) -> Self {
        let extension = if format.extension.is_empty() { ".log" } else { format.extension };
        Self::Files(Files { path, names: format!("*{extension}") })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Files(files) => write!(f, "{}", files.path.display()),
            Self::Journal(unit) => write!(f, "the journal of {unit}"),
        }
    }
}

/// The server's settings that a parser needs. The default means that they are unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LogSettings {
    pub line_prefix: Option<String>,
    pub time_zone: String,
    /// Whether an entry includes the context in which it arose.
    pub logs_context: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Log {
    pub location: Location,
    pub format: &'static LogFormat,
    pub settings: LogSettings,
}

impl Log {
    pub(crate) fn new(location: Location, format: &'static LogFormat) -> Self {
        Self { location, format, settings: LogSettings::default() }
    }

    /// Whether a position in one of the logs is valid in the other.
    pub(crate) fn is_same_stream(&self, other: &Self) -> bool {
        self.location == other.location && self.format.name == other.format.name
    }
}
