//! Rewrites a MySQL AST into one that DataFusion can plan. The SQL text is never modified.
//!
//! Operators become internal function calls (`operator`), because their types are unknown until columns are resolved.
//! Synonyms and alternative syntax for supported features are normalized here.

use std::ops::ControlFlow;

use sqlparser::ast::{
    BinaryOperator, Expr, JoinConstraint, JoinOperator, LimitClause, NamedWindowExpr, Query, Select, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, TableFactor, TableWithJoins, TrimWhereField, UnaryOperator, Value,
    ValueWithSpan, VisitorMut,
};

use super::binary::{binary, in_list, nested};
use super::expr::{
    call, condition, constraint, null, number, object_name, operands, operate, operator, text, to_condition,
};
use super::functions::collation::{COLLATE, Collation};
use super::functions::zone::Zone;
use super::operator::{Binary, Operator};
use super::{Dialect, assignment, call_rewrites, intervals, pipes, query_rewrites};
use crate::syntax::names::variable_name;
use crate::syntax::visit::VisitMut;
use crate::variables::{Context, Setting};
use crate::{Error, ErrorKind, variables};

/// Rewrites all expressions of a statement or of a part of one.
pub fn to_datafusion(tree: &mut impl VisitMut, context: &Context<'_>) -> Result<(), Error> {
    match tree.visit(&mut Rewriter { context, depth: 0, is_in_unnest: false }) {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(error) => Err(error),
    }
}

/// A LIMIT that no result reaches, and to which an offset can be added without overflow.
const ROWS_ALL: i64 = i64::MAX / 2;

struct Rewriter<'a> {
    context: &'a Context<'a>,
    /// The query nesting depth.
    depth: usize,
    /// Whether the next expression is the argument of UNNEST.
    is_in_unnest: bool,
}

