//! Typing of hexadecimal literals: binary by default, a number in numeric context, and text alongside a text column.

use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::Expr;

use super::compare::is_number;
use super::convert::literal_value;
use super::types::type_of;
use crate::columns;
use crate::comparison::{GREATEST, LEAST};
use crate::functions::all::takes_numbers;
use crate::functions::definition::{Argument, Definition};
use crate::logical_functions::Callee;
use crate::operator::{Binary, Operator};
use crate::scalar_udf::Evaluated;
use crate::types::Type;
use crate::value::Value;

/// Indexes of the numeric arguments of functions that also take other types.
const NUMBERS: &[(&str, &[usize])] = &[
    ("date_add", &[1]),
    ("date_sub", &[1]),
    ("timestampadd", &[1]),
    ("adddate", &[1]),
    ("subdate", &[1]),
    ("from_days", &[0]),
    ("left", &[1]),
    ("right", &[1]),
    ("substr", &[1, 2]),
    ("repeat", &[1]),
    ("lpad", &[1]),
    ("rpad", &[1]),
    ("insert", &[1, 2]),
    ("substring_index", &[2]),
    ("locate", &[2]),
    ("elt", &[0]),
    ("space", &[0]),
    ("makedate", &[0, 1]),
    ("sec_to_time", &[0]),
    ("from_unixtime_in", &[1]),
    ("maketime", &[0, 1, 2]),
    ("inet_ntoa", &[0]),
    ("period_add", &[0, 1]),
    ("period_diff", &[0, 1]),
    ("make_set", &[0]),
    ("export_set", &[0, 4]),
    ("sha2", &[1]),
    ("week", &[1]),
    ("yearweek", &[1]),
    ("conv", &[1, 2]),
];

/// Flags the hexadecimal literals. Call this before lowering, which can fold other calls into binary literals.
pub(super) fn typed(args: &[Expr]) -> Vec<bool> {
    args.iter().map(|arg| matches!(arg, Expr::Literal(ScalarValue::Binary(Some(_)), _))).collect()
}

/// Converts hexadecimal literals to numbers where the callee expects a number.
pub(super) fn as_numbers(
    callee: Callee,
    args: Vec<Expr>,
    hexadecimals: &[bool],
    schema: &DFSchema,
) -> Result<Vec<Expr>> {
    if !hexadecimals.contains(&true) {
        return Ok(args);
    }
    let types = args.iter().map(|arg| type_of(arg, schema)).collect::<Result<Vec<_>>>()?;
    let ops = args
        .first()
        .map(literal_value)
        .transpose()?
        .flatten()
        .and_then(|ops| ops.to_text().map(|ops| ops.into_owned()));
    let wanted = |at: usize| match callee {
        Callee::Operator(Operator::Chain) if is_mask(at, &types, hexadecimals, ops.as_deref().unwrap_or_default()) => {
            false
        }
        Callee::Operator(operator) => of_operator(operator, at, &types, ops.as_deref().unwrap_or_default()),
        Callee::Function(definition) => of_function(definition.name, at, &types),
    };
    let number = |(at, arg): (usize, Expr)| match hexadecimals[at] && wanted(at) {
        true => number_of(arg),
        false => Ok(arg),
    };
    args.into_iter().enumerate().map(number).collect()
}

/// Converts hexadecimal literals to text if another argument is text from a column, whose character set takes
/// precedence. Does nothing if another kind of binary argument is present. Invalid UTF-8 stays binary.
pub(super) fn as_text(callee: Callee, args: Vec<Expr>, hexadecimals: &[bool], schema: &DFSchema) -> Result<Vec<Expr>> {
    let is_hexadecimal = |at: usize| hexadecimals.get(at) == Some(&true);
    if !hexadecimals.contains(&true) || !depends_on_charset(callee) {
        return Ok(args);
    }
    let (mut has_own, mut has_bytes) = (false, false);
    for arg in args.iter().zip(hexadecimals).filter_map(|(arg, is_hexadecimal)| (!is_hexadecimal).then_some(arg)) {
        has_own |= has_column_charset(arg, schema)?;
        has_bytes |= type_of(arg, schema)? == Type::Bytes;
    }
    if !has_own || has_bytes {
        return Ok(args);
    }
    let text = |(at, arg): (usize, Expr)| match literal_value(&arg)? {
        Some(Value::Bytes(bytes)) if is_hexadecimal(at) => match String::from_utf8(bytes.into_owned()) {
            Ok(text) => columns::literal(&Value::text(text), Type::Text).map(|text| Expr::Literal(text, None)),
            Err(_) => Ok(arg),
        },
        _ => Ok(arg),
    };
    args.into_iter().enumerate().map(text).collect()
}

