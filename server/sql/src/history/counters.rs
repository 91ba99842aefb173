//! Which columns of a table are cumulative counters, and how their source behaves.

use unum_catalog::tables::table_options::TableKeys;
use unum_history::key_of;

use super::visible_columns::Columns;
use crate::Error;

/// The set of label columns by which a node's increases are grouped into series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Grain {
    /// All labels.
    Key,
    /// The few labels of `node_totals()`. Each series has at most one record per interval.
    Node,
}

/// The counters of a table. Each `usize` is an index into the table's stored columns.
#[derive(Debug, Clone, Default)]
pub(super) struct Counters {
    pub(super) key: Vec<usize>,
    /// The counter columns. The first counts events, and decreases only when it is reset.
    pub(super) counters: Vec<usize>,
    /// The columns that describe a series in `totals()` and in derived files.
    pub(super) labels: Vec<usize>,
    /// The labels that `node_totals()` keeps.
    pub(super) node_labels: Vec<usize>,
    /// The counter whose peaks are recorded. If it measures time, `events` is the counter of the timed events.
    pub(super) main: Option<usize>,
    pub(super) events: Option<usize>,
    /// Whether the increases are precomputed in derived files. Those files are computed from all columns.
    pub(super) is_stored: bool,
    /// Whether the table drops only idle rows. If so, a row that disappears has no unreported counter increases.
    pub(super) drops_idle_rows: bool,
    /// The columns that identify counter rows, if the table has one row per variable and only some variables are
    /// counters.
    pub(super) variables: Option<Variables>,
    /// The column with the time at which a row's counters started.
    pub(super) first_seen: Option<usize>,
    /// A key column that can change while a row keeps its counts and its `first_seen`, which comes from the agent's
    /// clock.
    pub(super) movable_key: Option<usize>,
    /// Whether a counter can decrease without a reset, as a sum over indexes does when one is dropped.
    pub(super) can_shrink: bool,
    /// Whether the counters restart with the database server.
    pub(super) is_from_server: bool,
    pub(super) statements: Option<Statements>,
    /// If programs declare the counters, the column with each row's process.
    pub(super) marks: Option<usize>,
}

/// The columns of `status` and `metrics` that classify a row.
#[derive(Debug, Clone)]
pub(super) struct Variables {
    pub(super) name: Option<usize>,
    pub(super) kind: usize,
    pub(super) is_prometheus: bool,
}

impl Variables {
    pub(super) fn is_counter(&self, name: &str, kind: &str) -> bool {
        match kind {
            "counter" => true,
            "histogram" => self.is_prometheus,
            // The quantiles of a summary are gauges.
            "summary" => self.is_prometheus && (name.ends_with("_count") || name.ends_with("_sum")),
            _ => false,
        }
    }
}

/// The columns of `statements_summary` that need special handling when increases are computed.
#[derive(Debug, Clone, Default)]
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

/// Returns a predicate that recognizes the counter columns of a built-in table by name.
fn counter_names(table: &str) -> Option<fn(&str) -> bool> {
    Some(match table {
        "statements_summary" => |name| matches!(name, "exec_count" | "plan_cache_hits") || name.starts_with("sum_"),
        "status" => |name| name == "number",
        "metrics" => |name| name == "value",
        "database_errors" => |name| name == "error_count",
        "session_samples" | "session_activity" => |name| matches!(name, "samples" | "db_time_s"),
        "wait_events" => |name| matches!(name, "wait_count" | "wait_s"),
        "io_stats" => |name| ["read_", "write_", "other_"].iter().any(|prefix| name.starts_with(prefix)),
        "table_activity" => |name| name.starts_with("rows_") || matches!(name, "table_scans" | "index_scans"),
        "index_usage" => |name| matches!(name, "rows_read" | "scans"),
        "client_errors" => |name| matches!(name, "error_count" | "warning_count"),
        _ => return None,
    })
}

pub(super) fn has_counters(table: &str) -> bool {
    counter_names(table).is_some()
}

pub(super) fn is_counter(table: &str, column: &str) -> bool {
    counter_names(table).is_some_and(|is_counter| is_counter(column))
}

