//! A reusable plan: physical operators that are not bound to a view, and result metadata.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, Volatility};
use datafusion::physical_plan::ExecutionPlan;
use unum_dialect::syntax::Fingerprint;
use unum_proto::model::FeatureLevel;

use super::apply;
use super::origins::Origins;
use crate::statement::ResultKind;
use crate::tables::lookup::Lookup;
use crate::tables::parameter::Parameter;
use crate::tables::read_context::{Coverage, ReadContext};
use crate::tables::scan::TableScan;
use crate::tables::scope::{Scope, Scopes};
use crate::tables::{parameter, past};

/// A plan shared by all statements with the same fingerprint and the same non-parameterized literals.
#[derive(Debug)]
pub(crate) struct Plan {
    /// The physical operators, not yet bound to a `ReadContext`.
    pub physical: Arc<dyn ExecutionPlan>,
    /// The result columns, as clients see them.
    pub schema: SchemaRef,
    /// The source table and column of each result column.
    pub origins: Origins,
    /// The schema and name of each table that the plan reads.
    pub tables: Vec<(String, String)>,
    /// The tables that the plan reads with `AS OF`. Each entry has the read context of the selected sample, the schema
    /// and the table name.
    pub past_tables: Vec<(Arc<ReadContext>, String, String)>,
    /// Determines which node counts and warnings accompany the result.
    pub kind: ResultKind,
    /// Whether it yields to other queries frequently ([`crate::optimizer::cooperative_joins`]).
    pub is_cooperative: bool,
    /// Whether its result depends only on the statement and the rows that its scans return.
    pub is_deterministic: bool,
    /// Whether it reads the clock, or calls a function such as `RAND()`.
    pub is_volatile: bool,
    /// The batch size of the operators.
    pub batch_rows: usize,
    /// The schema hash of each table in `tables`, or `None` for a table whose schema cannot change.
    pub schemas: Vec<Option<u64>>,
    /// The parameters to bind before execution.
    pub parameters: Vec<Parameter>,
    /// The nodes that each scan can return rows of.
    pub scopes: Vec<Scope>,
    /// The feature level at planning, which decides whether tables omit rows.
    pub level: FeatureLevel,
    /// A fast path that bypasses the operators, if the query is a simple lookup.
    pub lookup: Option<Lookup>,
}

/// The batch size of plans without large constants.
const BATCH_ROWS_MAX: usize = 8192;

