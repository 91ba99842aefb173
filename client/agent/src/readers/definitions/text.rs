//! The published text of a definition: masked, sorted, hashed and bounded.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use unum_proto::model::secrets::{MASK, is_secret, is_secret_statement};
use unum_proto::schemas::definition;

use crate::readers::redact::{Dialect, hash};

/// Leaves room for the other columns within the limit of a row.
pub(super) const BYTES_MAX: usize = 60 * 1024;

const FINGERPRINT_CHARS: usize = 16;

/// Each matches a quoted name or a string constant.
static POSTGRES_QUOTED: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#""[^"]*"|'(?:[^']|'')*'(?:::regclass)?"#).expect("a valid pattern"));
static MYSQL_QUOTED: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?s)`[^`]*`|'(?:[^'\\]|''|\\.)*'").expect("a valid pattern"));

#[derive(Debug)]
pub(super) struct Definition {
    pub text: String,
    /// Covers truncated lines too, but no masked constant, which could otherwise be guessed from it.
    pub fingerprint: String,
    pub is_cut: bool,
    pub seen_at_us: i64,
}

impl Definition {
    pub(super) fn of(mut lines: Vec<String>, seen_at_us: i64) -> Self {
        lines.sort_unstable();
        let whole = lines.join("\n");
        let fingerprint = hash(&whole)[..FINGERPRINT_CHARS].to_owned();
        let text = whole[..whole.floor_char_boundary(BYTES_MAX)].to_owned();
        Self { is_cut: text.len() < whole.len(), text, fingerprint, seen_at_us }
    }
}

/// The line of one object. Masks the strings that look like secrets, and all strings beside the name of a secret.
pub(crate) fn line(kind: &str, name: &str, text: &str, dialect: Dialect) -> String {
    if !text.contains('\'') {
        return definition::line(kind, name, text);
    }
    // The names of a table and of its indexed columns say nothing about a constant.
    let names = match kind {
        "column" => name,
        "index" => text.split_once(" WHERE ").map_or("", |(_, condition)| condition),
        _ => text,
    };
    let names_secret = names
        .split(|c: char| !c.is_alphanumeric() && c != '_')
        .any(|word| !word.eq_ignore_ascii_case("key") && is_secret(word));
    let quoted = if matches!(dialect, Dialect::Postgres) { &POSTGRES_QUOTED } else { &MYSQL_QUOTED };
    let masked = quoted.replace_all(text, |found: &Captures<'_>| {
        let constant = found[0].strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap_or_default();
        let is_masked = !constant.is_empty() && (names_secret || is_secret_statement(constant));
        if is_masked { format!("'{MASK}'") } else { found[0].to_owned() }
    });
    definition::line(kind, name, &masked)
}
