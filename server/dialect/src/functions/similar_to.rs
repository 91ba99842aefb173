//! `SIMILAR TO`, as in PostgreSQL: a regular expression that has LIKE's wildcards and matches the whole string.

use crate::functions::definition::{Call, Definition, Outcome};
use crate::functions::returns;
use crate::value::Value;

pub(super) static FUNCTIONS: &[Definition] =
    &[Definition::new("similar_to", "text SIMILAR TO pattern ESCAPE escape", (3, 3), returns::bool, similar_to)];

fn similar_to(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    let pattern = to_regex(&call.text(1)?, call.text(2)?.chars().next());
    call.with_regex(&pattern, |regex| Value::bool(regex.is_match(&text)))
}

fn to_regex(pattern: &str, escape: Option<char>) -> String {
    let literal = |c: char| regex::escape(&c.to_string());
    let mut regex = String::from("^(?s:");
    // The number of open brackets, which is 2 at the name in `[[:digit:]]`.
    let mut depth = 0_usize;
    let mut chars = pattern.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            _ if Some(c) == escape => match chars.next() {
                // An escaped quote separates the parts of a pattern for SUBSTRING.
                Some('"') if depth == 0 => regex.push_str(")(?s:"),
                Some(class) if class.is_ascii_alphanumeric() => regex.extend(['\\', class]),
                other => regex.extend(other.map(literal)),
            },
            '[' if depth == 0 || chars.peek() == Some(&':') => {
                depth += 1;
                regex.push(c);
                regex.extend(chars.next_if_eq(&'^'));
                regex.extend(chars.next_if_eq(&']').map(literal));
            }
            ']' if depth > 0 => {
                depth -= 1;
                regex.push(c);
            }
            '%' if depth == 0 => regex.push_str(".*"),
            '_' if depth == 0 => regex.push('.'),
            '{' if chars.peek().is_some_and(char::is_ascii_digit) => regex.push(c),
            '\\' | '.' | '^' | '$' | '[' | '{' | '&' | '~' => regex.extend(['\\', c]),
            _ => regex.push(c),
        }
    }
    regex + ")$"
}
