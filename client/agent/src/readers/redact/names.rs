//! Tells names from values. Servers quote both alike, but put the kind of an object before its name.

pub(super) const QUOTES: [char; 3] = ['\'', '"', '`'];

const NAME_BYTES_MAX: usize = 200;

/// Kinds of objects. A bare `key` is absent, because the keys of JSON and Redis are data.
#[rustfmt::skip]
const KINDS: &[&str] = &[
    "address", "certificate", "channel", "character set", "collation", "column", "constraint", "cursor", "database",
    "directory", "domain", "encoding", "engine", "enum", "extension", "field", "file", "for key", "function", "host",
    "index", "language", "library", "master", "parameter", "path", "plugin", "policy", "prepared statement", "primary",
    "procedure", "publication", "relation", "replica", "role", "savepoint", "schema", "segment", "sequence", "server",
    "slot", "socket", "standby", "subscription", "table", "tablespace", "trigger", "type", "user", "variable", "view",
];

/// The kinds that also announce a quoted name across a colon. After other words, a colon precedes a value.
const LABELS: &[&str] = &["alias", "database", "db", "host", "socket", "user", "version"];

/// Words before a number that is a position, a length or a code.
const BEFORE_NUMBERS: &[&str] =
    &["block", "character", "code", "errno", "line", "pid", "position", "process", "row", "signal", "varying"];

fn ends_with_word(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| {
        let Some((before, end)) = text.split_at_checked(text.len().saturating_sub(word.len())) else { return false };
        end.eq_ignore_ascii_case(word) && !before.ends_with(|c: char| c.is_alphanumeric() || c == '_')
    })
}

/// Whether a name follows `before`, which includes any opening quote.
pub(super) fn announces_name(before: &str) -> bool {
    let unquoted = before.trim_end_matches(QUOTES);
    match unquoted.strip_suffix(": ") {
        Some(label) => unquoted.len() < before.len() && ends_with_word(label, LABELS),
        None => unquoted.strip_suffix(' ').is_some_and(|kind| ends_with_word(kind.trim_end_matches(" name"), KINDS)),
    }
}

/// Whether `text` has the form of an identifier, a path or an address.
pub(super) fn is_name(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX && text.chars().all(|c| c.is_alphanumeric() || "_$.@%:/-+#[]`".contains(c))
}

/// Whether the number that follows `before` is kept. `are_figures` tells that the message's numbers are the server's.
pub(super) fn keeps_number(before: &str, are_figures: bool) -> bool {
    let before = before.trim_end_matches([' ', '(', ':', '=']);
    // Without the connection's number, repeated messages share a row.
    ends_with_word(before, BEFORE_NUMBERS) || (are_figures && !ends_with_word(before, &["connection"]))
}
