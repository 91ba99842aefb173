//! MySQL and MariaDB option files, parsed as `my_print_defaults` does (`mysys/my_default.c`).
//!
//! An unquoted `#` starts a comment anywhere; `;` does so only at the start of a line. Matching quotes around a value
//! are stripped. A backslash escapes `b t n r s \ " '`, even outside quotes, and is literal before any other character.

use std::collections::HashMap;

use unum_proto::model::ConfigType;

use super::scalar::{Repeated, Scalar, Scalars, Style, joined, line_end, line_number, lines};

/// The longest line that MySQL reads without splitting it.
const LINE_BYTES_MAX: usize = 4094;

/// Precedes each option that is appended to override earlier lines and included files.
const OVERRIDE_HEADER: &str = "[mysqld] # Added by SET CONFIG to override earlier options";

/// The text with an option at its end.
pub(super) fn with_override(text: &str, name: &str, value: &str) -> Result<String, String> {
    let (end, value) = (line_end(text), write(value, Style::Plain, "")?);
    let gap = if text.is_empty() || text.ends_with('\n') { "" } else { end };
    let after = format!("{text}{gap}{OVERRIDE_HEADER}{end}{name} = {value}{end}");
    parse(&after).map(|_| after)
}

/// Reverts [`with_override`]. Returns `None` if the text has no such option.
pub(super) fn without_override(text: &str, name: &str) -> Option<String> {
    let header = format!("{OVERRIDE_HEADER}{}", line_end(text));
    let (before, rest) = text.rsplit_once(&format!("{header}{name} = "))?;
    let rest = rest.split_once('\n').map_or("", |(_, rest)| rest);
    // Keep the group header if other options were added below the override, so that they stay in their group.
    let is_empty = rest.trim().is_empty() || rest.trim_start().starts_with('[');
    Some(format!("{before}{}{rest}", if is_empty { "" } else { &header }))
}

/// Whether `value` may replace a number: a number with an optional size suffix, or a boolean.
fn is_number_or_boolean(value: &str) -> bool {
    const BOOLEANS: [&str; 4] = ["on", "off", "true", "false"];
    let digits = value.trim_end_matches(|c: char| "kmgtpeKMGTPE".contains(c));
    let is_number = value.len() - digits.len() <= 1 && digits.parse::<f64>().is_ok_and(f64::is_finite);
    is_number || BOOLEANS.contains(&value.to_lowercase().as_str())
}

pub(super) fn parse(text: &str) -> Result<Scalars, String> {
    let mut found = Repeated::default();
    let mut names: HashMap<String, String> = HashMap::new();
    let mut group: Option<String> = None;
    let end = line_end(text);
    for (at, line) in lines(text) {
        let here = || format!("line {}", line_number(text, at));
        if line.len() > LINE_BYTES_MAX {
            return Err(format!("{} exceeds {LINE_BYTES_MAX} bytes, so the server would split it", here()));
        }
        let indent = line.len() - line.trim_start().len();
        let content = &line[indent..];
        if content.is_empty() || content.starts_with(';') {
            continue;
        }
        if let Some(comment) = content.strip_prefix('#') {
            if let (Some(group), Some((name, value))) = (&group, option(comment)) {
                let before = format!("{end}{name} = ");
                let default = decoded(value_of(comment, value));
                found.add(joined(group, name), Scalar::template(default, at + line.len(), (before, String::new())));
            }
            continue;
        }
        if content.starts_with('!') {
            continue;
        }
        if let Some(rest) = content.strip_prefix('[') {
            let name = rest
                .split_once(']')
                .map(|(name, _)| name)
                .ok_or_else(|| format!("{}: group header is missing ]", here()))?;
            group = Some(name.trim().to_owned());
            continue;
        }
        let group = group.as_ref().ok_or_else(|| format!("{}: option appears before the first [group]", here()))?;
        let shown = &content[..end_of_value(content)];
        let scalar = match shown.find('=') {
            Some(equals) => {
                let value = value_of(shown, equals + 1..shown.len());
                let (from, raw) = (indent + (value.as_ptr() as usize - content.as_ptr() as usize), value);
                let style = quote_of(raw).map_or(Style::Plain, Style::Quoted);
                let value = decoded(raw);
                Scalar::new(value, ConfigType::Text, at + from..at + from + raw.len(), style)
            }
            None => {
                let behind = at + indent + shown.trim_end().len();
                let mut flag = Scalar::new("", ConfigType::Text, behind..behind, Style::Plain);
                "=".clone_into(&mut flag.around.0);
                flag
            }
        };
        let name = shown.split('=').next().unwrap_or_default().trim();
        let key = joined(group, name);
        // Hyphens and underscores are interchangeable in option names.
        let key = names.entry(key.replace('-', "_")).or_insert(key).clone();
        found.add(key, scalar);
    }
    Ok(found.last())
}

