//! The sampled tables that hold a rollout's evidence.

use std::collections::BTreeSet;
use std::ops::Range;

use unum_catalog::State;
use unum_catalog::tables::pushed_rows;
use unum_proto::model::{ColumnName, CounterRoles, DECLARATIONS_TABLE, NodeKey, TableDeclaration};

pub(super) const STATEMENTS: &str = "statements_summary";

pub(super) const STATUS: &str = "status";

pub(super) const SESSIONS: &str = "session_samples";

pub(super) const ERRORS: &str = "database_errors";

/// The tables of databases that the guard reads.
pub(crate) const TABLES: [&str; 4] = [STATEMENTS, STATUS, SESSIONS, ERRORS];

/// Builds a SQL condition that selects `nodes`, which must all have the same type. Node names contain no quotes, so
/// they need no escaping.
pub(super) fn condition(nodes: &[&NodeKey]) -> String {
    let ids: Vec<_> = nodes.iter().map(|node| node.id.as_str()).collect();
    let node_type = nodes.first().map_or("", |node| node.node_type.as_str());
    format!("node_type = '{node_type}' AND node_id IN ('{}')", ids.join("', '"))
}

/// Statements that health checks and other monitors send to an idle server. They count as the application's, but do not
/// test a setting.
const HEALTH_CHECKS: &str = "^(auth|client|config|hello|info|latency|ping|replconf|role|show|slowlog)([^a-z]|$)\
    |^set (local|transaction) |^select (@@|current_setting|[?]$|[$]1$)\
    |(from|join) pg_|pg_(catalog|stat_|is_in_recovery)|s[.]queryid";

/// The number of requests with which a node has traffic. It equals the guard's threshold for both halves of a bake.
const TRAFFIC_REQUESTS_MIN: u32 = 20;

/// A table in which a program declares counters. All its names are valid, so they are safe in SQL.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CounterTable {
    pub(crate) name: String,
    key: Vec<ColumnName>,
    counters: Vec<ColumnName>,
    roles: Option<CounterRoles>,
}

impl CounterTable {
    /// The tables that a node declares. The replica that receives an invalid declaration warns its publisher.
    pub(crate) fn of(state: &State, node: &NodeKey) -> Vec<Self> {
        let Some(table) = pushed_rows::table(state, DECLARATIONS_TABLE) else { return Vec::new() };
        let declared = table.node_rows(node).filter_map(|row| {
            let declaration = TableDeclaration::from_row(&table.schema, |at| row.value(at))?.ok()?;
            let roles = CounterRoles::from_row(&declaration, &table.schema, |at| row.value(at)).unwrap_or_default();
            let TableDeclaration { table, key, counters, .. } = declaration;
            (!counters.is_empty()).then(|| Self { name: table.to_string(), key, counters, roles })
        });
        declared.collect()
    }

    /// The tables that tell whether some nodes have traffic: each node's tables with roles, or else all of its tables.
    pub(crate) fn of_traffic<'a>(state: &State, nodes: impl Iterator<Item = &'a NodeKey>) -> BTreeSet<Self> {
        let of_node = |node| {
            let tables = Self::of(state, node);
            let has_roles = tables.iter().any(|table| table.roles.is_some());
            tables.into_iter().filter(move |table| table.roles.is_some() == has_roles)
        };
        nodes.flat_map(of_node).collect()
    }

    /// Selects `node_id` and `node_type` of the nodes that had traffic. Returns `None` if the samples lack the table.
    pub(crate) fn traffic_query(&self, state: &State, samples: &Range<u64>, nodes: &str) -> Option<String> {
        let Range { start, end } = samples;
        let (_, version) = state.history().tables_at(*end).find(|(name, _)| name.as_str() == self.name)?;
        let exists = |column: &&ColumnName| version.schema.position(column.as_str()).is_some();
        let moved = match &self.roles {
            Some(CounterRoles { requests, .. }) => Vec::from_iter(
                Some(requests).filter(exists).map(|own| format!("SUM(`{own}`) >= {TRAFFIC_REQUESTS_MIN}")),
            ),
            None => self.counters.iter().filter(exists).map(|own| format!("SUM(`{own}`) > 0")).collect(),
        };
        let source = self.totals(&format!("{start}, {end}, NULL"), &self.counters.iter().filter(exists).collect());
        (!moved.is_empty() && start < end).then(|| {
            let moved = moved.join(" OR ");
            format!("SELECT node_id, node_type FROM {source} WHERE {nodes} GROUP BY node_id, node_type HAVING {moved}")
        })
    }

    /// A call of `totals()` with this declaration, which a newer process may have replaced.
    fn totals(&self, range_and_step: &str, counters: &BTreeSet<&ColumnName>) -> String {
        let key = Vec::from_iter(self.key.iter().map(ColumnName::as_str)).join(",");
        let counters = Vec::from_iter(counters.iter().map(|column| column.as_str())).join(",");
        format!("totals('{}', {range_and_step}, '{key}', '{counters}')", self.name)
    }
}

