//! Recognizes comparisons of a column with constants in a scan's predicate.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal};
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};

use super::parameter;

/// The conjuncts of the form `column = value`, where the value is a literal or a parameter.
pub(super) fn equalities(
    predicate: Option<&Arc<dyn PhysicalExpr>>,
) -> impl Iterator<Item = (&Column, &Arc<dyn PhysicalExpr>)> {
    predicate.into_iter().flat_map(split_conjunction).filter_map(equality)
}

/// Splits `column = value` into its operands. Returns `None` for any other expression.
pub(super) fn equality(expr: &Arc<dyn PhysicalExpr>) -> Option<(&Column, &Arc<dyn PhysicalExpr>)> {
    let is_value = |expr: &Arc<dyn PhysicalExpr>| expr.downcast_ref::<Literal>().is_some() || parameter::is_open(expr);
    let equality = expr.downcast_ref::<BinaryExpr>().filter(|expr| *expr.op() == Operator::Eq)?;
    match (equality.left(), equality.right()) {
        (column, value) | (value, column) if is_value(value) => Some((column.downcast_ref::<Column>()?, value)),
        _ => None,
    }
}

pub(super) fn string_literal(expr: &Arc<dyn PhysicalExpr>) -> Option<&str> {
    match expr.downcast_ref::<Literal>()?.value() {
        ScalarValue::Utf8(Some(text)) => Some(text),
        _ => None,
    }
}
