//! Refuses a `||` that was meant as OR, which it is in MySQL by default. Here it concatenates, and binds like `*`.

use sqlparser::ast::{BinaryOperator as Op, Expr, UnaryOperator, Value};

use crate::Error;

fn meant_as_or() -> Error {
    Error::Invalid("|| concatenates strings, and cannot join conditions; use OR, or else CONCAT()".to_owned())
}

fn is_comparison(op: &Op) -> bool {
    matches!(op, Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq | Op::Spaceship)
}

/// The operands of a comparison or other test, or `None` for any other expression.
pub(super) fn tested(expr: &Expr) -> Option<Vec<&Expr>> {
    Some(match expr {
        Expr::BinaryOp { left, op, right } if is_comparison(op) => vec![left, right],
        Expr::Like { expr, pattern, .. } | Expr::ILike { expr, pattern, .. } | Expr::RLike { expr, pattern, .. } => {
            vec![expr, pattern]
        }
        Expr::Between { expr, low, high, .. } => vec![expr, low, high],
        Expr::InList { expr, list, .. } => std::iter::once(&**expr).chain(list).collect(),
        Expr::InSubquery { expr, .. }
        | Expr::IsNull(expr)
        | Expr::IsNotNull(expr)
        | Expr::IsTrue(expr)
        | Expr::IsNotTrue(expr)
        | Expr::IsFalse(expr)
        | Expr::IsNotFalse(expr) => vec![expr],
        _ => return None,
    })
}

/// The operands of a logical operator.
fn connected(expr: &Expr) -> Option<Vec<&Expr>> {
    match expr {
        Expr::BinaryOp { left, op: Op::And | Op::Or | Op::Xor, right } => Some(vec![left, right]),
        Expr::UnaryOp { op: UnaryOperator::Not | UnaryOperator::BangNot, expr } => Some(vec![expr]),
        _ => None,
    }
}

fn unnested(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

fn is_condition(expr: &Expr) -> bool {
    let expr = unnested(expr);
    tested(expr).or_else(|| connected(expr)).is_some() || matches!(expr, Expr::Exists { .. })
}

/// The left operands of the `||` operators that are in an operand without parentheses.
fn before_pipes(operand: &Expr) -> Vec<&Expr> {
    let (mut open, mut found) = (vec![operand], Vec::new());
    while let Some(expr) = open.pop() {
        if let Expr::BinaryOp { left, op, right } = expr
            && !is_condition(expr)
        {
            found.extend((*op == Op::StringConcat).then_some(&**left));
            open.extend([&**left, &**right]);
        }
    }
    found
}

/// Checks an expression that is used as a condition, such as `WHERE is_idle || is_locked`.
pub(super) fn check_condition(condition: &Expr) -> Result<(), Error> {
    match unnested(condition) {
        Expr::BinaryOp { op: Op::StringConcat, .. } => Err(meant_as_or()),
        _ => Ok(()),
    }
}

/// Checks one node of an expression that has not been rewritten yet.
pub(super) fn check(expr: &Expr) -> Result<(), Error> {
    if let Some(operands) = connected(expr) {
        return operands.into_iter().try_for_each(check_condition);
    }
    let is_or = match (expr, tested(expr)) {
        // `(a > 1) || (b > 1)`
        (Expr::BinaryOp { left, op: Op::StringConcat, right }, _) => is_condition(left) || is_condition(right),
        (Expr::Case { operand: None, conditions, .. }, _) => {
            return conditions.iter().try_for_each(|when| check_condition(&when.condition));
        }
        (_, Some(operands)) => {
            // `a > 1 || b > 1` is read as `(a > (1 || b)) > 1`.
            let inner: Vec<&Expr> = operands.iter().filter_map(|operand| tested(operand)).flatten().collect();
            let is_chained =
                !inner.is_empty() && operands.iter().chain(&inner).any(|one| !before_pipes(one).is_empty());
            // `a > 1 || is_idle`
            let is_number =
                |left: &Expr| matches!(left, Expr::Value(value) if matches!(value.value, Value::Number(..)));
            let is_flag = |right: &Expr| before_pipes(right).into_iter().any(is_number);
            is_chained || matches!(expr, Expr::BinaryOp { right, .. } if is_flag(right))
        }
        _ => false,
    };
    if is_or { Err(meant_as_or()) } else { Ok(()) }
}
