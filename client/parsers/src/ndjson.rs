//! Parser for NDJSON, and conversion of JSON objects to rows.

use unum_proto::model::Invalid;
use unum_proto::model::limits::COLUMNS_MAX;

use super::error::{at, quoted};
use super::json_text::Json;
use super::report::Report;
use super::sheet::Sheet;
use super::{envelope, json};

const ONE_PER_LINE: &str = "provide one complete object per line, or read a document with --format json";

/// The order in which the keys of an object add columns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyOrder {
    Written,
    Sorted,
}

pub(super) fn read(text: &str, sheet: &mut Sheet) -> Result<(), Invalid> {
    for (line, text) in (1..).zip(text.lines()).filter(|(_, text)| !text.trim().is_empty()) {
        let invalid =
            |detail: String, remedy: &str| at(line, format!("{} is not a JSON object{detail}", quoted(text)), remedy);
        let object = Json::parse(text).map_err(|e| {
            let is_whole = text.trim_start().starts_with('{') && !e.is_eof();
            invalid(format!(": {e}"), if is_whole { json::SYNTAX_REMEDY } else { ONE_PER_LINE })
        })?;
        if !object.is_object() {
            return Err(invalid(String::new(), ONE_PER_LINE));
        }
        add_object(object, line, KeyOrder::Written, sheet)?;
    }
    Ok(())
}

/// Warns if input that was detected as NDJSON is a compact JSON response, or a series of them.
pub(super) fn check_detected(text: &str, report: &mut Report) {
    let mut lines = (1..).zip(text.lines()).filter(|(_, text)| !text.trim().is_empty());
    if let Some((line, first)) = lines.next()
        && let Ok(object) = Json::parse(first)
    {
        envelope::check_row(object, lines.next().is_none(), line, report);
    }
}

pub(super) fn add_object(object: Json<'_>, line: u64, order: KeyOrder, sheet: &mut Sheet) -> Result<(), Invalid> {
    let normalizes = sheet.normalizes_json;
    // One member beyond the limit is enough for the sheet to reject the row.
    let members =
        object.members().take(COLUMNS_MAX + 1).map(|(key, value)| Ok((key.string()?, value.cell(normalizes)?)));
    let members = members.collect::<Result<Vec<_>, String>>();
    let mut members = members.map_err(|what| at(line, what, "correct the value, or select other rows with --path"))?;
    // Do not deduplicate an object that was truncated above, because it must still exceed the column limit to be
    // rejected.
    if normalizes && members.len() <= COLUMNS_MAX {
        let is_last = |index: usize| members[index + 1..].iter().all(|(key, _)| *key != members[index].0);
        let mut keeps = (0..members.len()).map(is_last).collect::<Vec<_>>().into_iter();
        members.retain(|_| keeps.next() == Some(true));
    }
    if order == KeyOrder::Sorted {
        members.sort_by(|a, b| a.0.cmp(&b.0));
    }
    sheet.add_members(line, members)
}
