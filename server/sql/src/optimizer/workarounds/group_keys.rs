//! Keeps DataFusion's functional dependency analysis from adding or dropping group and sort keys.
//!
//! If a column determines some columns of an aggregate's input, DataFusion assumes that it determines all output
//! columns, even those from the other side of a join. With `q` grouped by `k`,
//! `SELECT DISTINCT q.k, r.v … ORDER BY q.k, r.v` would be sorted by `k` alone, and an enclosing `GROUP BY k` would
//! also group by `v`.
//!
//! The workaround has two parts:
//!
//! - `rewrite` passes such a column through an opaque identity function, which hides its dependencies.
//! - DataFusion appends keys to GROUP BY while it builds the plan, before any rewrite can run. `mark` puts a marker
//!   after the user's keys, and `unmark` removes it, along with the appended keys if their dependency is unreliable.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, Result, ScalarValue, internal_err, plan_err};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    Aggregate, ColumnarValue, Distinct, Expr, LogicalPlan, Projection, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};
use sqlparser::ast::{
    Expr as AstExpr, GroupByExpr, Query, Select, Statement as Ast, TableFactor, TableWithJoins, VisitorMut,
};
use unum_dialect::expr::call;
use unum_dialect::syntax::visit::VisitMut;

/// The name of the marker function.
const MARK: &str = "#keys_end";

/// Appends a marker to each GROUP BY that DataFusion might extend. A query on a single base table needs none, because
/// its input has no aggregates.
pub(crate) fn mark(statement: &mut Ast) {
    #[derive(Default)]
    struct Marks {
        /// Names of common table expressions, in lower case.
        common: HashSet<String>,
    }

    impl VisitorMut for Marks {
        type Break = ();

        fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
            let named = query.with.iter().flat_map(|with| &with.cte_tables);
            self.common.extend(named.map(|cte| cte.alias.name.value.to_lowercase()));
            ControlFlow::Continue(())
        }

        fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
            let is_table = |from: &TableWithJoins| match &from.relation {
                TableFactor::Table { name, .. } => {
                    from.joins.is_empty() && !self.common.contains(&name.to_string().to_lowercase())
                }
                _ => false,
            };
            if let GroupByExpr::Expressions(keys, _) = &mut select.group_by
                && !keys.is_empty()
                && !matches!(&select.from[..], [from] if is_table(from))
                // DataFusion does not add keys to a ROLLUP.
                && !keys.iter().any(|key| matches!(key, AstExpr::Rollup(_)))
            {
                keys.push(call(MARK, Vec::new()));
            }
            ControlFlow::Continue(())
        }
    }

    let _: ControlFlow<()> = statement.visit(&mut Marks::default());
}

pub(crate) fn marker() -> ScalarUDF {
    ScalarUDF::from(Mark(Signature::nullary(Volatility::Volatile)))
}

/// Removes the markers, and any keys that DataFusion appended based on unreliable functional dependencies.
pub(crate) fn unmark(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_mark = |expr: &Expr| matches!(expr, Expr::ScalarFunction(call) if call.func.name() == MARK);
    let mut has_less = false;
    let unmarked = plan.transform_up_with_subqueries(|plan| {
        let LogicalPlan::Aggregate(aggregate) = plan else { return Ok(Transformed::no(plan)) };
        let Some(end) = aggregate.group_expr.iter().position(is_mark) else {
            return Ok(Transformed::no(LogicalPlan::Aggregate(aggregate)));
        };
        let mut keys = aggregate.group_expr;
        let added = keys.split_off(end).split_off(1);
        if has_unreliable_dependencies(&aggregate.input) {
            has_less |= !added.is_empty();
        } else {
            keys.extend(added);
        }
        Ok(Transformed::yes(LogicalPlan::Aggregate(Aggregate::try_new(aggregate.input, keys, aggregate.aggr_expr)?)))
    });
    let plan = unmarked?.data;
    if has_less {
        check_column_references(&plan)?;
    }
    Ok(plan)
}

