//! Quotes names and strings for SQL and for psql.

pub(super) fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes an identifier, if necessary, for a statement that the user may paste.
pub(super) fn identifier(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// psql reads a database name that contains `=` as a connection string, so unusual names are wrapped in one.
pub(super) fn connect_command(database: &str) -> String {
    if identifier(database) == database {
        return format!("\\connect {database}");
    }
    let name = database.replace('\\', "\\\\").replace('\'', "\\'");
    format!("\\connect -reuse-previous=on {}", quoted(&format!("dbname='{name}'")))
}
