//! Lowers comparisons, using DataFusion's native operator wherever the operands have a common representation.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::common::{Column, DFSchema, DFSchemaRef, Result, ScalarValue, plan_err};
use datafusion::logical_expr::expr::{InList, InSubquery, Placeholder};
use datafusion::logical_expr::{Expr, LogicalPlan, Operator as Native, Projection, Subquery, binary_expr};

use super::convert::{convert, literal_value};
use super::json::json_condition;
use super::types::{null_of, type_of};
use super::{Lowering, instants};
use crate::columns;
use crate::comparison::{
    EQUAL, Form, GREATER, GREATER_OR_EQUAL, JSON_KEY, JSON_SCALAR, LESS, LESS_OR_EQUAL, MOMENT, NOT_EQUAL, NUMERIC_KEY,
    form,
};
use crate::conversion::SIGNED;
use crate::non_finite::ordered;
use crate::operator::Binary;
use crate::scalar_udf::Evaluated;
use crate::types::Type;
use crate::value::{Number, Value, number_of};

/// Lowers `left op right`.
pub(super) fn compare(left: Expr, op: Binary, right: Expr, schema: &DFSchema) -> Result<Expr> {
    if op == Binary::When {
        let left = without_json(left, type_of(&right, schema)?, schema)?;
        let right = without_json(right, type_of(&left, schema)?, schema)?;
        return compare(left, Binary::Equal, right, schema);
    }
    let (left, right) = known(left, right, schema)?;
    let (type_left, type_right) = (type_of(&left, schema)?, type_of(&right, schema)?);
    // A placeholder takes the type of the other operand.
    if let Some((left, right)) = opened(&left, type_left, &right, type_right) {
        return Ok(binary_expr(ordered(left, schema)?, native(op), ordered(right, schema)?));
    }
    if (type_left == Type::Null || type_right == Type::Null) && op != Binary::Same {
        return null_of(&Type::Bool.arrow());
    }
    match form(type_left, type_right) {
        Form::Typed(common) => Ok(binary_expr(side(left, common, schema)?, native(op), side(right, common, schema)?)),
        keyed @ (Form::ExactOrText | Form::Json) => match op {
            Binary::Same | Binary::Equal | Binary::NotEqual => {
                Ok(binary_expr(key(left, keyed, schema)?, native(op), key(right, keyed, schema)?))
            }
            _ => {
                let function = match op {
                    Binary::Less => &LESS,
                    Binary::LessOrEqual => &LESS_OR_EQUAL,
                    Binary::Greater => &GREATER,
                    Binary::GreaterOrEqual => &GREATER_OR_EQUAL,
                    Binary::NotEqual => &NOT_EQUAL,
                    _ => &EQUAL,
                };
                Evaluated::call(
                    function,
                    Type::Bool,
                    vec![operand(left, keyed, schema)?, operand(right, keyed, schema)?],
                )
            }
        },
    }
}

/// Converts JSON for BETWEEN and a simple CASE. It is a number beside a number, and otherwise its text, with any quotes.
fn without_json(expr: Expr, beside: Type, schema: &DFSchema) -> Result<Expr> {
    match type_of(&expr, schema)? {
        Type::Json if is_number(beside) => convert(expr, Type::Double, schema),
        Type::Json if beside.is_temporal() => side(expr, Type::Text, schema),
        Type::Json => convert(expr, Type::Text, schema),
        _ => Ok(expr),
    }
}

/// Converts an operand to the comparison's common type. A string that is not a valid time sorts before all times.
pub(super) fn side(expr: Expr, common: Type, schema: &DFSchema) -> Result<Expr> {
    let own = type_of(&expr, schema)?;
    match own {
        own if common.has_date() && own.is_textual() => Evaluated::call(&MOMENT, common, vec![expr]),
        Type::Json if common != Type::Json => Evaluated::call(&JSON_SCALAR, common, vec![expr]),
        Type::Double => convert(ordered(expr, schema)?, common, schema),
        _ => convert(expr, common, schema),
    }
}

/// Coerces the operands of BETWEEN: all become doubles if one is a double, or if strings and numbers are mixed.
pub(super) fn alike(exprs: Vec<Expr>, schema: &DFSchema) -> Result<Vec<Expr>> {
    let types = exprs.iter().map(|expr| type_of(expr, schema)).collect::<Result<Vec<_>>>()?;
    let is_of = |wanted: fn(Type) -> bool| types.iter().any(|one| wanted(*one));
    let are_doubles = is_of(|one| one == Type::Double) || (is_of(Type::is_textual) && is_of(is_number));
    let are_doubles = are_doubles && !is_of(Type::is_temporal);
    let coerced = |(expr, own): (Expr, &Type)| match *own {
        own if are_doubles && (own.is_textual() || is_number(own)) => convert(expr, Type::Double, schema),
        Type::Json => {
            without_json(expr, types.iter().copied().find(|one| one.is_temporal()).unwrap_or(Type::Text), schema)
        }
        // NULL and placeholders stay untyped.
        _ => Ok(expr),
    };
    exprs.into_iter().zip(&types).map(coerced).collect()
}

