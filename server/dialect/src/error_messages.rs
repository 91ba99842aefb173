//! Rewrites DataFusion error messages in SQL terms, without DataFusion's types, operators and hints.

/// Invisible suffix (a zero-width space) of tables that are renamed in the plan.
pub const RENAMED: char = '\u{200b}';

/// The error for a sort key that DISTINCT has removed.
pub const SORT_KEY_NOT_SELECTED: &str =
    "with DISTINCT, ORDER BY expressions must be in the select list; select them or remove DISTINCT";

/// The error for a column that grouping has removed.
pub fn ungrouped(column: &str) -> String {
    let column = column.replace(RENAMED, "");
    format!("column {column} is neither in GROUP BY nor in an aggregate; add it to GROUP BY or use ANY_VALUE({column})")
}

const NOT_IMPLEMENTED: &str = "This feature is not implemented: ";

/// The prefixes with which DataFusion names the phase that failed. They are stripped because they do not help SQL
/// users.
const PREFIXES: [&str; 10] = [
    "Parser error: ",
    "[return_type] ",
    "Error during planning: ",
    NOT_IMPLEMENTED,
    "Schema error: ",
    "SQL error: ",
    "Execution error: ",
    "Arrow error: ",
    "Internal error: ",
    "External error: ",
];

/// Phrases that start DataFusion's advice for its own developers.
const ADVICE: [&str; 4] =
    ["This issue was likely caused", "This was likely caused", "Please help us to resolve this", "\n\nbacktrace"];

/// Fragments that identify a message about engine internals, which users cannot act on.
const INTERNAL_FRAGMENTS: [&str; 27] = [
    "#",
    "AggregateFunction",
    "Binary(",
    "BinaryExpr",
    "Cast error",
    "DataFusion",
    "Expr::",
    "Field {",
    "InSubquery",
    "Location(",
    "LogicalPlan",
    "OuterReference",
    "Physical plan",
    "PhysicalExpr",
    "Plan: [",
    "Projection:",
    "SanityCheck",
    "ScalarFunction",
    "ScalarSubquery",
    "ScalarValue",
    "Span(",
    "Span {",
    "Subquery {",
    "WindowFunction",
    "ast node",
    "optimizer rule",
    "type_coercion",
];

/// Fragments of DataFusion's messages that show its internals, and the messages that replace them.
#[rustfmt::skip]
const REPLACEMENTS: &[(&str, &str)] = &[
    ("logical expression WindowFunction", WINDOW_NOT_ALLOWED),
    ("Window function calls are not allowed in", WINDOW_NOT_ALLOWED),
    ("logical expression AggregateFunction", "an aggregate is not allowed here; filter with HAVING, or compute it in a derived table"),
    ("logical expression OuterReference", "this subquery cannot refer to an outer table; use a join, with ROW_NUMBER() OVER (PARTITION BY …) for the first rows of each group"),
    ("calls cannot be nested", NESTED_CALLS),
    ("calls cannot contain window", NESTED_CALLS),
    ("Casting from Struct", "a list in parentheses is not a value; remove the parentheses, or compare with IN (a, b) or REGEXP 'a|b'"),
    ("to be an integer or null", "LIMIT and OFFSET accept only integers; write the number without quotes, as in LIMIT 10"),
    ("MatchAgainst", "MATCH … AGAINST is not supported; use LIKE '%text%' or REGEXP 'pattern'"),
];

const WINDOW_NOT_ALLOWED: &str =
    "a window function is not allowed here; compute it in a derived table, and filter outside";
const NESTED_CALLS: &str =
    "aggregate and window function calls cannot be nested; compute the inner call in a derived table";
const USE_MYSQL_SYNTAX: &str = "rewrite it with the MySQL syntax and functions in docs/reference/SQL.md";

