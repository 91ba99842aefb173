//! Selection of the rows in a JSON object when no path is specified.
//!
//! APIs wrap their rows in an envelope such as `{"items": […], "errors": []}`, but a status object with a list has the
//! same shape. The table's columns decide between the two. A choice without them is a guess, which is refused if it
//! would drop values.

use std::cmp::Reverse;
use std::collections::HashSet;

use unum_proto::model::limits::COLUMNS_MAX;
use unum_proto::model::{ColumnName, Invalid};

use super::error::{at, quoted};
use super::json_text::Json;
use super::names;
use super::report::Report;

/// Keys under which APIs commonly return their rows.
const LIST_KEYS: [&str; 12] = [
    "content", "data", "elements", "entries", "hits", "items", "list", "records", "result", "results", "rows", "value",
];

/// Words in the keys that describe a response rather than a row. They matter only if no columns are known.
const ENVELOPE_WORDS: &str = "code count cursor error generated kind limit links message meta more next object offset ok \
                              page size status success total type version";

/// The number of keys of an object or a list that are compared with the table's columns.
const KEYS_MAX: usize = 4 * COLUMNS_MAX;

/// The depth to which nested objects are searched for rows.
const DEPTH_MAX: usize = 3;

/// The number of paths that a warning suggests.
const PATHS_MAX: usize = 3;

/// A key and its value.
type Member<'a> = (Json<'a>, Json<'a>);

/// Where the rows of an object are.
pub(super) struct Choice<'a> {
    /// `None` if the object is itself the row.
    pub(super) list: Option<Member<'a>>,
    pub(super) is_guess: bool,
}

/// The members that can hold rows: arrays of objects, and empty arrays.
pub(super) fn lists(object: Json<'_>) -> impl Iterator<Item = Member<'_>> {
    object.members().filter(|(_, value)| value.is_array() && value.children().all(Json::is_object))
}

/// Chooses between an object and its lists by the number of `columns` that each of them fills.
pub(super) fn choose<'a>(object: Json<'a>, columns: &HashSet<ColumnName>) -> Choice<'a> {
    let own = filled_columns(std::iter::once(object), columns);
    let with_rows = lists(object).filter(|(_, rows)| !is_empty(*rows)).take(COLUMNS_MAX);
    let mut ranked: Vec<_> = with_rows.map(|list| (filled_columns(list.1.children(), columns), list)).collect();
    ranked.sort_by_key(|(count, _)| Reverse(*count));
    let [best, second] = [0, 1].map(|rank: usize| ranked.get(rank).map_or(0, |(count, _)| *count));
    if best > own.max(second) {
        return Choice { list: Some(ranked[0].1), is_guess: false };
    }
    let usual = lists(object).find(|(key, _)| is_list_key(*key));
    let is_stored = lists(object).any(|(key, _)| columns.contains(&column_of(key)));
    // Rows can share a few keys with their envelope, such as `kind` or `status`.
    if own > best && (2 * own > columns.len() || (is_stored && own > 1)) {
        let is_guess = own < columns.len() && !is_stored;
        if !is_guess || usual.is_none() {
            return Choice { list: None, is_guess };
        }
    }
    let Some(first) = lists(object).next().filter(|_| ranked.is_empty()) else {
        return Choice { list: ranked.first().filter(|_| ranked.len() == 1).map(|(_, list)| *list), is_guess: true };
    };
    // All lists are empty, so they have no keys to compare.
    let is_blank_beside = others(object, first.0).all(|(_, value)| is_blank(value));
    if columns.is_empty() {
        let is_envelope = is_blank_beside || others(object, first.0).all(|(key, _)| is_envelope_key(key));
        let is_bare = is_envelope && !is_error_key(first.0);
        return Choice { list: usual.or(only_empty_array(object).filter(|_| is_bare)), is_guess: true };
    }
    Choice { list: usual.or(Some(first)), is_guess: own > 0 || (usual.is_none() && !is_blank_beside) }
}