/// Converts both sides of an equality separately, for use as join keys.
pub(super) fn comparable(left: Expr, right: Expr, schema: &DFSchema) -> Result<(Expr, Expr)> {
    let (type_left, type_right) = (type_of(&left, schema)?, type_of(&right, schema)?);
    Ok(match form(type_left, type_right) {
        Form::Typed(common) => (side(left, common, schema)?, side(right, common, schema)?),
        keyed => (key(left, keyed, schema)?, key(right, keyed, schema)?),
    })
}

fn key(expr: Expr, form: Form, schema: &DFSchema) -> Result<Expr> {
    let function = if form == Form::Json { &JSON_KEY } else { &NUMERIC_KEY };
    Evaluated::call(function, Type::Text, vec![operand(expr, form, schema)?])
}

/// Beside a JSON value, a condition is `true` or `false` instead of a number.
fn operand(expr: Expr, form: Form, schema: &DFSchema) -> Result<Expr> {
    if form == Form::Json { json_condition(expr, schema) } else { Ok(expr) }
}

fn native(op: Binary) -> Native {
    match op {
        Binary::NotEqual => Native::NotEq,
        Binary::Less => Native::Lt,
        Binary::LessOrEqual => Native::LtEq,
        Binary::Greater => Native::Gt,
        Binary::GreaterOrEqual => Native::GtEq,
        Binary::Same => Native::IsNotDistinctFrom,
        _ => Native::Eq,
    }
}

/// Converts a literal to the other operand's type at planning time: a string to its numeric prefix, and a number to the
/// timestamp that its digits spell.
fn known(left: Expr, right: Expr, schema: &DFSchema) -> Result<(Expr, Expr)> {
    let (type_left, type_right) = (type_of(&left, schema)?, type_of(&right, schema)?);
    let fitted = |expr: Expr, own: Type, other: Type| -> Result<Expr> {
        let Some(value) = literal_value(&expr)? else { return Ok(expr) };
        if let Value::Text(text) = &value
            && other.has_date()
            && value.to_datetime().is_none()
        {
            return plan_err!(
                "{text:?} is not a valid timestamp; use the format '2024-03-01 12:00:00', or NOW() - INTERVAL 1 HOUR"
            );
        }
        let fitted = match &value {
            Value::Text(text) if is_number(other) => match number_of(text) {
                Number::Exact(decimal) if other != Type::Double => {
                    if decimal.scale() == 0 {
                        whole(decimal)
                    } else {
                        Value::Decimal(decimal)
                    }
                }
                number => Value::Double(number.to_f64()),
            },
            Value::Int(_) | Value::UInt(_) | Value::Decimal(_) if other.has_date() => match value.to_datetime() {
                Some((time, digits)) => Value::DateTime(time, crate::operator::rounded_up(digits)),
                None => value.clone(),
            },
            // Use the column's type if the literal fits, because pruning and indexes recognize only same-type
            // comparisons.
            Value::Int(number) if other == Type::UInt => u64::try_from(*number).map_or(value.clone(), Value::UInt),
            Value::Decimal(decimal) if matches!(other, Type::Int | Type::UInt | Type::Bool) => {
                match decimal.truncated(0) == *decimal {
                    true => whole(decimal.truncated(0)),
                    false => value.clone(),
                }
            }
            _ => return Ok(expr),
        };
        let data_type = match (&fitted, own) {
            (Value::Int(_), _) => Type::Int,
            (Value::UInt(_), _) => Type::UInt,
            (Value::Double(_), _) => Type::Double,
            (Value::Decimal(decimal), _) => {
                Type::Decimal(decimal.digits().max(decimal.scale()).max(1), decimal.scale())
            }
            (Value::DateTime(_, digits), _) => Type::DateTime(*digits),
            (_, own) => own,
        };
        columns::literal(&fitted, data_type).map(|literal| Expr::Literal(literal, None))
    };
    Ok((fitted(left, type_left, type_right)?, fitted(right, type_right, type_left)?))
}

/// Coerces the arguments of FIELD: a mix of strings and numbers is compared as doubles. NULL counts as a string.
pub(super) fn of_one_kind(args: Vec<Expr>, schema: &DFSchema) -> Result<Vec<Expr>> {
    let types = args.iter().map(|arg| type_of(arg, schema)).collect::<Result<Vec<_>>>()?;
    let is_text = |one: &Type| one.is_textual() || *one == Type::Null;
    let is_mixed = types.iter().any(|one| is_number(*one)) && types.iter().any(is_text);
    if is_mixed {
        return args.into_iter().map(|arg| convert(arg, Type::Double, schema)).collect();
    }
    let is_whole = |one: &Type| matches!(one, Type::Bool | Type::Int | Type::UInt);
    if !types.iter().all(is_whole) || types.iter().all(|one| *one == Type::UInt) {
        return Ok(args);
    }
    // MySQL compares integer arguments as signed BIGINT, so large unsigned values wrap to negative ones.
    let signed = |(arg, one)| if one == Type::UInt { Evaluated::call(&SIGNED, Type::Int, vec![arg]) } else { Ok(arg) };
    args.into_iter().zip(types).map(signed).collect()
}

