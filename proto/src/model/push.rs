//! Pushes and their outcomes.
//!
//! A push carries a node's description and table snapshots. It is applied exactly once, and its accepted tables are
//! applied atomically.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::invalid::{at_most, quoted};
use super::limits::{
    DESCRIPTION_CHARS_MAX, EPOCH_MAX, IDENTIFIER_CHARS_MAX, LABELS_MAX, PUSH_TABLES_MAX, REFUSAL_BYTES_MAX,
    ROW_BYTES_MAX, SNAPSHOT_ROWS_MAX, TTL_MS_DEFAULT, TTL_MS_MAX, TTL_MS_MIN,
};
use super::{
    CLUSTER_PREFIX, Invalid, Kept, NodeKey, PROVENANCE_COLUMNS, Placement, Row, TableName, TableSchema, Value,
};
use crate::stored_text::{self, STALE_PREFIX};

/// The label of a node that pushes all of its tables each time. From feature level 4, a table is stale if it was
/// rejected, or has rows from an earlier publisher. The label's value is ignored.
pub const ALL_TABLES_LABEL: &str = "unum.pushes_all_tables";

/// The metadata that a node sends with each push.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDescription {
    /// The node's type and ID.
    pub key: NodeKey,
    /// The node's IP address. May be empty.
    pub ip: String,
    /// The version of the node's software. May be empty.
    pub version: String,
    /// Up to 64 user-defined labels. Names and values are limited to 256 characters.
    pub labels: BTreeMap<String, String>,
    /// The time without a push after which the node is marked stale, in milliseconds (500 ms to one day). After three
    /// times as long, it is marked down.
    pub ttl_ms: u32,
}

impl NodeDescription {
    /// The label with which an agent marks a node that was taken out of its configuration.
    #[doc(hidden)]
    pub const RETIRED_LABEL: &str = "unum.retired";

    /// The label of a single push that takes several messages. Their sequence numbers would suggest a running process.
    #[doc(hidden)]
    pub const SINGLE_PUSH_LABEL: &str = "unum.single_push";

    /// An SQL condition on `nodes` that selects the nodes that are expected to push again. It excludes retired nodes and
    /// one-off publishers: nodes with the maximum TTL (the default for `unum push` and HTTP), and nodes that have pushed
    /// only once with `TTL_MS_DEFAULT`, unless they are services.
    #[doc(hidden)]
    pub fn expects_pushes_sql() -> String {
        format!(
            "ttl_ms < {TTL_MS_MAX} AND (ttl_ms <> {TTL_MS_DEFAULT} OR sequence > 1 OR labels LIKE '%\"{ALL_TABLES_LABEL}\":%') \
             AND labels NOT LIKE '%\"{}\":%'",
            Self::RETIRED_LABEL
        )
    }

    /// Creates a description with the default TTL of 15 seconds and no address, version or labels.
    pub fn new(key: NodeKey) -> Self {
        Self { key, ip: String::new(), version: String::new(), labels: BTreeMap::new(), ttl_ms: TTL_MS_DEFAULT }
    }

    fn check(&self) -> Result<(), Invalid> {
        let key = &self.key;
        at_most(format_args!("the ip of node {key}"), self.ip.chars().count(), DESCRIPTION_CHARS_MAX, "characters")?;
        at_most(
            format_args!("the version of node {key}"),
            self.version.chars().count(),
            DESCRIPTION_CHARS_MAX,
            "characters",
        )?;
        at_most(format_args!("node {key}"), self.labels.len(), LABELS_MAX, "labels")?;
        if !(TTL_MS_MIN..=TTL_MS_MAX).contains(&self.ttl_ms) {
            return Err(Invalid::new(
                format!("TTL of {} ms is out of range for node {key}", self.ttl_ms),
                format!("use {TTL_MS_MIN} to {TTL_MS_MAX} ms"),
            ));
        }
        for text in self.labels.iter().flat_map(|(name, value)| [name, value]) {
            at_most(format_args!("a label of node {key}"), text.chars().count(), DESCRIPTION_CHARS_MAX, "characters")?;
        }
        Ok(())
    }
}