fn filled_columns<'a>(objects: impl Iterator<Item = Json<'a>>, columns: &HashSet<ColumnName>) -> usize {
    if columns.is_empty() {
        return 0;
    }
    let names = objects.flat_map(Json::members).take(KEYS_MAX).map(|(key, _)| column_of(key));
    names.filter(|name| columns.contains(name)).collect::<HashSet<_>>().len()
}

fn column_of(key: Json<'_>) -> ColumnName {
    // A key with an invalid escape is rejected when its row is added.
    names::normalized(&key.string().unwrap_or_default())
}

fn others<'a>(object: Json<'a>, key: Json<'a>) -> impl Iterator<Item = Member<'a>> {
    object.members().filter(move |(other, _)| other.text() != key.text())
}

fn is_blank(value: Json<'_>) -> bool {
    match value.is_array() || value.is_object() {
        true => value.children().next().is_none(),
        false => matches!(value.text(), "null" | "false" | "0" | "\"\""),
    }
}

fn is_empty(array: Json<'_>) -> bool {
    array.text()[1..].trim_ascii_start().starts_with(']')
}

/// The key and value of an object's only array, if that is empty.
fn only_empty_array(object: Json<'_>) -> Option<Member<'_>> {
    let mut arrays = object.members().filter(|(_, value)| value.is_array());
    arrays.next().filter(|(_, value)| is_empty(*value) && arrays.next().is_none())
}

fn name(key: Json<'_>) -> String {
    key.text().trim_matches('"').to_ascii_lowercase()
}

fn is_list_key(key: Json<'_>) -> bool {
    LIST_KEYS.contains(&name(key).as_str())
}

fn is_envelope_key(key: Json<'_>) -> bool {
    let name = name(key);
    ENVELOPE_WORDS.split(' ').any(|word| name.starts_with(word) || name.ends_with(word))
}

fn is_error_key(key: Json<'_>) -> bool {
    matches!(name(key).as_str(), "error" | "errors")
}

/// The step of a `--path` that selects a member.
fn step(key: Json<'_>) -> String {
    let name = key.text().trim_matches('"');
    if name.contains(['.', '[', ' ']) { format!(".\"{name}\"") } else { format!(".{name}") }
}

/// Reports the choice of a list. A failed response is rejected, so that it does not replace the table.
pub(super) fn check_list<'a>(
    object: Json<'a>,
    (key, rows): Member<'a>,
    (is_guess, has_columns): (bool, bool),
    line: u64,
    report: &mut Report,
) -> Result<(), Invalid> {
    let is_unused = |(other, value): &Member<'_>| match value.is_array() {
        true => is_empty(*value) && (has_columns || is_list_key(*other)),
        false => value.text() == "null" && is_list_key(*other),
    };
    let is_error_list = is_guess && is_error_key(key) && !is_empty(rows);
    let failure = match is_empty(rows) {
        true => others(object, key)
            .find(|(other, value)| is_error_key(*other) && !is_blank(*value))
            .map(|(error, _)| (key, error)),
        false => others(object, key).find(|other| is_error_list && is_unused(other)).map(|(list, _)| (list, key)),
    };
    if let Some((list, error)) = failure {
        let (list, error) = (step(list), step(error));
        let what = format!("the response has no rows in {list} and reports a failure in {error}");
        return Err(at(line, what, "check the request"));
    }
    if is_empty(rows) {
        check_success(object, line)?;
    }

    let used = step(key);
    let remedy = format!("pass --path '{used}[]' to confirm, or --path . for the whole object");
    let is_other_list =
        |value: Json<'_>| value.is_array() && value.children().any(|one| one.is_object() || is_empty(rows));
    // A list of a usual name is the rows if the other keys only describe the response.
    let is_data = |(other, value): &Member<'_>| {
        let is_empty_table = is_list_key(*other) && value.is_array() && !is_list_key(key);
        let is_harmless = is_blank(*value) || (is_list_key(key) && is_envelope_key(*other));
        is_other_list(*value) || is_empty_table || !is_harmless
    };
    if let Some((other, _)) = others(object, key).find(is_data).filter(|_| is_guess) {
        let other = quoted(other.text().trim_matches('"'));
        return Err(at(line, format!("the rows may be in {used}[], but reading them would drop {other}"), remedy));
    }

    let doubtful = others(object, key).find(|(other, value)| {
        is_other_list(*value) || (is_guess && (has_columns || !is_blank(*value) || is_list_key(*other)))
    });
    let dropped = doubtful.or_else(|| others(object, key).next()).map(|(other, _)| {
        format!(", and keys outside them, such as {}, are dropped", quoted(other.text().trim_matches('"')))
    });
    let message = format!("the rows are read from {used}[]{}; {remedy}", dropped.unwrap_or_default());
    if doubtful.is_some() || is_error_list {
        report.warn_once("path", line, message);
    } else if !is_empty(rows) && report.is_first("list") {
        report.notes.push(message);
    }
    Ok(())
}