/// Rephrases a DataFusion message in SQL terms. Returns `None` if that is not possible.
pub(crate) fn in_sql(message: &str) -> Option<String> {
    let plain = without_prefixes(first_sentence(message));
    if let Some((_, replacement)) = REPLACEMENTS.iter().find(|(cause, _)| plain.contains(cause)) {
        return Some((*replacement).to_owned());
    }
    if let Some(node) = plain.strip_prefix("Unsupported ast node ") {
        let name: String =
            node.trim_start_matches("in sqltorel: ").chars().take_while(char::is_ascii_alphanumeric).collect();
        return Some(format!("{} is not supported; {USE_MYSQL_SYNTAX}", spaced(&name)));
    }
    let plain = with_plain_literals(plain);
    let plain = match message.starts_with(NOT_IMPLEMENTED) {
        true => format!("unsupported SQL ({plain}); {USE_MYSQL_SYNTAX}"),
        false => plain,
    };
    (!INTERNAL_FRAGMENTS.iter().any(|word| plain.contains(word))).then_some(plain)
}

/// Strips trailing developer advice and backtraces.
pub(crate) fn first_sentence(message: &str) -> &str {
    let end = ADVICE.iter().filter_map(|advice| message.find(advice)).min().unwrap_or(message.len());
    message[..end].trim_end_matches(['.', '\n', ' '])
}

fn without_prefixes(message: &str) -> &str {
    match PREFIXES.iter().find_map(|prefix| message.strip_prefix(prefix)) {
        Some(rest) => without_prefixes(rest),
        None => message,
    }
}

/// Converts `JsonTable` to `JSON TABLE`.
fn spaced(name: &str) -> String {
    let mut spaced = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !spaced.is_empty() {
            spaced.push(' ');
        }
        spaced.push(letter.to_ascii_uppercase());
    }
    spaced
}

/// Converts `Int64(1)` to `1` and `Utf8("a")` to `"a"`, and restores the names of renamed tables.
fn with_plain_literals(message: &str) -> String {
    const TYPES: [&str; 8] = ["Int64(", "UInt64(", "Float64(", "Utf8(", "Boolean(", "Decimal128(", "Date32(", "Null("];
    let mut left = message;
    let mut plain = String::with_capacity(message.len());
    while let Some((at, name)) =
        TYPES.iter().filter_map(|name| left.find(name).map(|at| (at, *name))).min_by_key(|(at, _)| *at)
    {
        // `UInt64` matches at an earlier offset than its suffix `Int64`, so it takes precedence.
        let inner = &left[at + name.len()..];
        let Some(end) = closing(inner, '"') else { break };
        plain.push_str(&left[..at]);
        plain.push_str(inner[..end].trim_start_matches("Some(").trim_end_matches(')'));
        left = &inner[end + 1..];
    }
    plain.push_str(left);
    plain.replace(RENAMED, "")
}

/// Returns the offset of the matching closing parenthesis, ignoring quoted text.
pub fn closing(text: &str, quote: char) -> Option<usize> {
    let (mut depth, mut quoted) = (0_usize, false);
    for (at, letter) in text.char_indices() {
        match letter {
            letter if letter == quote => quoted = !quoted,
            '(' if !quoted => depth += 1,
            ')' if !quoted && depth == 0 => return Some(at),
            ')' if !quoted => depth -= 1,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_messages_omit_engine_internals() {
        for (message, expected) in [
            ("Error during planning: the table t has no k", Some("the table t has no k")),
            ("Schema error: Int64(1) + Utf8(\"a (b\") is no condition", Some("1 + \"a (b\" is no condition")),
            (
                "Unsupported ast node JsonTable { span: Span(Location(1,2)) }",
                Some(
                    "JSON TABLE is not supported; rewrite it with the MySQL syntax and functions in \
                     docs/reference/SQL.md",
                ),
            ),
            ("Physical plan does not support logical expression ScalarSubquery(<subquery>)", None),
            ("Error during planning: no. This issue was likely caused by a bug in DataFusion", Some("no")),
        ] {
            assert_eq!(in_sql(message).as_deref(), expected, "{message}");
        }
    }
}