/// One node's rows of a table at a point in time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TableSnapshot {
    /// The table's schema on this node.
    pub schema: Arc<TableSchema>,
    /// The rows, each of which must match the schema.
    pub rows: Vec<Row>,
    /// The collection time by the node's clock, in microseconds since the Unix epoch.
    pub collected_at_us: i64,
    /// How the rows combine with the stored ones. The Raft log encodes this separately, because most pushes use the
    /// default.
    #[serde(skip)]
    pub placement: Placement,
    /// Whether the column types were declared, instead of being inferred from the values. The Raft log omits this.
    #[serde(skip)]
    pub has_declared_types: bool,
}

/// The host summary table. Unlike other tables, it has the node's type and ID among its own columns.
const NODE_INFO: &str = "node_info";

impl TableSnapshot {
    /// Creates a snapshot that replaces all of the node's rows in the table.
    pub fn new(schema: Arc<TableSchema>, rows: Vec<Row>, collected_at_us: i64) -> Self {
        Self { schema, rows, collected_at_us, placement: Placement::WHOLE, has_declared_types: false }
    }

    /// Makes the snapshot append to the node's rows instead of replacing them, with the retention limits `kept`.
    #[must_use]
    pub fn added(mut self, kept: Kept) -> Self {
        self.placement.added = Some(kept);
        self
    }

    fn check(&self, node: &NodeKey) -> Result<(), Invalid> {
        let name = &self.schema.name;
        at_most(format_args!("the snapshot of table {name}"), self.rows.len(), SNAPSHOT_ROWS_MAX, "rows")?;
        for row in &self.rows {
            self.schema.check_row(row)?;
            let bytes: usize = row.iter().map(Value::bytes).sum();
            at_most(format_args!("a row of table {name}"), bytes, ROW_BYTES_MAX, "bytes")?;
        }
        self.check_identity(node)
    }

    /// Prevents a node from attributing rows to another node. Tables cannot define provenance columns, except for
    /// `node_info`, whose `node_type` and `id` values must match the sender.
    fn check_identity(&self, node: &NodeKey) -> Result<(), Invalid> {
        let name = &self.schema.name;
        if name.as_str() != NODE_INFO {
            let reserved = |column: &&&str| self.schema.position(column).is_some();
            return match PROVENANCE_COLUMNS.iter().find(reserved) {
                Some(column) => Err(Invalid::new(
                    format!(
                        "column {column} of table {name} conflicts with a provenance column of {CLUSTER_PREFIX}{name}"
                    ),
                    format!("rename it to {column}_"),
                )),
                None => Ok(()),
            };
        }
        for (column, own) in [("node_type", node.node_type.as_str()), ("id", node.id.as_str())] {
            let Some(position) = self.schema.position(column) else { continue };
            let foreign = |value: &Value| !matches!(value, Value::Text(text) if text == own);
            if let Some(row) = self.rows.iter().find(|row| foreign(&row[position])) {
                return Err(Invalid::new(
                    format!("{name}.{column} is {} in a push of node {node}", quoted(&format!("{:?}", row[position]))),
                    format!("a node pushes its own rows only: send {own:?}"),
                ));
            }
        }
        Ok(())
    }
}

/// A table that was omitted from a push, or a collection error that concerns no particular table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableRefusal {
    /// The table name as sent, or empty if no table is concerned.
    pub table: String,
    /// The cause and the remedy.
    pub why: String,
}

impl TableRefusal {
    /// Creates a refusal, truncating `table` to 64 characters and `why` to 1024 bytes.
    pub fn new(table: &str, why: impl std::fmt::Display) -> Self {
        let table = table.chars().take(IDENTIFIER_CHARS_MAX).collect();
        let mut why = why.to_string();
        why.truncate(why.floor_char_boundary(REFUSAL_BYTES_MAX));
        Self { table, why }
    }

