//! Translates planning errors into user-facing messages.
//!
//! DataFusion's errors refer to its own types, signatures and fields. The most common ones are restated with the
//! column, the call and the closest known name; the others pass through.

use std::ops::ControlFlow;

use datafusion::common::{Column, SchemaError};
use datafusion::error::DataFusionError;
use datafusion::execution::SessionState;
use sqlparser::ast::{Expr, Statement as Ast, Visitor};
use unum_dialect::call_rewrites;
use unum_dialect::error_messages::{RENAMED, SORT_KEY_NOT_SELECTED, ungrouped};
use unum_dialect::suggest;
use unum_dialect::syntax::dialect::INTERVAL;
use unum_dialect::syntax::visit::Visit;

use super::positions::{place_of_call, place_of_column};
use crate::{Error, ErrorKind, Named, hints};

/// Converts a DataFusion planning error into a user-facing error.
pub(crate) fn explain(error: DataFusionError, statement: &Ast, session: &SessionState) -> Error {
    if let DataFusionError::SchemaError(schema, _) = error.find_root() {
        match schema.as_ref() {
            SchemaError::FieldNotFound { field, valid_fields } => {
                return no_column(field, valid_fields, statement);
            }
            SchemaError::AmbiguousReference { field } => {
                let (name, place) = (&field.name, place_of_column(statement, field, &[]));
                let what = format!("column {name}{place} is ambiguous; qualify it as table.{name}");
                return Error::Wrong(ErrorKind::Ambiguous, what);
            }
            _ => {}
        }
    }
    let message = error.strip_backtrace().replace(RENAMED, "");
    if let Some(name) = between(&message, "Invalid function '", "'") {
        return no_function(name, session, &place_of_call(statement, name));
    }
    if let Some(signature) = between(&message, "No function matches the given name and argument types '", "'") {
        return wrong_arguments(signature, &message, statement, session);
    }
    if let Some(column) = between(&message, "column \"", "\" must appear in the GROUP BY clause") {
        return Error::Wrong(ErrorKind::Ungrouped, ungrouped(column));
    }
    if message.contains("For SELECT DISTINCT, ORDER BY expressions") {
        return Error::Wrong(ErrorKind::Undistinct, SORT_KEY_NOT_SELECTED.to_owned());
    }
    error.into()
}

fn between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    let start = text.find(before)? + before.len();
    Some(&text[start..start + text[start..].find(after)?])
}

fn no_column(field: &Column, valid: &[Column], statement: &Ast) -> Error {
    let place = place_of_column(statement, field, valid);
    let is_generated = |column: &Column| column.name.starts_with('#') || column.name.contains(RENAMED);
    let valid: Vec<Column> = valid.iter().filter(|column| !is_generated(column)).cloned().collect();
    let remedy = hints::names::column(field, &valid);
    let what = format!("unknown column {}{place}; {remedy}", field.flat_name().replace(RENAMED, ""));
    Error::Unknown(Named::Column, what)
}

fn no_function(name: &str, session: &SessionState, place: &str) -> Error {
    let name = name.to_lowercase();
    if name == INTERVAL {
        let uses = "NOW() - INTERVAL 1 HOUR or DATE_BIN(INTERVAL 5 MINUTE, time)";
        return Error::Invalid(format!(
            "INTERVAL is not a value; use it as in {uses}, and compare a duration column with a plain number"
        ));
    }
    if let Some(usage) = call_rewrites::usage(&name) {
        return Error::Invalid(format!("invalid arguments for {name}; usage: {usage}"));
    }
    if session.window_functions().contains_key(&name) {
        return Error::Unknown(Named::Function, format!("{name}{place} is a window function; add OVER (ORDER BY …)"));
    }
    if let Some(equivalent) = hints::names::function(&name) {
        return Error::Unknown(Named::Function, format!("unknown function {name}{place}; use {equivalent}"));
    }
    let scalar = session.scalar_functions().keys();
    let own = scalar.chain(session.aggregate_functions().keys()).chain(session.window_functions().keys());
    let mut known: Vec<&str> = own.map(String::as_str).filter(|name| !call_rewrites::is_inner(name)).collect();
    call_rewrites::names().for_each(|name| known.push(name));
    let near = suggest::nearest(&name, known).filter(|near| suggest::is_misspelling(&name, near));
    suggest::unknown(
        Named::Function,
        &format!("{name}{place}"),
        near,
        "docs/reference/SQL.md for the MySQL functions that Unum has",
    )
}

