//! SQL redaction: replaces string and numeric literals with `?`.
//!
//! No literal may survive. Databases truncate long statements, so an unterminated string extends to the end of the
//! input. Comments other than hints are removed.

use sha2::{Digest as _, Sha256};
use unum_proto::model::Value;

use super::rows::Named;

/// Columns that have statements.
const STATEMENTS: [&str; 8] = [
    "info",
    "query",
    "query_sample_text",
    "prev_sample_text",
    "prev_stmt",
    "digest_text",
    "waiting_query",
    "blocking_query",
];

/// Columns of TiDB that have values of rows in forms that nothing here reads.
const WITH_VALUES: [&str; 5] = ["plan", "binary_plan", "warnings", "key", "key_info"];

/// Whose statements they are: each reads quotes in its own way.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Dialect {
    /// `"` quotes texts, `#` begins a comment.
    MySql,
    /// `"` quotes names, comments are nested.
    Postgres,
}

/// A row as it leaves the node: its statements without their literals, if that is wanted, and with a digest where the database has
/// none.
pub(super) fn row(mut row: Named, dialect: Dialect, redact: bool) -> Named {
    let has_digest = row.iter().any(|(name, value)| name == "digest" && *value != Value::Null);
    let mut own = None;
    row.retain(|(name, _)| !redact || !WITH_VALUES.contains(&name.as_str()));
    for (name, value) in &mut row {
        let Value::Text(text) = value else { continue };
        if STATEMENTS.contains(&name.as_str()) {
            if !has_digest && matches!(name.as_str(), "info" | "query") {
                own = Some(("digest".to_owned(), digest(text, dialect).into()));
            }
            if redact {
                *text = without_literals(text, dialect);
            }
        }
    }
    row.extend(own);
    row
}

/// The statement with `?` for each literal. Comments go, but for hints.
///
/// Whether a backslash escapes the quote behind it is a setting of the session that sent the statement, which nobody here knows: what is a
/// literal by either reading is one.
pub(super) fn without_literals(sql: &str, dialect: Dialect) -> String {
    let mut hidden = hidden(sql, dialect, true);
    if sql.contains("\\'") || sql.contains("\\\"") {
        hidden.extend(self::hidden(sql, dialect, false));
        hidden.sort_by_key(|hidden| hidden.0);
    }
    let (mut redacted, mut at) = (String::with_capacity(sql.len()), 0);
    for (begin, end, instead) in hidden {
        if begin >= at {
            redacted.push_str(&sql[at..begin]);
            redacted.push_str(instead);
        }
        at = at.max(end);
    }
    redacted.push_str(&sql[at..]);
    redacted
}

/// From where to where something is not to be seen, and what stands there instead.
fn hidden(sql: &str, dialect: Dialect, escapes: bool) -> Vec<(usize, usize, &'static str)> {
    let is_mysql = dialect == Dialect::MySql;
    let (mut hidden, mut at) = (Vec::new(), 0);
    while let Some(c) = sql[at..].chars().next() {
        let rest = &sql[at..];
        let (instead, length) = match c {
            '\'' => (Some("?"), quoted(rest, c, escapes)),
            '"' if is_mysql => (Some("?"), quoted(rest, c, escapes)),
            '"' | '`' => (None, quoted(rest, c, false)),
            '$' if dollar_quoted(rest).is_some() => (Some("?"), dollar_quoted(rest).unwrap_or(rest.len())),
            '#' if is_mysql => (Some(""), line(rest)),
            '-' if rest.starts_with("--") && (!is_mysql || !rest[2..].starts_with(|c: char| c > ' ')) => {
                (Some(""), line(rest))
            }
            '/' if rest.starts_with("/*+") => {
                // A hint keeps its names, but not its literals.
                let length = comment(rest, !is_mysql);
                let hint = rest[3..length].replace("/*", "  ");
                hidden.extend(
                    self::hidden(&hint, dialect, escapes)
                        .into_iter()
                        .map(|(from, to, text)| (at + 3 + from, at + 3 + to, text)),
                );
                (None, length)
            }
            '/' if rest.starts_with("/*") => (Some(""), comment(rest, !is_mysql)),
            c if c.is_ascii_digit() => (Some("?"), number(rest)),
            c if is_word(c) => {
                let end = rest.find(|c| !is_word(c)).unwrap_or(rest.len());
                match end == 1 && rest[end..].starts_with('\'') {
                    // x'ff', N'text', b'01', E'a\n': the letter belongs to the literal.
                    true => (Some("?"), end + quoted(&rest[end..], '\'', escapes || matches!(c, 'e' | 'E'))),
                    false => (None, end),
                }
            }
            c => (None, c.len_utf8()),
        };
        hidden.extend(instead.map(|instead| (at, at + length, instead)));
        at += length;
    }
    hidden
}

/// Why a replica stands, without what its rows have: the statement, and values that are named.
pub(super) fn without_values(error: &str) -> String {
    let told = error.split_once("Query: '").map_or(error, |(before, _)| before);
    let begin =
        ["entry '", "value: '", "value '"].iter().filter_map(|named| Some(told.find(named)? + named.len())).min();
    match (begin, told.rfind("' for ")) {
        (Some(begin), Some(end)) if begin <= end => format!("{}?{}", &told[..begin], &told[end..]),
        (Some(begin), _) => format!("{}?", &told[..begin]),
        (None, _) => told.to_owned(),
    }
}

/// What statements that differ in their literals have in common: the same for all kinds of databases.
pub(super) fn digest(sql: &str, dialect: Dialect) -> String {
    let words = without_literals(sql, dialect).to_lowercase();
    let normal = words.split_whitespace().collect::<Vec<_>>().join(" ");
    Sha256::digest(normal.trim_end_matches([';', ' '])).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '@' | '$') || !c.is_ascii()
}

