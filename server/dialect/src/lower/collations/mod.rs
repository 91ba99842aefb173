//! Applies COLLATE to a plan that is not lowered yet.
//!
//! A collation is metadata of a field, so DataFusion passes it through aliases, derived tables and views. Wherever a
//! collated string is compared, sorted or grouped, a key that compares bytewise takes its place.

mod nodes;

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::FieldRef;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result, ScalarValue, internal_err, not_impl_err};
use datafusion::functions_aggregate::first_last::first_value;
use datafusion::logical_expr::expr::{AggregateFunction, InSubquery};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Projection, ScalarUDF, lit};

use super::groups;
use super::instants::text_of;
use crate::functions::all;
use crate::functions::collation::{COLLATE, Collation, EXTREME, FOLDED, KEY};
use crate::functions::definition::{Argument, Definition};
use crate::list_aggregates::{DISTINCT, GROUP_CONCAT};
use crate::logical_functions::{Callee, Planned};
use crate::operator::{Binary, Operator};
use crate::types::Type;

/// The field metadata key of a collation's name.
const COLLATION: &str = "unum.collation";

/// The metadata of a string that the function `name` returns. It has the collation of the arguments.
pub(crate) fn metadata(name: &str, args: &[Argument], fields: &[FieldRef]) -> HashMap<String, String> {
    let collation = match args {
        [_, given] if name == COLLATE.name => given.constant.as_ref().and_then(|name| name.to_text()).map(String::from),
        _ if name == Operator::Cast.name() => None,
        _ => strongest(fields).cloned(),
    };
    collation.map(|name| (COLLATION.to_owned(), name)).into_iter().collect()
}

/// Of several collations, a binary one applies, or else the first.
fn strongest(fields: &[FieldRef]) -> Option<&String> {
    let names = fields.iter().filter_map(|field| field.metadata().get(COLLATION));
    names.min_by_key(|name| Collation::parse(name).is_some())
}

