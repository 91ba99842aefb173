//! The view that a statement reads: a snapshot of the catalog state plus replica-local information.

mod display;
mod live;
mod system_table;
mod view_columns;

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use unum_catalog::tables::columnar;
use unum_catalog::tables::columnar::chunks;
use unum_catalog::{Hashed, State, Table};
use unum_dialect::syntax::names::{
    ALL_SCHEMAS, DEFAULT_SCHEMA, HISTORY, LAST_KNOWN, listed_name, system_schema, table_of_all_nodes,
};
use unum_dialect::variables::{Context, SQL_SELECT_LIMIT};
use unum_proto::model::{CLUSTER_PREFIX, NodeKey, QueryId, SqlSession, TableName};
use unum_proto::stored;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) use self::display::shown;
pub use self::display::{SHOWN_AS, column_type, type_name};
pub use self::live::{AlarmRow, Live, ReplicaRow};
pub use self::system_table::{Columns, Reads, RowIter, SystemTable};
pub(crate) use self::view_columns::stored_type;
pub use super::coverage::Coverage;
use super::reader::Reader;
use super::target::{self, Target};
use super::unum::nodes;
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

/// The object that a table name resolves to.
pub(crate) enum Source<'a> {
    System(&'static SystemTable),
    Local(&'a Table),
    /// A pushed table with the rows of all nodes, or an operator table.
    Cluster(&'a Table),
    Target(&'a Target),
    View(&'a Hashed<stored::View>),
    History(Arc<HistoryTable>),
}

impl Source<'_> {
    /// All columns, including those that the user cannot see.
    pub(super) fn columns(&self) -> SchemaRef {
        match self {
            Source::System(table) => table.schema(),
            Source::Local(table) => columnar::local_schema(table),
            Source::Cluster(table) if table.is_operator_table() => columnar::local_schema(table),
            Source::Cluster(table) => columnar::cluster_schema(table),
            Source::Target(target) => target.columns(),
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

    /// Its definition, if it is an operator table.
    pub(crate) fn operator_table<'a>(&self, view: &'a ReadContext) -> Option<&'a stored::OperatorTable> {
        let Source::Cluster(table) = self.source else { return None };
        view.state.operator_table(&table.schema.name)
    }

    /// The row count, if it is known without a scan.
    pub(crate) fn rows(&self, view: &ReadContext) -> Option<u64> {
        match self.source {
            Source::System(_) | Source::Target(_) | Source::View(_) | Source::History(_) => None,
            Source::Local(table) => Some(table.held_by(&view.own).rows),
            Source::Cluster(table) => Some(chunks::rows(&view.state, table, view.rows_in(self.schema)) as u64),
        }
    }

    /// The description of one of its columns.
    pub(crate) fn comment_of<'a>(&self, view: &ReadContext, field: &'a Field) -> &'a str {
        let built_in = match self.source {
            Source::System(_) | Source::Target(_) | Source::View(_) | Source::History(_) => None,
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
            _ => None,
        }
    }

    /// When the leader received the newest rows. Pushes of unchanged rows do not count.
    pub(crate) fn received_at_us(&self, own: &NodeKey) -> Option<i64> {
        match self.source {
            Source::System(_) | Source::Target(_) | Source::View(_) | Source::History(_) => None,
            Source::Local(table) => table.snapshots.get(own).map(|snapshot| snapshot.received_at_us),
            Source::Cluster(table) => table.snapshots.values().map(|snapshot| snapshot.received_at_us).max(),
        }
    }
}

impl ReadContext {
    /// Copies this read context with a different catalog state and reader, keeping the statement's `NOW()` and rule.
    pub(super) fn with(&self, state: Arc<State>, mut reader: Reader) -> Self {
        reader.is_authenticated = self.reader.is_authenticated;
        reader.rows = self.reader.rows;
        reader.now_us = self.reader.now_us;
        reader.rule.clone_from(&self.reader.rule);
        reader.target.clone_from(&self.reader.target);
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

    /// The context of a query that evaluates a write. It has all its rows, whatever the session's limit is.
    pub(crate) fn for_write(&self, target: Option<Target>) -> Self {
        let mut view = self.with(Arc::clone(&self.state), Reader::new(self.rights().clone()));
        view.reader.target = target.map(Arc::new);
        view.session.variables.remove(SQL_SELECT_LIMIT);
        view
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
        let operator = self.state.operator_tables().filter_map(|(name, definition)| {
            Some(self.listed(name.to_string(), &definition.comment, Source::Cluster(self.table_or_columns(name)?)))
        });
        let pushed = self.pushed_names().filter_map(|name| Some((name, self.table_or_columns(name)?)));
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
        let pushed_names = self.pushed_names().map(TableName::as_str);
        let last_known = [nodes::TABLE.name].into_iter().chain(pushed_names).filter_map(|name| {
            let (comment, source) = ("Also has the nodes that no longer run", self.source(LAST_KNOWN, name)?);
            Some(Listed { schema: LAST_KNOWN, ..self.listed(name.to_owned(), comment, source) })
        });
        system.chain(pushed).chain(operator).chain(views).chain(history).chain(last_known).collect()
    }

    /// The names of all pushed tables, whether or not the reader may see them.
    pub(super) fn pushed_names(&self) -> impl Iterator<Item = &TableName> {
        self.state.tables.iter().filter(|(_, table)| !table.is_operator_table()).map(|(name, _)| name)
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

    /// The system table with this name, whether or not the reader may see it.
    pub(crate) fn system_table(&self, schema: &str, name: &str) -> Option<&'static SystemTable> {
        // Compare the table name before the schema, because most names differ in length and so need no byte comparison.
        crate::system_tables(self.application).find(|table| table.name == name && table.schema == system_schema(schema))
    }

    pub(crate) fn source(&self, schema: &str, name: &str) -> Option<Source<'_>> {
        if let Some(table) = self.system_table(schema, name) {
            return table.is_seen_by(&self.reader).then_some(Source::System(table));
        }
        if schema == HISTORY {
            let analysis = self.analysis_call(name).map(|call| Source::System(call.result));
            return analysis.or_else(|| self.history_table(name).map(Source::History));
        }
        // A view takes precedence over a table that is later pushed under the same name. That table's rows are still
        // available in `cluster_T`.
        if let Some(definition) = self.stored_view(schema, name) {
            return Some(Source::View(definition));
        }
        if name == target::NAME {
            return self.reader.target.as_deref().map(Source::Target);
        }
        let stored = |name: &str| self.table_or_columns(&name.parse::<TableName>().ok()?);
        match table_of_all_nodes(schema, name) {
            Some(pushed_as) => stored(pushed_as).filter(|table| !table.is_operator_table()).map(Source::Cluster),
            None if schema == DEFAULT_SCHEMA => stored(name)
                .map(|table| if table.is_operator_table() { Source::Cluster(table) } else { Source::Local(table) }),
            None => None,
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
            Source::Target(target) => Some(target.schema_hash()),
            // Users who see different columns must not share a plan.
            Source::Local(table) | Source::Cluster(table) => {
                // An operator table can take the name and the columns of a dropped pushed one.
                let of_all = table.schema.part().hash ^ u64::from(table.is_operator_table());
                let seen = self.positions(&source);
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
}
