//! Types for identifying a process and reporting its resource usage.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// What a process takes; none of what nobody says.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ProcessFacts {
    /// Seconds of CPU since it started.
    pub cpu_s: Option<f64>,
    /// Bytes that are its own.
    pub memory: Option<u64>,
    /// Bytes of its heap, where it tells.
    pub heap: Option<u64>,
    /// Open files.
    pub open_files: Option<u64>,
    /// Threads, and for a server of processes those, too.
    pub threads: Option<u64>,
    /// When it started, microseconds since the epoch.
    pub started_at_us: Option<i64>,
    /// How it is found on this host, if it runs here and does not say the rest itself.
    pub found_by: Option<FoundBy>,
}

/// How a process is found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FoundBy {
    /// Its number, and how its name begins: in a container numbers are others, and somebody else's here.
    Pid(u32, String),
    /// One of its children, as PostgreSQL's sessions are.
    Child(u32, String),
    /// The file that has its number; and where that cannot be read, the port that it listens on.
    PidFile(PathBuf, u16),
}

impl ProcessFacts {
    /// What both say; of what both know, what the process says itself.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            cpu_s: self.cpu_s.or(other.cpu_s),
            memory: self.memory.or(other.memory),
            heap: self.heap.or(other.heap),
            open_files: self.open_files.or(other.open_files),
            threads: self.threads.or(other.threads),
            started_at_us: self.started_at_us.or(other.started_at_us),
            found_by: self.found_by.or(other.found_by),
        }
    }
}
