//! Warnings about rule definitions that are valid but probably a mistake.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, SelectItem, Statement as Ast};

use crate::syntax::visit::visit_expressions;

const TEMPLATE: &str = "HINT is plain text, so {{ … }} is not replaced; remove it, because a finding already shows \
                        its node, item and value";

const CHANGING_ITEM: &str = "item contains the value, so each change of the value starts a new finding and restarts \
                             FOR; use a stable name as item";

pub(super) fn of(hint: &str, statement: &Ast) -> Vec<String> {
    let has_template = hint.split("{{").skip(1).any(|rest| rest.contains("}}"));
    let warnings = [has_template.then_some(TEMPLATE), item_contains_value(statement).then_some(CHANGING_ITEM)];
    warnings.into_iter().flatten().map(str::to_owned).collect()
}

/// Whether `item` is a concatenation that includes the expression of `value`.
fn item_contains_value(statement: &Ast) -> bool {
    let (Some(Expr::Function(item)), Some(value)) = (column(statement, "item"), column(statement, "value")) else {
        return false;
    };
    let find = |part: &Expr| if part == value { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
    item.name.to_string().to_lowercase().contains("concat")
        && !matches!(value, Expr::Value(_))
        && visit_expressions(item, find).is_break()
}

fn column<'a>(statement: &'a Ast, name: &str) -> Option<&'a Expr> {
    let Ast::Query(query) = statement else { return None };
    query.body.as_select()?.projection.iter().find_map(|item| match item {
        SelectItem::ExprWithAlias { expr, alias } if alias.value.eq_ignore_ascii_case(name) => Some(expr),
        _ => None,
    })
}
