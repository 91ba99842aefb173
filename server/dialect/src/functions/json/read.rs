//! Functions that inspect JSON: extraction, size, type, and conversion of scalars to SQL values.

use std::borrow::Cow;

use arrow::array::ArrayRef;

use crate::functions::definition::{ANY, Call, Definition, Outcome, RESULT_BYTES_MAX, Stop, some};
use crate::functions::json::args::{document, path, shown, single_path};
use crate::functions::json::parse::{find, plain_string};
use crate::functions::json::path::Step;
use crate::functions::json::value::Json;
use crate::functions::kernel::Batch;
use crate::functions::letters::count;
use crate::functions::returns;
use crate::value::Value;

pub(super) static FUNCTIONS: &[Definition] = &[
    Definition::new("json_extract", "json_extract(document, path, …)", (2, ANY), returns::json, extract)
        .with_kernel(|batch| at_keys(batch, canonical)),
    Definition::new("json_unquote", "json_unquote(json)", (1, 1), returns::text, |call| {
        Ok(Value::text(unquoted(&call.text(0)?)?.into_owned()))
    })
    .with_kernel(|batch| batch.map_texts(|text, out| unquoted(text).map(|plain| out.push_str(&plain)))),
    Definition::new("json_valid", "json_valid(text)", (1, 1), returns::bool, valid),
    Definition::new("json_length", "json_length(document[, path])", (1, 2), returns::int, length),
    Definition::new("json_keys", "json_keys(document[, path])", (1, 2), returns::json, keys),
    Definition::new("json_type", "json_type(document)", (1, 1), returns::text, |call| {
        Ok(Value::text(type_name(&document(call, 0)?)))
    }),
    Definition::new("json_depth", "json_depth(document)", (1, 1), returns::int, |call| {
        count(document(call, 0)?.depth())
    }),
    Definition::new("json_value", "json_value(document, path)", (2, 2), returns::text, value)
        .with_kernel(|batch| at_keys(batch, scalar_value)),
    Definition::new("json_pretty", "json_pretty(document)", (1, 1), returns::text, pretty),
    Definition::new("json_scalar_text", "json_scalar_text(json)", (1, 1), returns::text, scalar_text),
];

/// Returns the match of a single path without wildcards or ranges, otherwise an array of all matches. Returns NULL if
/// nothing matches.
fn extract(call: &Call<'_>) -> Outcome {
    let paths: Result<Vec<_>, Stop> = (1..call.count()).map(|at| path(call, at)).collect();
    let (document, paths) = (document(call, 0)?, paths?);
    let found: Vec<&Json> = paths.iter().flat_map(|path| path.select(&document)).collect();
    match (paths.as_slice(), found.as_slice()) {
        (_, []) => Err(Stop::Null),
        ([path], [one]) if !path.is_many() => shown(call, one),
        _ => shown(call, &Json::Array(found.into_iter().cloned().collect())),
    }
}

/// Evaluates a function of the value at a constant path of keys. Only that value is built, and only if `of` needs it.
#[inline]
fn at_keys(batch: &Batch<'_>, of: impl Fn(&str) -> Result<Cow<'_, str>, Stop>) -> Option<ArrayRef> {
    let keys = path(batch.constants, 1).ok().filter(|_| batch.constants.count() == 2)?.steps;
    keys.iter().all(|step| matches!(step, Step::Key(_))).then_some(())?;
    batch.map_texts(|document, out| {
        out.push_str(&of(some(find(document, &keys).ok().flatten())?)?);
        Ok(())
    })
}

fn parsed(json: &str) -> Result<Json, Stop> {
    some(Json::parse(json).ok())
}

/// Reformats valid JSON as MySQL shows it.
#[inline]
fn canonical(json: &str) -> Result<Cow<'_, str>, Stop> {
    let is_integer = || json != "-0" && json.parse::<i64>().is_ok();
    Ok(if plain_string(json).is_some() || is_integer() { json.into() } else { parsed(json)?.to_string().into() })
}

