//! Completion of meta commands, tables, columns, functions, keywords, nodes and settings.
//!
//! `candidates` is a pure function of the line, the cursor position and the known names. It inspects the words around
//! the cursor without parsing SQL.

mod fleet;

use std::collections::BTreeSet;

use reedline::{Completer, CompletionResult, CompletionStatus, Span, Suggestion};

use crate::meta;
use crate::names::{LiveNames, Names};

/// Commonly used functions, offered as completions.
const FUNCTIONS: &[&str] = &[
    "abs",
    "any_value",
    "avg",
    "ceil",
    "char_length",
    "coalesce",
    "concat",
    "concat_ws",
    "count",
    "curdate",
    "database",
    "date",
    "date_add",
    "date_format",
    "date_sub",
    "datediff",
    "day",
    "dayofweek",
    "extract",
    "field",
    "find_in_set",
    "floor",
    "format",
    "format_bytes",
    "format_nano_time",
    "from_unixtime",
    "greatest",
    "group_concat",
    "hour",
    "if",
    "ifnull",
    "instr",
    "json_extract",
    "json_keys",
    "json_length",
    "json_unquote",
    "json_valid",
    "last_day",
    "least",
    "left",
    "length",
    "locate",
    "lower",
    "lpad",
    "max",
    "min",
    "minute",
    "mod",
    "month",
    "now",
    "nullif",
    "pow",
    "rank",
    "regexp_like",
    "regexp_replace",
    "replace",
    "reverse",
    "right",
    "round",
    "row_number",
    "rpad",
    "second",
    "sqrt",
    "stddev",
    "str_to_date",
    "substr",
    "substring_index",
    "sum",
    "timestampdiff",
    "trim",
    "truncate",
    "unix_timestamp",
    "upper",
    "user",
    "variance",
    "version",
    "week",
    "year",
];

/// Keywords that are followed by a table name.
const BEFORE_TABLE: [&str; 6] = ["from", "join", "desc", "describe", "table", "\\d"];

const SUGGESTIONS_MAX: usize = 200;

/// Completes from the live catalog.
pub(crate) struct LiveCompleter {
    names: LiveNames,
    /// Whether the last completion found nothing while names were loading, so that the editor must repeat it.
    is_pending: bool,
}

impl LiveCompleter {
    pub(crate) fn new(names: LiveNames) -> Self {
        Self { names, is_pending: false }
    }
}

impl Completer for LiveCompleter {
    fn complete(&mut self, line: &str, cursor: usize) -> CompletionResult {
        // Check this first, because loading can finish during the search.
        let is_loading = self.names.is_loading();
        let (start, values) = candidates(line, cursor, &self.names.get());
        self.is_pending = is_loading && values.is_empty();
        if self.is_pending {
            return CompletionResult::Pending;
        }
        let suggestion = |value: String| Suggestion {
            append_whitespace: !value.ends_with(['(', '.']),
            value,
            span: Span::new(start, cursor),
            ..Suggestion::default()
        };
        CompletionResult::fresh(values.into_iter().map(suggestion).collect::<Vec<_>>())
    }

    fn poll_completion(&mut self) -> CompletionStatus {
        if !self.is_pending {
            return CompletionStatus::Idle;
        }
        self.is_pending = self.names.is_loading();
        if self.is_pending { CompletionStatus::Pending } else { CompletionStatus::Ready }
    }
}

fn is_name(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '`' | '@')
}

/// Returns the start offset of the word at the cursor, and its completions.
pub(crate) fn candidates(line: &str, cursor: usize, names: &Names) -> (usize, Vec<String>) {
    let before = &line[..line.floor_char_boundary(cursor)];
    let word_start =
        before.rfind(|c| !is_name(c)).map_or(0, |at| at + before[at..].chars().next().map_or(1, char::len_utf8));
    let (ahead, word) = before.split_at(word_start);
    // Meta commands are recognized only at the start of a line.
    if before.trim_start().starts_with(['\\', '.']) && !before.trim_start().contains(char::is_whitespace) {
        let start = before.len() - before.trim_start().len();
        return (start, matching(meta::names(), before.trim_start(), str::to_owned));
    }
    let statement_start = before.rfind(';').map_or(0, |at| at + 1);
    let statement = &line[statement_start..];
    if let Some((typed, found)) = fleet::candidates(&before[statement_start..], names) {
        return (before.len() - typed, found);
    }
    if let Some(qualifier) = ahead.strip_suffix('.') {
        let start = qualifier.rfind(|c| !is_name(c)).map_or(0, |at| at + 1);
        return (word_start, qualified(&qualifier[start..], word, statement, names));
    }
    let previous = ahead.split_whitespace().next_back().unwrap_or_default().to_lowercase();
    let found = match previous.trim_start_matches('(') {
        "use" | "\\u" | "in" if statement.trim_start().to_lowercase().starts_with("use") => {
            matching(names.schemas.keys().map(String::as_str), word, str::to_owned)
        }
        previous if BEFORE_TABLE.contains(&previous) => tables(word, names),
        _ => anywhere(word, statement, names),
    };
    (word_start, found)
}