/// Fails if the plan references a column that was removed from the group keys.
fn check_column_references(plan: &LogicalPlan) -> Result<()> {
    plan.apply_with_subqueries(|plan| {
        let [input] = plan.inputs()[..] else { return Ok(TreeNodeRecursion::Continue) };
        for column in plan.expressions().iter().flat_map(Expr::column_refs) {
            if !input.schema().has_column(column) {
                // Use DataFusion's wording, so that the error is translated like its own.
                return plan_err!("column \"{column}\" must appear in the GROUP BY clause");
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

/// Whether the plan has a GROUP BY or DISTINCT whose functional dependencies DataFusion may infer incorrectly.
fn has_unreliable_dependencies(plan: &LogicalPlan) -> bool {
    let is_mistaken = |plan: &LogicalPlan| match plan {
        LogicalPlan::Aggregate(aggregate) => joins_groups(&aggregate.input),
        LogicalPlan::Distinct(Distinct::All(input)) => joins_groups(input),
        _ => false,
    };
    plan.exists(|plan| Ok(is_mistaken(plan))).unwrap_or(true)
}

/// Hides the functional dependencies of group keys that come from a join with a grouped input.
pub(crate) fn rewrite(plan: LogicalPlan) -> Result<LogicalPlan> {
    let kept = plan.transform_up_with_subqueries(|plan| {
        let (input, keys): (_, HashSet<Column>) = match &plan {
            LogicalPlan::Aggregate(aggregate) if !aggregate.group_expr.is_empty() => {
                (&aggregate.input, aggregate.group_expr.iter().flat_map(Expr::column_refs).cloned().collect())
            }
            LogicalPlan::Distinct(Distinct::All(input)) => (input, input.schema().columns().into_iter().collect()),
            _ => return Ok(Transformed::no(plan)),
        };
        if !joins_groups(input) {
            return Ok(Transformed::no(plan));
        }
        let input = make_opaque(&keys, input)?;
        let exprs = plan.expressions();
        plan.with_new_exprs(exprs, vec![input]).map(Transformed::yes)
    });
    kept.map(|kept| kept.data)
}

/// Whether the rows come from a join with a grouped input, the only source of functional dependencies. Inspects the
/// plan's structure, because the optimizer finds dependencies that the schema does not list yet.
fn joins_groups(plan: &LogicalPlan) -> bool {
    let has_groups = |plan: &LogicalPlan| {
        plan.exists(|plan| Ok(matches!(plan, LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_)))).unwrap_or(true)
    };
    match plan {
        LogicalPlan::Join(_) => plan.inputs().into_iter().any(has_groups),
        LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_) => false,
        _ => plan.inputs().into_iter().any(joins_groups),
    }
}

/// Wraps `keys` in an identity function, which hides their properties from the optimizer.
pub(crate) fn make_opaque(keys: &HashSet<Column>, input: &Arc<LogicalPlan>) -> Result<LogicalPlan> {
    let as_it_is = Arc::new(ScalarUDF::from(OpaqueIdentity(Signature::any(1, Volatility::Immutable))));
    let column = |column: Column| {
        let expr = Expr::Column(column.clone());
        if !keys.contains(&column) {
            return expr;
        }
        let call = ScalarFunction::new_udf(Arc::clone(&as_it_is), vec![expr]);
        Expr::ScalarFunction(call).alias_qualified(column.relation, column.name)
    };
    let columns = input.schema().columns().into_iter().map(column).collect();
    Ok(LogicalPlan::Projection(Projection::try_new(columns, Arc::clone(input))?))
}

/// An identity function that is opaque to the optimizer.
#[derive(Debug, PartialEq, Eq, Hash)]
struct OpaqueIdentity(Signature);

impl ScalarUDFImpl for OpaqueIdentity {
    fn name(&self) -> &'static str {
        "as_it_is"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, args: &[DataType]) -> Result<DataType> {
        Ok(args.first().cloned().unwrap_or(DataType::Null))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        Ok(args.args.into_iter().next().unwrap_or(ColumnarValue::Scalar(ScalarValue::Null)))
    }
}

/// Marks the end of the user's GROUP BY keys. It is removed before execution.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Mark(Signature);

impl ScalarUDFImpl for Mark {
    fn name(&self) -> &'static str {
        MARK
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Int64)
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("the GROUP BY end marker cannot be evaluated")
    }
}
