//! The past data that a statement reads, and the names under which it appears.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::execution::memory_pool::MemoryReservation;
use unum_catalog::history::Sample;
use unum_catalog::{NodeStatus, State};
use unum_proto::model::SqlSession;
use unum_proto::model::limits::SESSION_WARNINGS_MAX;

use super::read_context::{Coverage, ReadContext, Source};
use super::reader::Reader;
use super::scope::{Named, Scopes};
use crate::analysis;
use crate::history::HistoryTable;

/// The past data that one statement or view definition reads.
#[derive(Debug, Default)]
pub(crate) struct Past {
    /// The statement's history function calls.
    pub(crate) calls: Vec<Call>,
    /// The statement's analysis function calls.
    pub(crate) analyses: Vec<Arc<analysis::Call>>,
    /// The statement's tables that have an `AS OF` clause.
    pub(crate) tables: Vec<TableAsOf>,
    /// The sample that the state was loaded from.
    pub(crate) as_of: Option<Sample>,
    /// The memory reservation for the state at `as_of`, held until the statement ends.
    pub(crate) memory: Option<Arc<MemoryReservation>>,
}

/// A history function call.
#[derive(Debug)]
pub(crate) struct Call {
    /// The name in schema `history` that replaces the call in the statement.
    pub(crate) generated: String,
    /// The table named by the call's first argument.
    pub(crate) table: String,
    pub(crate) result: Arc<HistoryTable>,
}

/// A table or view with an `AS OF` clause.
#[derive(Debug)]
pub(crate) struct TableAsOf {
    /// The generated name in `schema` that replaces the table reference in the statement.
    pub(crate) generated: String,
    pub(crate) schema: String,
    pub(crate) name: String,
    /// The read context for the sample that the `AS OF` clause selects.
    pub(crate) view: Arc<ReadContext>,
}

/// Combines the node counts and warnings of tables that are read at different points in time. A node counts as up only
/// if it is up at every point at which it contributes rows.
pub(crate) fn coverage(reads: &[(&ReadContext, Vec<Named<'_>>)], scopes: Scopes<'_>) -> Coverage {
    let (mut nodes, mut warnings) = (BTreeMap::new(), Vec::new());
    for (view, tables) in reads {
        for node in view.counted_nodes(tables, scopes) {
            *nodes.entry(&node.description.key).or_insert(true) &= view.status_in(node, tables) == NodeStatus::Up;
        }
        for warning in view.coverage(tables, scopes).warnings {
            if warnings.len() < SESSION_WARNINGS_MAX && !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
    }
    let nodes_up = nodes.values().filter(|is_up| **is_up).count() as u32;
    Coverage { nodes_up, nodes_total: nodes.len() as u32, warnings }
}

impl ReadContext {
    /// The ID of the sample that this view shows, or `None` for the present.
    pub(crate) fn sample_id(&self) -> Option<u64> {
        self.reader.past.as_of.map(|sample| sample.id)
    }

    /// Returns the read context and the real name of a table in the statement. The generated name of an `AS OF` table
    /// resolves to its sample's context; any other name resolves to `self` and `name`.
    pub(crate) fn locate<'a>(self: &'a Arc<Self>, schema: &str, name: &'a str) -> (&'a Arc<Self>, &'a str) {
        let past = self.reader.past.tables.iter().find(|table| table.schema == schema && table.generated == name);
        past.map_or((self, name), |table| (&table.view, &table.name))
    }

    /// Creates a read context over `state` with the same privileges, for a statement that reads past data.
    pub(crate) fn with_past(&self, state: Arc<State>, past: Past) -> Self {
        let mut reader = Reader::new(self.rights().clone());
        reader.past = past;
        reader.frozen.clone_from(&self.reader.frozen);
        self.with(state, reader)
    }

    /// Adapts this read context for evaluating a rule: uses default session settings, and fixes `NOW()` at `now_us` if
    /// the rule runs at a sample.
    pub(crate) fn for_rule(mut self, schema: &str, now_us: Option<i64>) -> Self {
        self.session = SqlSession { schema: schema.to_owned(), ..SqlSession::default() };
        self.reader.now_us = now_us;
        self
    }

    /// One of the statement's history function calls, by its generated name.
    pub(super) fn history_call(&self, name: &str) -> Option<&Call> {
        self.reader.past.calls.iter().find(|call| call.generated == name)
    }

    /// One of the statement's analysis function calls, by its generated name.
    pub(super) fn analysis_call(&self, name: &str) -> Option<&Arc<analysis::Call>> {
        self.reader.past.analyses.iter().find(|call| call.generated == name)
    }

    /// Whether a name was generated for a function call.
    pub(super) fn is_call(&self, name: &str) -> bool {
        self.history_call(name).is_some() || self.analysis_call(name).is_some()
    }

    /// A table of schema `history`.
    pub(super) fn history_table(&self, name: &str) -> Option<Arc<HistoryTable>> {
        self.history_call(name)
            .map(|call| Arc::clone(&call.result))
            .or_else(|| HistoryTable::named(self, name).map(Arc::new))
    }

    /// The history table that has the rows of `source`, if they come from samples.
    pub(super) fn sampled(&self, source: &Source<'_>) -> Option<Arc<HistoryTable>> {
        let (table, node) = match source {
            Source::History(table) => return Some(Arc::clone(table)),
            Source::Cluster(table) => (table, None),
            Source::Local(table) => (table, Some(&self.own)),
            Source::System(_) | Source::Target(_) | Source::View(_) => return None,
        };
        Some(Arc::new(HistoryTable::at_sample(table, self.reader.past.as_of?, node.cloned())))
    }
}
