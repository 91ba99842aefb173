//! Rewrites binary operators on scalars and row values.

use sqlparser::ast::{BinaryOperator, Expr};

use super::expr::{appended, call, joined, operate, operator};
use super::intervals;
use super::operator::{Binary, Operator};
use crate::Error;

/// Compares two scalars or two row values.
pub fn compared(left: Vec<Expr>, op: &BinaryOperator, right: Vec<Expr>) -> Result<Expr, Error> {
    match (left.as_slice(), right.as_slice()) {
        ([left], [right]) => binary(nested(left.clone()), op.clone(), right.clone()),
        _ => rows(left, op, right),
    }
}

/// Parenthesizes an expression, which keeps it out of the enclosing operator chain.
pub(crate) fn nested(expr: Expr) -> Expr {
    Expr::Nested(Box::new(expr))
}

/// Rewrites `left op right` as a function call.
pub(crate) fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Result<Expr, Error> {
    use BinaryOperator as Op;
    if let (Expr::Tuple(left), Expr::Tuple(right)) = (&left, &right) {
        return rows(left.clone(), &op, right.clone());
    }
    // `time + INTERVAL 1 DAY`, with the operands in either order.
    if matches!(op, Op::Plus | Op::Minus)
        && let Some(interval) = intervals::parts(&right)
    {
        let name = if op == Op::Plus { "date_add" } else { "date_sub" };
        return Ok(call(name, [vec![left], interval].concat()));
    }
    if op == Op::Plus
        && let Some(interval) = intervals::parts(&left)
    {
        return Ok(call("date_add", [vec![right], interval].concat()));
    }
    let op = match op {
        Op::And => return Ok(joined(left, Operator::And, right)),
        Op::Or => return Ok(joined(left, Operator::Or, right)),
        Op::Xor => return Ok(operator(Operator::Xor, vec![left, right])),
        Op::StringConcat => return Ok(appended(left, "concat", right)),
        Op::Arrow => return Ok(call("json_extract", vec![left, right])),
        Op::LongArrow => return Ok(call("json_unquote", vec![call("json_extract", vec![left, right])])),
        Op::Plus => Binary::Add,
        Op::Minus => Binary::Subtract,
        Op::Multiply => Binary::Multiply,
        Op::Divide => Binary::Divide,
        Op::MyIntegerDivide => Binary::DivideWhole,
        Op::Modulo => Binary::Remainder,
        Op::BitwiseAnd => Binary::BitAnd,
        Op::BitwiseOr => Binary::BitOr,
        Op::BitwiseXor | Op::PGExp => Binary::BitXor,
        Op::PGBitwiseShiftLeft => Binary::ShiftLeft,
        Op::PGBitwiseShiftRight => Binary::ShiftRight,
        Op::Eq => Binary::Equal,
        Op::NotEq => Binary::NotEqual,
        Op::Lt => Binary::Less,
        Op::LtEq => Binary::LessOrEqual,
        Op::Gt => Binary::Greater,
        Op::GtEq => Binary::GreaterOrEqual,
        Op::Spaceship => Binary::Same,
        other => {
            let remedy = "use MySQL's operators, such as REGEXP for a pattern and ->> '$.name' for JSON";
            return Err(Error::Invalid(format!("operator {other} is not supported; {remedy}")));
        }
    };
    Ok(operate(left, op, right))
}

/// Compares two row values lexicographically.
fn rows(left: Vec<Expr>, op: &BinaryOperator, right: Vec<Expr>) -> Result<Expr, Error> {
    if left.len() != right.len() {
        let (a, b) = (left.len(), right.len());
        return Err(Error::Invalid(format!(
            "cannot compare a row of {a} values with a row of {b}; use the same number of values on both sides"
        )));
    }
    let pairs: Vec<(Expr, Expr)> = left.into_iter().zip(right).collect();
    let all = |op: Binary, pairs: &[(Expr, Expr)]| {
        let each = pairs.iter().map(|(a, b)| operate(nested(a.clone()), op, b.clone()));
        operator(Operator::And, each.collect())
    };
    Ok(match op {
        BinaryOperator::Eq => all(Binary::Equal, &pairs),
        BinaryOperator::Spaceship => all(Binary::Same, &pairs),
        BinaryOperator::NotEq => operator(Operator::Not, vec![all(Binary::Equal, &pairs)]),
        BinaryOperator::Lt | BinaryOperator::LtEq | BinaryOperator::Gt | BinaryOperator::GtEq => {
            let strict =
                if matches!(op, BinaryOperator::Lt | BinaryOperator::LtEq) { Binary::Less } else { Binary::Greater };
            let last = match op {
                BinaryOperator::LtEq => Binary::LessOrEqual,
                BinaryOperator::GtEq => Binary::GreaterOrEqual,
                _ => strict,
            };
            let mut cases = Vec::new();
            for at in 0..pairs.len() {
                let mut parts: Vec<Expr> =
                    pairs[..at].iter().map(|(a, b)| operate(nested(a.clone()), Binary::Equal, b.clone())).collect();
                let (a, b) = pairs[at].clone();
                parts.push(operate(nested(a), if at + 1 == pairs.len() { last } else { strict }, b));
                cases.push(if parts.len() == 1 { parts.remove(0) } else { operator(Operator::And, parts) });
            }
            if cases.len() == 1 { cases.remove(0) } else { operator(Operator::Or, cases) }
        }
        other => {
            return Err(Error::Invalid(format!(
                "operator {other} is not supported for rows; compare the columns one by one"
            )));
        }
    })
}

/// Rewrites `value IN (list)`. For a row value, the result is a disjunction of equalities.
pub(crate) fn in_list(value: Expr, list: Vec<Expr>) -> Result<Expr, Error> {
    if let Expr::Tuple(row) = &value {
        let equal = |item: Expr| match item {
            Expr::Tuple(other) => rows(row.clone(), &BinaryOperator::Eq, other),
            other => Err(Error::Invalid(format!(
                "cannot compare a row with {other}, which is not a row; use IN (a, b) to compare with a list"
            ))),
        };
        let mut cases = list.into_iter().map(equal).collect::<Result<Vec<_>, _>>()?;
        return Ok(if cases.len() == 1 { cases.remove(0) } else { operator(Operator::Or, cases) });
    }
    Ok(operator(Operator::InList, std::iter::once(value).chain(list).collect()))
}
