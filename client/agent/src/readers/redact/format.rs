//! Matches a message against a `printf` format, including the extensions of PostgreSQL, MariaDB and Redis.

/// What a part of a message is in its format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Literal,
    Decimal,
    Hexadecimal,
    Text,
    /// An argument that MariaDB quotes as an identifier.
    Identifier,
}

/// A range of a message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Part {
    pub role: Role,
    pub start: usize,
    pub end: usize,
}

/// The conversion at the start of `format`, and the text after it.
pub(super) fn conversion(format: &str) -> Option<(Role, &str)> {
    let specification = format.strip_prefix('%')?;
    let rest = specification.trim_start_matches(|c: char| c.is_ascii_digit() || "-+#.*$`'hlzjt".contains(c));
    let is_identifier = specification[..specification.len() - rest.len()].contains('`');
    let (letter, rest) = rest.split_at_checked(1)?;
    Some(match (letter, rest.get(..1)) {
        ("s", Some("Q")) => (Role::Identifier, &rest[1..]),
        ("s", Some("T" | "B")) | ("i", Some("E")) => (Role::Text, &rest[1..]),
        ("s" | "T", _) if is_identifier => (Role::Identifier, rest),
        ("s" | "S" | "T" | "m" | "M" | "b" | "c" | "p", _) => (Role::Text, rest),
        ("d" | "i" | "I" | "u" | "U" | "o" | "f" | "g", _) => (Role::Decimal, rest),
        ("x" | "X", _) => (Role::Hexadecimal, rest),
        _ => return None,
    })
}

/// The literal text at the start of `format`, which may be empty, and the text after it.
pub(super) fn literal(format: &str) -> (&str, &str) {
    match format.strip_prefix("%%") {
        Some(rest) => ("%", rest),
        None => format.split_at(format.find('%').unwrap_or(format.len())),
    }
}

/// Splits `text` into the parts of `format`. If `is_cut`, the text may end anywhere in the format. Each attempt to
/// match a part uses one of `steps_left`.
pub(super) fn parts(format: &str, text: &str, is_cut: bool, steps_left: &mut u32) -> Option<Vec<Part>> {
    let mut matcher = Matcher { text, is_cut: false, steps_left, parts: Vec::new() };
    let is_whole = has_literals(format, text) && matcher.matches(format, 0);
    matcher.is_cut = is_cut;
    (is_whole || (is_cut && matcher.matches(format, 0))).then_some(matcher.parts)
}

/// Whether the format's literal texts occur in order. This rejects most formats without backtracking.
fn has_literals(mut format: &str, mut text: &str) -> bool {
    while !format.is_empty() {
        let (expected, after) = conversion(format).map_or_else(|| literal(format), |(_, after)| ("", after));
        let Some((_, rest)) = text.split_once(expected).filter(|_| after.len() < format.len()) else { return false };
        (format, text) = (after, rest);
    }
    true
}

struct Matcher<'a> {
    text: &'a str,
    is_cut: bool,
    steps_left: &'a mut u32,
    parts: Vec<Part>,
}

impl Matcher<'_> {
    fn matches(&mut self, format: &str, at: usize) -> bool {
        let Some(steps_left) = self.steps_left.checked_sub(1) else { return false };
        *self.steps_left = steps_left;
        let text = self.text;
        let rest = &text[at..];
        if rest.is_empty() && (self.is_cut || format.is_empty()) {
            return true;
        }
        let (expected, after) = literal(format);
        if !expected.is_empty() {
            let fits = rest.starts_with(expected) || (self.is_cut && expected.starts_with(rest));
            return fits && self.take(Role::Literal, at, expected.len().min(rest.len()), after);
        }
        let Some((mut role, mut after)) = conversion(format) else { return false };
        if matches!(role, Role::Decimal | Role::Hexadecimal) {
            let radix = if role == Role::Decimal { 10 } else { 16 };
            let digits = rest.trim_start_matches([' ', '-']);
            let end = rest.len() - digits.trim_start_matches(|c: char| c.is_digit(radix) || c == '.').len();
            return (rest.len() - digits.len() + 1..=end).rev().any(|length| self.take(role, at, length, after));
        }
        // Nothing tells where one of two adjacent texts ends.
        while let Some((Role::Text, more)) = conversion(after) {
            (role, after) = (Role::Text, more);
        }
        // The longest match comes first, so that a value which imitates the rest of the message stays one part.
        rest.rmatch_indices(literal(after).0).any(|(length, _)| self.take(role, at, length, after))
            || (self.is_cut && self.take(role, at, rest.len(), after))
    }

    /// Adds a part, if the text after it matches `format`.
    fn take(&mut self, role: Role, start: usize, length: usize, format: &str) -> bool {
        self.parts.push(Part { role, start, end: start + length });
        let is_match = self.matches(format, start + length);
        if !is_match {
            self.parts.pop();
        }
        is_match
    }
}
