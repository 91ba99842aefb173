//! Types for identifying a process and reporting its resource usage.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// A process's resource usage. Unknown values are `None`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ProcessFacts {
    /// Seconds of CPU since it started.
    pub cpu_s: Option<f64>,
    /// Resident memory in bytes.
    pub memory: Option<u64>,
    /// Heap size in bytes, if the process reports it.
    pub heap: Option<u64>,
    /// Open files.
    pub open_files: Option<u64>,
    /// Thread count, including the child processes of a multi-process server.
    pub threads: Option<u64>,
    /// When it started, microseconds since the epoch.
    pub started_at_us: Option<i64>,
    /// How to find a local process in order to read the values that it does not report.
    pub found_by: Option<ProcessSelector>,
}

/// How a process is found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessSelector {
    /// A PID and the expected name prefix. A PID from a container may belong to another process on the host.
    Pid(u32, String),
    /// The PID and name prefix of a child, such as a PostgreSQL backend.
    Child(u32, String),
    /// A PID file, and the ID of a thread and the listening port to use if that file is unreadable.
    PidFile(PathBuf, Option<i32>, u16),
}

impl ProcessFacts {
    /// Fills the unknown values from `other`.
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