/// The names that start with `word`, sorted, deduplicated and limited to `SUGGESTIONS_MAX`.
fn matching<'a>(names: impl Iterator<Item = &'a str>, word: &str, shown: impl Fn(&str) -> String) -> Vec<String> {
    let word = word.trim_matches('`').to_lowercase();
    let found: BTreeSet<String> = names.filter(|name| name.to_lowercase().starts_with(&word)).map(shown).collect();
    found.into_iter().take(SUGGESTIONS_MAX).collect()
}

/// Completes tables of the default schema, and schema names.
fn tables(word: &str, names: &Names) -> Vec<String> {
    let mut found = matching(default_tables(names), word, str::to_owned);
    found.extend(matching(names.schemas.keys().map(String::as_str), word, |schema| format!("{schema}.")));
    found
}

fn default_tables(names: &Names) -> impl Iterator<Item = &str> {
    names.schemas.get("unum").into_iter().flat_map(|tables| tables.keys().map(String::as_str))
}

/// Completes a table after `schema.`, or a column after `table.` or `alias.`.
fn qualified(qualifier: &str, word: &str, statement: &str, names: &Names) -> Vec<String> {
    let qualifier = qualifier.trim_matches('`').to_lowercase();
    if let Some(tables) = names.schemas.get(&qualifier) {
        return matching(tables.keys().map(String::as_str), word, str::to_owned);
    }
    let table = aliases(statement, names).into_iter().find(|(_, alias)| *alias == qualifier).map(|(table, _)| table);
    let table = table.unwrap_or(qualifier);
    let found = matching(columns(&table, names), word, str::to_owned);
    // The editor passes only the text left of the cursor, and the alias may be defined to its right.
    if found.is_empty() { matching(all_columns(names), word, str::to_owned) } else { found }
}

/// Columns of every table of the default schema.
fn all_columns(names: &Names) -> impl Iterator<Item = &str> {
    names.schemas.get("unum").into_iter().flat_map(|tables| tables.values().flatten().map(String::as_str))
}

fn columns<'a>(table: &str, names: &'a Names) -> impl Iterator<Item = &'a str> {
    let name = table.rsplit('.').next().unwrap_or_default().to_owned();
    let tables = names.schemas.values().filter_map(move |tables| tables.get(&name));
    tables.flatten().map(String::as_str)
}

/// The `(table, alias)` pairs of a statement.
fn aliases(statement: &str, names: &Names) -> Vec<(String, String)> {
    let lowered = statement.to_lowercase().replace('`', "");
    let words: Vec<&str> =
        lowered.split(|c: char| c.is_whitespace() || matches!(c, '(' | ')' | ';')).filter(|w| !w.is_empty()).collect();
    let mut found = Vec::new();
    for (position, word) in words.iter().enumerate() {
        if !["from", "join"].contains(word) && !word.ends_with(',') {
            continue;
        }
        let Some(table) = words.get(position + 1).map(|table| table.trim_end_matches(',')) else { continue };
        let after = words.get(position + 2).filter(|word| **word != "as").or_else(|| words.get(position + 3));
        let is_keyword = |word: &str| names.keywords.iter().any(|keyword| keyword.eq_ignore_ascii_case(word));
        let alias = after.map(|alias| alias.trim_end_matches(',')).filter(|alias| !is_keyword(alias));
        found.push((table.to_owned(), alias.unwrap_or(table).to_owned()));
    }
    found
}

