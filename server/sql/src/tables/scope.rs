//! The nodes whose rows a plan's scans can return. Only they concern its result.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::physical_plan::ExecutionPlan;
use unum_catalog::Node;
use unum_catalog::tables::columnar::Rows;
use unum_proto::model::NodeKey;

use super::predicate::{Operand, string_equalities};
use super::read_context::ReadContext;
use super::scan::TableScan;
use super::view_table::Name;

/// A table's schema and name.
pub(crate) type Named<'a> = (&'a str, &'a str);

/// What one scan requires of a node.
#[derive(Debug)]
pub(crate) struct Scope {
    name: Arc<Name>,
    /// The sample of an `AS OF` clause.
    sample: Option<u64>,
    node_type: Option<Operand>,
    id: Option<Operand>,
    status: Option<Operand>,
}

impl Scope {
    /// The scope of each scan of a plan.
    pub(crate) fn all(plan: &Arc<dyn ExecutionPlan>) -> Vec<Self> {
        let own = plan.downcast_ref::<TableScan>().map(Self::of);
        own.into_iter().chain(plan.children().into_iter().flat_map(Self::all)).collect()
    }

    fn of(scan: &TableScan) -> Self {
        let [node_type, id, status] = scan.name.node_columns.map(|position| {
            let mut equalities = string_equalities(scan.predicate.as_ref());
            equalities.find(|(column, _)| Some(scan.read[*column]) == position).map(|(_, operand)| operand)
        });
        let sample = scan.view.as_ref().and_then(|view| view.sample_id());
        Self { name: Arc::clone(&scan.name), sample, node_type, id, status }
    }

    pub(crate) fn rows(&self) -> Rows {
        self.name.rows
    }
}

/// The scopes of a plan, with the values of its parameters.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scopes<'a> {
    pub(crate) all: &'a [Scope],
    pub(crate) values: &'a [ScalarValue],
}

impl<'a> Scopes<'a> {
    /// The scans of one table.
    pub(super) fn of(self, view: &ReadContext, table: Named<'a>) -> TableScopes<'a> {
        TableScopes { scopes: self, table, sample: view.sample_id() }
    }
}

/// The scans of one table. It has none if the optimizer has removed them.
#[derive(Debug, Clone, Copy)]
pub(super) struct TableScopes<'a> {
    scopes: Scopes<'a>,
    table: Named<'a>,
    sample: Option<u64>,
}

impl<'a> TableScopes<'a> {
    fn iter(self) -> impl Iterator<Item = &'a Scope> {
        let all = self.scopes.all.iter();
        all.filter(move |scope| (scope.name.schema, &*scope.name.table) == self.table && scope.sample == self.sample)
    }

    /// The widest choice of rows among the scans.
    pub(super) fn rows(self) -> Rows {
        if self.iter().any(|scope| scope.rows() == Rows::LastKnown) { Rows::LastKnown } else { Rows::Running }
    }

    /// Whether a scan's equalities admit a node's type and ID. This needs no search for the node.
    pub(super) fn admits_key(self, key: &NodeKey) -> bool {
        self.iter().any(|scope| self.has_key(scope, key))
    }

    /// Whether a scan's equalities admit a node.
    pub(super) fn admits(self, node: &Node) -> bool {
        self.iter().any(|scope| {
            let status = || node.status_of(scope.name.pushed.as_ref().map(|table| table.as_str())).as_str();
            self.has_key(scope, &node.description.key)
                && (scope.status.is_none() || self.allows(&scope.status, status()))
        })
    }

    fn has_key(self, scope: &Scope, key: &NodeKey) -> bool {
        self.allows(&scope.id, key.id.as_str()) && self.allows(&scope.node_type, key.node_type.as_str())
    }

    fn allows(self, required: &Option<Operand>, value: &str) -> bool {
        required.as_ref().and_then(|operand| operand.text(self.scopes.values)).is_none_or(|text| text == value)
    }
}
