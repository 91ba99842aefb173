//! The view that a statement reads: a snapshot of the catalog state plus replica-local information.

mod display;
mod live;
mod system_table;
mod view_columns;

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use unum_catalog::access::AUDIT_TABLE;
use unum_catalog::tables::columnar;
use unum_catalog::tables::columnar::chunks;
use unum_catalog::{Hashed, Node, NodeStatus, State, Table};
use unum_dialect::syntax::names::{ALL_SCHEMAS, DEFAULT_SCHEMA, HISTORY, cluster_table, listed_name};
use unum_dialect::variables::Context;
use unum_proto::model::limits::SESSION_WARNINGS_MAX;
use unum_proto::model::{CLUSTER_PREFIX, Diagnostic, DiagnosticCode, NodeKey, QueryId, SqlSession, TableName};
use unum_proto::stored;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) use self::display::shown;
pub use self::display::{SHOWN_AS, column_type, type_name};
pub use self::live::{AlarmRow, Live, ReplicaRow};
pub use self::system_table::{Columns, Reads, RowIter, SystemTable};
pub(crate) use self::view_columns::stored_type;
use super::collectors::lacks_result;
use super::information_schema::pushed_audit_log;
use super::reader::Reader;
use crate::Application;
use crate::Limits;
use crate::history::HistoryTable;

/// The data that a statement reads: one catalog revision, plus the serving replica's local state.
#[derive(Debug)]
pub struct ReadContext {
    /// What extends the catalog's own tables and rules.
    pub application: &'static dyn Application,
    /// The catalog at the revision being read.
    pub state: Arc<State>,
    /// The serving replica's node key. A table without the `cluster_` prefix has only this node's rows.
    pub own: NodeKey,
    /// The serving replica's unreplicated state.
    pub live: Arc<dyn Live>,
    /// The session that runs the statement.
    pub session: SqlSession,
    /// The user name that the client supplied.
    pub user: String,
    /// The statement's id in `processlist`.
    pub query_id: QueryId,
    /// The replica's query limits.
    pub limits: Limits,
    /// Determines which tables and columns the user can see.
    pub reader: Reader,
}

/// The status of the nodes that a result's rows come from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage {
    /// How many of `nodes_total` are up.
    pub nodes_up: u32,
    /// Nodes with rows in the tables that were read, and those that owe a collector its result.
    pub nodes_total: u32,
    /// Warnings about the result, such as stale nodes.
    pub warnings: Vec<Diagnostic>,
}

/// The object that a table name resolves to.
pub(crate) enum Source<'a> {
    System(&'static SystemTable),
    Local(&'a Table),
    Cluster(&'a Table),
    View(&'a Hashed<stored::View>),
    History(Arc<HistoryTable>),
}

impl Source<'_> {
    /// All columns, including those that the user cannot see.
    pub(super) fn columns(&self) -> SchemaRef {
        match self {
            Source::System(table) => table.schema(),
            Source::Local(table) => columnar::local_schema(table),
            Source::Cluster(table) => columnar::cluster_schema(table),
            Source::View(definition) => view_columns::columns(definition),
            Source::History(table) => Arc::clone(&table.schema),
        }
    }
}

/// Projects a schema to `positions`. `None` keeps all columns.
pub(super) fn select_columns(columns: SchemaRef, positions: Option<&[usize]>) -> SchemaRef {
    match positions {
        Some(positions) => {
            Arc::new(Schema::new(positions.iter().map(|at| Arc::clone(&columns.fields()[*at])).collect::<Vec<_>>()))
        }
        None => columns,
    }
}

/// One table in a listing.
pub(crate) struct Listed<'a> {
    pub schema: &'static str,
    pub name: String,
    pub comment: String,
    source: Source<'a>,
    /// The positions of the columns that the user can see, or `None` for all.
    positions: Option<Vec<usize>>,
}

impl Listed<'_> {
    /// The columns that the user can see.
    pub(crate) fn arrow_schema(&self) -> SchemaRef {
        select_columns(self.source.columns(), self.positions.as_deref())
    }

    /// Its definition, if it is a stored view.
    pub(crate) fn definition(&self) -> Option<&stored::View> {
        match self.source {
            Source::View(definition) => Some(definition),
            _ => None,
        }
    }

    /// The row count, if it is known without a scan.
    pub(crate) fn rows(&self, own: &NodeKey) -> Option<u64> {
        match self.source {
            Source::System(_) | Source::View(_) | Source::History(_) => None,
            Source::Local(table) => Some(table.held_by(own).rows),
            Source::Cluster(table) => Some(table.rows() as u64),
        }
    }

    /// The description of one of its columns.
    pub(crate) fn comment_of<'a>(&self, view: &ReadContext, field: &'a Field) -> &'a str {
        let built_in = match self.source {
            Source::System(_) | Source::View(_) | Source::History(_) => None,
            Source::Local(table) | Source::Cluster(table) => {
                let is_pushed = table.schema.position(field.name()).is_some();
                view.live.built_in_comment(table.schema.name.as_str(), field.name()).filter(|_| is_pushed)
            }
        };
        built_in.unwrap_or_else(|| field.metadata().get(columnar::COMMENT).map_or("", String::as_str))
    }

    /// The size of the table's values, if it is known without a scan.
    pub(crate) fn bytes(&self) -> Option<u64> {
        match self.source {
            // The size would leak information about hidden columns.
            Source::Cluster(table) if self.positions.is_none() => Some(table.bytes()),
            Source::System(_) | Source::Local(_) | Source::Cluster(_) | Source::View(_) | Source::History(_) => None,
        }
    }

    /// When the leader received the newest rows. Pushes of unchanged rows do not count.
    pub(crate) fn received_at_us(&self, own: &NodeKey) -> Option<i64> {
        match self.source {
            Source::System(_) | Source::View(_) | Source::History(_) => None,
            Source::Local(table) => table.snapshots.get(own).map(|snapshot| snapshot.received_at_us),
            Source::Cluster(table) => table.snapshots.values().map(|snapshot| snapshot.received_at_us).max(),
        }
    }
}

