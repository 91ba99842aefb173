//! Helpers that parse statement texts and messages, and format phrases that several explanations share.

use crate::Record;
use crate::context::STATEMENT_CHARS_MAX;
use crate::units::number;

/// Whether the text contains one of the lowercase substrings, ignoring case.
pub(super) fn mentions(text: &str, parts: &[&str]) -> bool {
    let text = text.to_lowercase();
    parts.iter().any(|part| text.contains(part))
}

/// The lowercase words and the operators of a statement, without comments, values, quotes and list punctuation.
fn tokens(statement: &str) -> Vec<String> {
    let is_word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '$');
    let (mut tokens, mut rest) = (Vec::new(), statement);
    while let Some(first) = rest.chars().next() {
        let end = if rest.starts_with("/*") {
            rest.find("*/").map_or(rest.len(), |end| end + 2)
        } else if rest.starts_with("--") {
            rest.find('\n').unwrap_or(rest.len())
        } else if rest.starts_with("...") {
            3
        } else {
            let end = if is_word(first) { rest.find(|c| !is_word(c)).unwrap_or(rest.len()) } else { first.len_utf8() };
            if first.is_alphabetic() || "_<>=!+-*/.".contains(first) {
                tokens.push(rest[..end].to_lowercase());
            }
            end
        };
        rest = &rest[end..];
    }
    tokens
}

/// Equal for statements that differ only in comments, quoting, values and the lengths of value lists.
pub fn shape(statement: &str) -> String {
    let mut tokens = tokens(statement);
    // Values can have casts, and generated names can have serial numbers.
    tokens.iter_mut().for_each(|token| {
        if let Some((stem, _)) = token.rsplit_once('_').filter(|(_, serial)| serial.parse::<u64>().is_ok()) {
            token.truncate(stem.len() + 1);
        }
    });
    tokens.dedup();
    tokens.join(" ")
}

/// Whether the statement starts with one of the lowercase phrases.
pub(super) fn starts_with(statement: &str, phrases: &[&str]) -> bool {
    let tokens = tokens(statement);
    phrases
        .iter()
        .any(|phrase| phrase.split(' ').enumerate().all(|(at, word)| tokens.get(at).is_some_and(|t| t == word)))
}

pub(super) fn is_ddl(statement: &str) -> bool {
    starts_with(statement, &["alter", "create", "drop", "rename", "truncate"])
        && !starts_with(statement, &["alter system", "create temp", "create temporary", "drop temporary"])
}

pub(super) fn is_maintenance(statement: &str) -> bool {
    let verbs = ["vacuum", "autovacuum", "analyze", "reindex", "cluster", "optimize", "refresh", "checksum", "repair"];
    is_ddl(statement) || starts_with(statement, &verbs)
}

pub(super) fn is_write(statement: &str) -> bool {
    starts_with(statement, &["insert", "update", "delete", "replace", "merge", "load", "copy"])
        || starts_with(statement, &["with"]) && ["insert", "update", "delete"].iter().any(|verb| names(statement, verb))
}

pub(super) fn is_transaction_control(statement: &str) -> bool {
    starts_with(statement, &["begin", "start", "commit", "rollback"])
}

/// Whether the statement has this identifier, of which only the last part counts.
pub(super) fn names(statement: &str, identifier: &str) -> bool {
    tokens(identifier).last().is_some_and(|name| tokens(statement).contains(name))
}

/// The tables that follow `FROM`, `JOIN`, `INTO`, `UPDATE` and `TABLE`, without their schemas.
pub(super) fn tables(statement: &str) -> Vec<String> {
    const NO_TABLE: [&str; 7] = ["select", "set", "skip", "nowait", "of", "lateral", "table"];
    let mut tokens = tokens(statement);
    tokens.retain(|token| !["if", "not", "exists", "only"].contains(&token.as_str()));
    let mut tables = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        if ["from", "join", "into", "update", "table", "tables", "truncate"].contains(&token.as_str()) {
            let is_qualified = tokens.get(at + 2).is_some_and(|next| next == ".");
            let name = tokens.get(at + if is_qualified { 3 } else { 1 });
            tables.extend(name.filter(|name| !NO_TABLE.contains(&name.as_str()) && !tables.contains(*name)).cloned());
        }
    }
    tables
}

/// Whether `other` names a table of `statement`.
pub(super) fn shares_table(statement: &str, other: &str) -> bool {
    tables(statement).iter().any(|table| names(other, table))
}

/// The objects that a schema change drops, renames or detaches.
pub(super) fn removed(ddl: &str) -> Vec<String> {
    const KINDS: &str =
        "table column constraint index key view function procedure type schema partition if exists only";
    let mut tokens = tokens(ddl);
    tokens.retain(|token| KINDS.split(' ').all(|kind| kind != token));
    let verbs = (0..tokens.len()).filter(|at| ["drop", "rename", "change", "detach"].contains(&tokens[*at].as_str()));
    let object = |at: usize| match (tokens.get(at + 1)?.as_str(), tokens.get(at + 2).map(String::as_str)) {
        ("to", _) => tokens[..at].last().cloned(),
        (_, Some(".")) => tokens.get(at + 3).cloned(),
        (name, _) => Some(name.to_owned()),
    };
    verbs.filter_map(object).collect()
}

