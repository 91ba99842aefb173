//! Warnings for statements that succeed but probably do not mean what the user intended.
//!
//! The console and reports show warnings too, so each one needs evidence of a mistake besides an empty result.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::datatypes::Int64Type;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;

use super::text::{QUOTED_NAME, TextHint};
use super::{enumerations, values};
use crate::statement::Select;
use crate::tables::scan::TableScan;

/// The evidence for a warning about one result.
#[derive(Default)]
pub(crate) struct ResultHints {
    text: Option<TextHint>,
    /// The plan's only scan. It holds the catalog state.
    scan: Option<TableScan>,
    is_newly_planned: bool,
    /// Whether the plan counts without GROUP BY, and so returns a row even if nothing matches.
    is_total: bool,
}

impl ResultHints {
    /// Collects the inputs for hints from a statement and its plan. `select` is `None` for a cached plan.
    pub(crate) fn new(select: Option<&Select>, mut bound: &Arc<dyn ExecutionPlan>) -> Self {
        let mut is_total = false;
        while let [input] = bound.children()[..] {
            is_total |= bound.downcast_ref::<AggregateExec>().is_some_and(|total| {
                total.group_expr().is_empty() && total.aggr_expr().iter().any(|call| call.fun().name() == "count")
            });
            bound = input;
        }
        let scan = bound.downcast_ref::<TableScan>().cloned();
        let is_column = |name: &String| scan.as_ref().is_some_and(|scan| scan.table_has_column(name));
        let text = select.and_then(|select| select.hint.clone()).and_then(|hint| match hint {
            TextHint::IfColumn { names, if_empty } if !names.iter().any(is_column) => if_empty.map(TextHint::IfEmpty),
            hint => Some(hint),
        });
        Self { text, scan, is_newly_planned: select.is_some(), is_total }
    }

    /// Whether the statement gets a warning whatever its result.
    pub(crate) fn always_warns(&self) -> bool {
        matches!(self.text, Some(TextHint::Always(_) | TextHint::IfColumn { .. }))
    }

    /// Once a batch shows that rows matched, drops the evidence that only an empty result needs, so that a slow client
    /// does not keep the state alive.
    pub(crate) fn observe(&mut self, batch: &RecordBatch) {
        let is_null_or_zero = |column: &ArrayRef| {
            column.is_null(0) || column.as_primitive_opt::<Int64Type>().is_some_and(|counts| counts.value(0) == 0)
        };
        if batch.num_rows() == 0 || (self.is_total && batch.columns().iter().all(is_null_or_zero)) {
            return;
        }
        self.scan = None;
        self.text.take_if(|hint| matches!(hint, TextHint::IfEmpty(_)));
    }

    pub(crate) fn into_warning(self) -> Option<String> {
        match self.text {
            Some(TextHint::Always(text) | TextHint::IfEmpty(text)) => Some(text.to_owned()),
            Some(TextHint::IfColumn { .. }) => Some(QUOTED_NAME.to_owned()),
            None => {
                let scan = self.scan?;
                enumerations::unmatched(&scan).or_else(|| values::unmatched(&scan, self.is_newly_planned))
            }
        }
    }
}
