//! User variable assignment (`@name := value`) in a select list, as used by drivers' column metadata queries.
//!
//! MySQL assigns from left to right within a row. This module substitutes the assigned expression for later references
//! to `@name`. Uses that would carry a value from one row to the next are rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Query, SelectItem, SetExpr, Value,
    ValueWithSpan,
};

use super::expr::null;
use crate::Error;
use crate::syntax::names::variable_name;
use crate::syntax::visit::{Visit, visit_expressions, visit_expressions_mut, visit_relations};

/// Maximum total number of expression nodes substituted for variables.
const PARTS_MAX: usize = 20_000;

/// Functions that cannot be duplicated safely, because each call has its own result or side effect.
const VOLATILE: [&str; 5] = ["rand", "random_bytes", "sleep", "uuid", "uuid_short"];

/// Inlines the `:=` assignments of a select list into the expressions that read the variables.
pub(super) fn in_place(query: &mut Query) -> Result<(), Error> {
    let SetExpr::Select(select) = query.body.as_mut() else { return Ok(()) };
    if assigned_in(&select.projection).is_empty() {
        return Ok(());
    }
    let mut columns = std::mem::take(&mut select.projection);
    let (mut known, mut read, mut left) = (BTreeMap::new(), BTreeSet::new(), PARTS_MAX);
    for item in &mut columns {
        let (SelectItem::UnnamedExpr(column) | SelectItem::ExprWithAlias { expr: column, .. }) = item else { continue };
        let assigned = assigned_in(column);
        let mut behind = Vec::new();
        for name in &assigned {
            behind.push((name.clone(), value_after(column, name)?.ok_or_else(|| refused(name))?));
        }
        for part in behind.iter_mut().map(|(_, value)| value).chain([&mut *column]) {
            strip_assignments(part);
            let here = names(part, variable);
            let has_query = visit_relations(part, |_| ControlFlow::Break(())).is_break();
            // Inside a subquery, an inlined name could resolve to a different column.
            let is_elsewhere = |name: &&String| assigned.contains(*name) || (has_query && known.contains_key(*name));
            if let Some(name) = here.iter().find(is_elsewhere) {
                return Err(refused(name));
            }
            substitute(part, &known, &mut left)?;
            read.extend(here);
        }
        known.extend(behind);
    }
    // A variable that is never read, or is read outside the select list, is meant to carry state to the session or the
    // next row. Inlining cannot do that.
    let around = names(select.as_ref(), variable).into_iter().chain(names(&query.order_by, variable));
    let outside = around.into_iter().find(|name| known.contains_key(name));
    select.projection = columns;
    match outside.or_else(|| known.into_keys().find(|name| !read.contains(name))) {
        Some(name) => Err(refused(&name)),
        None => Ok(()),
    }
}

fn refused(name: &str) -> Error {
    Error::Invalid(format!(
        "this use of {name} := … is not supported: the variable must be assigned on every row and read only \
         by later columns of the same select list; use SET {name} = … for a session variable, or a window \
         function such as ROW_NUMBER() to carry values across rows"
    ))
}

/// Returns the variable's name if `expr` is a user variable (`@name`).
fn variable(expr: &Expr) -> Option<String> {
    let name = match expr {
        Expr::Identifier(name) => &name.value,
        Expr::Value(ValueWithSpan { value: Value::Placeholder(name), .. }) => name,
        _ => return None,
    };
    (name.starts_with('@') && !name.starts_with("@@")).then(|| variable_name(name).ok()).flatten()
}

fn assignment(expr: &Expr) -> Option<(String, &Expr)> {
    match expr {
        Expr::BinaryOp { left, op: BinaryOperator::Assignment, right } => Some((variable(left)?, right)),
        _ => None,
    }
}

fn names(tree: &impl Visit, name_of: impl Fn(&Expr) -> Option<String>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let _ = visit_expressions(tree, |part| {
        names.extend(name_of(part));
        ControlFlow::<()>::Continue(())
    });
    names
}

fn assigned_in(tree: &impl Visit) -> BTreeSet<String> {
    names(tree, |part| assignment(part).map(|(name, _)| name))
}

/// Returns the value of variable `name` after evaluating `expr`, or `None` if `expr` does not assign it.
fn value_after(expr: &Expr, name: &str) -> Result<Option<Expr>, Error> {
    if !assigned_in(expr).contains(name) {
        return Ok(None);
    }
    if let Some((assigned, value)) = assignment(expr) {
        return match assigned == name {
            true => Ok(Some(value.clone())),
            false => value_after(value, name),
        };
    }
    // Every branch must assign the variable, or its value would depend on the previous row.
    let always = |part: &Expr| value_after(part, name)?.ok_or_else(|| refused(name));
    match expr {
        Expr::Nested(part) | Expr::Cast { expr: part, .. } => value_after(part, name),
        Expr::Case { conditions, else_result: Some(other), .. } => {
            let mut made = expr.clone();
            let Expr::Case { conditions: made_conditions, else_result, .. } = &mut made else { return Ok(None) };
            for (when, made) in conditions.iter().zip(made_conditions) {
                made.result = always(&when.result)?;
            }
            *else_result = Some(Box::new(always(other)?));
            Ok(Some(made))
        }
        Expr::Function(function) if function.name.to_string().eq_ignore_ascii_case("if") => {
            let mut made = function.clone();
            let FunctionArguments::List(list) = &mut made.args else { return Err(refused(name)) };
            for value in list.args.iter_mut().skip(1) {
                let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = value else { return Err(refused(name)) };
                *value = always(value)?;
            }
            Ok(Some(Expr::Function(made)))
        }
        _ => Err(refused(name)),
    }
}

/// Replaces each assignment with its right-hand side.
fn strip_assignments(expr: &mut Expr) {
    let _ = visit_expressions_mut(expr, |part| {
        if assignment(part).is_some()
            && let Expr::BinaryOp { right, .. } = part
        {
            *part = Expr::Nested(Box::new(std::mem::replace(right.as_mut(), null())));
        }
        ControlFlow::<()>::Continue(())
    });
}

/// Substitutes the `known` expressions for variables, within the remaining node budget `left`.
fn substitute(expr: &mut Expr, known: &BTreeMap<String, Expr>, left: &mut usize) -> Result<(), Error> {
    let put = visit_expressions_mut(expr, |part| {
        let Some(value) = variable(part).and_then(|name| known.get(&name)) else { return ControlFlow::Continue(()) };
        let (mut parts, mut is_volatile) = (0, false);
        let _ = visit_expressions(value, |part| {
            parts += 1;
            let is_one = |name: String| VOLATILE.iter().any(|known| known.eq_ignore_ascii_case(&name));
            is_volatile |= matches!(part, Expr::Function(function) if is_one(function.name.to_string()));
            ControlFlow::<()>::Continue(())
        });
        match left.checked_sub(parts).filter(|_| !is_volatile) {
            Some(fewer) => {
                *left = fewer;
                *part = Expr::Nested(Box::new(value.clone()));
                ControlFlow::Continue(())
            }
            None => ControlFlow::Break(()),
        }
    });
    match put {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(()) => Err(Error::Invalid(
            "an expression assigned with := is nondeterministic or too large to expand; compute it in a \
             derived table instead"
                .to_owned(),
        )),
    }
}
