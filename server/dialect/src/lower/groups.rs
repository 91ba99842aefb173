//! Groups values that are equal although their bytes differ: collated strings and JSON.

use std::sync::Arc;

use datafusion::common::{Column, DFSchema, Result};
use datafusion::functions_aggregate::first_last::first_value;
use datafusion::logical_expr::{Aggregate, Distinct, Expr, LogicalPlan, Projection};

/// Returns the key by which a value is compared, or `None` if the value is its own key.
type KeyOf = fn(&Expr, &DFSchema) -> Result<Option<Expr>>;

/// Makes GROUP BY or DISTINCT group by keys, and show the first value of each group. Other nodes are unchanged.
pub(super) fn by_keys(plan: LogicalPlan, key_of: KeyOf) -> Result<LogicalPlan> {
    let columns = || -> Vec<Expr> { plan.schema().columns().into_iter().map(Expr::Column).collect() };
    let (input, mut keys, calls) = match &plan {
        LogicalPlan::Aggregate(own) => (&own.input, own.group_expr.clone(), own.aggr_expr.as_slice()),
        LogicalPlan::Distinct(Distinct::All(input)) => (input, columns(), &[][..]),
        _ => return Ok(plan),
    };
    let mut results = columns();
    let mut firsts = Vec::new();
    for (at, expr) in keys.iter_mut().enumerate() {
        let Some(key) = key_of(expr, input.schema())? else { continue };
        let (qualifier, name) = expr.qualified_name();
        let first = format!("#first_{at}");
        firsts.push(first_value(expr.clone().unalias(), Vec::new()).alias(&first));
        *expr = key.alias(format!("#key_{at}"));
        let column = Expr::Column(Column::new(qualifier.clone(), &name));
        if let Some(result) = results.iter_mut().find(|result| **result == column) {
            *result = Expr::Column(Column::from_name(first)).alias_qualified(qualifier, name);
        }
    }
    if firsts.is_empty() {
        return Ok(plan);
    }
    let groups = LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(input), keys, [calls, &firsts].concat())?);
    Ok(LogicalPlan::Projection(Projection::try_new(results, Arc::new(groups))?))
}