/// A table whose counters have roles, as SQL expressions over its totals. A role without a counter is `NULL`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RequestTable {
    pub(super) name: String,
    /// Identifies a kind of request, such as a statement or a route. For a program, it starts with the table's name and
    /// a space.
    pub(super) kind: String,
    pub(super) requests: String,
    pub(super) failures: String,
    pub(super) seconds: String,
    /// Rows examined or blocks read.
    pub(super) work: String,
    /// Selects the application's requests.
    pub(super) filter: String,
    /// The columns for a user who checks the evidence.
    pub(super) shown: String,
}

impl RequestTable {
    /// The tables that count a node's requests by kind.
    pub(super) fn of(state: &State, node: &NodeKey) -> Vec<Self> {
        if pushed_rows::rows(state, node, STATEMENTS, []).next().is_some() {
            return vec![Self::of_statements(state)];
        }
        let is_pushed = |own: &CounterTable| {
            pushed_rows::table(state, &own.name).is_some_and(|table| table.snapshots.contains_key(node))
        };
        CounterTable::of(state, node).into_iter().filter(is_pushed).filter_map(Self::of_program).collect()
    }

    fn of_program(CounterTable { name, key, roles, .. }: CounterTable) -> Option<Self> {
        let roles = roles?;
        let quoted = |column: &ColumnName| format!("`{column}`");
        let optional = |column: &Option<ColumnName>| column.as_ref().map_or_else(|| "NULL".to_owned(), quoted);
        let key_values: String = key.iter().map(|column| format!(", QUOTE(`{column}`)")).collect();
        Some(Self {
            kind: format!("CONCAT_WS(' ', '{name}', ''{key_values})"),
            requests: quoted(&roles.requests),
            failures: optional(&roles.failures),
            seconds: optional(&roles.time),
            work: "NULL".to_owned(),
            filter: "TRUE".to_owned(),
            shown: Vec::from_iter(key.iter().chain(roles.columns()).map(quoted)).join(", "),
            name,
        })
    }

    pub(super) fn of_statements(state: &State) -> Self {
        let column = |name: &str, default: &str| column_or(state, STATEMENTS, name, default);
        let work = ["sum_rows_examined", "sum_blocks_hit", "sum_blocks_read"].map(|name| column(name, "0"));
        let marks = ["is_top_level", "is_monitoring"].map(|name| column(name, "NULL")).join(", ");
        let is_health_check = format!("REGEXP_LIKE(LOWER(COALESCE(digest_text, '')), '{HEALTH_CHECKS}')");
        Self {
            name: STATEMENTS.to_owned(),
            kind: "digest".to_owned(),
            requests: "exec_count".to_owned(),
            failures: "sum_errors".to_owned(),
            seconds: "sum_latency / 1e9".to_owned(),
            work: work.join(" + "),
            filter: format!("IS_APPLICATION({marks}, digest_text) AND NOT {is_health_check}"),
            shown: "digest_text, exec_count, sum_errors, sum_latency / exec_count / 1e6 AS latency_ms".to_owned(),
        }
    }

    pub(super) fn is_of_program(&self) -> bool {
        self.name != STATEMENTS
    }
}

/// Whether the guard can judge a node without a rule.
pub(crate) fn has_workload(state: &State, node: &NodeKey) -> bool {
    !RequestTable::of(state, node).is_empty() || pushed_rows::rows(state, node, STATUS, []).next().is_some()
}

/// A column that older agents and other publishers may lack.
pub(super) fn column_or(state: &State, table: &str, name: &str, default: &str) -> String {
    match pushed_rows::table(state, table).and_then(|table| table.schema.position(name)) {
        Some(_) => format!("COALESCE({name}, {default})"),
        None => default.to_owned(),
    }
}
