//! The nodes that compare whole rows or keep a compared value: set operations, ROLLUP, and MIN and MAX over a window.

use std::sync::Arc;

use datafusion::common::{Column, NullEquality, Result, plan_err};
use datafusion::functions_aggregate::min_max::min_udaf;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Aggregate, Distinct, Expr, GroupingSet, LogicalPlan, LogicalPlanBuilder, Projection, Union, Window, lit,
};

use super::{COLLATION, key_of, planned, shared, strongest, under};
use crate::functions::collation::{COLLATE, Collation, KEY, KEYED, UNKEYED};
use crate::logical_functions::Callee;
use crate::lower::groups;
use crate::query_rewrites::ROW_NUMBER;
use crate::types::Type;

fn collated(value: Expr, collation: &str) -> Expr {
    planned(Callee::Function(&COLLATE), vec![value, lit(collation)])
}

/// Replaces some of the first `count` columns of a plan, and drops the others.
fn replaced(
    plan: Arc<LogicalPlan>,
    count: usize,
    replace: impl Fn(usize, Expr) -> Option<Expr>,
) -> Result<LogicalPlan> {
    let column = |(at, column): (usize, Column)| match replace(at, Expr::Column(column.clone())) {
        Some(new) => new.alias_qualified(column.relation, column.name),
        None => Expr::Column(column),
    };
    let columns = plan.schema().columns().into_iter().take(count).enumerate().map(column).collect();
    Projection::try_new(columns, plan).map(LogicalPlan::Projection)
}

/// Gives each string column of a set operation's operands the collation that it has in any of them.
fn alike(operands: &[Arc<LogicalPlan>]) -> Result<Option<Vec<Arc<LogicalPlan>>>> {
    let count = operands[0].schema().fields().len();
    let collation_of = |at: usize| {
        let fields: Vec<_> = operands.iter().map(|operand| Arc::clone(operand.schema().field(at))).collect();
        let are_strings = fields.iter().all(|field| matches!(field.data_type().into(), Type::Text | Type::Null));
        strongest(&fields).filter(|name| are_strings && Collation::parse(name).is_some()).cloned()
    };
    let collations: Vec<_> = (0..count).map(collation_of).collect();
    if collations.iter().all(Option::is_none) {
        return Ok(None);
    }
    let with_collations = |operand: &Arc<LogicalPlan>| {
        let collate = |at: usize, column| Some(collated(column, collations[at].as_ref()?));
        replaced(Arc::clone(operand), count, collate).map(Arc::new)
    };
    operands.iter().map(with_collations).collect::<Result<_>>().map(Some)
}

/// Makes a set operation or ROLLUP observe the collations of its inputs.
pub(super) fn with_collated_inputs(plan: LogicalPlan) -> Result<LogicalPlan> {
    match plan {
        LogicalPlan::Union(union) => match alike(&union.inputs)? {
            Some(inputs) => Union::try_new_with_loose_types(inputs).map(LogicalPlan::Union),
            None => Ok(LogicalPlan::Union(union)),
        },
        // EXCEPT and INTERSECT.
        LogicalPlan::Join(mut join) if join.null_equality == NullEquality::NullEqualsNull => {
            let Some([left, right]) = alike(&[Arc::clone(&join.left), Arc::clone(&join.right)])?.and_then(pair) else {
                return Ok(LogicalPlan::Join(join));
            };
            if let [own, other] = [&join.left, &join.right].map(|side| side.schema().fields())
                && own.iter().any(|field| field.name() == ROW_NUMBER)
                && own
                    .iter()
                    .zip(other)
                    .any(|(own, other)| own.metadata().get(COLLATION) != other.metadata().get(COLLATION))
            {
                return plan_err!("EXCEPT ALL and INTERSECT ALL need the same COLLATE on both sides");
            }
            for (left_key, right_key) in &mut join.on {
                if let Some(collation) = shared(std::slice::from_ref(left_key), left.schema())? {
                    *left_key = under(&KEY, &collation, left_key.clone());
                    *right_key = under(&KEY, &collation, right_key.clone());
                }
            }
            join.left = Arc::new(groups::by_keys(LogicalPlan::Distinct(Distinct::All(left)), key_of)?);
            join.right = right;
            LogicalPlan::Join(join).recompute_schema()
        }
        LogicalPlan::Aggregate(Aggregate { mut input, group_expr, aggr_expr, .. })
            if matches!(group_expr[..], [Expr::GroupingSet(GroupingSet::Rollup(_))]) =>
        {
            for key in group_expr[0].column_refs() {
                input = with_one_spelling(input, key)?;
            }
            Aggregate::try_new(input, group_expr, aggr_expr).map(LogicalPlan::Aggregate)
        }
        other => Ok(other),
    }
}

fn pair<T>(both: Vec<T>) -> Option<[T; 2]> {
    both.try_into().ok()
}

/// Replaces the values of a collated column that are equal with one of them. ROLLUP can only group by plain columns.
fn with_one_spelling(input: Arc<LogicalPlan>, column: &Column) -> Result<Arc<LogicalPlan>> {
    let value = Expr::Column(column.clone());
    let Some(collation) = shared(std::slice::from_ref(&value), input.schema())? else { return Ok(input) };
    let (count, position) = (input.schema().fields().len(), input.schema().index_of_column(column)?);
    let mut first = WindowFunction::new(min_udaf(), vec![value.clone()]);
    first.params.partition_by = vec![under(&KEY, &collation, value)];
    let rows = LogicalPlanBuilder::from(input).window([Expr::from(first).alias("#spelling")])?.build()?;
    let spelling = Expr::Column(Column::from_name("#spelling"));
    replaced(Arc::new(rows), count, |at, _| (at == position).then(|| collated(spelling.clone(), &collation)))
        .map(Arc::new)
}

/// The position and the collation of each result column that [`without_keys`] must restore.
pub(super) type KeyedExtremes = Vec<(usize, String)>;

/// Makes MIN and MAX over a window choose among values that start with their keys.
pub(super) fn with_keyed_extremes(plan: LogicalPlan) -> Result<(LogicalPlan, KeyedExtremes)> {
    let LogicalPlan::Window(Window { input, mut window_expr, .. }) = plan else { return Ok((plan, Vec::new())) };
    let mut keyed = Vec::new();
    for (at, call) in window_expr.iter_mut().enumerate() {
        let name = call.name_for_alias()?;
        if let Expr::WindowFunction(mut window) = call.clone().unalias()
            && let ("min" | "max", [value]) = (window.fun.name(), window.params.args.as_mut_slice())
            && let Some(collation) = shared(std::slice::from_ref(value), input.schema())?
        {
            *value = under(&KEYED, &collation, value.clone());
            *call = Expr::WindowFunction(window).alias(name);
            keyed.push((input.schema().fields().len() + at, collation));
        }
    }
    Ok((LogicalPlan::Window(Window::try_new(window_expr, input)?), keyed))
}

pub(super) fn without_keys(plan: LogicalPlan, keyed: &KeyedExtremes) -> Result<LogicalPlan> {
    if keyed.is_empty() {
        return Ok(plan);
    }
    let count = plan.schema().fields().len();
    replaced(Arc::new(plan), count, |at, column| {
        let (_, collation) = keyed.iter().find(|(position, _)| *position == at)?;
        Some(collated(planned(Callee::Function(&UNKEYED), vec![column]), collation))
    })
}
