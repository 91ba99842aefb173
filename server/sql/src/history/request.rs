//! The input of a history scan, and its warnings.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::physical_expr::PhysicalExpr;
use unum_catalog::State;
use unum_catalog::history::Sample;
use unum_catalog::tables::columnar::Rows;
use unum_dialect::warnings;
use unum_history::derived::{DerivedFile, DerivedReader};
use unum_history::{SampleRef, Store};
use unum_proto::model::{Diagnostic, DiagnosticCode, NodeKey};

use super::files;
use super::functions::is_stored;
use super::origin::Origin;
use super::pruning::Pruning;
use super::table::{Function, HistoryTable};
use crate::Error;
use crate::exec::shared_memory::Account;
use crate::history::history_error;
use crate::tables::read_context::ReadContext;

/// The maximum number of nodes listed in one scan's warnings.
const NODE_WARNINGS_MAX: usize = 8;

/// What a query needs from a history table.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) view: Arc<ReadContext>,
    pub(crate) table: Arc<HistoryTable>,
    /// Whether rows of processes that have ended are omitted. Table functions never omit them.
    pub(crate) rows: Rows,
    /// The positions of the columns to return.
    pub(crate) columns: Arc<[usize]>,
    /// The schema of the requested columns.
    pub(crate) schema: SchemaRef,
    /// A condition on the requested columns, for pruning. The result can include rows that do not match.
    pub(crate) predicate: Option<Arc<dyn PhysicalExpr>>,
    /// The memory reservation for the data that the scan is processing.
    pub(crate) memory: MemoryReservation,
    pub(crate) account: Arc<Account>,
}

impl Request {
    pub(super) fn origins(&self) -> Vec<Origin> {
        self.columns.iter().map(|position| self.table.columns[*position].0).collect()
    }

    /// The state of the view's latest sample, if that has no file.
    pub(super) fn unwritten(&self) -> Option<Arc<State>> {
        self.table.present.as_ref().map(|view| Arc::clone(&view.state))
    }

    /// Those of `samples` that have files.
    pub(super) fn written<'a>(&self, samples: &'a [Sample]) -> &'a [Sample] {
        let unwritten_id = self.unwritten().map_or(u64::MAX, |state| state.history().latest_id());
        &samples[..samples.partition_point(|sample| sample.id < unwritten_id)]
    }

    /// The samples that have rows of the table.
    pub(super) fn stored(&self, samples: &[Sample]) -> Vec<SampleRef> {
        let retained = samples.iter().filter(|sample| !sample.is_summarized);
        files::references(retained.filter(|sample| is_stored(self.view.state.history(), &self.table.name, sample)))
    }

    /// The nodes of `samples` and `summaries` that the reader may see and that can match the condition, in ascending order.
    pub(super) async fn nodes(
        &self,
        store: &Store,
        pruning: &Pruning,
        samples: &[Sample],
        summaries: Vec<Arc<DerivedFile>>,
    ) -> Result<Vec<NodeKey>, Error> {
        let (store, name, stored) = (store.clone(), self.table.name.clone(), self.stored(self.written(samples)));
        let unwritten = self.unwritten();
        let list = move || {
            let mut nodes = BTreeSet::from_iter(store.nodes(&name, &stored).map_err(history_error)?);
            for file in summaries {
                nodes.extend(DerivedReader::open(&store, &file).map_err(history_error)?.nodes().iter().cloned());
            }
            if let Some(state) = unwritten {
                nodes.extend(state.tables.get(&name).iter().flat_map(|table| table.snapshots.keys()).cloned());
                nodes.extend(state.nodes_with_ended_rows(state.history().latest_id(), &name).cloned());
            }
            Ok::<_, Error>(Vec::from_iter(nodes))
        };
        let mut nodes = files::blocking(&self.account, list).await??;
        let permitted = files::permitted_nodes(&self.view, &self.table.name);
        nodes.retain(|node| permitted.as_ref().is_none_or(|is_permitted| is_permitted(node)));
        nodes.retain(|node| self.table.node.as_ref().is_none_or(|only| only == node));
        pruning.nodes(nodes)
    }

    pub(super) fn warn_of_conversions(&self, samples: &[Sample]) {
        for origin in self.origins() {
            let column = match (origin, &self.table.function) {
                (Origin::Stored(column) | Origin::Old(column) | Origin::New(column), _) => column,
                (Origin::Increase(counter) | Origin::Rate(counter), Function::Deltas(rules)) => rules.counters[counter],
                _ => continue,
            };
            self.table.stored[column].warn_of_conversion(samples);
        }
    }
}

/// The nodes that were not up in at least one sample. They get a warning, because their unchanged rows could make them
/// look idle.
#[derive(Debug, Default)]
pub(super) struct StaleNodes(BTreeSet<NodeKey>);

impl StaleNodes {
    pub(super) fn warn(&mut self, node: &NodeKey, table: &str) {
        if self.0.len() <= NODE_WARNINGS_MAX && self.0.insert(node.clone()) {
            let cause = format!("did not report {table} for some or all of this range");
            let warning = match self.0.len() <= NODE_WARNINGS_MAX {
                true => Diagnostic::new(DiagnosticCode::NodeUnreported, format!("node {node} {cause}"))
                    .with_hint("see cluster_sources and readings()")
                    .with_node(node),
                false => Diagnostic::new(DiagnosticCode::MoreNodes, format!("more nodes {cause}"))
                    .with_hint("see readings()"),
            };
            warnings::add(warning.with_table(table));
        }
    }
}