/// Returns the label columns of a series. Labels must be stable, so the summary window and example texts are excluded.
fn labels(columns: &Columns, key: &[&str]) -> Vec<usize> {
    let descriptions: &[&str] = match columns.table.as_str() {
        "statements_summary" => &["digest_text", "stmt_type", "is_monitoring"],
        "status" => &["metric", "kind", "unit", "schema_name"],
        "metrics" => &["type"],
        "wait_events" => &["wait_class"],
        "table_activity" => &["has_primary_key"],
        "index_usage" => &["is_unique", "is_primary", "is_valid"],
        "session_activity" => &["digest_text"],
        "database_errors" => &["error_name", "digest_text", "message"],
        "client_errors" => &["error_message"],
        _ => &[],
    };
    let key = key.iter().filter(|name| !matches!(**name, "summary_begin_time" | "prev_sample_text"));
    key.chain(descriptions).filter_map(|name| columns.position(name)).collect()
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
        let Some(key) = key_of(table).filter(|_| !counters.is_empty()) else {
            return Err(Error::Invalid(format!(
                "table {table} has no built-in counters that you may read; name them in the last two arguments, as in \
                 deltas('{table}', from, to, 'key columns', 'counter columns'), or read gauges from history.{table}"
            )));
        };
        let visible = |name: &str| columns.position(name);
        let variables = match table {
            "status" => Some(Variables { name: visible("name"), kind: columns.named("kind")?, is_prometheus: false }),
            "metrics" => Some(Variables { name: visible("name"), kind: columns.named("type")?, is_prometheus: true }),
            _ => None,
        };
        let counter = |name: &str| visible(name).filter(|column| counters.contains(column));
        let is_sampled = matches!(table, "session_samples" | "session_activity");
        let (main, events) = match table {
            "statements_summary" => (counter("sum_latency"), counter("exec_count")),
            _ if is_sampled => (counter("db_time_s"), counter("samples")),
            "wait_events" => (counter("wait_s"), counter("wait_count")),
            _ => (counters.first().copied(), None),
        };
        let labels = labels(columns, key);
        // Adding up the scopes of `client_errors` would count each error several times.
        let node_labels = ["is_top_level", "is_monitoring", "wait_class", "scope"].into_iter().filter_map(visible);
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
            node_labels: node_labels.filter(|column| labels.contains(column)).collect(),
            labels,
            main,
            events,
            is_stored: columns.are_all_visible(),
            drops_idle_rows: is_sampled || table == "database_errors",
            variables,
            first_seen: columns.existing(&["first_seen"])?.pop(),
            // The agent replaces its own digest with the server's once the statement has completed.
            movable_key: visible("digest").filter(|_| is_sampled),
            can_shrink: is_sampled || table == "table_activity",
            is_from_server: !is_sampled && table != "metrics",
            statements,
            marks: None,
        })
    }

    /// Builds the definition from the key and counter columns that a query or the table's options list.
    pub(super) fn named(columns: &Columns, key: Vec<usize>, counters: Vec<usize>) -> Result<Self, Error> {
        if counters.is_empty() {
            return Err(Error::Invalid("specify at least one counter column".into()));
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
        Ok(Self { labels: key.clone(), main: counters.first().copied(), key, counters, ..Self::default() })
    }

    /// Whether these are some of the `declared` counters, with the same key. A column that the table lacks is ignored.
    pub(super) fn are_among(&self, declared: &TableKeys, columns: &Columns) -> bool {
        let is_in = |names: &[String], position: &usize| names.contains(&columns.visible[*position].name);
        let key = columns.existing(&Vec::from_iter(declared.key.iter().map(String::as_str)));
        key.is_ok_and(|key| key.len() == self.key.len())
            && self.key.iter().all(|position| is_in(&declared.key, position))
            && self.counters.iter().all(|position| is_in(&declared.counters, position))
    }

    pub(super) fn labels_of(&self, grain: Grain) -> &[usize] {
        match grain {
            Grain::Key => &self.labels,
            Grain::Node => &self.node_labels,
        }
    }

    /// The columns that are needed to compute increases.
    pub(super) fn inputs(&self) -> impl Iterator<Item = usize> {
        let statements = self.statements.iter().flat_map(|columns| [columns.window_end, columns.last_seen]);
        let markers = [self.variables.as_ref().map(|columns| columns.kind), self.first_seen, self.marks]
            .into_iter()
            .chain(statements);
        self.key.iter().chain(&self.counters).copied().chain(markers.flatten())
    }
}
