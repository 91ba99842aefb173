//! Argument and result helpers for JSON functions: documents, paths and the `one`/`all` flag.

use crate::functions::definition::{Call, Outcome, Stop};
use crate::functions::json::path::Path;
use crate::functions::json::value::Json;
use crate::value::Value;

/// Parses an argument as JSON. Invalid JSON gives NULL, so that one node's bad value cannot fail a cluster-wide query.
pub(super) fn document(call: &Call<'_>, at: usize) -> Result<Json, Stop> {
    let text = call.text(at)?;
    Json::parse(&text).map_err(|_| Stop::Null)
}

/// Parses an argument as a JSON path. An invalid path is an error.
pub(super) fn path(call: &Call<'_>, at: usize) -> Result<Path, Stop> {
    let text = call.text(at)?;
    Path::parse(&text).map_err(|at| {
        Stop::error(format!("Invalid JSON path expression. The error is around character position {at}."))
    })
}

/// Like `path`, but rejects wildcards and ranges.
pub(super) fn single_path(call: &Call<'_>, at: usize) -> Result<Path, Stop> {
    let path = path(call, at)?;
    match path.is_many() {
        true => Err(Stop::error(
            "In this situation, path expressions may not contain the * and ** tokens or an array range.",
        )),
        false => Ok(path),
    }
}

/// Parses a `one` or `all` argument, and returns true for `all`.
pub(super) fn parse_one_or_all(call: &Call<'_>, at: usize) -> Result<bool, Stop> {
    let text = call.text(at)?;
    match text.to_ascii_lowercase().as_str() {
        "one" => Ok(false),
        "all" => Ok(true),
        _ => Err(Stop::error(format!("The oneOrAll argument to {} may take these values: 'one' or 'all'.", call.name))),
    }
}

/// Serializes a document as the function's result, enforcing the size limit.
pub(super) fn shown(call: &Call<'_>, json: &Json) -> Outcome {
    let text = json.to_string();
    call.allow(text.len())?;
    Ok(Value::Json(text.into()))
}