/// Whether a type is numeric, including BOOLEAN.
pub(super) fn is_number(data_type: Type) -> bool {
    matches!(data_type, Type::Bool | Type::Int | Type::UInt | Type::Decimal(..) | Type::Double)
}

fn whole(decimal: crate::value::Decimal) -> Value<'static> {
    match decimal.unscaled().to_i128() {
        Some(whole) => match (i64::try_from(whole), u64::try_from(whole)) {
            (Ok(whole), _) => Value::Int(whole),
            (_, Ok(whole)) => Value::UInt(whole),
            _ => Value::Decimal(decimal),
        },
        None => Value::Decimal(decimal),
    }
}

/// If one operand is an untyped placeholder, gives it the type of the other and returns both.
fn opened(left: &Expr, type_left: Type, right: &Expr, type_right: Type) -> Option<(Expr, Expr)> {
    let fits = |data_type: Type| matches!(data_type, Type::Int | Type::UInt | Type::Double | Type::Text);
    let open = |expr: &Expr, data_type: Type| match expr {
        Expr::Placeholder(Placeholder { id, field: None }) if fits(data_type) => {
            let field = Arc::new(arrow::datatypes::Field::new("", data_type.arrow(), true));
            Some(Expr::Placeholder(Placeholder::new_with_field(id.clone(), Some(field))))
        }
        _ => None,
    };
    match (open(left, type_right), open(right, type_left)) {
        (Some(left), _) => Some((left, right.clone())),
        (_, Some(right)) => Some((left.clone(), right)),
        _ => None,
    }
}

/// Lowers `value IN (items)` to one list of literals per comparison type, and equalities for the other items.
pub(super) fn in_list(value: Expr, items: Vec<Expr>, schema: &DFSchema) -> Result<Expr> {
    let mut lists: Vec<(Expr, Vec<Expr>)> = Vec::new();
    let mut conditions = Vec::new();
    for item in items {
        let equal = compare(value.clone(), Binary::Equal, item, schema)?;
        match equal {
            Expr::BinaryExpr(pair) if matches!(*pair.right, Expr::Literal(..)) => {
                match lists.iter_mut().find(|(left, _)| *left == *pair.left) {
                    Some((_, list)) => list.push(*pair.right),
                    None => lists.push((*pair.left, vec![*pair.right])),
                }
            }
            other => conditions.push(other),
        }
    }
    let lists = lists.into_iter().map(|(left, mut list)| match list.len() {
        1 => binary_expr(left, Native::Eq, list.remove(0)),
        _ => Expr::InList(InList::new(Box::new(left), list, false)),
    });
    Ok(balanced(lists.chain(conditions).collect(), Native::Or))
}

/// Combines expressions with `op` into a balanced tree, to minimize its depth.
pub(super) fn balanced(exprs: Vec<Expr>, op: Native) -> Expr {
    let mut queue: VecDeque<Expr> = exprs.into();
    while queue.len() > 1 {
        let mut next = VecDeque::with_capacity(queue.len() / 2 + 1);
        while let Some(left) = queue.pop_front() {
            next.push_back(match queue.pop_front() {
                Some(right) => binary_expr(left, op, right),
                None => left,
            });
        }
        queue = next;
    }
    queue.pop_front().unwrap_or(Expr::Literal(ScalarValue::Boolean(Some(op == Native::And)), None))
}

/// Lowers `value [NOT] IN (SELECT …)`.
pub(super) fn in_subquery(
    lowering: &mut Lowering,
    value: Expr,
    subquery: Subquery,
    negated: bool,
    schema: &DFSchemaRef,
) -> Result<Expr> {
    let inner = Arc::clone(subquery.subquery.schema());
    let (qualifier, field) = inner.qualified_field(0);
    let column = lowering.beside(Expr::Column(Column::from((qualifier, field))), type_of(&value, schema)?, &inner)?;
    let value = lowering.beside(value, field.data_type().into(), schema)?;
    let (value, column) = lowering.equally_rounded((value, schema), (column, &inner))?;
    let are_instants = instants::is_instant(&value, schema)? && instants::is_instant(&column, &inner)?;
    let comparable = if are_instants { instants::utc } else { instants::local };
    let (value, column) = (comparable(value, schema)?, comparable(column, &inner)?);
    let (type_value, type_column) = (type_of(&value, schema)?, type_of(&column, &inner)?);
    let (value, wanted) = match form(type_value, type_column) {
        Form::Typed(common) => (side(value, common, schema)?, side(column, common, &inner)?),
        keyed => (key(value, keyed, schema)?, key(column, keyed, &inner)?),
    };
    let subquery = match matches!(wanted, Expr::Column(_)) {
        true => subquery,
        false => {
            let projection = Projection::try_new(vec![wanted.alias(field.name())], Arc::clone(&subquery.subquery))?;
            Subquery { subquery: Arc::new(LogicalPlan::Projection(projection)), ..subquery }
        }
    };
    Ok(Expr::InSubquery(InSubquery::new(Box::new(value), subquery, negated)))
}