/// Whether the result depends on the arguments being binary or text.
fn depends_on_charset(callee: Callee) -> bool {
    match callee {
        Callee::Operator(operator) => {
            matches!(operator, Operator::Case | Operator::Coalesce | Operator::Greatest | Operator::Least)
        }
        Callee::Function(definition) => {
            matches!(definition.name, "instr" | "locate" | "like") || preserves_charset(definition)
        }
    }
}

/// Whether a function returns binary for binary arguments and text for text arguments.
fn preserves_charset(definition: &Definition) -> bool {
    let of = |data_type: Type| {
        let args = vec![Argument { data_type, constant: None }; definition.least.max(1)];
        (definition.returns)(&args)
    };
    of(Type::Bytes) == Type::Bytes && of(Type::Text) == Type::Text
}

/// Whether `expr` is text from a column, whose character set takes precedence over a literal's.
fn has_column_charset(expr: &Expr, schema: &DFSchema) -> Result<bool> {
    if type_of(expr, schema)? != Type::Text {
        return Ok(false);
    }
    let any = |exprs: &mut dyn Iterator<Item = &Expr>| -> Result<bool> {
        for expr in exprs {
            if has_column_charset(expr, schema)? {
                return Ok(true);
            }
        }
        Ok(false)
    };
    match expr {
        Expr::Column(_) | Expr::OuterReferenceColumn(..) | Expr::ScalarSubquery(_) => Ok(true),
        Expr::Alias(alias) => has_column_charset(&alias.expr, schema),
        Expr::Case(case) => {
            let branches = case.when_then_expr.iter().map(|(_, then)| then.as_ref());
            any(&mut branches.chain(case.else_expr.as_deref()))
        }
        Expr::ScalarFunction(function) => match Evaluated::of(&function.func) {
            Some(definition)
                if preserves_charset(definition) || [LEAST.name, GREATEST.name].contains(&definition.name) =>
            {
                any(&mut function.args.iter())
            }
            _ => Ok(false),
        },
        _ => Ok(false),
    }
}

/// Whether `&`, `|` or `^` combines operand `at` of a chain with a binary string that is not a literal.
fn is_mask(at: usize, types: &[Type], hexadecimals: &[bool], ops: &str) -> bool {
    let last = at.max(2);
    let is_bitwise = |sign| matches!(Binary::of_sign(sign), Binary::BitAnd | Binary::BitOr | Binary::BitXor);
    ops.chars().take(last - 1).all(is_bitwise)
        && types[1..=last].iter().all(|operand| *operand == Type::Bytes)
        && hexadecimals[1..=2].contains(&false)
}

fn of_operator(operator: Operator, at: usize, types: &[Type], ops: &str) -> bool {
    let beside = || types.iter().any(|one| is_number(*one));
    match operator {
        Operator::And
        | Operator::Or
        | Operator::Xor
        | Operator::Not
        | Operator::Truth
        | Operator::Negate
        | Operator::BitNot
        | Operator::Bits
        | Operator::Signed
        | Operator::Summand
        | Operator::Double => true,
        // Only the WHEN conditions are read as numbers.
        Operator::Case => at.is_multiple_of(2) && at + 1 < types.len(),
        // Operands follow the operator string. Every operator after the first has a numeric left operand.
        Operator::Chain => {
            let compares = ops.chars().next().is_some_and(|op| Binary::of_sign(op).is_comparison());
            at > 2 || !compares || is_number(types[3 - at])
        }
        Operator::NullIf => at == 1 && is_number(types[0]),
        Operator::Between | Operator::Greatest | Operator::Least | Operator::InList => beside(),
        _ => false,
    }
}

fn of_function(name: &str, at: usize, types: &[Type]) -> bool {
    match name {
        "field" | "interval_of" => types.iter().any(|one| is_number(*one)),
        name => is_number_of(name, at),
    }
}

/// Whether a function reads the argument at a position as a number.
pub(super) fn is_number_of(name: &str, at: usize) -> bool {
    takes_numbers(name)
        || matches!(name, "char" | "char_text")
        || NUMBERS.iter().any(|(known, positions)| *known == name && positions.contains(&at))
}

/// Reads a binary literal as a big-endian integer. As in MySQL, only the last eight bytes are used.
pub(super) fn number_of(literal: Expr) -> Result<Expr> {
    let Some(Value::Bytes(bytes)) = literal_value(&literal)? else { return Ok(literal) };
    let fitting = &bytes[bytes.len().saturating_sub(size_of::<u64>())..];
    let number = fitting.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
    columns::literal(&Value::UInt(number), Type::UInt).map(|literal| Expr::Literal(literal, None))
}
