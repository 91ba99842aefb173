//! Helpers for expression types and literals.

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable};

use crate::types::Type;

pub(crate) fn type_of(expr: &Expr, schema: &DFSchema) -> Result<Type> {
    expr.get_type(schema).map(|data_type| Type::from(&data_type))
}

pub(super) fn literal(value: ScalarValue) -> Expr {
    Expr::Literal(value, None)
}

/// A typed NULL literal.
pub(super) fn null_of(data_type: &DataType) -> Result<Expr> {
    ScalarValue::try_from(data_type).map(literal)
}
