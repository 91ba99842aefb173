//! Lowers type conversions, using a DataFusion cast where it matches MySQL's semantics.

use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr::Cast;
use datafusion::logical_expr::{Expr, Operator as Native};

use super::types::{null_of, type_of};
use crate::columns::value_of;
use crate::conversion::{CONVERT, TRUTH};
use crate::scalar_udf::Evaluated;
use crate::types::Type;
use crate::value::Value;
use crate::{columns, non_finite};

/// The value of a literal, or `None` for any other expression.
pub(super) fn literal_value(expr: &Expr) -> Result<Option<Value<'static>>> {
    match expr {
        Expr::Literal(scalar, _) => value_of(scalar).map(Some),
        Expr::Alias(alias) => literal_value(&alias.expr),
        _ => Ok(None),
    }
}

/// Converts an expression to type `to` by MySQL's rules.
pub(super) fn convert(expr: Expr, to: Type, schema: &DFSchema) -> Result<Expr> {
    let from = type_of(&expr, schema)?;
    if from == to {
        return Ok(expr);
    }
    if from == Type::Null {
        return null_of(&to.arrow());
    }
    if to.is_textual() && from.plain() != from {
        return convert(plain(expr, schema)?, to, schema);
    }
    if to == Type::Bool {
        return Evaluated::call(&TRUTH, Type::Bool, vec![expr]);
    }
    if let Some(value) = literal_value(&expr)? {
        return columns::literal(&value, to).map(|literal| Expr::Literal(literal, None));
    }
    match is_plain(from, to) {
        true => Ok(Expr::Cast(Cast::new(Box::new(expr), to.arrow()))),
        false => Evaluated::call(&CONVERT, to, vec![expr]),
    }
}

/// Rounds a quotient to its displayed scale, dropping the hidden digits that are kept for further arithmetic.
pub(super) fn plain(expr: Expr, schema: &DFSchema) -> Result<Expr> {
    let shown = type_of(&expr, schema)?.plain();
    convert(expr, shown, schema)
}

/// Whether Arrow's cast is lossless and matches MySQL's conversion.
fn is_plain(from: Type, to: Type) -> bool {
    use Type::{Bool, Bytes, Date, DateTime, Decimal, Double, Int, Text, Time, UInt};
    match (from, to) {
        (Bool, Int | UInt) | (Int | UInt, Double) | (Text, Bytes) => true,
        (Int, Decimal(precision, scale)) => precision - scale >= 19,
        (UInt, Decimal(precision, scale)) => precision - scale >= 20,
        (Decimal(from, below), Decimal(to, scale)) => scale >= below && to - scale >= from - below,
        (Date, DateTime(_)) => true,
        (DateTime(from), DateTime(to)) | (Time(from), Time(to)) => to >= from,
        _ => false,
    }
}

/// Converts an expression to a boolean. Any nonzero value is true.
pub(super) fn truth(expr: Expr, schema: &DFSchema) -> Result<Expr> {
    if let Some(value) = literal_value(&expr)? {
        return columns::literal(&value.to_bool().map_or(Value::Null, Value::bool), Type::Bool)
            .map(|literal| Expr::Literal(literal, None));
    }
    let zero = |data_type: Type| columns::literal(&Value::Int(0), data_type).map(|zero| Expr::Literal(zero, None));
    match type_of(&expr, schema)? {
        Type::Bool => Ok(expr),
        number @ (Type::Int | Type::UInt | Type::Double | Type::Decimal(..)) => {
            Ok(datafusion::logical_expr::binary_expr(non_finite::ordered(expr, schema)?, Native::NotEq, zero(number)?))
        }
        _ => Evaluated::call(&TRUTH, Type::Bool, vec![expr]),
    }
}
