//! Query results as JSON that fits an assistant's context.

use arrow::array::{ArrayRef, AsArray};
use serde_json::{Map, Value as Json, json};
use unum_repl::output::unique_names;
use unum_sdk::QueryResult;
use unum_sdk::result::shown;

pub(super) const ROWS_MAX: usize = 500;
const ROWS_BYTES_MAX: usize = 48 * 1024;
const TEXT_BYTES_MAX: usize = 2048;
const WARNINGS_MAX: usize = 10;

pub(super) type Row = Map<String, Json>;

pub(super) fn rows(result: &QueryResult) -> impl Iterator<Item = Row> {
    let names = unique_names(&result.schema.fields().iter().map(|field| field.name().as_str()).collect::<Vec<_>>());
    let positions = result.batches().iter().flat_map(|batch| (0..batch.num_rows()).map(move |row| (batch, row)));
    positions.map(move |(batch, row)| {
        names.iter().cloned().zip(batch.columns().iter().map(|column| value(column, row))).collect()
    })
}

fn value(column: &ArrayRef, row: usize) -> Json {
    /// The maximum length of an integer or decimal that is returned as a JSON number instead of a string. Many clients
    /// parse numbers as doubles, which would round longer session IDs and digests.
    const DIGITS_MAX: usize = 15;
    let Some(text) = shown(column, row) else { return Json::Null };
    if let Some(booleans) = column.as_boolean_opt() {
        return booleans.value(row).into();
    }
    let of = column.data_type();
    let is_number = of.is_floating() || (of.is_numeric() && text.len() <= DIGITS_MAX);
    text.parse().ok().filter(|_| is_number).map_or(Json::String(text), Json::Number)
}

/// The leading `rows` that fit the limits, with the metadata of `result`. Every omission is reported.
pub(super) fn bounded(result: &QueryResult, rows: impl Iterator<Item = Row>) -> Json {
    let mut warnings: Vec<_> = result.warnings.iter().take(WARNINGS_MAX).cloned().map(shorten).collect();
    if result.warnings.len() > WARNINGS_MAX {
        warnings.push(format!("{} more warnings", result.warnings.len() - WARNINGS_MAX));
    }
    let (mut kept, mut bytes, mut is_truncated) = (Vec::new(), 0, false);
    for mut row in rows.map(Json::Object) {
        is_truncated |= shorten_texts(&mut row) > 0;
        bytes += row.to_string().len() + 1;
        if kept.len() == ROWS_MAX || bytes > ROWS_BYTES_MAX {
            warnings.push(format!("only the first {} rows fit; filter, aggregate or select fewer columns", kept.len()));
            is_truncated = true;
            break;
        }
        kept.push(row);
    }
    let mut answer =
        json!({"rows": kept, "truncated": is_truncated, "warnings": warnings, "revision": result.revision});
    if !result.diagnostics.is_empty() {
        let codes = result.diagnostics.iter().take(WARNINGS_MAX).map(|warning| warning.code.as_str());
        answer["warning_codes"] = codes.collect();
    }
    answer
}

/// Returns the number of strings that were too long.
fn shorten_texts(value: &mut Json) -> usize {
    match value {
        Json::String(text) if text.len() > TEXT_BYTES_MAX => {
            *text = shorten(std::mem::take(text));
            1
        }
        Json::Array(items) => items.iter_mut().map(shorten_texts).sum(),
        Json::Object(members) => members.values_mut().map(shorten_texts).sum(),
        _ => 0,
    }
}

pub(super) fn shorten(text: String) -> String {
    match text.split_at(text.floor_char_boundary(TEXT_BYTES_MAX)) {
        (_, "") => text,
        (start, rest) => format!("{start}… [{} more bytes]", rest.len()),
    }
}
