//! Replaces literals with plan parameters.
//!
//! Only literals compared with a column in WHERE are replaced. Elsewhere the value may affect the plan (LIMIT,
//! `ORDER BY 1`, a date format) or a column name. A parameter is a placeholder during logical planning, and afterwards
//! a function call that only `tables::parameter::fill` replaces.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::expr::{Placeholder, ScalarFunction};
use datafusion::logical_expr::{Expr, LogicalPlan, ScalarUDF};
use datafusion::physical_plan::ExecutionPlan;
use sqlparser::ast::{Expr as AstExpr, SetExpr, Statement as Ast, Value, ValueWithSpan};
use unum_dialect::operator::Operator;
use unum_dialect::syntax::fingerprint::{Fingerprint, Literal};
use unum_dialect::{expr, rewrite};

use super::omitted;
use crate::tables::parameter::{Open, Parameter, is_open, values_of};
use crate::tables::scan::TableScan;

/// Replaces each literal that is compared with a column by a placeholder. Returns whether there was one.
pub(crate) fn open(statement: &mut Ast, fingerprint: &Fingerprint) -> bool {
    match statement {
        Ast::Query(query) => open_in(&mut query.body, fingerprint),
        _ => false,
    }
}

fn open_in(body: &mut SetExpr, fingerprint: &Fingerprint) -> bool {
    match body {
        SetExpr::Select(select) => {
            select.selection.as_mut().is_some_and(|condition| open_condition(condition, fingerprint))
        }
        SetExpr::Query(query) => open_in(&mut query.body, fingerprint),
        SetExpr::SetOperation { left, right, .. } => open_in(left, fingerprint) | open_in(right, fingerprint),
        _ => false,
    }
}

fn open_condition(condition: &mut AstExpr, fingerprint: &Fingerprint) -> bool {
    let mut has_opened = false;
    for part in rewrite::conjuncts(condition) {
        if let Some(mut sides) = expr::operands(part, Operator::Chain)
            && let [op, left, right] = sides.as_mut_slice()
            && is_comparison(op)
        {
            has_opened |= match (is_column(left), is_column(right)) {
                (true, _) => open_literal(right, fingerprint),
                (_, true) => open_literal(left, fingerprint),
                _ => false,
            };
        } else if let Some(mut sides) = expr::operands(part, Operator::Between)
            && let [value, low, high] = sides.as_mut_slice()
            && is_column(value)
        {
            has_opened |= open_literal(low, fingerprint) | open_literal(high, fingerprint);
        }
    }
    has_opened
}

/// Whether an operator chain consists of a single comparison.
fn is_comparison(op: &AstExpr) -> bool {
    match op {
        AstExpr::Value(ValueWithSpan { value: Value::SingleQuotedString(op), .. }) => {
            matches!(op.as_str(), "=" | "!" | "<" | "L" | ">" | "G")
        }
        _ => false,
    }
}

fn is_column(expr: &AstExpr) -> bool {
    matches!(expr, AstExpr::Identifier(_) | AstExpr::CompoundIdentifier(_))
}

fn open_literal(expr: &mut AstExpr, fingerprint: &Fingerprint) -> bool {
    let AstExpr::Value(ValueWithSpan { value, span }) = expr else { return false };
    let literal = fingerprint.literals.iter().position(|literal| literal.at == span.start);
    // Keep literals that cannot be bound as scalar values later.
    let literal = literal.filter(|literal| fingerprint.literals[*literal].scalar().is_some());
    if let Some(literal) = literal {
        *value = Value::Placeholder(format!("${}", literal + 1));
    }
    literal.is_some()
}

/// The values of all parameterizable literals, keyed by placeholder ID.
pub(crate) fn literals(fingerprint: &Fingerprint) -> HashMap<String, ScalarValue> {
    let literal = |(position, literal): (usize, &Literal)| Some((format!("${}", position + 1), literal.scalar()?));
    fingerprint.literals.iter().enumerate().filter_map(literal).collect()
}

/// Converts a placeholder ID such as `$1` to a zero-based literal index.
fn literal_of(id: &str) -> Option<usize> {
    id.strip_prefix('$')?.parse::<usize>().ok()?.checked_sub(1)
}

/// The plan's parameters, in literal order. Returns `None` if a placeholder's type is unknown or does not match its
/// literal.
pub(crate) fn parameters(plan: &LogicalPlan, fingerprint: &Fingerprint) -> Option<Vec<Parameter>> {
    let types: HashMap<String, Option<DataType>> = plan.get_parameter_types().ok()?;
    let comparisons = omitted::comparisons(plan).ok()?;
    let parameter = |(id, data_type): (String, Option<DataType>)| {
        let is_own = |value: &Expr| matches!(value, Expr::Placeholder(own) if own.id == id);
        let comparison = comparisons.iter().find(|comparison| is_own(&comparison.value));
        let refused = comparison.map_or(&[][..], |comparison| comparison.omitted);
        Some(Parameter { literal: literal_of(&id)?, data_type: data_type?, refused })
    };
    let mut parameters = types.into_iter().map(parameter).collect::<Option<Vec<_>>>()?;
    parameters.sort_by_key(|parameter| parameter.literal);
    values_of(&parameters, fingerprint).map(|_| parameters)
}

/// Replaces each placeholder with a parameter call. Run this after logical optimization.
pub(crate) fn called(plan: LogicalPlan, parameters: &[Parameter]) -> Result<LogicalPlan> {
    let called = plan.transform_up_with_subqueries(|node| {
        node.map_expressions(|expr| {
            expr.transform_up(|expr| {
                let Expr::Placeholder(Placeholder { id, .. }) = &expr else { return Ok(Transformed::no(expr)) };
                let position = parameters.iter().position(|parameter| Some(parameter.literal) == literal_of(id));
                let Some(position) = position else {
                    return internal_err!("placeholder {id} has no matching parameter");
                };
                let function = Open::new(position, parameters[position].data_type.clone());
                let call = ScalarFunction::new_udf(Arc::new(ScalarUDF::from(function)), Vec::new());
                Ok(Transformed::yes(Expr::ScalarFunction(call)))
            })
        })
    });
    called.map(|called| called.data)
}

/// Whether parameters occur only in scans, the only operators that bind them.
pub(crate) fn are_in_scans(plan: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    let mut elsewhere = false;
    plan.apply(|node| {
        if node.downcast_ref::<TableScan>().is_none() {
            node.apply_expressions(&mut |expr| {
                elsewhere |= expr.exists(|part| Ok(is_open(part)))?;
                Ok(TreeNodeRecursion::Continue)
            })?;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(!elsewhere)
}
