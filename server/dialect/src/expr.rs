//! AST helpers for literals, function calls and binary operators.

use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, JoinConstraint, JoinOperator, ObjectName,
    ObjectNamePart, Value,
};

use super::operator::{Binary, Operator};
pub use crate::syntax::call::{call, object_name};

/// Builds `left op right`. If `left` is an operator chain, extends it to keep the tree shallow.
pub fn operate(mut left: Expr, op: Binary, right: Expr) -> Expr {
    if let Some(args) = chained(&mut left)
        && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Value(ops)))) = args.first_mut()
        && let Value::SingleQuotedString(ops) = &mut ops.value
    {
        ops.push(op.sign());
        args.push(unnamed(right));
        return left;
    }
    operator(Operator::Chain, vec![text(&op.sign().to_string()), left, right])
}

/// Returns the arguments if `expr` is an operator chain.
fn chained(expr: &mut Expr) -> Option<&mut Vec<FunctionArg>> {
    called(expr, Operator::Chain.name())
}

/// Returns the arguments if `expr` is a call to `name`.
fn called<'a>(expr: &'a mut Expr, name: &str) -> Option<&'a mut Vec<FunctionArg>> {
    match expr {
        Expr::Function(Function { name: ObjectName(parts), args: FunctionArguments::List(list), .. }) => {
            let named = matches!(parts.as_slice(), [ObjectNamePart::Identifier(only)] if only.value == name);
            named.then_some(&mut list.args)
        }
        _ => None,
    }
}

/// Builds `left op right` for a variadic operator such as `AND`, extending `left` if it uses the same operator.
pub fn joined(mut left: Expr, op: Operator, right: Expr) -> Expr {
    match called(&mut left, op.name()) {
        Some(args) => {
            args.push(unnamed(right));
            left
        }
        None => operator(op, vec![left, right]),
    }
}

/// Builds `function(left, right)`. If `left` already calls `function`, appends `right` to its arguments instead.
pub(crate) fn appended(mut left: Expr, function: &str, right: Expr) -> Expr {
    match called(&mut left, function) {
        Some(args) => {
            args.push(unnamed(right));
            left
        }
        None => call(function, vec![left, right]),
    }
}

/// A call of an operator.
pub fn operator(operator: Operator, args: Vec<Expr>) -> Expr {
    call(operator.name(), args)
}

/// A string that is distinct for distinct rows: their JSON encoding.
pub fn row_text(values: Vec<Expr>) -> Expr {
    operator(Operator::Text, vec![call("json_array", values)])
}

/// Returns the operands if `expr` is a call to `operator`.
pub fn operands(expr: &mut Expr, operator: Operator) -> Option<Vec<&mut Expr>> {
    let args = called(expr, operator.name())?;
    args.iter_mut()
        .map(|arg| match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
            _ => None,
        })
        .collect()
}

/// Converts `expr` to a boolean. Nonzero numbers are true.
pub fn condition(expr: Expr) -> Expr {
    operator(Operator::Truth, vec![expr])
}

/// [`condition`] in place.
pub fn to_condition(expr: &mut Expr) {
    *expr = condition(std::mem::replace(expr, null()));
}

/// Returns the join constraint, if this kind of join has one.
pub fn constraint(join: &mut JoinOperator) -> Option<&mut JoinConstraint> {
    use JoinOperator::{CrossJoin, FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter, StraightJoin};
    match join {
        Join(constraint)
        | Inner(constraint)
        | Left(constraint)
        | LeftOuter(constraint)
        | Right(constraint)
        | RightOuter(constraint)
        | FullOuter(constraint)
        | CrossJoin(constraint)
        | StraightJoin(constraint) => Some(constraint),
        _ => None,
    }
}

pub(crate) fn unnamed(expr: Expr) -> FunctionArg {
    FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))
}

/// A text literal.
pub fn text(value: &str) -> Expr {
    Expr::Value(Value::SingleQuotedString(value.to_owned()).into())
}

/// A number literal.
pub fn number(value: &str) -> Expr {
    Expr::Value(Value::Number(value.to_owned(), false).into())
}

pub fn null() -> Expr {
    Expr::Value(Value::Null.into())
}

/// The arguments of a call, or `None` if it has modifiers such as DISTINCT, FILTER or OVER.
pub fn plain_args(function: &Function) -> Option<Vec<Expr>> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let plain = |arg: &FunctionArg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr.clone()),
        _ => None,
    };
    let Function { filter, null_treatment, over, within_group, .. } = function;
    let bare = filter.is_none() && null_treatment.is_none() && over.is_none() && within_group.is_empty();
    (bare && list.duplicate_treatment.is_none() && list.clauses.is_empty()).then_some(())?;
    list.args.iter().map(plain).collect()
}