/// The error for a call with unsupported argument types. `signature` is DataFusion's, such as `sum(Utf8)`.
fn wrong_arguments(signature: &str, message: &str, statement: &Ast, session: &SessionState) -> Error {
    // Unum's own functions already give a clear message.
    if let Some(own) = between(message, "user-defined coercion failed with: Error during planning: ", ". No function") {
        return Error::Invalid(own.to_owned());
    }
    let (name, types) = signature.split_once('(').unwrap_or((signature, ""));
    // The parameters of a type, as in `Decimal128(2, 2)`, are separated by commas too.
    let types = types.trim_end_matches(')').split(", ").filter(|name| name.starts_with(char::is_uppercase));
    let types: Vec<&str> = types.map(sql_type).collect();
    // Rewritten calls contain internal functions, whose names start with #.
    let call = first_call(statement, name).filter(|call| !call.contains('#'));
    let call = call.unwrap_or_else(|| format!("{name}({})", types.join(", ")));
    let given = match types.len() {
        0 => "an empty argument list".to_owned(),
        _ => types.join(", "),
    };
    let remedy = usage(name, session).map_or_else(
        || "check the number and order of arguments, or CAST them".to_owned(),
        |usage| format!("use {usage}, with CAST where a type differs"),
    );
    Error::Invalid(format!("{call} is not a valid call: {name} does not accept {given}; {remedy}"))
}

/// The syntax of a function whose arguments DataFusion checks.
fn usage<'a>(name: &str, session: &'a SessionState) -> Option<&'a str> {
    Some(match name {
        "date_bin" => "DATE_BIN(INTERVAL 5 MINUTE, time)",
        "date_trunc" => "DATE_TRUNC('hour', time)",
        "histogram_quantile" => "HISTOGRAM_QUANTILE(0.99, le, count)",
        "percentile_cont" => "percentile_cont(0.95) WITHIN GROUP (ORDER BY x)",
        _ => {
            let scalar = session.scalar_functions().get(name).and_then(|function| function.documentation());
            let aggregate = || session.aggregate_functions().get(name)?.documentation();
            let window = || session.window_functions().get(name)?.documentation();
            &scalar.or_else(aggregate).or_else(window)?.syntax_example
        }
    })
}

fn sql_type(arrow: &str) -> &str {
    match arrow {
        "Utf8" | "LargeUtf8" | "Utf8View" => "TEXT",
        "Int64" => "BIGINT",
        "UInt64" => "BIGINT UNSIGNED",
        "Float64" => "DOUBLE",
        "Boolean" => "BOOLEAN",
        "Binary" => "BLOB",
        timestamp if timestamp.starts_with("Timestamp") => "TIMESTAMP",
        decimal if decimal.starts_with("Decimal") => "DECIMAL",
        other => other,
    }
}

/// The SQL text of the first call of a function.
fn first_call(statement: &Ast, name: &str) -> Option<String> {
    struct Calls<'a>(&'a str);

    impl Visitor for Calls<'_> {
        type Break = String;

        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<String> {
            match expr {
                Expr::Function(function) if function.name.to_string().eq_ignore_ascii_case(self.0) => {
                    ControlFlow::Break(function.to_string())
                }
                _ => ControlFlow::Continue(()),
            }
        }
    }

    statement.visit(&mut Calls(name)).break_value()
}
