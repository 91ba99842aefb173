//! MySQL JSON path expressions: `$.a."b c"[0]`, `$[last-1]`, `$[1 to 3]`, `$.*`, `$[*]`, `$**.a`.

use std::collections::HashSet;

use crate::functions::json::value::{Json, Key, quoted};

/// An array index in a JSON path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Index {
    /// Zero-based offset from the first element.
    First(usize),
    /// Zero-based offset back from the last element.
    Last(usize),
}

impl Index {
    /// Resolves the index for an array of `length` elements. Returns `None` if it precedes the first element.
    pub(crate) fn of(self, length: usize) -> Option<usize> {
        match self {
            Self::First(index) => Some(index),
            Self::Last(back) => length.checked_sub(1)?.checked_sub(back),
        }
    }
}

/// One step of a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    /// `.key`
    Key(Key),
    /// `[3]`
    Index(Index),
    /// `[1 to last]`
    Range(Index, Index),
    /// `.*`
    AllKeys,
    /// `[*]`
    AllIndexes,
    /// `**`
    AllBelow,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Path {
    /// The steps, starting at the document root.
    pub steps: Vec<Step>,
}

impl Path {
    /// Parses a path. The error is the character position at which parsing failed.
    pub(crate) fn parse(text: &str) -> Result<Self, usize> {
        let mut rest = text.trim_start();
        let at = |rest: &str| text.get(..text.len() - rest.len()).map_or(0, |read| read.chars().count());
        rest = rest.strip_prefix('$').ok_or_else(|| at(rest).max(1))?;
        let mut steps = Vec::new();
        loop {
            rest = rest.trim_start();
            if rest.is_empty() {
                break;
            }
            let (step, after) = parse_step(rest).ok_or_else(|| at(rest) + 1)?;
            steps.push(step);
            rest = after;
        }
        // A path cannot end with `**`.
        if steps.last() == Some(&Step::AllBelow) { Err(at(rest)) } else { Ok(Self { steps }) }
    }

    /// Whether the path can match several values.
    pub(crate) fn is_many(&self) -> bool {
        self.steps.iter().any(|step| !matches!(step, Step::Key(_) | Step::Index(_)))
    }

    /// The values at the path, each once, in the document's order.
    pub(crate) fn select<'a>(&self, document: &'a Json) -> Vec<&'a Json> {
        let mut found = vec![document];
        let mut several_ways = false;
        for step in &self.steps {
            let mut next = Vec::new();
            found.iter().for_each(|value| take_step(value, step, &mut next));
            several_ways |= *step == Step::AllBelow;
            if several_ways {
                // Deduplicate the matches, or repeated `**` steps would multiply the work.
                let mut seen = HashSet::new();
                next.retain(|value| seen.insert(std::ptr::from_ref::<Json>(value)));
            }
            found = next;
        }
        found
    }
}

fn parse_step(rest: &str) -> Option<(Step, &str)> {
    if let Some(after) = rest.strip_prefix("**") {
        return Some((Step::AllBelow, after));
    }
    if let Some(member) = rest.strip_prefix('.') {
        let member = member.trim_start();
        if let Some(after) = member.strip_prefix('*') {
            return Some((Step::AllKeys, after));
        }
        let (key, after) = if member.starts_with('"') { quoted_key(member)? } else { plain_key(member)? };
        return Some((Step::Key(Key(key)), after));
    }
    let (inner, after) = rest.strip_prefix('[')?.split_once(']')?;
    let inner = inner.trim();
    let step = match inner.split_once(" to ") {
        _ if inner == "*" => Step::AllIndexes,
        Some((from, to)) => {
            let (from, to) = (parse_index(from)?, parse_index(to)?);
            // Reject a reversed range if both bounds count from the same end.
            let backwards = match (from, to) {
                (Index::First(from), Index::First(to)) => from > to,
                (Index::Last(from), Index::Last(to)) => from < to,
                _ => false,
            };
            (!backwards).then_some(Step::Range(from, to))?
        }
        None => Step::Index(parse_index(inner)?),
    };
    Some((step, after))
}

fn parse_index(text: &str) -> Option<Index> {
    let number = |text: &str| {
        let text = text.trim();
        (!text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())).then(|| text.parse::<u32>().ok())?
    };
    match text.trim().strip_prefix("last") {
        Some("") => Some(Index::Last(0)),
        Some(back) => Some(Index::Last(number(back.trim().strip_prefix('-')?)? as usize)),
        None => Some(Index::First(number(text)? as usize)),
    }
}

