//! Lowers JSON values that are used as keys, and the conditions that are put into JSON.

use datafusion::common::{DFSchema, ExprSchema, Result, ScalarValue};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr::Case;

use super::convert::literal_value;
use super::types::{literal, type_of};
use crate::functions::json::sort_key::SORT_KEY;
use crate::scalar_udf::Evaluated;
use crate::types::Type;

/// Field metadata key that marks a table's BOOLEAN column.
pub const BOOLEAN_COLUMN: &str = "unum.boolean";

/// The key by which a JSON value is sorted and grouped. `None` for other types.
pub(super) fn key_of(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    let is_json = type_of(expr, schema)? == Type::Json;
    is_json.then(|| Evaluated::call(&SORT_KEY, Type::Bytes, vec![expr.clone().unalias()])).transpose()
}

/// Replaces a JSON value with its key.
pub(super) fn keyed(expr: Expr, schema: &DFSchema) -> Result<Expr> {
    Ok(key_of(&expr, schema)?.unwrap_or(expr))
}

/// Whether a function puts its arguments into a JSON document.
pub(super) fn holds_json(name: &str) -> bool {
    const HOLDING: [&str; 10] = [
        "#member_of",
        "json_array",
        "json_arrayagg",
        "json_array_append",
        "json_array_insert",
        "json_insert",
        "json_object",
        "json_objectagg",
        "json_replace",
        "json_set",
    ];
    HOLDING.contains(&name)
}

/// Whether argument `at` of a JSON function is a value, as opposed to the target document or a key.
pub(super) fn is_value(name: &str, at: usize) -> bool {
    match name {
        "json_array" => true,
        "json_object" => at % 2 == 1,
        _ => at > 0,
    }
}

/// Converts a boolean expression to JSON `true` or `false`. BOOLEAN columns stay numeric, as in MySQL.
pub(super) fn json_condition(expr: Expr, schema: &DFSchema) -> Result<Expr> {
    let is_column = match &expr {
        Expr::Column(column) => {
            schema.field_from_column(column).is_ok_and(|field| field.metadata().contains_key(BOOLEAN_COLUMN))
        }
        _ => false,
    };
    if is_column || type_of(&expr, schema)? != Type::Bool {
        return Ok(expr);
    }
    let json = |text: &str| literal(ScalarValue::LargeUtf8(Some(text.to_owned())));
    if let Some(value) = literal_value(&expr)? {
        return Ok(value
            .to_bool()
            .map_or(literal(ScalarValue::LargeUtf8(None)), |value| json(if value { "true" } else { "false" })));
    }
    let otherwise = Expr::Not(Box::new(expr.clone()));
    let branches = vec![(Box::new(expr), Box::new(json("true"))), (Box::new(otherwise), Box::new(json("false")))];
    Ok(Expr::Case(Case::new(None, branches, None)))
}
