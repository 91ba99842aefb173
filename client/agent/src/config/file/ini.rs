//! Generic INI files (Grafana, Python, PHP): `[section]`, `key = value`, and `;` or `#` comments.
//!
//! Dialects disagree on inline comments and quoting, so a change is rejected unless all of them would read it the same
//! way. MySQL, PostgreSQL and systemd have their own modules.

use super::scalar::{Repeated, Scalar, Scalars, Style, joined, line_end, line_number, lines, type_of, type_of_text};

pub(super) fn parse(text: &str) -> Result<Scalars, String> {
    let mut found = Repeated::default();
    let mut section = String::new();
    // The previous key and its indentation.
    let mut before: Option<(String, usize)> = None;
    let end = line_end(text);
    for (at, line) in lines(text) {
        let content = line.trim();
        if content.is_empty() {
            continue;
        }
        if let Some(comment) = content.strip_prefix([';', '#']) {
            if let Some((name, value)) = comment.split_once('=').filter(|(name, _)| is_name(name)) {
                let template = Scalar::template(
                    value.trim(),
                    at + line.len(),
                    (format!("{end}{} = ", name.trim()), String::new()),
                );
                found.add(joined(&section, name), template);
            }
            continue;
        }
        if let Some(name) = content.strip_prefix('[') {
            before = None;
            let name = name.split(']').next().unwrap_or_default();
            name.split_whitespace().collect::<Vec<_>>().join("_").clone_into(&mut section);
            continue;
        }
        // Python treats a line indented further than the previous setting as a continuation.
        let indent = line.len() - line.trim_start().len();
        if let Some((key, _)) = before.as_ref().filter(|(_, of_key)| indent > *of_key) {
            found.read_only(key, content);
            continue;
        }
        let Some(equals) = line.find('=').filter(|equals| !line[..*equals].contains(':')) else {
            return Err(format!(
                "line {}: expected key = value, found {content:?}; if this is not an INI file, \
                 specify --config-format",
                line_number(text, at)
            ));
        };
        let rest = line[equals + 1..].trim_start();
        let begin = at + line.len() - rest.len();
        let (raw, value, mut style) = value_of(rest.trim_end());
        // INI parsers disagree on whether the trailing text is a comment or part of the value.
        if raw.len() < rest.trim_end().len() {
            style = Style::ReadOnly;
        }
        let data_type = match style {
            Style::Plain => type_of(&value),
            _ => type_of_text(&value),
        };
        let key = joined(&section, &line[..equals]);
        found.add(key.clone(), Scalar::new(value, data_type, begin..begin + raw.len(), style));
        before = Some((key, indent));
    }
    Ok(found.last())
}

fn is_name(name: &str) -> bool {
    let name = name.trim_end();
    name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

/// Returns the value's raw text, its decoded text and its quoting style.
fn value_of(rest: &str) -> (&str, String, Style) {
    let quote = rest.chars().next().filter(|c| matches!(c, '"' | '\'' | '`'));
    if let Some(quote) = quote {
        let triple = "\"\"\"";
        let (open, read_only) =
            if rest.starts_with(triple) { (triple.to_owned(), true) } else { (quote.to_string(), quote == '`') };
        let closed = rest[open.len()..].find(&open).map(|at| at + open.len());
        if let Some(closed) = closed {
            let behind = rest[closed + open.len()..].trim_start();
            if behind.is_empty() || behind.starts_with([';', '#']) {
                let value = &rest[open.len()..closed];
                let style = if read_only || value.contains('\\') { Style::ReadOnly } else { Style::Quoted(quote) };
                return (&rest[..closed + open.len()], value.to_owned(), style);
            }
        }
    }
    let raw = rest[..comment_at(rest)].trim_end();
    // Do not edit values with characters that some parsers treat as quotes or comments.
    let style = if raw.contains(['"', '\'', '`', ';', '#', '\\']) { Style::ReadOnly } else { Style::Plain };
    (raw, raw.to_owned(), style)
}

/// The offset of a trailing comment. It must follow whitespace, so `a#b` is a value.
fn comment_at(value: &str) -> usize {
    let begins = |(at, c): &(usize, char)| "#;".contains(*c) && (*at == 0 || value[..*at].ends_with([' ', '\t']));
    value.char_indices().find(begins).map_or(value.len(), |(at, _)| at)
}

pub(super) fn write(value: &str, style: Style, before: &str) -> Result<String, String> {
    // Some parsers treat these characters as interpolation or operators.
    let is_word = |c: &char| "%$!(){}&|^~".contains(*c);
    if let Some(odd) = value.chars().find(is_word).filter(|_| !before.contains(|c: char| is_word(&c))) {
        return Err(format!(
            "{value:?} contains {odd:?}, which INI parsers interpret differently; edit the file manually"
        ));
    }
    let has = |odd: &str| value.contains(|c: char| odd.contains(c) || c.is_control());
    match style {
        Style::Quoted(quote) if !has("\"'`\\") => Ok(format!("{quote}{value}{quote}")),
        Style::Plain if value.trim() == value && !has(";#\"'`\\") => Ok(value.to_owned()),
        Style::ReadOnly => Err("the current value is ambiguous; edit the file manually".to_owned()),
        _ => Err(format!(
            "{value:?} cannot be written safely to an INI file: it contains a comment or control \
             character, quotes, a backslash or surrounding whitespace"
        )),
    }
}
