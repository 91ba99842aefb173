//! Which columns of a table are cumulative counters, and how their source behaves.

use unum_catalog::tables::table_options::TableKeys;
use unum_history::key_of;
use unum_proto::model::Value;
use unum_proto::schemas::counters::{self, Layout, Origin};
use unum_proto::schemas::current;

use super::visible_columns::Columns;
use crate::Error;

/// The label that marks a histogram's buckets, as in Prometheus.
const BOUND: &str = "le";
const BOUND_IN_JSON: &str = r#""le":"#;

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
    /// The labels that are the version and the labels of each row's process, if it has any.
    pub(super) descriptions: Vec<usize>,
    /// The label with the upper bound of a histogram's bucket, if the table can have one.
    pub(super) bound: Option<usize>,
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

fn declared(table: &str) -> Option<&'static counters::Counters> {
    current::table(table)?.counters
}

pub(super) fn has_counters(table: &str) -> bool {
    declared(table).is_some()
}

pub(super) fn is_counter(table: &str, column: &str) -> bool {
    declared(table).is_some_and(|counters| counters.has(column))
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
        let Some((key, declared)) = key_of(table).zip(declared(table)).filter(|_| !counters.is_empty()) else {
            return Err(Error::Invalid(format!(
                "table {table} has no built-in counters that you may read; name them in the last two arguments, as in \
                 deltas('{table}', from, to, 'key columns', 'counter columns'), or read gauges from history.{table}"
            )));
        };

        let visible = |name: &str| columns.position(name);
        let stable_key = key.iter().filter(|name| !declared.unstable_key.contains(name));
        let labels: Vec<usize> = stable_key.chain(declared.descriptions).copied().filter_map(visible).collect();
        let node_labels = declared.node_labels.iter().copied().filter_map(visible).collect();

        let counter = |name: &str| visible(name).filter(|column| counters.contains(column));
        let (main, events) = match declared.timing {
            Some((time, events)) => (counter(time), counter(events)),
            None => (counters.first().copied(), None),
        };

        let name = visible("name");
        let variables = match declared.layout {
            Layout::Variables => Some(Variables { name, kind: columns.named("kind")?, is_prometheus: false }),
            Layout::Prometheus => Some(Variables { name, kind: columns.named("type")?, is_prometheus: true }),
            Layout::Plain | Layout::Statements => None,
        };
        let statements = (declared.layout == Layout::Statements).then(|| Statements {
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
            node_labels,
            labels,
            main,
            events,
            is_stored: columns.are_all_visible(),
            drops_idle_rows: declared.drops_idle_rows,
            variables,
            first_seen: columns.existing(&["first_seen"])?.pop(),
            movable_key: visible("digest").filter(|_| declared.origin == Origin::Sampling),
            can_shrink: declared.can_shrink,
            is_from_server: declared.origin == Origin::Server,
            statements,
            marks: None,
            descriptions: Vec::new(),
            bound: visible("labels").filter(|_| declared.layout == Layout::Prometheus),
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
        let bound = columns.position(BOUND).filter(|column| key.contains(column));
        Ok(Self { labels: key.clone(), main: counters.first().copied(), key, counters, bound, ..Self::default() })
    }

    /// Whether a series with this value of the label `bound` is a bucket of a histogram.
    pub(super) fn is_bucket(&self, bound: &Value) -> bool {
        self.variables.is_none() || matches!(bound, Value::Text(labels) if labels.contains(BOUND_IN_JSON))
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
