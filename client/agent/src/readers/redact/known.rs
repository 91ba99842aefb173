//! Redacts a message whose format is in the server's catalog. The format's text is kept, and so are the arguments that
//! are names, figures or the server's own words.

use std::collections::HashSet;
use std::sync::LazyLock;

use super::catalog::Catalog;
use super::format::{self, Part, Role};
use super::names::{QUOTES, announces_name, is_name, keeps_number};

/// The work limit for one message. Beyond it, the message counts as unknown.
const STEPS_MAX: u32 = 4_000;

/// How deeply a message can be nested in another one's argument.
const DEPTH_MAX: u8 = 2;

/// The limits of an argument that consists of the server's words, such as a type or a signature.
const PHRASE_BYTES_MAX: usize = 100;
const PHRASE_WORDS_MAX: usize = 6;

/// The operating system's error messages.
static SYSTEM_ERRORS: LazyLock<HashSet<String>> = LazyLock::new(|| {
    let messages = (1..=133).map(|code| std::io::Error::from_raw_os_error(code).to_string());
    messages.filter_map(|message| Some(message.split_once(" (os error")?.0.to_owned())).collect()
});

/// One line of a message, or an argument of one.
#[derive(Clone, Copy)]
pub(super) struct Line<'a> {
    pub text: &'a str,
    /// Whether the message continues after `text`.
    pub is_cut: bool,
    /// Whether the numbers are the server's figures rather than a statement's values.
    pub has_figures: bool,
}

/// The redacted line, if a format matches it.
pub(super) fn redact(catalog: &Catalog, line: Line<'_>) -> Option<String> {
    let mut reader = Reader { catalog, steps_left: STEPS_MAX };
    let redacted = reader.read(line, 0)?;
    // An unfinished search may have missed the format that shows where a value starts.
    (reader.steps_left > 0).then_some(redacted.text)
}

struct Redacted {
    text: String,
    /// The position in the line of the first text that was hidden.
    value_at: Option<usize>,
}

struct Reader<'a> {
    catalog: &'a Catalog,
    steps_left: u32,
}

