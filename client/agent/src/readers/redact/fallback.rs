//! Redaction of a message whose format is not in the server's files.
//!
//! The programs of TiDB, TiKV and PD do not delimit their strings, so their log format lists templates. Any other text
//! is reduced to common database terms.

use std::collections::HashSet;
use std::sync::LazyLock;

use super::names::QUOTES;

/// The maximum length of the text that a template's `{name}` or `{number}` can match.
const NAME_BYTES_MAX: usize = 200;

/// The maximum number of ways in which one template is tried. This bounds the time for repetitive text.
const ATTEMPTS_MAX: u32 = 1_000;

/// How much of an unknown message is read.
const UNKNOWN_BYTES_MAX: usize = 1_024;

/// Punctuation that is kept around a word.
const PUNCTUATION: [char; 9] = ['.', ',', ':', ';', '!', '(', ')', '[', ']'];

/// Words that database servers use in their messages, in lower case.
static VOCABULARY: LazyLock<HashSet<&str>> =
    LazyLock::new(|| include_str!("vocabulary.txt").split_whitespace().collect());

/// Replaces everything that may be application data with `?`.
///
/// If a template matches the whole text, its `{name}` and `{number}` parts are kept, and its `{value}` parts replaced.
/// Otherwise only the first line's unquoted words of the vocabulary are kept.
pub(crate) fn message(text: &str, templates: &[&str]) -> String {
    let known = templates.iter().find_map(|template| fill(template, text, &mut 0));
    known.unwrap_or_else(|| known_words(text))
}

fn fill(template: &str, text: &str, attempts: &mut u32) -> Option<String> {
    let placeholder = template.match_indices('{').find_map(|(at, _)| {
        ["{name}", "{number}", "{value}"]
            .into_iter()
            .find(|name| template[at..].starts_with(name))
            .map(|name| (at, name))
    });
    let Some((at, placeholder)) = placeholder else { return (template == text).then(|| text.to_owned()) };
    let (literal, template) = (&template[..at], &template[at + placeholder.len()..]);
    let text = text.strip_prefix(literal)?;
    let run = |is_allowed: fn(char) -> bool| {
        let start = &text[..text.floor_char_boundary(NAME_BYTES_MAX)];
        start.find(|c| !is_allowed(c)).unwrap_or(start.len())
    };
    let lengths = match placeholder {
        "{name}" => 0..=run(|c| c.is_alphanumeric() || "_$.@%:/-+#[]".contains(c)),
        "{number}" => 1..=run(|c| c.is_ascii_digit() || ".-".contains(c)),
        _ => 0..=text.len(),
    };
    let next = template.split('{').next().unwrap_or_default();
    // The longest match comes first, so that a value which imitates the rest of the message stays hidden.
    for length in lengths.rev().filter(|length| text.get(*length..).is_some_and(|rest| rest.starts_with(next))) {
        *attempts += 1;
        if *attempts > ATTEMPTS_MAX {
            return None;
        }
        if let Some(rest) = fill(template, &text[length..], attempts) {
            return Some([literal, if placeholder == "{value}" { "?" } else { &text[..length] }, &rest].concat());
        }
    }
    None
}

/// Keeps only the unquoted words of the vocabulary in the first line.
pub(super) fn known_words(text: &str) -> String {
    let line = text[..text.floor_char_boundary(UNKNOWN_BYTES_MAX)].lines().next().unwrap_or_default();
    let is_known = |word: &str| VOCABULARY.contains(word.to_ascii_lowercase().as_str());
    let words: Vec<&str> = line.split_whitespace().collect();
    // Values are not escaped, so everything from the first quote to the last may be one.
    let has_quote = |word: &&str| word.contains(QUOTES) && !is_known(word);
    let quotes: usize = words.iter().copied().filter(has_quote).map(|word| word.matches(QUOTES).count()).sum();
    let is_closed = quotes.is_multiple_of(2) && line.len() == text.len();
    let last = words.iter().rposition(has_quote).filter(|_| is_closed).unwrap_or(usize::MAX);
    let quoted = words.iter().position(has_quote).unwrap_or(usize::MAX)..=last;
    let mut kept: Vec<&str> = Vec::new();
    for (position, word) in words.iter().enumerate() {
        if !quoted.contains(&position) && is_known(word.trim_matches(PUNCTUATION)) {
            kept.push(word);
        } else if kept.last() != Some(&"?") {
            kept.push("?");
        }
    }
    kept.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redaction_keeps_only_identifiers_in_known_messages_and_allowlisted_words() {
        let templates = ["Duplicate entry '{value}' for key '{name}'", "took {number} ms"];
        for (text, expected) in [
            ("Duplicate entry 'ann' for key 'users.email'", "Duplicate entry '?' for key 'users.email'"),
            ("Duplicate entry 'a' for key 'ann' for key 'k'", "Duplicate entry '?' for key 'k'"),
            ("took 1.5 ms", "took 1.5 ms"),
            ("took ann ms", "took ? ms"),
            ("card 4111 1111 of ann@example.com is invalid", "? of ? is invalid"),
            (
                "could not write to file \"a disk b\": No space left on device",
                "could not write to file ? No space left on device",
            ),
            ("Can't open 'the table", "Can't open ?"),
            ("error\nsecond line", "error"),
        ] {
            assert_eq!(message(text, &templates), expected);
        }
    }

    #[test]
    fn repetitive_text_does_not_cause_unbounded_backtracking() {
        assert_eq!(message(&"x,".repeat(100_000), &["{value},{value},{value},{value}!"]), "?");
    }
}