impl ReadContext {
    /// Copies this read context with a different catalog state and reader, keeping the statement's `NOW()` and rule.
    pub(super) fn with(&self, state: Arc<State>, mut reader: Reader) -> Self {
        reader.is_authenticated = self.reader.is_authenticated;
        reader.now_us = self.reader.now_us;
        reader.rule.clone_from(&self.reader.rule);
        Self {
            state,
            own: self.own.clone(),
            live: Arc::clone(&self.live),
            session: self.session.clone(),
            user: self.user.clone(),
            reader,
            ..*self
        }
    }

    /// The context for evaluating the statement's variables and session functions.
    pub(crate) fn context<'a>(&'a self, own: &'a str) -> Context<'a> {
        Context::new(&self.session, &self.limits, own, &self.user, self.query_id)
    }

    /// Lists the tables that the user can see, in all schemas.
    pub(crate) fn list(&self) -> Vec<Listed<'_>> {
        let system = crate::system_tables(self.application).filter(|table| table.is_seen_by(&self.reader));
        let system = system.map(|table| Listed {
            schema: table.schema,
            name: table.name.to_owned(),
            comment: table.comment.to_owned(),
            source: Source::System(table),
            positions: None,
        });
        let pushed = self.state.tables.keys().filter_map(|name| Some((name, self.table_or_columns(name)?)));
        let pushed = pushed.flat_map(|(name, table)| {
            let cluster = listed_name(&format!("{CLUSTER_PREFIX}{name}")).to_owned();
            [
                self.listed(name.to_string(), "Rows pushed by the serving replica", Source::Local(table)),
                self.listed(cluster, "Rows from all nodes", Source::Cluster(table)),
            ]
        });
        let pushed = pushed.filter(|table| self.state.view(&table.name).is_none());
        let views = self.stored_views().map(|(name, view)| self.listed(name.to_owned(), "VIEW", Source::View(view)));
        let history = HistoryTable::names(self).filter_map(|name| {
            let source = Source::History(self.history_table(name)?);
            Some(Listed { schema: HISTORY, ..self.listed(name.to_owned(), "Rows of all samples", source) })
        });
        system.chain(pushed).chain(views).chain(history).collect()
    }

    fn listed<'a>(&'a self, name: String, comment: &str, source: Source<'a>) -> Listed<'a> {
        let positions = self.positions(&source);
        Listed { schema: DEFAULT_SCHEMA, name, comment: comment.to_owned(), source, positions }
    }

    /// The tables of a schema, or none if there is no such schema.
    pub fn table_names(&self, schema: &str) -> Option<Vec<String>> {
        ALL_SCHEMAS
            .contains(&schema)
            .then(|| self.list().into_iter().filter(|t| t.schema == schema).map(|t| t.name).collect())
    }

    /// Returns a test of whether a column of a table is one that the catalog adds to every table.
    pub(crate) fn provenance_test<'a>(&'a self, schema: &str, table: &str) -> impl Fn(&str) -> bool + use<'a> {
        // Looking up a history table merges the columns of all its versions.
        let source = self.source(schema, table);
        move |column: &str| match &source {
            Some(Source::Cluster(table)) => columnar::is_provenance(table, column),
            Some(Source::History(table)) => table.is_provenance(column),
            _ => false,
        }
    }

    pub(crate) fn source(&self, schema: &str, name: &str) -> Option<Source<'_>> {
        // Compare the table name before the schema, because most names differ in length and so need no byte comparison.
        if let Some(table) =
            crate::system_tables(self.application).find(|table| table.name == name && table.schema == schema)
        {
            return table.is_seen_by(&self.reader).then_some(Source::System(table));
        }
        if schema == HISTORY {
            let analysis = self.analysis_call(name).map(|call| Source::System(call.result));
            return analysis.or_else(|| self.history_table(name).map(Source::History));
        }
        if schema != DEFAULT_SCHEMA {
            return None;
        }
        // A view takes precedence over a table that is later pushed under the same name. That table's rows are still
        // available in `cluster_T`.
        if let Some(definition) = self.state.view(name) {
            return Some(Source::View(definition));
        }
        let pushed = |name: &str| self.table_or_columns(&name.parse::<TableName>().ok()?);
        match cluster_table(name) {
            Some(pushed_as) => pushed(pushed_as).map(Source::Cluster),
            None => pushed(name).map(Source::Local),
        }
    }

    /// The hash of a table's schema, for validating cached plans. It is `Some(None)` if the schema never changes, and
    /// `None` if the table does not exist.
    pub(crate) fn schema_hash(&self, schema: &str, name: &str) -> Option<Option<u64>> {
        let source = self.source(schema, name)?;
        Some(match &source {
            // Plans that read history are not cached.
            Source::System(_) | Source::History(_) => None,
            Source::View(definition) => Some(definition.part().hash),
            // Users who see different columns must not share a plan.
            Source::Local(table) | Source::Cluster(table) => {
                let (of_all, seen) = (table.schema.part().hash, self.positions(&source));
                let of_seen = |seen: Vec<usize>| {
                    let bytes: Vec<u8> = seen.into_iter().flat_map(usize::to_le_bytes).collect();
                    xxh3_64_with_seed(&bytes, of_all)
                };
                Some(seen.map_or(of_all, of_seen))
            }
        })
    }

    /// Whether the table exists and the user can see it.
    pub fn has_table(&self, schema: &str, name: &str) -> bool {
        self.source(schema, name).is_some()
    }

    /// The nodes with rows in these tables, and those whose result of a collector is missing from them, in order.
    pub(crate) fn nodes_of<'a>(&self, tables: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<&NodeKey> {
        let mut nodes: Vec<&NodeKey> = Vec::new();
        for (schema, name) in tables {
            if let Some(collector) = self.collector_of(schema, name) {
                let missing = self.state.nodes.iter().filter(|(_, node)| lacks_result(&self.state, collector, node));
                nodes.extend(missing.map(|(key, _)| key));
            }
            match self.source(schema, name) {
                // The audit entries of a removed replica are final, not stale.
                Some(Source::Cluster(table)) if table.schema.name.as_str() == AUDIT_TABLE => {
                    nodes.extend(table.snapshots.keys().filter(|node| self.state.is_there(node)));
                }
                Some(Source::Cluster(table)) => nodes.extend(table.snapshots.keys()),
                Some(Source::Local(table)) => {
                    nodes.extend(table.snapshots.get_key_value(&self.own).map(|(key, _)| key))
                }
                Some(Source::System(table)) => match table.reads {
                    Reads::Nothing => {}
                    Reads::Nodes => nodes.extend(self.state.nodes.keys()),
                    Reads::Pushed(AUDIT_TABLE) => nodes.extend(pushed_audit_log::nodes(self)),
                    Reads::Pushed(name) => {
                        let pushed = name.parse::<TableName>().ok().and_then(|name| self.table(&name));
                        nodes.extend(pushed.iter().flat_map(|table| table.snapshots.keys()));
                    }
                },
                Some(Source::View(_) | Source::History(_)) | None => {}
            }
            // The keys of each table are sorted, and this sort merges such runs in linear time.
            nodes.sort();
            nodes.dedup();
        }
        nodes
    }

    /// The node counts and warnings for a result that reads these tables.
    pub(crate) fn coverage(&self, tables: &[(&str, &str)]) -> Coverage {
        let (nodes_up, nodes_total) = self.nodes_read(tables);
        let mut warnings = self.local_table_warnings(tables);
        let findings = self.finding_warnings(tables).into_iter();
        warnings.extend(findings.map(|message| Diagnostic::new(DiagnosticCode::FindingsIncomplete, message)));
        warnings.extend(self.application.warning(self, tables));
        warnings.extend(self.overdue_warnings(tables));
        warnings.extend(self.truncation_warnings(tables));
        if nodes_up != nodes_total {
            warnings.extend(self.warnings(tables.iter().copied(), SESSION_WARNINGS_MAX - warnings.len()));
        }
        Coverage { nodes_up, nodes_total, warnings }
    }

    fn nodes_read(&self, tables: &[(&str, &str)]) -> (u32, u32) {
        if let [(schema, name)] = tables
            && let Some(Source::Cluster(table)) = self.source(schema, name)
            && table.schema.name.as_str() != AUDIT_TABLE
            && self.collector_of(schema, name).is_none()
        {
            let (up, all) = chunks::nodes(&self.state, table);
            return (up as u32, all as u32);
        }
        let keys = self.nodes_of(tables.iter().copied());
        let up = self.records_of(&keys).filter(|node| self.status_in(node, tables) == NodeStatus::Up);
        (up.count() as u32, keys.len() as u32)
    }

    /// The records of these nodes, which must be sorted. Consecutive nodes need no search.
    fn records_of<'a>(&'a self, keys: &'a [&NodeKey]) -> impl Iterator<Item = &'a Node> {
        let mut following = self.state.nodes.range::<_, NodeKey>(..);
        keys.iter().filter_map(move |key| {
            let (found, node) = following.next().filter(|(next, _)| next == key).or_else(|| {
                following = self.state.nodes.range::<_, NodeKey>(*key..);
                following.next()
            })?;
            (found == *key).then(|| node.value())
        })
    }
}