/// Unquotes a JSON string. Other input is returned unchanged.
#[inline]
fn unquoted(text: &str) -> Result<Cow<'_, str>, Stop> {
    if let Some(plain) = plain_string(text) {
        return Ok(plain.into());
    }
    if text.len() < 2 || !text.starts_with('"') || !text.ends_with('"') {
        return Ok(text.into());
    }
    Ok(if let Json::Text(plain) = parsed(text)? { plain.into() } else { text.into() })
}

/// The result of `JSON_VALUE` for the valid JSON that it has found.
fn scalar_value(json: &str) -> Result<Cow<'_, str>, Stop> {
    match json.as_bytes() {
        b"null" => Err(Stop::Null),
        [b'"', ..] => unquoted(json),
        _ => canonical(json),
    }
}

/// Only text and JSON values can be valid JSON.
fn valid(call: &Call<'_>) -> Outcome {
    Ok(Value::bool(match call.value(0)? {
        Value::Text(text) | Value::Json(text) => Json::parse(text).is_ok(),
        _ => false,
    }))
}

/// Returns the document, or its value at the optional path argument. Gives NULL if the path does not match.
fn part(call: &Call<'_>) -> Result<Json, Stop> {
    if call.count() == 1 {
        return document(call, 0);
    }
    let path = single_path(call, 1)?;
    let document = document(call, 0)?;
    some(path.select(&document).first().copied().cloned())
}

fn length(call: &Call<'_>) -> Outcome {
    count(match part(call)? {
        Json::Array(items) => items.len(),
        Json::Object(members) => members.len(),
        _ => 1,
    })
}

fn keys(call: &Call<'_>) -> Outcome {
    match part(call)? {
        Json::Object(members) => shown(call, &Json::Array(members.into_keys().map(|key| Json::Text(key.0)).collect())),
        _ => Err(Stop::Null),
    }
}

fn type_name(json: &Json) -> &'static str {
    match json {
        Json::Null => "NULL",
        Json::Bool(_) => "BOOLEAN",
        Json::Int(_) => "INTEGER",
        Json::UInt(_) => "UNSIGNED INTEGER",
        Json::Double(_) => "DOUBLE",
        Json::Decimal(_) => "DECIMAL",
        Json::Text(_) => "STRING",
        Json::Array(_) => "ARRAY",
        Json::Object(_) => "OBJECT",
    }
}

/// Returns the value at the path as text. Returns NULL for JSON `null`, or unless exactly one value matches.
fn value(call: &Call<'_>) -> Outcome {
    let path = path(call, 1)?;
    let document = document(call, 0)?;
    match path.select(&document).as_slice() {
        [] | [Json::Null] | [_, _, ..] => Err(Stop::Null),
        [Json::Text(text)] => Ok(Value::text(text.clone())),
        [other] => {
            let text = other.to_string();
            call.allow(text.len())?;
            Ok(Value::text(text))
        }
    }
}

fn pretty(call: &Call<'_>) -> Outcome {
    let text = document(call, 0)?.pretty(RESULT_BYTES_MAX);
    call.allow(text.len())?;
    Ok(Value::text(text))
}

/// Converts JSON for comparison with text: strings are unquoted, and other values are serialized.
fn scalar_text(call: &Call<'_>) -> Outcome {
    Ok(Value::text(match document(call, 0)? {
        Json::Text(text) => text,
        other => other.to_string(),
    }))
}

/// Converts a JSON scalar to a SQL value: a number, a string, 1 or 0, or NULL. Arrays, objects and invalid JSON are
/// returned unchanged.
pub(crate) fn json_scalar(json: &str) -> Value<'_> {
    match Json::parse(json) {
        Ok(Json::Null) => Value::Null,
        Ok(Json::Bool(truth)) => Value::bool(truth),
        Ok(Json::Int(number)) => Value::Int(number),
        Ok(Json::UInt(number)) => Value::UInt(number),
        Ok(Json::Double(number)) => Value::Double(number),
        Ok(Json::Decimal(number)) => Value::Decimal(number),
        Ok(Json::Text(text)) => Value::text(text),
        Ok(Json::Array(_) | Json::Object(_)) | Err(_) => Value::Json(json.into()),
    }
}