/// Rejects a response without rows that says it has failed, so that it does not empty the table.
pub(super) fn check_success(response: Json<'_>, line: u64) -> Result<(), Invalid> {
    let is_failure = |(key, value): &Member<'_>| match name(*key).as_str() {
        "status" => ["err", "fail"].iter().any(|start| name(*value).starts_with(start)),
        "success" | "ok" => value.text() == "false",
        _ => is_error_key(*key) && !is_blank(*value),
    };
    match response.is_object().then(|| response.members().find(is_failure)).flatten() {
        Some((key, _)) => Err(at(
            line,
            format!("the response has no rows and reports a failure in {}", step(key)),
            "check the request",
        )),
        None => Ok(()),
    }
}

/// Warns if an object that is read as one row seems to wrap a list of rows. If the input has several objects, nested
/// lists are normal, so only the usual response envelope keys trigger the warning.
pub(super) fn check_row(object: Json<'_>, is_alone: bool, line: u64, report: &mut Report) {
    let mut paths = Vec::new();
    find_lists(object, "", DEPTH_MAX, is_alone, &mut paths);
    if paths.is_empty() && is_alone {
        paths.extend(only_empty_array(object).map(|(key, _)| format!("--path '{}[]'", step(key))));
    }
    if !paths.is_empty() {
        let remedy = format!("pass {} if it holds the rows, or --path . to confirm", paths.join(" or "));
        report.warn_once("path", line, format_args!("the object is read as one row; {remedy}"));
    } else if is_alone && is_columnar(object) {
        let remedy = "write one object per row (in pandas, orient=\"records\"), or pass --path . to confirm";
        report.warn_once(
            "path",
            line,
            format_args!("the object is read as one row, but seems to hold columns; {remedy}"),
        );
    }
}

/// Whether all members are equally long arrays, or objects keyed by row number as pandas writes them.
fn is_columnar(object: Json<'_>) -> bool {
    let mut lengths = object.members().map(|(_, value)| {
        let is_numbered = value.members().next().is_some_and(|(key, _)| key.text() == "\"0\"");
        if value.is_array() || is_numbered { value.children().count() } else { 0 }
    });
    lengths
        .next()
        .is_some_and(|first| first > 1 && lengths.next() == Some(first) && lengths.all(|other| other == first))
}

fn find_lists(object: Json<'_>, prefix: &str, depth: usize, is_alone: bool, paths: &mut Vec<String>) {
    for (key, value) in object.members() {
        if paths.len() == PATHS_MAX {
            return;
        }
        if value.is_object() && depth > 1 {
            find_lists(value, &format!("{prefix}{}", step(key)), depth - 1, is_alone, paths);
        } else if value.is_array() {
            let has_rows = || value.children().any(|element| element.is_object() || element.is_array());
            let is_candidate = match is_list_key(key) {
                true => has_rows() || (is_alone && is_empty(value)),
                false => is_alone && value.children().any(Json::is_object),
            };
            if is_candidate {
                paths.push(format!("--path '{prefix}{}[]'", step(key)));
            }
        }
    }
}
