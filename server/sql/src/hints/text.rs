//! Finds valid syntax that is probably a mistake, such as `= NULL`.

use sqlparser::tokenizer::TokenWithSpan;

use super::words::Words;

/// The maximum number of tokens in a statement that is checked for hints. Longer statements are rarely typed by hand.
const TOKENS_MAX: usize = 512;

/// A warning that follows from the statement's text alone.
#[derive(Debug, Clone)]
pub(crate) enum TextHint {
    Always(&'static str),
    IfEmpty(&'static str),
    /// Selected strings in double quotes, which are a mistake only if the table has a column with one of these names.
    IfColumn {
        names: Vec<String>,
        if_empty: Option<&'static str>,
    },
}

impl TextHint {
    pub(crate) fn find(tokens: &[TokenWithSpan]) -> Option<Self> {
        let words = (tokens.len() <= TOKENS_MAX).then(|| Words::new(tokens, ""))?;
        let mut positions = 0..words.all.len();
        let always = positions.clone().find_map(|at| misread(&words, at)).map(Self::Always);
        let if_empty = positions.find_map(|at| condition(&words, at)).or_else(|| empty_show(&words));
        let names: Vec<_> = (0..words.all.len()).filter_map(|at| selected_string(&words, at)).collect();
        always.or(if names.is_empty() { if_empty.map(Self::IfEmpty) } else { Some(Self::IfColumn { names, if_empty }) })
    }
}

pub(super) const QUOTED_NAME: &str =
    "a name in quotes is a string, as in MySQL; write a column without quotes, or in backticks";

/// Returns a warning if the syntax at word index `at` means something different in PostgreSQL.
fn misread(words: &Words<'_>, at: usize) -> Option<&'static str> {
    if words.matches(at, "SIMILAR TO") {
        return Some("SIMILAR TO does not expand % and _; use LIKE or REGEXP");
    }
    let is_operand = || words.matches(at, "WHERE|AND|OR _ =|<>|<|>|<=|>=|LIKE <string>|<number>");
    let is_name = words.matches(at, "BY <string> ,|ASC|DESC|ORDER|LIMIT|<end>")
        || (words.is_double_quoted(at + 1) && is_operand())
        || (words.is_double_quoted(at + 2) && words.matches(at, "SUM|AVG|MIN|MAX|COUNT ( _ )"));
    (is_name && words.all.iter().any(|word| word == "FROM")).then_some(QUOTED_NAME)
}

/// The double-quoted string after `at`, if it starts or ends a select list and has no alias.
fn selected_string(words: &Words<'_>, at: usize) -> Option<String> {
    let is_selected = words.is_double_quoted(at + 1)
        && (words.matches(at, "SELECT|DISTINCT _ ,|FROM") || words.matches(at, ", _ FROM"));
    words.string(at + 1).filter(|_| is_selected).map(str::to_owned)
}

/// Returns a hint if the condition at word index `at` could explain an empty result.
fn condition(words: &Words<'_>, at: usize) -> Option<&'static str> {
    let text = words.string(at + 1).unwrap_or_default();
    Some(match words.get(at) {
        "=" | "<>" if words.get(at + 1) == "NULL" => "a comparison with NULL is never true; use IS NULL or IS NOT NULL",
        "=" if words.matches(at + 1, "~ <string>") => "=~ does not match a pattern; use REGEXP 'pattern'",
        "=" if text.ends_with(['%', '*']) && text.contains(char::is_alphabetic) => {
            "= does not expand wildcards; for a pattern, use LIKE with %"
        }
        "LIKE" if text.contains('*') && !text.contains('%') => "* is not a wildcard in LIKE; use % for any text",
        "WHERE" | "AND" if words.matches(at + 1, "<string> =|LIKE <string> AND|GROUP|ORDER|LIMIT|<end>") => QUOTED_NAME,
        _ => return None,
    })
}

fn empty_show(words: &Words<'_>) -> Option<&'static str> {
    if words.get(0) != "SHOW" {
        return None;
    }
    Some(match words.get(1 + usize::from(words.matches(1, "GLOBAL|SESSION"))) {
        "VARIABLES" => "SHOW VARIABLES lists only Unum's own; for a database's settings, use SHOW CONFIG LIKE 'name'",
        "STATUS" => "SHOW STATUS lists only this replica's counters; for a database's, read cluster_status",
        "CONFIG" if words.get(2) == "LIKE" => "no setting matches; search for a part of its name with LIKE '%part%'",
        "EVENTS" if words.all.len() == 2 => {
            "Unum has no scheduled events; for recorded ones, read cluster_database_events"
        }
        "GRANTS" if words.get(2) == "FOR" => {
            "the account does not exist, or has no grants that you may see; see information_schema.accounts"
        }
        _ => return None,
    })
}