    /// Creates a collection error that concerns no particular table.
    pub fn unread(what: impl std::fmt::Display) -> Self {
        Self::new("", what)
    }

    /// Declares the node's stored rows of `table` out of date, although the node still pushes. Queries then report them
    /// as `stale`. An empty `table` means that the monitored program itself is unreachable.
    pub fn stale(table: &str, why: impl std::fmt::Display) -> Self {
        Self::new(table, format_args!("{STALE_PREFIX}{why}"))
    }

    /// Whether this was created by [`Self::stale`].
    pub fn is_stale(&self) -> bool {
        stored_text::is_stale(&self.why)
    }
}

/// A reference to rows that the node pushed earlier and that have not changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnchangedTable {
    /// The table name.
    pub table: TableName,
    /// The revision of the push that stored the rows.
    pub revision: u64,
    /// The latest collection time by the node's clock, in microseconds since the Unix epoch.
    pub collected_at_us: i64,
}

/// A set of table snapshots from one node, identified by epoch and sequence number.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Push {
    /// The sending node.
    pub node: NodeDescription,
    /// The publisher's epoch, which increases with each registration.
    pub epoch: u64,
    /// The sequence number within the epoch, starting at 1.
    pub sequence: u64,
    /// The snapshots, at most one per table.
    pub tables: Vec<TableSnapshot>,
    /// Tables already rejected by the publisher or a replica. The same push always yields the same rejections.
    pub refused: Vec<TableRefusal>,
    /// Whether to reject the entire push if any table is rejected.
    pub whole: bool,
    /// Tables omitted from `tables` because their rows have not changed. The Raft log encodes these separately, because
    /// most pushes have none.
    #[serde(skip)]
    pub unchanged: Vec<UnchangedTable>,
}

impl Push {
    /// Creates a validated push.
    ///
    /// # Errors
    /// If any field or table is invalid or exceeds a limit.
    pub fn new(node: NodeDescription, epoch: u64, sequence: u64, tables: Vec<TableSnapshot>) -> Result<Self, Invalid> {
        check_envelope(&node, (epoch, sequence), tables.len())?;
        for (position, table) in tables.iter().enumerate() {
            check_table(table, &tables[..position], &node.key)?;
        }
        Ok(Self { node, epoch, sequence, tables, refused: Vec::new(), whole: false, unchanged: Vec::new() })
    }

    /// Runs the checks of [`Push::new`], and checks the rejected and unchanged tables. Deserialized pushes must pass
    /// this before they are applied.
    ///
    /// # Errors
    /// If any field or table is invalid or exceeds a limit.
    pub fn check(&self) -> Result<(), Invalid> {
        let Self { node, epoch, sequence, tables, refused, .. } = self;
        check_envelope(node, (*epoch, *sequence), tables.len() + refused.len())?;
        self.check_unchanged()?;
        for (position, table) in tables.iter().enumerate() {
            check_table(table, &tables[..position], &node.key)?;
        }
        for TableRefusal { table, why } in refused {
            at_most("the name of a refused table", table.chars().count(), IDENTIFIER_CHARS_MAX, "characters")?;
            at_most("the reason for a table rejection", why.len(), REFUSAL_BYTES_MAX, "bytes")?;
        }
        Ok(())
    }

    /// Checks the number of tables, and that no unchanged table is listed twice or also pushed.
    ///
    /// # Errors
    /// Names the limit or the table.
    pub fn check_unchanged(&self) -> Result<(), Invalid> {
        let Self { node, tables, refused, unchanged, .. } = self;
        let all = tables.len() + refused.len() + unchanged.len();
        at_most(format_args!("a push of node {}", node.key), all, PUSH_TABLES_MAX, "tables")?;
        for (position, UnchangedTable { table, .. }) in unchanged.iter().enumerate() {
            let pushed = tables.iter().map(|table| &table.schema.name);
            if pushed.chain(unchanged[..position].iter().map(|before| &before.table)).any(|other| other == table) {
                return Err(duplicate_table(table, &node.key));
            }
        }
        Ok(())
    }