/// A key in quotes, read as a JSON string.
fn quoted_key(text: &str) -> Option<(String, &str)> {
    let mut escaped = false;
    let inner = text.get(1..)?;
    let end = inner.char_indices().find(|(_, c)| {
        let ends = *c == '"' && !escaped;
        escaped = *c == '\\' && !escaped;
        ends
    })?;
    let length = end.0 + 2;
    match Json::parse(text.get(..length)?).ok()? {
        Json::Text(key) => Some((key, text.get(length..)?)),
        _ => None,
    }
}

/// Parses an unquoted key (an ECMAScript identifier), and returns it with the remaining input.
fn plain_key(text: &str) -> Option<(String, &str)> {
    let end = text.find(|c: char| c.is_whitespace() || matches!(c, '.' | '[' | '*')).unwrap_or(text.len());
    let (key, after) = (text.get(..end)?, text.get(end..)?);
    is_name(key).then(|| (key.to_owned(), after))
}

/// Whether a key needs no quotes.
fn is_name(key: &str) -> bool {
    let mut characters = key.chars();
    let begins = characters.next().is_some_and(|c| c.is_alphabetic() || matches!(c, '_' | '$'));
    begins && characters.all(|c| c.is_alphanumeric() || matches!(c, '_' | '$' | '\u{200c}' | '\u{200d}'))
}

/// Formats a key as a path step, quoting it if necessary.
pub(crate) fn key_text(key: &str) -> String {
    if is_name(key) { format!(".{key}") } else { format!(".{}", quoted(key)) }
}

/// Appends the values that `step` selects from `value` to `found`.
fn take_step<'a>(value: &'a Json, step: &Step, found: &mut Vec<&'a Json>) {
    match (step, value) {
        (Step::Key(key), Json::Object(members)) => found.extend(members.get(key)),
        (Step::Index(index), Json::Array(items)) => found.extend(index.of(items.len()).and_then(|at| items.get(at))),
        // MySQL treats a non-array value as a single-element array.
        (Step::Index(Index::First(0) | Index::Last(0)), scalar) => found.push(scalar),
        (Step::Range(from, to), Json::Array(items)) => {
            let length = items.len();
            let (from, to) = (from.of(length).unwrap_or(0), to.of(length).map_or(0, |to| to.saturating_add(1)));
            found.extend(items.iter().take(to).skip(from));
        }
        (Step::Range(from, to), scalar) if from.of(1).unwrap_or(0) == 0 && to.of(1).is_some() => found.push(scalar),
        (Step::AllKeys, Json::Object(members)) => found.extend(members.values()),
        (Step::AllIndexes, Json::Array(items)) => found.extend(items),
        (Step::AllBelow, value) => {
            found.push(value);
            match value {
                Json::Array(items) => items.iter().for_each(|item| take_step(item, step, found)),
                Json::Object(members) => members.values().for_each(|member| take_step(member, step, found)),
                _ => {}
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_paths_parse_as_in_mysql() {
        let key = |key: &str| Step::Key(Key(key.to_owned()));
        for (path, expected) in [
            ("$", Some(vec![])),
            ("$.a.b[2]", Some(vec![key("a"), key("b"), Step::Index(Index::First(2))])),
            ("$.\"a.b\"[*].*", Some(vec![key("a.b"), Step::AllIndexes, Step::AllKeys])),
            ("$[last]", Some(vec![Step::Index(Index::Last(0))])),
            ("$[last - 2]", Some(vec![Step::Index(Index::Last(2))])),
            ("$[1 to last]", Some(vec![Step::Range(Index::First(1), Index::Last(0))])),
            ("$**.a", Some(vec![Step::AllBelow, key("a")])),
            (" $ . a [ 0 ]", Some(vec![key("a"), Step::Index(Index::First(0))])),
            ("$.\"a\\\"b\"", Some(vec![key("a\"b")])),
            ("a", None),
            ("", None),
            ("$.", None),
            ("$a", None),
            ("$.1a", None),
            ("$[x]", None),
            ("$[-1]", None),
            ("$[3 to 1]", None),
            ("$**", None),
            ("$.\"open", None),
        ] {
            assert_eq!(Path::parse(path).ok().map(|path| path.steps), expected, "{path}");
        }
    }
}