/// The names that a server's message puts into quotes, without their schemas.
pub(super) fn quoted(message: &str) -> Vec<String> {
    let parts = message.split(['"', '\'', '`']).collect::<Vec<_>>();
    let inner = parts.iter().take(parts.len() - 1).skip(1).filter(|part| !part.contains(' '));
    inner.filter_map(|part| tokens(part).pop()).collect()
}

/// The name, if it can be put into any database's SQL without quoting.
pub(super) fn plain(name: &str) -> Option<&str> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    (!name.is_empty() && name.chars().all(is_plain)).then_some(name)
}

/// Shortens a long statement by truncating its select list first.
pub(super) fn abridged(statement: &str) -> String {
    const HEAD_CHARS: usize = 80;
    if statement.chars().count() <= STATEMENT_CHARS_MAX {
        return statement.into();
    }
    let head: String = statement.chars().take(HEAD_CHARS).collect();
    let from = statement.to_ascii_lowercase().replace(['\n', '\t'], " ").find(" from ").filter(|at| *at > head.len());
    let text = from.map_or_else(|| statement.into(), |at| format!("{head} …{}", &statement[at..]));
    match text.char_indices().nth(STATEMENT_CHARS_MAX - 1) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// The user, application and host in a row, as far as it has them.
pub(super) fn client(row: &Record) -> String {
    let labels = [
        ("user", "user"),
        ("application", "application"),
        ("session_alias", "name"),
        ("host", "host"),
        ("client", "host"),
    ];
    let known = labels.iter().filter(|(column, _)| !row.string(column).is_empty());
    let parts: Vec<_> = known.map(|(column, label)| format!("{label} {}", row.string(column))).collect();
    if parts.is_empty() { "an unknown client".into() } else { parts.join(", ") }
}

pub(super) fn from_to(usual: f64, now: f64) -> String {
    format!("from {} to {}", number(usual), number(now))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;

    use super::*;

    #[test]
    fn variants_of_a_statement_normalize_to_the_same_text() {
        for (a, b, is_same) in [
            ("SELECT a FROM t WHERE b IN ($1, $2)", "/* x */ select `a` from t where b in (...)", true),
            ("INSERT INTO t VALUES ($1::int)", "INSERT INTO t VALUES ($1::int), ($2::int)", true),
            ("SAVEPOINT s_1", "SAVEPOINT s_22", true),
            ("SELECT a FROM t WHERE b = ?", "SELECT a FROM t WHERE b > ?", false),
            ("SELECT a FROM t1", "SELECT a FROM t2", false),
        ] {
            assert_eq!(shape(a) == shape(b), is_same, "{a}; {b}");
        }
    }

    #[test]
    fn extracted_table_names_omit_schema_and_quotes() {
        assert_eq!(tables("SELECT 1 FROM (SELECT * FROM `s` . `A`) x JOIN b FOR UPDATE SKIP LOCKED"), ["a", "b"]);
    }

    #[test]
    fn removed_and_quoted_objects_are_extracted() {
        assert_eq!(removed("ALTER TABLE s.t DROP COLUMN IF EXISTS a, ADD b int, RENAME `c` TO d"), ["a", "c"]);
        assert_eq!(removed("ALTER TABLE t RENAME TO u"), ["t"]);
        assert_eq!(removed("DROP TABLE s.t"), ["t"]);
        assert_eq!(quoted(r#"column "A" of relation "t" does not exist"#), ["a", "t"]);
        assert_eq!(quoted("Table 'shop.t' doesn't exist"), ["t"]);
    }

    #[test]
    fn abridged_statement_keeps_its_from_and_where_clauses() {
        assert!(
            abridged(&format!("SELECT {}z\nFROM t WHERE a = ?", "é, ".repeat(400))).ends_with("FROM t WHERE a = ?")
        );
    }

    #[test]
    fn arbitrary_statement_text_is_normalized_and_abridged_within_the_length_limit() {
        let parts = ["/*", "*/", "/", "--", "\n", ".", "İ", "é_1", " from ", "$1", "`", "𝒳", "table ", "drop ", "to "];
        let mut random = StdRng::seed_from_u64(1);
        for length in 0..500 {
            let text: String = (0..length).map(|_| *parts.choose(&mut random).unwrap()).collect();
            assert_eq!(shape(&format!("/* a */ {text}")), shape(&text));
            assert!(abridged(&text).chars().count() <= STATEMENT_CHARS_MAX && tables(&text).len() <= length);
            assert!(removed(&text).len() + quoted(&text).len() <= length);
        }
    }
}
