//! Links slow queries to `statements_summary` on servers that report no digest for them: MariaDB, and PostgreSQL 12 and 13.
//!
//! Statements are matched by database and normalized text. One without a unique match keeps the agent's own digest.

use std::collections::HashMap;
use std::sync::LazyLock;

use regex::Regex;
use unum_proto::model::{Row, TableSnapshot, Value};

use super::redact::{Dialect, without_literals};
use super::source::Reading;

/// Keywords that MariaDB's digest text spells differently.
const SYNONYMS: [(&str, &str); 7] = [
    ("distinctrow", "distinct"),
    ("sql_tsi_", ""),
    ("<>", "!="),
    ("schema", "database"),
    ("integer", "int"),
    ("character", "char"),
    ("system_user", "user"),
];

/// Gives each slow query the digest of its statement in the same reading.
pub(super) fn link(reading: &mut Reading, dialect: Dialect) {
    let find =
        |name| reading.tables.iter().position(|table| table.schema.name.as_str() == name && !table.rows.is_empty());
    let (Some(slow), Some(summary)) = (find("slow_query"), find("statements_summary")) else { return };
    let (summary, mut digests) = (&reading.tables[summary], HashMap::new());
    for row in &summary.rows {
        let key =
            (cell(summary, row, "schema_name").to_owned(), normalized(cell(summary, row, "digest_text"), dialect));
        let digest = Some(cell(summary, row, "digest").to_owned());
        let known = digests.entry(key).or_insert_with(|| digest.clone());
        if *known != digest {
            *known = None;
        }
    }
    let slow = &mut reading.tables[slow];
    let Some(column) = slow.schema.position("digest") else { return };
    for at in 0..slow.rows.len() {
        let row = &slow.rows[at];
        let key = (cell(slow, row, "db").to_owned(), normalized(cell(slow, row, "query"), dialect));
        if let Some(Some(digest)) = digests.get(&key) {
            slow.rows[at][column] = digest.as_str().into();
        }
    }
}

fn cell<'a>(table: &TableSnapshot, row: &'a Row, column: &str) -> &'a str {
    match table.schema.position(column).map(|at| &row[at]) {
        Some(Value::Text(text)) => text,
        _ => "",
    }
}

/// The text without literals, quotes, case or white space. Lists of two or more values or rows are collapsed.
fn normalized(sql: &str, dialect: Dialect) -> String {
    static RULES: LazyLock<[(Regex, &str); 5]> = LazyLock::new(|| {
        [
            (r"\$\d+|(?-u:\b)null(?-u:\b)", "?"),
            (r"[\s`;]+", ""),
            (r"([(,=<>])[-+]\?", "$1?"),
            (r"\?(,\?)+|\?,\.{3}", "..."),
            (r"(,\((\?|\.{3})\))+", ",rows"),
        ]
        .map(|(pattern, text)| (Regex::new(pattern).expect("a valid pattern"), text))
    });
    let text = without_literals(&sql.replace("/* , ... */", ",rows"), dialect).to_lowercase();
    let text = SYNONYMS.iter().fold(text, |text, (from, to)| text.replace(from, to));
    RULES.iter().fold(text, |text, (pattern, to)| pattern.replace_all(&text, *to).into_owned())
}
