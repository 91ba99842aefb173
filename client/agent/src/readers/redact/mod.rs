//! Redaction: removes the application's data from the rows that a source publishes.

mod catalog;
mod fallback;
mod format;
pub(crate) mod installation;
mod known;
mod message;
mod names;
mod replication;
mod statement;
#[cfg(test)]
mod tests;

use sha2::{Digest as _, Sha256};
use unum_proto::model::Value;

pub(crate) use self::catalog::Catalog;
pub(crate) use self::fallback::message;
pub(crate) use self::message::{Message, Origin};
pub(crate) use self::replication::without_values;
pub(crate) use self::statement::{Dialect, without_literals};
use super::rows::Named;

/// Columns with SQL text.
const STATEMENTS: [&str; 10] = [
    "info",
    "query",
    "query_sample_text",
    "prev_sample_text",
    "prev_stmt",
    "digest_text",
    "current_sql_digest_text",
    "plan_hint",
    "waiting_query",
    "blocking_query",
];

/// Columns that can contain values without reliable delimiters. They are omitted.
const WITH_VALUES: [&str; 7] =
    ["plan", "binary_plan", "plan_cache_unqualified_last_reason", "warnings", "error", "key", "key_info"];

/// Prepares a row for publishing: redacts it if `redact` is set, and adds a digest if the database reported none.
pub(crate) fn row(mut row: Named, dialect: Dialect, redact: bool) -> Named {
    let has_digest = row.iter().any(|(name, value)| name == "digest" && *value != Value::Null);
    let mut own = None;
    row.retain(|(name, _)| !redact || !WITH_VALUES.contains(&name.as_str()));
    for (name, value) in &mut row {
        let Value::Text(text) = value else { continue };
        if STATEMENTS.contains(&name.as_str()) {
            let needs_digest = !has_digest && matches!(name.as_str(), "info" | "query");
            if !needs_digest && !redact {
                continue;
            }
            let redacted = without_literals(text, dialect);
            if needs_digest {
                own = Some(("digest".to_owned(), digest_of_redacted(&redacted).into()));
            }
            if redact {
                *text = redacted;
            }
        }
    }
    row.extend(own);
    row
}

/// A hash that is equal for statements that differ only in literals, case or white space.
pub(crate) fn digest(sql: &str, dialect: Dialect) -> String {
    digest_of_redacted(&without_literals(sql, dialect))
}

fn digest_of_redacted(sql: &str) -> String {
    let words = sql.to_lowercase();
    let normal = words.split_whitespace().collect::<Vec<_>>().join(" ");
    hash(normal.trim_end_matches([';', ' ']))
}

/// SHA-256 in hexadecimal.
pub(crate) fn hash(text: &str) -> String {
    Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}