    /// Creates a push from the valid tables and lists the others in `refused`.
    ///
    /// # Errors
    /// If the node description, epoch or sequence number is invalid, or there are too many tables.
    pub fn without_refused(
        node: NodeDescription,
        epoch: u64,
        sequence: u64,
        tables: Vec<Result<TableSnapshot, TableRefusal>>,
    ) -> Result<Self, Invalid> {
        check_envelope(&node, (epoch, sequence), tables.len())?;
        let (mut taken, mut refused) = (Vec::with_capacity(tables.len()), Vec::new());
        for table in tables {
            let checked = table.and_then(|table| match check_table(&table, &taken, &node.key) {
                Ok(()) => Ok(table),
                Err(invalid) => Err(TableRefusal::new(table.schema.name.as_str(), invalid)),
            });
            match checked {
                Ok(table) => taken.push(table),
                Err(refusal) => refused.push(refusal),
            }
        }
        Ok(Self { node, epoch, sequence, tables: taken, refused, whole: false, unchanged: Vec::new() })
    }
}

/// Validates the node description, epoch, sequence number and table count.
fn check_envelope(node: &NodeDescription, (epoch, sequence): (u64, u64), tables: usize) -> Result<(), Invalid> {
    if sequence == 0 {
        return Err(Invalid::new(format!("a push of node {} has sequence 0", node.key), "sequence numbers start at 1"));
    }
    if epoch > EPOCH_MAX {
        let what = format!("a push of node {} has epoch {epoch}", node.key);
        return Err(Invalid::new(what, format!("the limit is {EPOCH_MAX}; register the publisher to obtain an epoch")));
    }
    node.check()?;
    at_most(format_args!("a push of node {}", node.key), tables, PUSH_TABLES_MAX, "tables")
}

fn check_table(table: &TableSnapshot, earlier: &[TableSnapshot], node: &NodeKey) -> Result<(), Invalid> {
    if earlier.iter().any(|earlier| earlier.schema.name == table.schema.name) {
        return Err(duplicate_table(&table.schema.name, node));
    }
    table.check(node)
}

pub(super) fn duplicate_table(table: &TableName, node: &NodeKey) -> Invalid {
    Invalid::new(format!("a push of node {node} has the table {table} twice"), "send each table once")
}

/// The final outcome of a push, which `apply` returns and the publisher receives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PushOutcome {
    /// All tables except the rejected ones are visible at `revision`.
    Accepted {
        /// The applied Raft index.
        revision: u64,
        /// Whether an earlier attempt had already applied the push.
        duplicate: bool,
        /// The tables that were left out.
        refused: Vec<TableRefusal>,
        /// Adjustments made to the data, such as a column that became TEXT.
        notes: Vec<String>,
    },
    /// The push was not applied, and never will be.
    Refused {
        /// The cause and the remedy.
        message: String,
    },
    /// Nothing was applied, because an unchanged table or a delta does not match the stored rows. Resend all rows under
    /// the next sequence number; a push without deltas may also keep its number.
    RowsNeeded,
}

/// A transient push failure. The push can be retried with the same sequence number.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}; retry in {retry_after_ms} ms")]
pub struct PushRetry {
    /// The cause of the failure.
    pub message: String,
    /// The delay before retrying, in milliseconds.
    pub retry_after_ms: u32,
    /// Whether the push may have been written.
    pub reason: RetryReason,
}

/// The state of a push after a transient failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryReason {
    /// Nothing was written.
    NotWritten,
    /// The push may have been written.
    OutcomeUnknown,
    /// Nothing was written, because disk space is low or a queue is full.
    ResourceExhausted,
}