/// The offset of the trailing comment or the line's end. Quotes are tracked from the start of the line.
fn end_of_value(line: &str) -> usize {
    let (mut quote, mut escaped) = (None, false);
    for (at, c) in line.char_indices() {
        if matches!(c, '\'' | '"') && !escaped {
            match quote {
                None => quote = Some(c),
                Some(open) if open == c => quote = None,
                Some(_) => {}
            }
        }
        if quote.is_none() && c == '#' {
            return at;
        }
        escaped = quote.is_some() && c == '\\' && !escaped;
    }
    line.len()
}

/// The part of a line that is the value, without the blanks around it.
fn value_of(line: &str, range: std::ops::Range<usize>) -> &str {
    line[range].trim()
}

/// Parses a commented-out option, whose name must directly follow the `#`. Returns the name and the value's range.
fn option(comment: &str) -> Option<(&str, std::ops::Range<usize>)> {
    let shown = &comment[..end_of_value(comment)];
    let (name, _) = shown.split_once('=')?;
    let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic());
    let is_name = is_name && name.trim_end().chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    is_name.then(|| (name.trim_end(), name.len() + 1..shown.len()))
}

fn quote_of(raw: &str) -> Option<char> {
    let first = raw.chars().next().filter(|c| matches!(c, '\'' | '"'))?;
    (raw.len() > 1 && raw.ends_with(first)).then_some(first)
}

fn decoded(raw: &str) -> String {
    mysql_unescaped(if quote_of(raw).is_some() { &raw[1..raw.len() - 1] } else { raw })
}

/// The name of an option's variable.
pub(crate) fn mysql_name(option: &str) -> String {
    option.replace('-', "_").trim_start_matches("loose_").to_owned()
}

pub(crate) fn mysql_unescaped(inner: &str) -> String {
    let mut value = String::with_capacity(inner.len());
    let mut chars = inner.chars().peekable();
    while let Some(c) = chars.next() {
        let Some(next) = chars.peek().copied().filter(|_| c == '\\') else {
            value.push(c);
            continue;
        };
        chars.next();
        match next {
            'n' => value.push('\n'),
            't' => value.push('\t'),
            'r' => value.push('\r'),
            'b' => value.push('\u{8}'),
            's' => value.push(' '),
            '"' | '\'' | '\\' => value.push(next),
            other => value.extend(['\\', other]),
        }
    }
    value
}

pub(super) fn write(value: &str, style: Style, before: &str) -> Result<String, String> {
    if style == Style::Plain && before.parse::<f64>().is_ok() && !is_number_or_boolean(value) {
        return Err(format!("the current value is numeric but {value:?} is not; use a value such as 100, 16M or ON"));
    }
    // The server may treat a non-ASCII byte as whitespace.
    let is_odd = |c: char| matches!(c, '#' | '\'' | '"' | '\\') || c.is_control() || !c.is_ascii();
    let is_plain = !value.is_empty() && value.trim() == value && !value.contains(is_odd);
    match style {
        Style::Quoted(quote) => mysql_quoted(value, quote),
        _ if is_plain => Ok(value.to_owned()),
        _ => mysql_quoted(value, '"'),
    }
}

/// An option's value between two of this quote.
pub(crate) fn mysql_quoted(value: &str, quote: char) -> Result<String, String> {
    let mut written = String::from(quote);
    for c in value.chars() {
        match c {
            '\n' => written.push_str("\\n"),
            '\t' => written.push_str("\\t"),
            '\r' => written.push_str("\\r"),
            '\u{8}' => written.push_str("\\b"),
            '\\' | '"' | '\'' => written.extend(['\\', c]),
            c if c.is_control() => {
                return Err(format!("{value:?} contains a control character that is not allowed in an option file"));
            }
            c => written.push(c),
        }
    }
    written.push(quote);
    Ok(written)
}