/// Columns of the statement's tables, tables, functions and keywords.
fn anywhere(word: &str, statement: &str, names: &Names) -> Vec<String> {
    if word.is_empty() {
        return Vec::new();
    }
    let read = aliases(statement, names);
    let mut found = match read.is_empty() {
        true => matching(all_columns(names), word, str::to_owned),
        false => matching(read.iter().flat_map(|(table, _)| columns(table, names)), word, str::to_owned),
    };
    let upper = word.chars().all(|c| !c.is_lowercase());
    let keyword = |keyword: &str| if upper { keyword.to_owned() } else { keyword.to_lowercase() };
    let function = |name: &str| format!("{}(", if upper { name.to_uppercase() } else { name.to_owned() });
    found.extend(matching(names.keywords.iter().map(String::as_str), word, keyword));
    found.extend(matching(FUNCTIONS.iter().copied(), word, function));
    found.extend(matching(default_tables(names), word, str::to_owned));
    let mut seen = BTreeSet::new();
    found.retain(|name| seen.insert(name.clone()));
    found.truncate(SUGGESTIONS_MAX);
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> Names {
        let keywords = ["AS", "FROM", "JOIN", "ON", "VALUES", "VARIABLES", "WHEN", "WHERE"].map(str::to_owned);
        let mut names = Names { keywords: keywords.to_vec(), ..Names::default() };
        for (schema, table, columns) in [
            ("unum", "nodes", vec!["id", "status", "node_type"]),
            ("unum", "cluster_load", vec!["name", "value", "node_id"]),
            ("information_schema", "cluster_info", vec!["type", "instance"]),
        ] {
            let columns = columns.into_iter().map(str::to_owned).collect();
            names.schemas.entry(schema.into()).or_default().insert(table.into(), columns);
        }
        let owned = |(node_type, name): (&str, &str)| (node_type.to_owned(), name.to_owned());
        names.nodes = [("postgres", "pg_1"), ("tikv", "kv-1")].map(owned).to_vec();
        names.settings = [("postgres", "lock_timeout"), ("tikv", "log.level")].map(owned).to_vec();
        names
    }

    #[test]
    fn completions_depend_on_the_cursor_context() {
        // `|` marks the cursor.
        for (line, expected) in [
            ("SELECT * FROM no|", vec!["nodes"]),
            ("select * from `no|", vec!["nodes"]),
            ("SELECT * FROM info|", vec!["information_schema."]),
            ("SELECT * FROM information_schema.cl|", vec!["cluster_info"]),
            ("DESC cl|", vec!["cluster_load"]),
            ("\\d no|", vec!["nodes"]),
            ("\\ti|", vec!["\\timing"]),
            (".ta|", vec![".tables"]),
            ("USE in|", vec!["information_schema"]),
            ("SELECT n.st| FROM nodes n", vec!["status"]),
            ("SELECT x.na| FROM nodes n JOIN cluster_load AS x ON 1", vec!["name"]),
            ("SELECT stat| FROM nodes", vec!["status"]),
            ("SELECT stat| FROM cluster_load", vec![]),
            ("SELECT stat|", vec!["status"]),
            ("SELECT n.stat|", vec!["status"]),
            ("WHE|", vec!["WHEN", "WHERE"]),
            ("whe|", vec!["when", "where"]),
            ("SELECT group_c|", vec!["group_concat("]),
            ("SELECT 1; SELECT va| FROM cluster_load", vec!["value", "values", "variables", "variance("]),
            ("SELECT |", vec![]),
            ("SET CONFIG pos|", vec!["postgres"]),
            ("SELECT 1; reset config |", vec!["ALL", "postgres", "tikv"]),
            ("SET CONFIG postgres lo|", vec!["lock_timeout"]),
            ("SET CONFIG ALL lo|", vec!["lock_timeout", "log.level"]),
            ("SET CONFIG 'kv-1' a = 1,log.l|", vec!["log.level"]),
            ("SET CONFIG 'tikv/kv-1' |", vec!["log.level"]),
            ("KILL 7 ON NODE 'tikv/|", vec!["tikv/kv-1'"]),
            ("SELECT 1 FROM t WHERE t.node_type='p|", vec!["postgres'"]),
            ("SHOW CONFIG LIKE 'loc|", vec!["lock_timeout'"]),
        ] {
            let cursor = line.find('|').expect("a cursor");
            let text = line.replace('|', "");
            assert_eq!(candidates(&text, cursor, &names()).1, expected, "{line}");
        }
    }

    #[test]
    fn completion_starts_at_a_char_boundary_for_any_cursor() {
        let text = "SELECT 'ü' FROM `é` n WHERE n.😀 \\x .";
        for cursor in 0..=text.len() + 1 {
            let (start, _) = candidates(text, cursor, &names());
            assert!(text.is_char_boundary(start));
        }
    }
}