/// Maximum size of a constant across one batch. Operators copy a constant for each row.
const CONSTANT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Chooses a plan's batch size, which is smaller if the plan has a large constant.
pub(crate) fn batch_rows(plan: &LogicalPlan) -> Result<usize> {
    let mut largest = 1;
    plan.apply_with_subqueries(|node| {
        node.apply_expressions(|expression| {
            expression.apply(|part| {
                if let Expr::Literal(value, _) = part {
                    largest = largest.max(value.size());
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    Ok((CONSTANT_BYTES_MAX / largest).clamp(1, BATCH_ROWS_MAX))
}

impl Plan {
    /// Whether the feature level and the schemas of the plan's tables are unchanged in `view`.
    pub(crate) fn serves(&self, view: &ReadContext) -> bool {
        let same =
            |((schema, table), hash): (&(String, String), &Option<u64>)| view.schema_hash(schema, table) == Some(*hash);
        self.level == view.state.level() && self.tables.iter().zip(&self.schemas).all(same)
    }

    /// The node counts and warnings that accompany a result read from `view`.
    pub(crate) fn coverage(&self, view: &ReadContext, values: &[ScalarValue]) -> Coverage {
        match self.kind {
            ResultKind::NodeRows => {
                let scopes = Scopes { all: &self.scopes, values };
                let read: Vec<_> =
                    self.tables.iter().map(|(schema, table)| (schema.as_str(), table.as_str())).collect();
                let past = self.past_tables.iter();
                let past = past.map(|(view, schema, table)| (&**view, vec![(schema.as_str(), table.as_str())]));
                let mut coverage = match self.past_tables.is_empty() {
                    true => view.coverage(&read, scopes),
                    false => past::coverage(&past.clone().chain([(view, read.clone())]).collect::<Vec<_>>(), scopes),
                };
                for (view, read) in past.chain([(view, read)]) {
                    view.add_widening_warnings(&read, &self.physical, &mut coverage.warnings);
                }
                coverage
            }
            ResultKind::Metadata => Coverage::default(),
            ResultKind::Warnings => Coverage { warnings: view.session.warnings.clone(), ..Coverage::default() },
        }
    }

    /// Extracts the parameter values from a statement. Returns `None` if one does not fit its column's type.
    pub(crate) fn values(&self, fingerprint: &Fingerprint) -> Option<Vec<ScalarValue>> {
        parameter::values_of(&self.parameters, fingerprint)
    }

    /// Binds a copy of the plan to `view` and `values` for one execution, without state from earlier executions.
    pub(crate) fn bound(&self, view: &Arc<ReadContext>, values: &[ScalarValue]) -> Result<Arc<dyn ExecutionPlan>> {
        let fill = |predicate: &_| parameter::fill(predicate, values);
        let bound = Arc::clone(&self.physical).transform_up(|node| match node.downcast_ref::<TableScan>() {
            Some(scan) => Ok(Transformed::yes(scan.bound(view, fill)?)),
            None => Ok(Transformed::yes(node.reset_state()?)),
        });
        bound.map(|bound| bound.data)
    }
}

/// Binds a single-use plan to `view`.
pub(crate) fn bound_once(plan: Arc<dyn ExecutionPlan>, view: &Arc<ReadContext>) -> Result<Arc<dyn ExecutionPlan>> {
    let bound = plan.transform_up(|node| match node.downcast_ref::<TableScan>() {
        Some(scan) => Ok(Transformed::yes(scan.bound(view, |predicate| Ok(Arc::clone(predicate)))?)),
        None => Ok(Transformed::no(node)),
    });
    bound.map(|bound| bound.data)
}

/// Whether a plan calls a function of this volatility. `Stable` ones read the clock.
pub(crate) fn calls(plan: &LogicalPlan, volatility: Volatility) -> Result<bool> {
    let mut is_found = false;
    plan.apply_with_subqueries(|node| {
        for subquery in apply::subqueries(node) {
            is_found |= calls(subquery, volatility)?;
        }
        node.apply_expressions(|expr| {
            is_found |= expr.exists(|expr| {
                Ok(matches!(expr, Expr::ScalarFunction(call) if call.func.signature().volatility == volatility))
            })?;
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(is_found)
}

/// Whether an operator itself calls a function such as `RAND()`, or reads an outer row.
pub(crate) fn is_volatile(operator: &dyn ExecutionPlan) -> Result<bool> {
    let mut is_found = false;
    operator.apply_expressions(&mut |expr| {
        is_found |= expr.exists(|part| Ok(part.is_volatile_node()))?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(is_found)
}

/// Operators that [`ExecutionPlan::reset_state`] can copy while the plan is in use. Others share results with their
/// copies (a subquery's index) or do not support reuse (recursive queries).
const REUSABLE: [&str; 27] = [
    "TableScan",
    "AggregateExec",
    "ApplyExec",
    "BoundedWindowAggExec",
    "CoalesceBatchesExec",
    "CoalescePartitionsExec",
    "CooperativeExec",
    "CrossJoinExec",
    "EmptyExec",
    "FilterExec",
    "GlobalLimitExec",
    "HashJoinExec",
    "HashedPartitions",
    "JsonTableExec",
    "LocalLimitExec",
    "NestedLoopJoinExec",
    "PartitionedTopKExec",
    "PlaceholderRowExec",
    "ProjectionExec",
    "SilentExec",
    "SortExec",
    "SortExec(TopK)",
    "SortMergeJoinExec",
    "SortPreservingMergeExec",
    "SplitAggregate",
    "UnionExec",
    "WindowAggExec",
];

/// Whether a plan can be executed repeatedly and concurrently.
pub(crate) fn is_reusable(plan: &Arc<dyn ExecutionPlan>) -> bool {
    REUSABLE.contains(&plan.name()) && plan.children().into_iter().all(is_reusable)
}
