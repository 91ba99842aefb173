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
fn equality(expr: &Arc<dyn PhysicalExpr>) -> Option<(&Column, &Arc<dyn PhysicalExpr>)> {
    let is_value = |expr: &Arc<dyn PhysicalExpr>| expr.downcast_ref::<Literal>().is_some() || parameter::is_open(expr);
    let equality = expr.downcast_ref::<BinaryExpr>().filter(|expr| *expr.op() == Operator::Eq)?;
    match (equality.left(), equality.right()) {
        (column, value) | (value, column) if is_value(value) => Some((column.downcast_ref::<Column>()?, value)),
        _ => None,
    }
}

pub(super) fn string_literal(expr: &Arc<dyn PhysicalExpr>) -> Option<&str> {
    text(expr.downcast_ref::<Literal>()?.value())
}

fn text(value: &ScalarValue) -> Option<&str> {
    if let ScalarValue::Utf8(text) = value { text.as_deref() } else { None }
}

/// The source of a comparison's string in a cached plan.
#[derive(Debug)]
pub(super) enum Operand {
    Literal(String),
    Parameter(usize),
}

impl Operand {
    /// Returns `None` if the parameter is not a string.
    pub(super) fn text<'a>(&'a self, values: &'a [ScalarValue]) -> Option<&'a str> {
        match self {
            Self::Literal(text) => Some(text),
            Self::Parameter(position) => text(&values[*position]),
        }
    }
}

/// The conjuncts that [`string_equality`] accepts.
pub(super) fn string_equalities(predicate: Option<&Arc<dyn PhysicalExpr>>) -> impl Iterator<Item = (usize, Operand)> {
    predicate.into_iter().flat_map(split_conjunction).filter_map(string_equality)
}

/// The column's index and the operand, if `expr` compares a column with a string literal or a parameter.
pub(super) fn string_equality(expr: &Arc<dyn PhysicalExpr>) -> Option<(usize, Operand)> {
    let (column, value) = equality(expr)?;
    let operand = match string_literal(value) {
        Some(text) => Operand::Literal(text.to_owned()),
        None => Operand::Parameter(parameter::position_of(value)?),
    };
    Some((column.index(), operand))
}