/// Rewrites a plan, unless it has no COLLATE.
pub fn apply(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_collate = |expr: &Expr| matches!(expr, Expr::ScalarFunction(call) if call.name() == COLLATE.name);
    let mut has_collate = false;
    plan.apply_with_subqueries(|node| {
        node.apply_expressions(|expr| {
            has_collate |= expr.exists(|part| Ok(is_collate(part)))?;
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    if !has_collate {
        return Ok(plan);
    }
    Ok(plan.transform_up_with_subqueries(|node| in_node(node).map(Transformed::yes))?.data)
}

fn in_node(plan: LogicalPlan) -> Result<LogicalPlan> {
    // A union below may have gained a collation.
    let (plan, keyed_extremes) = nodes::with_keyed_extremes(nodes::with_collated_inputs(plan.recompute_schema()?)?)?;
    let mut schema = DFSchema::empty();
    plan.inputs().iter().for_each(|input| schema.merge(input.schema()));
    let names = NamePreserver::new(&plan);
    let plan = plan.map_expressions(|expr| {
        let name = names.save(&expr);
        let rewritten = expr.transform_up(|part| in_expr(part, &schema).map(Transformed::yes))?;
        Ok(Transformed::yes(name.restore(rewritten.data)))
    })?;
    let mut plan = groups::by_keys(plan.data, key_of)?;
    if let LogicalPlan::Sort(sort) = &mut plan {
        use_keys(sort.expr.iter_mut().map(|sort| &mut sort.expr), &schema)?;
    }
    nodes::without_keys(plan, &keyed_extremes)
}

/// The key of a collated string.
fn key_of(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    Ok(shared(std::slice::from_ref(expr), schema)?.map(|collation| under(&KEY, &collation, expr.clone().unalias())))
}

fn in_expr(expr: Expr, schema: &DFSchema) -> Result<Expr> {
    match expr {
        Expr::ScalarFunction(call) => match Planned::of(&call.func) {
            Some(callee) => in_call(callee, call.args, schema),
            None => Ok(Expr::ScalarFunction(call)),
        },
        Expr::AggregateFunction(call) => in_aggregate(call, schema),
        Expr::WindowFunction(mut call) => {
            use_keys(call.params.partition_by.iter_mut(), schema)?;
            use_keys(call.params.order_by.iter_mut().map(|sort| &mut sort.expr), schema)?;
            Ok(Expr::WindowFunction(call))
        }
        Expr::InSubquery(InSubquery { mut expr, mut subquery, negated }) => {
            if let Some(collation) = shared(&[Expr::clone(&expr), Expr::ScalarSubquery(subquery.clone())], schema)? {
                let column = Expr::Column(Column::from(subquery.subquery.schema().qualified_field(0)));
                let keys = Projection::try_new(vec![under(&KEY, &collation, column).alias("#key")], subquery.subquery)?;
                subquery.subquery = Arc::new(LogicalPlan::Projection(keys));
                *expr = under(&KEY, &collation, Expr::clone(&expr));
            }
            Ok(Expr::InSubquery(InSubquery { expr, subquery, negated }))
        }
        other => Ok(other),
    }
}

fn in_aggregate(mut call: AggregateFunction, schema: &DFSchema) -> Result<Expr> {
    match (call.func.name(), call.params.args.as_mut_slice()) {
        ("count", args) if call.params.distinct => {
            for arg in args.iter_mut() {
                *arg = std::mem::take(arg).transform_up(|part| in_row_text(part, schema).map(Transformed::yes))?.data;
            }
            use_keys(args.iter_mut(), schema)?;
        }
        (GROUP_CONCAT, [options, _, value, sort_keys @ ..]) => {
            use_keys(sort_keys.iter_mut(), schema)?;
            if text_of(options).is_some_and(|options| options.starts_with(DISTINCT)) {
                let key = key_of(value, schema)?;
                call.params.args.extend(key);
            }
        }
        (name @ ("min" | "max"), [value]) if call.params.filter.is_none() => {
            if let Some(collation) = shared(std::slice::from_ref(value), schema)? {
                let nulls_last = under(&KEY, &collation, value.clone()).sort(name == "min", false);
                return Ok(first_value(value.clone(), vec![nulls_last]));
            }
        }
        _ => {}
    }
    Ok(Expr::AggregateFunction(call))
}

/// Uses keys in the text that stands for the row of `COUNT(DISTINCT a, b)`.
fn in_row_text(mut expr: Expr, schema: &DFSchema) -> Result<Expr> {
    if let Expr::ScalarFunction(text) = &mut expr
        && text.name() == Operator::Text.name()
        && let [Expr::ScalarFunction(row)] = text.args.as_mut_slice()
        && row.name() == "json_array"
    {
        use_keys(row.args.iter_mut(), schema)?;
    }
    Ok(expr)
}

fn in_call(callee: Callee, mut args: Vec<Expr>, schema: &DFSchema) -> Result<Expr> {
    use Operator::{Between, Case, Chain, Greatest, InList, Least, NullIf};
    let compares = |ops: &str| ops.starts_with(|sign| Binary::of_sign(sign).is_comparison());
    let (compared, form) = match (callee, callee.name()) {
        (Callee::Operator(Chain), _) if text_of(&args[0]).is_some_and(compares) => (1..3, &KEY),
        (Callee::Operator(Between | InList | NullIf | Greatest | Least), _) | (_, "strcmp" | "field") => {
            (0..args.len(), &KEY)
        }
        (_, "like" | "find_in_set") => (0..args.len(), &FOLDED),
        (_, "instr" | "locate" | "regexp_like" | "regexp_instr" | "regexp_substr" | "regexp_replace") => {
            (0..2, &FOLDED)
        }
        _ => return Ok(planned(callee, args)),
    };
    let Some(collation) = shared(args.get(compared.clone()).unwrap_or_default(), schema)? else {
        return Ok(planned(callee, args));
    };
    let converted = |arg: &Expr| under(form, &collation, arg.clone());
    match callee {
        Callee::Operator(NullIf) => {
            let equal = planned(Callee::Operator(Chain), vec![lit("="), converted(&args[0]), converted(&args[1])]);
            return Ok(planned(Callee::Operator(Case), vec![equal, lit(ScalarValue::Null), args.remove(0)]));
        }
        Callee::Operator(operator @ (Greatest | Least)) => {
            let options = [lit(&collation), lit(operator == Greatest)];
            return Ok(planned(Callee::Function(&EXTREME), options.into_iter().chain(args).collect()));
        }
        // A regular expression observes only the collation's case sensitivity. The flags, which are the last optional
        // argument, override it.
        Callee::Function(regexp) if regexp.name.starts_with("regexp_") => {
            let Some(concat) = all::find("concat") else { return internal_err!("function concat is not registered") };
            let (at, prefix) = if args.len() == regexp.most { (regexp.most - 1, "i") } else { (1, "(?i)") };
            if Collation::parse(&collation).is_some_and(Collation::ignores_case) {
                args[at] = planned(Callee::Function(concat), vec![lit(prefix), args[at].clone()]);
            }
        }
        _ => args[compared].iter_mut().for_each(|arg| *arg = converted(arg)),
    }
    Ok(planned(callee, args))
}

/// Replaces each collated expression with its key.
fn use_keys<'a>(exprs: impl Iterator<Item = &'a mut Expr>, schema: &DFSchema) -> Result<()> {
    for expr in exprs {
        if let Some(key) = key_of(expr, schema)? {
            *expr = key;
        }
    }
    Ok(())
}

/// The collation under which `exprs` are compared. `None` if they are compared bytewise, or not as strings.
fn shared(exprs: &[Expr], schema: &DFSchema) -> Result<Option<String>> {
    let fields = exprs.iter().map(|expr| Ok(expr.to_field(schema)?.1)).collect::<Result<Vec<FieldRef>>>()?;
    let Some(name) = strongest(&fields).filter(|name| Collation::parse(name).is_some()) else { return Ok(None) };
    if exprs.iter().any(|expr| matches!(expr, Expr::Placeholder(_))) {
        // It could be a number. The planner then uses the statement's literals instead.
        return not_impl_err!("a parameter cannot be compared under a collation");
    }
    let is_string = |field: &FieldRef| matches!(Type::from(field.data_type()), Type::Text | Type::Bytes | Type::Null);
    Ok(fields.iter().all(is_string).then(|| name.clone()))
}

fn under(function: &'static Definition, collation: &str, value: Expr) -> Expr {
    planned(Callee::Function(function), vec![lit(collation), value])
}

fn planned(callee: Callee, args: Vec<Expr>) -> Expr {
    ScalarUDF::from(Planned::new(callee)).call(args)
}