impl VisitorMut for Rewriter<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        // Ignore locking clauses, because a query reads an immutable revision.
        query.locks.clear();
        let limits = match &mut query.limit_clause {
            Some(LimitClause::LimitOffset { limit, .. }) => limit.as_mut(),
            Some(LimitClause::OffsetCommaLimit { limit, .. }) => Some(limit),
            None => None,
        };
        if let Some(Expr::Value(ValueWithSpan { value: Value::Number(digits, _), .. })) = limits
            && digits.parse::<u64>().is_ok_and(|most| i64::try_from(most).is_err())
        {
            // A huge LIMIT is MySQL's idiom for all rows.
            *digits = ROWS_ALL.to_string();
        }
        self.depth += 1;
        if self.depth > 1 {
            query_rewrites::name_as_typed(query);
        }
        query_rewrites::windows::inherit_in_order_by(query)?;
        if let Err(error) = assignment::in_place(query) {
            return ControlFlow::Break(error);
        }
        match set_operations(&mut query.body) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(error),
        }
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        query_rewrites::windows::inherit(select)?;
        let is_dual = |factor: &TableFactor| matches!(factor, TableFactor::Table { name, .. } if name.to_string().eq_ignore_ascii_case("dual"));
        if let [only] = select.from.as_slice()
            && only.joins.is_empty()
            && is_dual(&only.relation)
        {
            select.from.clear();
        }
        if select.into.is_some() {
            let why = "SELECT … INTO is not supported; use SET @name = (SELECT …)";
            return ControlFlow::Break(Error::ReadsOnly(why.to_owned()));
        }
        for item in &mut select.projection {
            // `schema.t.*` is equivalent to `t.*`.
            if let SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) = item {
                name.0.drain(..name.0.len().saturating_sub(1));
            }
        }
        for part in [&mut select.selection, &mut select.having].into_iter().flatten() {
            if self.context.dialect() == Dialect::Current
                && let Err(error) = pipes::check_condition(part)
            {
                return ControlFlow::Break(error);
            }
            to_condition(part);
        }
        select.from.iter_mut().for_each(joins);
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::NestedJoin { table_with_joins, .. } = factor {
            joins(table_with_joins);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        for definition in &mut select.named_window {
            if let NamedWindowExpr::WindowSpec(window) = &mut definition.1
                && let Err(error) = intervals::rewrite_frame(window)
            {
                return ControlFlow::Break(error);
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Expr::Function(function) = &expr
            && let Some(query) = call_rewrites::as_query(function)
        {
            *expr = query;
        }
        if self.context.dialect() == Dialect::Current
            && let Err(error) = pipes::check(expr)
        {
            return ControlFlow::Break(error);
        }
        collate_constants(expr, self.context);
        let is_unnest = matches!(expr, Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("unnest"));
        let is_unnested = std::mem::replace(&mut self.is_in_unnest, is_unnest);
        match expr {
            // Arrays of columns could be nested to any size, and nothing counts their memory.
            Expr::Array(array) if !is_unnested && !array.elem.iter().all(is_literal) => ControlFlow::Break(no_arrays()),
            Expr::InList { list, .. } if matches!(list.as_slice(), [Expr::Array(_)]) => ControlFlow::Break(no_arrays()),
            Expr::BinaryOp { left, op: BinaryOperator::Assignment, .. } => ControlFlow::Break(Error::Invalid(format!(
                "{left} := … is not supported in this position; run SET {left} = … before the statement"
            ))),
            _ => ControlFlow::Continue(()),
        }
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        // The subexpressions have already been rewritten.
        match rewritten(std::mem::replace(expr, null()), self.context) {
            Ok(made) => {
                *expr = made;
                ControlFlow::Continue(())
            }
            Err(error) => ControlFlow::Break(error),
        }
    }
}

/// Makes a test of constant strings use the connection's collation. A column's own collation takes precedence over it.
fn collate_constants(test: &mut Expr, context: &Context<'_>) {
    let is_constant = |operand: &&Expr| match operand {
        Expr::Value(value) => matches!(value.value, Value::SingleQuotedString(_) | Value::DoubleQuotedString(_)),
        Expr::Identifier(name) => name.value.starts_with('@'),
        _ => false,
    };
    if !pipes::tested(test).is_some_and(|operands| operands.len() > 1 && operands.iter().all(is_constant))
        || Collation::parse(context.collation()).is_none()
    {
        return;
    }
    if let Expr::BinaryOp { left: first, .. }
    | Expr::Like { expr: first, .. }
    | Expr::RLike { expr: first, .. }
    | Expr::Between { expr: first, .. }
    | Expr::InList { expr: first, .. } = test
    {
        **first = Expr::Collate { expr: first.clone(), collation: object_name(context.collation()) };
    }
}

/// Replaces the synonyms of INNER JOIN, and converts the ON clauses to conditions.
fn joins(table: &mut TableWithJoins) {
    for join in &mut table.joins {
        if let JoinOperator::StraightJoin(constraint)
        | JoinOperator::CrossJoin(constraint @ (JoinConstraint::On(_) | JoinConstraint::Using(_))) =
            &join.join_operator
        {
            join.join_operator = JoinOperator::Inner(constraint.clone());
        }
        if let Some(JoinConstraint::On(part)) = constraint(&mut join.join_operator) {
            to_condition(part);
        }
    }
}

/// Recursively rewrites the set operations that must count duplicate rows.
fn set_operations(body: &mut SetExpr) -> Result<(), Error> {
    if let SetExpr::SetOperation { left, right, .. } = body {
        set_operations(left)?;
        set_operations(right)?;
    }
    query_rewrites::numbered_set_operation(body)
}

fn is_literal(expr: &Expr) -> bool {
    match expr {
        Expr::UnaryOp { expr, .. } => is_literal(expr),
        other => matches!(other, Expr::Value(_) | Expr::TypedString(_) | Expr::Array(_)),
    }
}

fn no_arrays() -> Error {
    let remedy = "use IN (a, b) for a list, JSON_ARRAY() for a value, or backticks to quote a name";
    Error::Invalid(format!("arrays are not supported here; {remedy}"))
}

fn negated(expr: Expr, negated: bool) -> Expr {
    if negated { operator(Operator::Not, vec![expr]) } else { expr }
}

fn escape(clause: Option<Box<Expr>>, context: &Context<'_>) -> Result<Expr, Error> {
    let Some(clause) = clause else { return Ok(text(context.escape())) };
    match *clause {
        Expr::Value(ValueWithSpan {
            value: Value::SingleQuotedString(escape) | Value::DoubleQuotedString(escape),
            ..
        }) if escape.chars().count() <= 1 => Ok(text(&escape)),
        other => Err(Error::Invalid(format!("ESCAPE must be a single character, not {other}"))),
    }
}

fn rewritten(expr: Expr, context: &Context<'_>) -> Result<Expr, Error> {
    Ok(match expr {
        Expr::Identifier(name) if name.value.starts_with('@') => variable(&name.value, context)?,
        // sqlparser treats a quoted variable name as a placeholder.
        Expr::Value(ValueWithSpan { value: Value::Placeholder(name), .. }) if name.starts_with('@') => {
            variable(&name, context)?
        }
        Expr::Identifier(name) if name.quote_style.is_none() && call_rewrites::is_bare(&name.value) => {
            call_bare(&name.value, context)?
        }
        Expr::CompoundIdentifier(parts) if parts[0].value.starts_with("@@") => {
            let name: Vec<_> = parts.iter().map(|part| part.value.as_str()).collect();
            variable(&name.join("."), context)?
        }
        Expr::Value(ValueWithSpan { value: Value::Number(digits, _), .. }) if digits.contains(['e', 'E']) => {
            operator(Operator::Double, vec![text(&digits)])
        }
        Expr::Prefixed { value, .. } => *value,
        Expr::Function(function) => call_rewrites::rewrite(function, context)?,
        Expr::BinaryOp { left, op, right } => binary(*left, op, *right)?,
        Expr::UnaryOp { op, expr } => unary(op, *expr)?,
        Expr::IsTrue(expr) => Expr::IsTrue(Box::new(condition(*expr))),
        Expr::IsNotTrue(expr) => Expr::IsNotTrue(Box::new(condition(*expr))),
        Expr::IsFalse(expr) => Expr::IsFalse(Box::new(condition(*expr))),
        Expr::IsNotFalse(expr) => Expr::IsNotFalse(Box::new(condition(*expr))),
        Expr::IsUnknown(expr) => Expr::IsNull(expr),
        Expr::IsNotUnknown(expr) => Expr::IsNotNull(expr),
        Expr::Case { operand, conditions, else_result, .. } => {
            let mut args = Vec::with_capacity(2 * conditions.len() + 1);
            for when in conditions {
                args.push(match &operand {
                    Some(operand) => operate(nested(operand.as_ref().clone()), Binary::When, when.condition),
                    None => when.condition,
                });
                args.push(when.result);
            }
            args.extend(else_result.map(|otherwise| *otherwise));
            operator(Operator::Case, args)
        }
        Expr::Between { expr, negated: not, low, high } => {
            negated(operator(Operator::Between, vec![*expr, *low, *high]), not)
        }
        Expr::InList { expr, list, negated: not } => negated(in_list(*expr, list)?, not),
        Expr::Like { negated: not, expr, pattern, escape_char, .. } => {
            negated(call("like", vec![*expr, *pattern, escape(escape_char, context)?]), not)
        }
        Expr::SimilarTo { negated: not, expr, pattern, escape_char } => {
            negated(call("similar_to", vec![*expr, *pattern, escape(escape_char, context)?]), not)
        }
        Expr::RLike { negated: not, expr, pattern, .. } => negated(call("regexp_like", vec![*expr, *pattern]), not),
        Expr::Cast { expr, data_type, .. } => operator(Operator::Cast, vec![*expr, text(&data_type.to_string())]),
        Expr::Convert { expr, data_type: Some(data_type), .. } => {
            operator(Operator::Cast, vec![*expr, text(&data_type.to_string())])
        }
        Expr::TypedString(typed) => match typed.value.value.into_string() {
            Some(value) => operator(Operator::Cast, vec![text(&value), text(&typed_name(&typed.data_type, &value))]),
            None => return Err(Error::Invalid(format!("{} requires a string literal", typed.data_type))),
        },
        // Character sets are ignored: all text is UTF-8.
        Expr::Convert { expr, .. } => operator(Operator::Text, vec![*expr]),
        Expr::Collate { expr, collation } => {
            let name = collation.0.last().and_then(|part| part.as_ident()).map(|name| name.value.to_lowercase());
            call(COLLATE.name, vec![*expr, text(&name.unwrap_or_default())])
        }
        Expr::Substring { expr, substring_from: Some(from), substring_for, .. } => {
            let parts = [*expr, *from].into_iter().chain(substring_for.map(|length| *length));
            call("substr", parts.collect())
        }
        Expr::Position { expr, r#in } => call("locate", vec![*expr, *r#in]),
        Expr::Trim { expr, trim_where, trim_what, .. } => {
            let name = match trim_where {
                Some(TrimWhereField::Leading) => "trim_leading",
                Some(TrimWhereField::Trailing) => "trim_trailing",
                Some(TrimWhereField::Both) | None => "trim_both",
            };
            call(name, vec![*expr, trim_what.map_or_else(|| text(" "), |what| *what)])
        }
        Expr::Ceil { expr, .. } => call("ceil", vec![*expr]),
        Expr::Floor { expr, .. } => call("floor", vec![*expr]),
        Expr::Extract { field, expr, .. } => call("extract", vec![text(&field.to_string().to_uppercase()), *expr]),
        Expr::AtTimeZone { timestamp, time_zone } => {
            call("convert_tz", vec![*timestamp, text(context.time_zone()), known_zone(*time_zone)?])
        }
        Expr::MemberOf(member) => call("#member_of", vec![*member.array, *member.value]),
        other => other,
    })
}

/// Rejects a literal that is not a time zone, for which CONVERT_TZ would return NULL.
fn known_zone(zone: Expr) -> Result<Expr, Error> {
    match &zone {
        Expr::Value(name) if name.value.clone().into_string().is_some_and(|name| Zone::parse(&name).is_none()) => {
            let remedy = "use an offset such as '+02:00', or a name such as 'Europe/Berlin'";
            Err(Error::Wrong(ErrorKind::TimeZone, format!("unknown time zone {name}; {remedy}")))
        }
        _ => Ok(zone),
    }
}

fn call_bare(name: &str, context: &Context<'_>) -> Result<Expr, Error> {
    match call(name, Vec::new()) {
        Expr::Function(function) => call_rewrites::rewrite(function, context),
        other => Ok(other),
    }
}

/// The type of a literal such as `TIMESTAMP '…'`, with the fractional precision of its text.
fn typed_name(data_type: &sqlparser::ast::DataType, value: &str) -> String {
    let name = data_type.to_string().to_uppercase();
    let digits = value
        .rsplit_once('.')
        .map_or(0, |(_, fraction)| fraction.bytes().take_while(u8::is_ascii_digit).take(6).count());
    match name.as_str() {
        "TIMESTAMP" | "DATETIME" | "TIME" if digits > 0 => format!("{name}({digits})"),
        _ => name,
    }
}

fn unary(op: UnaryOperator, expr: Expr) -> Result<Expr, Error> {
    Ok(match op {
        UnaryOperator::BangNot | UnaryOperator::Not => operator(Operator::Not, vec![expr]),
        UnaryOperator::Minus => operator(Operator::Negate, vec![expr]),
        UnaryOperator::Plus => nested(expr),
        UnaryOperator::BitwiseNot => operator(Operator::BitNot, vec![expr]),
        other => {
            return Err(Error::Invalid(format!(
                "operator {other} is not supported; use MySQL's operators and functions (see docs/reference/SQL.md)"
            )));
        }
    })
}

fn variable(typed: &str, context: &Context<'_>) -> Result<Expr, Error> {
    Ok(match variables::get(&variable_name(typed)?, context)? {
        Setting::Null => null(),
        Setting::Number(value) => match value.strip_prefix('-') {
            Some(positive) => operator(Operator::Negate, vec![number(positive)]),
            None if value.contains(['e', 'E']) => operator(Operator::Double, vec![text(&value)]),
            None => number(&value),
        },
        Setting::Text(value) => text(&value),
    })
}

/// Flattens the ANDs and ORs of a rewritten condition into their operands, for inspection before planning.
pub fn conjuncts(condition: &mut Expr) -> Vec<&mut Expr> {
    // Look up the operands twice, so that the borrow has ended if `condition` itself is returned below.
    for op in [Operator::Truth, Operator::And, Operator::Or] {
        if operands(condition, op).is_some() {
            return operands(condition, op).unwrap_or_default().into_iter().flat_map(conjuncts).collect();
        }
    }
    if matches!(condition, Expr::Nested(_)) {
        return match condition {
            Expr::Nested(inner) => conjuncts(inner),
            _ => Vec::new(),
        };
    }
    vec![condition]
}
