//! The operation history of a workload, stored as one JSON line per operation.
//!
//! Times are microseconds since the start of the run, from one monotonic clock. An operation with an unknown outcome
//! has no end time: it may have taken effect at any time after it began, or never.

use std::io::{BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::time::Instant;

use anyhow::Context;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// One operation of one client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The client's number.
    pub client: u32,
    /// The invocation time.
    pub begin_us: u64,
    /// The request and the values that it observed.
    pub action: Action,
    /// How the operation ended.
    pub outcome: Outcome,
}

/// The type and arguments of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// A push of a node's next value. Each node has one writer, whose values start at 1.
    Write {
        node: u32,
        value: u64,
        /// The publisher's epoch, starting at 1.
        epoch: u32,
    },
    /// A duplicate of an acknowledged write, possibly late or out of order. The outcome has the revision in the
    /// response.
    Copy { node: u32, value: u64 },
    /// A SELECT over some nodes.
    Read {
        /// The replica that received the query.
        replica: u64,
        /// The observed state of each queried node. Empty if there was no response.
        seen: Vec<Seen>,
    },
    /// One batch from a watch over both register tables. The operation's `begin_us` is the time at which the watch was
    /// opened, so `client` and `begin_us` together identify the watch. A watch's batches are recorded in order.
    Watch {
        /// The changes since the previous batch. Empty if the watch failed.
        changes: Vec<RowChange>,
    },
    /// The removal of a node and its rows from the catalog.
    Remove { node: u32 },
    /// A configuration change conditional on no other change since a revision. The outcome has the change's own
    /// revision.
    Change { since: u64 },
    /// A SELECT of the latest configuration change.
    Look {
        /// That change's revision, or 0 if there was no change or no response.
        newest: u64,
    },
    /// An increment of the count in the operator table `tally`.
    Increment,
    /// A compare-and-set that raises the tally's version by one. `has_won` is false only if the reply said so.
    Swap { from: u64, holder: u64, has_won: bool },
    /// A SELECT of the tally.
    ReadTally(Tally),
    /// A period with an active fault. The outcome has its end time.
    Fault {
        /// The fault's description.
        name: String,
        /// Whether quorum was lost, so that no operation may succeed.
        no_majority: bool,
        /// Isolated replicas, which must not answer even if the others have a quorum.
        cut_off: Vec<u64>,
    },
}

/// The row of the operator table `tally`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub count: u64,
    pub version: u64,
    /// Identifies the swap that set the version.
    pub holder: u64,
}

/// Copies of a row that a watch added or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowChange {
    /// The node that the row names.
    pub node: u32,
    pub value: u64,
    /// The number of copies added, or a negative number for copies removed.
    pub count: i64,
}

/// One node's state as observed by a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// The node to which Unum attributes the row.
    pub node: u32,
    /// The node's value, or 0 if it has no row.
    pub value: u64,
    /// The value in the other table of the same push.
    pub other: u64,
    /// The node that wrote the row, according to its `owner` column.
    pub owner: u32,
    /// The row's `revision` column.
    pub revision: u64,
}

impl Seen {
    /// A node without a row.
    pub fn nothing(node: u32) -> Self {
        Self { node, owner: node, ..Self::default() }
    }
}

/// How the operation ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The operation succeeded.
    Done {
        /// The completion time.
        end_us: u64,
        /// The revision in the response.
        revision: u64,
    },
    /// The request was rejected, and a retry would be too.
    Refused {
        /// The completion time.
        end_us: u64,
        /// The error message.
        why: String,
    },
    /// The operation definitely had no effect.
    Failed {
        /// The error message.
        why: String,
    },
    /// The operation may have taken effect.
    Unknown {
        /// The error message.
        why: String,
    },
    /// The response was malformed. The operation may have taken effect.
    Nonsense {
        /// A description of the response.
        what: String,
    },
}

/// Records the operations of all clients.
#[derive(Debug)]
pub struct Recorder {
    started: Instant,
    operations: Mutex<Vec<Operation>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self { started: Instant::now(), operations: Mutex::default() }
    }
}

impl Recorder {
    /// Microseconds since the start of the run.
    pub fn now_us(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }

    /// Records a completed operation.
    pub fn add(&self, operation: Operation) {
        self.operations.lock().push(operation);
    }

    /// The minimum of `look` over the recorded operations.
    pub fn least<T: Ord>(&self, look: impl FnMut(&Operation) -> Option<T>) -> Option<T> {
        self.operations.lock().iter().filter_map(look).min()
    }

    /// All operations, in the order in which they began.
    pub fn operations(&self) -> Vec<Operation> {
        let mut all = self.operations.lock().clone();
        all.sort_by_key(|operation| operation.begin_us);
        all
    }
}

impl Operation {
    /// The completion time and revision, if the operation succeeded.
    pub fn done(&self) -> Option<(u64, u64)> {
        match self.outcome {
            Outcome::Done { end_us, revision } => Some((end_us, revision)),
            _ => None,
        }
    }

    /// The states observed by a successful read. Empty for any other operation.
    pub fn seen(&self) -> &[Seen] {
        match (&self.action, &self.outcome) {
            (Action::Read { seen, .. }, Outcome::Done { .. }) => seen,
            _ => &[],
        }
    }
}

/// Writes a history as NDJSON.
pub fn save(path: &Path, history: &[Operation]) -> anyhow::Result<()> {
    let mut file = BufWriter::new(std::fs::File::create(path)?);
    for operation in history {
        serde_json::to_writer(&mut file, operation)?;
        file.write_all(b"\n")?;
    }
    file.flush()?;
    Ok(())
}

/// Reads a history written by [`save`].
pub fn load(path: &Path) -> anyhow::Result<Vec<Operation>> {
    let file = std::fs::File::open(path).with_context(|| path.display().to_string())?;
    let parse = |(number, line): (usize, std::io::Result<String>)| {
        serde_json::from_str(&line?).with_context(|| format!("{}:{}", path.display(), number + 1))
    };
    BufReader::new(file).lines().enumerate().map(parse).collect()
}
