//! Removes row values from the error of a MySQL or MariaDB replica.
//!
//! Error messages quote names and values alike, and escape nothing. Quoted text is therefore a value unless the
//! preceding word announces a name, and a value extends to the end of the message unless its format is known.

/// Words that precede a quoted name. `error` precedes a nested message.
const BEFORE_NAMES: [&str; 22] = [
    "error",
    "transaction",
    "database",
    "table",
    "tablespace",
    "view",
    "column",
    "field",
    "key",
    "index",
    "constraint",
    "trigger",
    "function",
    "variable",
    "type",
    "collation",
    "character set",
    "engine",
    "user",
    "file",
    "record in",
    "' in",
];

/// Words that precede a quoted value, and the text that follows it.
const AROUND_VALUES: [(&str, &str); 2] = [("entry", "' for key "), ("value", "' for column ")];

/// Precedes the only value that is not quoted.
const NO_PARTITION: &str = "no partition for value ";

/// The error without the failed statement, and with `?` for values.
pub(crate) fn without_values(error: &str) -> String {
    let mut rest = error.split_once("Query: '").map_or(error, |(before, _)| before);
    let mut redacted = String::new();
    while let Some((before, quoted)) = rest.split_once(" '") {
        redacted.extend([before, " '"]);
        rest = quoted;
        let before = before.trim_end_matches(':').to_ascii_lowercase();
        if !BEFORE_NAMES.iter().any(|word| before.ends_with(word)) {
            redacted.push('?');
            let format = AROUND_VALUES.iter().find(|(word, _)| before.ends_with(word));
            rest = format.and_then(|(_, after)| quoted.rfind(after)).map_or("", |end| &quoted[end..]);
        }
    }
    redacted.push_str(rest);
    match redacted.split_once(NO_PARTITION) {
        Some((before, _)) => format!("{before}{NO_PARTITION}?"),
        None => redacted,
    }
}
