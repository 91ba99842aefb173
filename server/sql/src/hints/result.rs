//! Warnings for statements that succeed but probably do not mean what the user intended.
//!
//! The console and reports show warnings too, so each one needs evidence of a mistake besides an empty result.

use std::collections::BTreeSet;

use super::words::Words;
use crate::syntax::Tokens;
use crate::syntax::names::{DEFAULT_SCHEMA, cluster_table, current_schema};
use crate::{ReadContext, suggest};

/// Longer statements are rarely typed by hand, and are not examined.
const SQL_BYTES_MAX: usize = 1024;
const LISTED_VALUES_MAX: usize = 8;
const NODE_STATUSES: [&str; 4] = ["up", "stale", "down", "removed"];

/// Explains a surprising result of `sql`, which returned `rows` rows.
pub fn result_hint(sql: &str, rows: u64, view: &ReadContext) -> Option<String> {
    if sql.len() > SQL_BYTES_MAX || (rows > 0 && !sql.contains('"')) {
        return None;
    }
    let words = Words::new(Tokens::parse(sql).ok()?.all(), "");
    let table = only_table(&words).filter(|_| current_schema(&view.session) == DEFAULT_SCHEMA);
    let quoted = table.as_ref().and_then(|table| quoted_column(sql, &words, table, view));
    if quoted.is_some() || rows > 0 {
        return quoted;
    }
    let mut positions = 0..words.all.len();
    let general = positions.clone().find_map(|at| comparison(&words, at)).or_else(|| empty_show(&words));
    general.map(str::to_owned).or_else(|| positions.find_map(|at| unknown_node(&words, at, table.as_deref()?, view)))
}

/// The table of a query that reads the current rows of one unqualified table.
fn only_table(words: &Words) -> Option<String> {
    let count = |pattern: &str| (0..words.all.len()).filter(|at| words.matches(*at, pattern)).count();
    let from = words.all.iter().position(|word| word == "FROM")?;
    let rest = from + 2..from + 5;
    let mut after = rest.take_while(|at| !words.matches(*at, "WHERE|GROUP|ORDER|LIMIT"));
    let is_simple = count("SELECT") == 1 && count("JOIN|OF") == 0 && !after.any(|at| words.matches(at, ",|.|("));
    is_simple.then(|| words.get(from + 1).to_lowercase())
}

/// A column name in double quotes, where PostgreSQL would read the column.
fn quoted_column(sql: &str, words: &Words, table: &str, view: &ReadContext) -> Option<String> {
    let is_operand = |at: &usize| {
        words.matches(*at, "SELECT|DISTINCT|BY <string> ,|FROM|ASC|DESC|ORDER|LIMIT|<end>")
            || words.matches(*at, ", <string> FROM")
            || words.matches(*at, "WHERE|AND|OR <string> =|<>|<|>|<=|>=|LIKE <string>|<number>")
    };
    let is_column = |name: &&str| {
        let source = view.source(DEFAULT_SCHEMA, table);
        source.is_some_and(|source| view.visible_columns(&source).column_with_name(name).is_some())
    };
    let strings = (0..words.all.len()).filter(is_operand).filter_map(|at| words.string(at + 1));
    let name = strings.filter(|name| sql.contains(&format!("\"{name}\""))).find(is_column)?;
    Some(format!("\"{name}\" is a string, as in MySQL; write `{name}` for the column"))
}

/// A comparison at `at` that is written for another language.
fn comparison(words: &Words, at: usize) -> Option<&'static str> {
    let text = words.string(at + 1).unwrap_or_default();
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let has_unit = unit.len() < text.len() && !unit.is_empty() && unit.trim().chars().all(char::is_alphabetic);
    Some(match words.get(at) {
        "=" | "<>" if words.get(at + 1) == "NULL" => "a comparison with NULL is never true; use IS NULL or IS NOT NULL",
        "=" if words.matches(at + 1, "~ <string>") => "=~ does not match a pattern; use REGEXP 'pattern'",
        "=" if text.ends_with(['%', '*']) && text.contains(char::is_alphabetic) => {
            "= does not expand wildcards; for a pattern, use LIKE with %"
        }
        "LIKE" if text.contains('*') && !text.contains('%') => "* is not a wildcard in LIKE; use % for any text",
        "<" | ">" | "<=" | ">=" if has_unit => {
            "comparisons do not convert units; write a plain number in the column's unit, such as seconds or bytes"
        }
        _ => return None,
    })
}

fn empty_show(words: &Words) -> Option<&'static str> {
    if words.get(0) != "SHOW" {
        return None;
    }
    Some(match words.get(1 + usize::from(words.matches(1, "GLOBAL|SESSION"))) {
        "VARIABLES" => "SHOW VARIABLES lists only Unum's own; for a database's settings, use SHOW CONFIG LIKE 'name'",
        "STATUS" => "SHOW STATUS lists only this replica's counters; for a database's, read cluster_status",
        "CONFIG" if words.get(2) == "LIKE" => "no setting matches; search for a part of its name with LIKE '%part%'",
        "GRANTS" if words.get(2) == "FOR" => {
            "the account does not exist, or has no grants that you may see; see information_schema.accounts"
        }
        _ => return None,
    })
}

/// A condition at `at` on a node ID, type or status that no node has.
fn unknown_node(words: &Words, at: usize, table: &str, view: &ReadContext) -> Option<String> {
    let is_condition = words.matches(at + 1, "= <string> AND|OR|GROUP|ORDER|LIMIT|)|<end>");
    let value = words.string(at + 2).filter(|_| is_condition && view.has_table(DEFAULT_SCHEMA, "nodes"))?;
    let (column, nodes) = (words.get(at).to_lowercase(), view.state.nodes.keys());
    let known: Vec<&str> = match (column.as_str(), table) {
        (_, table) if table != "nodes" && cluster_table(table).is_none() => return None,
        ("node_id", _) | ("id", "nodes") => nodes.map(|node| node.id.as_str()).collect(),
        ("node_type", _) => nodes.map(|node| node.node_type.as_str()).collect(),
        ("status", "nodes") => NODE_STATUSES.to_vec(),
        _ => return None,
    };
    if known.contains(&value) {
        return None;
    }
    let known = Vec::from_iter(BTreeSet::from_iter(known));
    // Other statements name a node as type/id.
    let bare = format!("{:.64}", value.rsplit('/').next()?).to_lowercase();
    let remedy = match suggest::nearest(&bare, known.iter().copied()) {
        Some(near) => format!("did you mean '{near}'?"),
        None if (1..=LISTED_VALUES_MAX).contains(&known.len()) => format!("use one of: {}", known.join(", ")),
        None => "see SELECT node_type, id FROM nodes".to_owned(),
    };
    Some(format!("no node has this {column}; {remedy}"))
}