impl Reader<'_> {
    fn read(&mut self, line: Line<'_>, depth: u8) -> Option<Redacted> {
        let catalog = self.catalog;
        match self.best(&catalog.starting_like(line.text), line, depth) {
            None if depth == 0 => self.best(&catalog.continuing_like(line.text), line, depth),
            redacted => redacted,
        }
    }

    /// Applies the format that explains the longest start of the line.
    fn best(&mut self, formats: &[&str], line: Line<'_>, depth: u8) -> Option<Redacted> {
        let mut matches = Vec::new();
        for format in formats {
            let Some(parts) = format::parts(format, line.text, line.is_cut, &mut self.steps_left) else { continue };
            let words = literal_words(line.text, &parts);
            if words == 0 {
                continue;
            }
            let redacted = self.render(line, &parts, depth, true);
            // A format with few words matches by chance.
            let words_min = match redacted.value_at {
                None if depth > 0 || parts.len() == 1 => 1,
                Some(0) if parts.first().is_some_and(|first| line.text[..first.end].contains(' ')) => continue,
                Some(0) => 3,
                _ => 2,
            };
            if words >= words_min {
                let literal_bytes: usize = literals(line.text, &parts).map(str::len).sum();
                matches.push(((redacted.value_at.unwrap_or(usize::MAX), literal_bytes), parts, redacted));
            }
        }
        matches.sort_by_key(|(rank, ..)| *rank);
        let ((value_at, literal_bytes), parts, redacted) = matches.pop()?;
        // If another format has a longer value at the same position, the text after the shorter one may be data.
        let is_ambiguous = matches.iter().any(|((at, bytes), ..)| *at == value_at && *bytes < literal_bytes);
        Some(if is_ambiguous { self.render(line, &parts, depth, false) } else { redacted })
    }

    /// `is_unambiguous` tells that only this format explains the text after the first value.
    fn render(&mut self, line: Line<'_>, parts: &[Part], depth: u8, is_unambiguous: bool) -> Redacted {
        let words = literal_words(line.text, parts);
        let (mut text, mut value_at, mut follows_name) = (String::new(), None::<usize>, false);
        for &Part { role, start, end } in parts {
            let part = &line.text[start..end];
            let is_cut = line.is_cut && end == line.text.len();
            // In a cut line, nothing shows that a value has ended.
            let is_trusted = value_at.is_none_or(|at| at > 0 && is_unambiguous && !line.is_cut);
            let continues_name = std::mem::take(&mut follows_name);
            match role {
                Role::Literal => {
                    follows_name = continues_name && part.chars().all(|c| QUOTES.contains(&c) || ".@".contains(c));
                    text.push_str(part);
                }
                Role::Decimal | Role::Hexadecimal => {
                    let is_kept = is_trusted && keeps_number(&text, line.has_figures);
                    text.push_str(if is_kept { part } else { "?" });
                }
                Role::Text | Role::Identifier => {
                    let is_quoted = text.ends_with(QUOTES) || text.trim_end().ends_with(['«', '»', '“', '„', '「']);
                    let words_min = if is_quoted || role == Role::Identifier { 2 } else { 3 };
                    let is_program = start == 0 && part.starts_with('/');
                    let is_announced =
                        role == Role::Identifier || is_program || continues_name || announces_name(&text);
                    let may_be_name = is_announced && is_trusted && !is_cut && words >= words_min;
                    follows_name = may_be_name && is_name(part);
                    let may_be_phrase = !is_quoted && (value_at.is_none() || may_be_name);
                    if follows_name
                        || part.is_empty()
                        || (!is_quoted && SYSTEM_ERRORS.contains(part))
                        || (may_be_phrase && self.is_phrase(part, may_be_name))
                    {
                        text.push_str(part);
                        continue;
                    }
                    let may_be_message = !is_quoted && value_at.is_none() && depth < DEPTH_MAX;
                    let inner = Line { text: part, is_cut, has_figures: false };
                    let nested = if may_be_message { self.read(inner, depth + 1) } else { None };
                    let nested = nested.unwrap_or_else(|| Redacted { text: "?".to_owned(), value_at: Some(0) });
                    text.push_str(&nested.text);
                    value_at = value_at.or(nested.value_at.map(|at| start + at));
                }
            }
        }
        Redacted { text, value_at }
    }

    /// Whether `text` consists of a few of the server's words. After a name, lengths are allowed, as in a type.
    fn is_phrase(&self, text: &str, starts_with_name: bool) -> bool {
        if text.len() > PHRASE_BYTES_MAX || text.contains(QUOTES) {
            return false;
        }
        let is_separator = |c: char| !c.is_alphanumeric() && c != '_' && c != '.';
        let words: Vec<&str> = text.split(is_separator).filter(|word| !word.is_empty()).collect();
        let is_kept = |(position, word): (usize, &&str)| match word.starts_with(|c: char| c.is_ascii_digit()) {
            true => starts_with_name && word.bytes().all(|byte| byte.is_ascii_digit()),
            false => (starts_with_name && position == 0) || self.catalog.has(word),
        };
        (1..=PHRASE_WORDS_MAX).contains(&words.len()) && words.iter().enumerate().all(is_kept)
    }
}

fn literals<'a>(text: &'a str, parts: &'a [Part]) -> impl Iterator<Item = &'a str> {
    parts.iter().filter(|part| part.role == Role::Literal).map(move |part| &text[part.start..part.end])
}

fn literal_words(text: &str, parts: &[Part]) -> usize {
    literals(text, parts)
        .flat_map(|part| part.split(|c: char| !c.is_alphabetic()))
        .filter(|word| word.len() > 1)
        .count()
}