/// Behind what is quoted; a quote that is doubled is none, nor is one behind a backslash where that escapes.
fn quoted(text: &str, quote: char, escapes: bool) -> usize {
    let mut chars = text.char_indices().skip(1).peekable();
    while let Some((at, c)) = chars.next() {
        if c == '\\' && escapes {
            chars.next();
        } else if c == quote && chars.next_if(|(_, next)| *next == quote).is_none() {
            return at + 1;
        }
    }
    text.len()
}

/// Behind a line.
fn line(text: &str) -> usize {
    text.find('\n').unwrap_or(text.len())
}

/// Behind a comment, and those in it if they count.
fn comment(text: &str, nested: bool) -> usize {
    let (mut depth, mut at) = (1, 2);
    while let Some(next) = text[at..].find(['*', '/']).map(|found| at + found) {
        at = match &text.as_bytes()[next..] {
            [b'*', b'/', ..] if depth == 1 => return next + 2,
            [b'*', b'/', ..] => {
                depth -= 1;
                next + 2
            }
            [b'/', b'*', ..] if nested => {
                depth += 1;
                next + 2
            }
            _ => next + 1,
        };
    }
    text.len()
}

/// Behind `$tag$text$tag$` of PostgreSQL; none if it is no such text, as `$1`.
fn dollar_quoted(text: &str) -> Option<usize> {
    let tag = text[1..].find('$')? + 2;
    let is_tag = text[1..tag - 1].chars().all(|c| c.is_alphanumeric() || c == '_');
    let begins_legal = !text[1..].starts_with(|c: char| c.is_ascii_digit());
    (is_tag && begins_legal).then(|| text[tag..].find(&text[..tag]).map_or(text.len(), |at| at + 2 * tag))
}

fn number(text: &str) -> usize {
    let mut before = ' ';
    let end = text.find(|c: char| {
        let goes_on = c.is_ascii_alphanumeric()
            || matches!(c, '.' | '_')
            || (matches!(c, '+' | '-') && matches!(before, 'e' | 'E'));
        before = c;
        !goes_on
    });
    end.unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::Dialect::{MySql, Postgres};
    use super::*;

    #[test]
    fn no_literal_stays() {
        for (dialect, sql, expected) in [
            (MySql, "SELECT * FROM t WHERE a = 'it''s' AND b=1.5e-3", "SELECT * FROM t WHERE a = ? AND b=?"),
            (MySql, r"SELECT 'a\'b', 2", "SELECT ?"),
            (MySql, "SELECT `a 1`, t1.c2 FROM t1", "SELECT `a 1`, t1.c2 FROM t1"),
            (MySql, "INSERT INTO t VALUES (0xff, x'00', N'x', -7)", "INSERT INTO t VALUES (?, ?, ?, -?)"),
            (MySql, "SELECT 'cut in the mid", "SELECT ?"),
            (MySql, "SELECT \"cut, 'too", "SELECT ?"),
            (MySql, "SELECT 1 -- of 'Anna'\n, /* 5 */ 2 # x", "SELECT ? \n,  ? "),
            (MySql, "SELECT 5--1, 'a\nb'", "SELECT ?--?, ?"),
            (
                MySql,
                "SELECT /*+ MAX_EXECUTION_TIME(5) */ ü FROM größe",
                "SELECT /*+ MAX_EXECUTION_TIME(?) */ ü FROM größe",
            ),
            (Postgres, "SELECT $1, $$a$b$$, $x$it's$x$, 3", "SELECT $1, ?, ?, ?"),
            // Who sent these may have meant either.
            (Postgres, r"SELECT 'C:\', 'secret'", "SELECT ?"),
            (MySql, r"SELECT 'C:\', 'secret', 3", "SELECT ?"),
            (Postgres, r"SELECT E'it\'s', 'secret'", "SELECT ?, ?"),
            (Postgres, r#"SELECT "user 1", data #> '{a}' FROM "T""#, r#"SELECT "user 1", data #> ? FROM "T""#),
            (Postgres, "SELECT /* a /* b */ 'c' */ 1 /* cut", "SELECT  ? "),
            (Postgres, "", ""),
        ] {
            assert_eq!(without_literals(sql, dialect), expected, "{sql}");
        }
    }

    #[test]
    fn why_a_replica_stands_has_no_value() {
        let error = "Error 'Duplicate entry 'it's' for key 'PRIMARY'' on query. Default database: 'app'. Query: 'insert into r values ('a')'";
        let told = "Error 'Duplicate entry '?' for key 'PRIMARY'' on query. Default database: 'app'. ";
        assert_eq!(without_values(error), told);
        assert_eq!(
            without_values("Can't create database 'own'; database exists"),
            "Can't create database 'own'; database exists"
        );
    }

    #[test]
    fn statements_that_differ_in_literals_have_one_digest() {
        assert_eq!(digest("SELECT  a FROM t WHERE b = 1;", MySql), digest("select a\nfrom t where b = 'x'", Postgres));
        assert_ne!(digest("SELECT a", MySql), digest("SELECT b", MySql));
    }

    proptest::proptest! {
        #[test]
        fn any_text_has_an_end(text in "\\PC*") {
            without_literals(&text, MySql);
            without_literals(&text, Postgres);
        }
    }

    #[test]
    fn digit_groups_and_literals_in_hints_are_redacted() {
        assert_eq!(without_literals("SELECT 4111_2222_3333", Dialect::Postgres), "SELECT ?");
        assert_eq!(
            without_literals("SELECT /*+ SET_VAR(time_zone='+01:00') */ 1", Dialect::MySql),
            "SELECT /*+ SET_VAR(time_zone=?) */ ?"
        );
    }
}
