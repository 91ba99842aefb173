//! Which columns of a table are cumulative counters, and how their source behaves.

use super::functions::Columns;
use super::keys;
use crate::Error;

/// The counters of a table. Numbers are positions among its stored columns.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) key: Vec<usize>,
    /// The first one counts events, and decreases only by a reset.
    pub(super) counters: Vec<usize>,
    /// Only rows that have one of these values in this column are counters.
    pub(super) filter: Option<(usize, &'static [&'static str])>,
    /// The time at which a row's counters started.
    pub(super) first_seen: Option<usize>,
    /// A key column that can change while a row keeps its counts and its `first_seen`, which is by the agent's clock.
    pub(super) movable_key: Option<usize>,
    /// Whether a counter can decrease without a reset, as a sum over indexes does when one is dropped.
    pub(super) can_shrink: bool,
    /// Whether the counters restart with the database server.
    pub(super) is_from_server: bool,
    pub(super) statements: Option<Statements>,
}

/// The columns of `statements_summary` that have rules of their own.
#[derive(Debug, Default)]
pub(super) struct Statements {
    pub(super) digest: Option<usize>,
    pub(super) is_top_level: Option<usize>,
    pub(super) sample_user: Option<usize>,
    pub(super) window_start: Option<usize>,
    pub(super) window_end: Option<usize>,
    pub(super) last_seen: Option<usize>,
    /// Counters that MySQL keeps in picoseconds.
    pub(super) wrapping: Vec<usize>,
}

fn is_counter(table: &str, column: &str) -> bool {
    match table {
        "statements_summary" => matches!(column, "exec_count" | "plan_cache_hits") || column.starts_with("sum_"),
        "status" => column == "number",
        "metrics" => column == "value",
        "session_samples" => matches!(column, "samples" | "db_time_s"),
        "wait_events" => matches!(column, "wait_count" | "wait_s"),
        "io_stats" => ["read_", "write_", "other_"].iter().any(|prefix| column.starts_with(prefix)),
        "table_activity" => column.starts_with("rows_") || matches!(column, "table_scans" | "index_scans"),
        "index_usage" => matches!(column, "rows_read" | "scans"),
        "client_errors" => matches!(column, "error_count" | "warning_count"),
        _ => false,
    }
}

impl Counters {
    /// The counters of a built-in table, as far as the reader may see them.
    pub(super) fn built_in(columns: &Columns) -> Result<Self, Error> {
        let table = columns.table.as_str();
        let is_counter = |position: &usize| {
            let column = &columns.visible[*position];
            is_counter(table, &column.name) && column.column_type.is_number()
        };
        let counters: Vec<usize> = (0..columns.visible.len()).filter(is_counter).collect();
        let Some(key) = keys::of(table).filter(|_| !counters.is_empty()) else {
            return Err(Error::Invalid(format!(
                "table {table} has no built-in counters that you may read; name them: deltas('{table}', from, to, \
                 'key columns', 'counter columns')"
            )));
        };
        let filter = match table {
            "status" => Some((columns.named("kind")?, &["counter"][..])),
            "metrics" => Some((columns.named("type")?, &["counter", "histogram"][..])),
            _ => None,
        };
        let visible = |name: &str| columns.position(name);
        let statements = (table == "statements_summary").then(|| Statements {
            digest: visible("digest"),
            is_top_level: visible("is_top_level"),
            sample_user: visible("sample_user"),
            window_start: visible("summary_begin_time"),
            window_end: visible("summary_end_time"),
            last_seen: visible("last_seen"),
            wrapping: ["sum_latency", "sum_lock_time", "sum_cpu_time"].into_iter().filter_map(visible).collect(),
        });
        Ok(Self {
            key: columns.existing(key)?,
            counters,
            filter,
            first_seen: columns.existing(&["first_seen"])?.pop(),
            // The agent replaces its own digest with the server's once the statement has completed.
            movable_key: visible("digest").filter(|_| table == "session_samples"),
            can_shrink: matches!(table, "table_activity" | "session_samples"),
            is_from_server: !matches!(table, "session_samples" | "metrics"),
            statements,
        })
    }

    /// Counters that the user names.
    pub(super) fn named(columns: &Columns, key: &str, counters: &str) -> Result<Self, Error> {
        let (key, counters) = (columns.list(key)?, columns.list(counters)?);
        if counters.is_empty() {
            return Err(Error::Invalid("deltas() needs at least one counter column".into()));
        }
        for position in &counters {
            let column = &columns.visible[*position];
            if !column.column_type.is_number() || key.contains(position) {
                return Err(Error::Invalid(format!(
                    "column {} cannot be a counter; name numeric columns that are not part of the key",
                    column.name
                )));
            }
        }
        Ok(Self { key, counters, ..Self::default() })
    }

    /// The columns that the rules read.
    pub(super) fn inputs(&self) -> impl Iterator<Item = usize> {
        let statements = self.statements.iter().flat_map(|columns| [columns.window_end, columns.last_seen]);
        let markers = [self.filter.map(|(column, _)| column), self.first_seen].into_iter().chain(statements);
        self.key.iter().chain(&self.counters).copied().chain(markers.flatten())
    }
}
