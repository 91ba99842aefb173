//! Line-based directive files: `redis.conf` and `sshd_config`.
//!
//! Repeated directives are indexed (`save[0]`). A value with several arguments is kept verbatim.

use std::collections::HashMap;

use unum_proto::model::ConfigType;

use super::scalar::{Repeated, Scalar, Scalars, Style, joined, line_end, line_number, lines, part};

/// The tokenization rules to follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    /// The quoting rules of Redis's `sdssplitargs`.
    Redis,
    /// The quoting rules of OpenSSH's `argv_split`.
    Ssh,
}

/// Redis settings with several arguments. A value with spaces is written as separate words, not quoted.
const SEVERAL: [&str; 14] = [
    "bind",
    "bind-source-addr",
    "client-output-buffer-limit",
    "latency-tracking-info-percentiles",
    "loadmodule",
    "notify-keyspace-events",
    "oom-score-adj-values",
    "rename-command",
    "replicaof",
    "save",
    "sentinel",
    "slaveof",
    "tls-protocols",
    "user",
];

/// OpenSSH settings with one argument, which is quoted if it contains spaces.
const SINGLE: [&str; 10] = [
    "authorizedprincipalsfile",
    "banner",
    "chrootdirectory",
    "hostcertificate",
    "hostkey",
    "moduli",
    "pidfile",
    "revokedkeys",
    "trustedusercakeys",
    "xauthlocation",
];

/// Settings of OpenSSH whose value is the rest of the line, quotes and all.
const REST: [&str; 6] =
    ["forcecommand", "knownhostscommand", "localcommand", "proxycommand", "remotecommand", "versionaddendum"];

/// One word of a line.
struct Word {
    /// The word's byte range in the line, including quotes.
    at: std::ops::Range<usize>,
    text: String,
    is_quoted: bool,
}

pub(super) fn parse(text: &str, syntax: Syntax) -> Result<Scalars, String> {
    let mut found = Repeated::default();
    // In OpenSSH, a `Match` line scopes the settings that follow it.
    let mut section = String::new();
    let mut sections: Vec<String> = Vec::new();
    let mut names: HashMap<String, String> = HashMap::new();
    let end = line_end(text);
    for (at, line) in lines(text) {
        let content = line.trim();
        let wrong = |why: &str| format!("line {}: {content:?} {why}", line_number(text, at));
        if content.is_empty() {
            continue;
        }
        if let Some(comment) = content.strip_prefix('#') {
            if let Some((name, value)) = (syntax == Syntax::Ssh).then(|| template(comment)).flatten() {
                let line_of = (format!("{end}{name} "), String::new());
                let key = joined(&section, name);
                let key = names.entry(key.to_lowercase()).or_insert(key).clone();
                let mut template = Scalar::template(value, at + line.len(), line_of);
                let is_single = SINGLE.contains(&name.to_lowercase().as_str());
                template.style = if is_single { Style::Plain } else { Style::Words };
                found.add(key, template);
            }
            continue;
        }
        let words = split(line, syntax).ok_or_else(|| wrong("has an unclosed quote"))?;
        let Some((name, values)) = words.split_first() else { continue };
        let (Some(first), Some(last)) = (values.first(), values.last()) else { return Err(wrong("has no value")) };
        let range = first.at.start..last.at.end;
        let raw = &line[range.clone()];
        if syntax == Syntax::Ssh && name.text.eq_ignore_ascii_case("match") {
            section = part(&format!("Match {raw}"));
            let same = sections.iter().filter(|other| **other == section).count();
            sections.push(section.clone());
            if same > 0 {
                section = format!("{section}[{same}]");
            }
            continue;
        }
        let lower = name.text.to_lowercase();
        let is_rest = syntax == Syntax::Ssh && REST.contains(&lower.as_str());
        let takes_one = match syntax {
            Syntax::Redis => !SEVERAL.contains(&lower.as_str()),
            Syntax::Ssh => SINGLE.contains(&lower.as_str()),
        };
        let (range, value, style) = match values {
            _ if is_rest => {
                (first.at.start..line.trim_end().len(), line[first.at.start..].trim_end().to_owned(), Style::Words)
            }
            [one] if takes_one && one.is_quoted => (range, one.text.clone(), Style::Quoted('"')),
            [one] if takes_one => (range, one.text.clone(), Style::Plain),
            _ => (range, raw.to_owned(), Style::Words),
        };
        // Names are case-insensitive. Use the first spelling for all occurrences.
        let key = joined(&section, &if syntax == Syntax::Redis { lower } else { name.text.clone() });
        let key = names.entry(key.to_lowercase()).or_insert(key).clone();
        found.add(key, Scalar::new(value, ConfigType::Text, at + range.start..at + range.end, style));
    }
    Ok(found.numbered())
}

/// One name for a Redis directive and its aliases, such as `slave-read-only` and `replica-read-only`.
pub(crate) fn redis_name(name: &str) -> String {
    let renamed = [
        ("slave", "replica"),
        ("master", "primary"),
        ("ziplist", "listpack"),
        ("lua-time-limit", "busy-reply-threshold"),
    ];
    renamed.into_iter().fold(name.to_lowercase(), |name, (old, new)| name.replace(old, new))
}

/// The words of each directive in a `redis.conf`, in order. `None` if the server would reject a line.
pub(crate) fn redis_directives(text: &str) -> Option<Vec<Vec<String>>> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| Some(split(line, Syntax::Redis)?.into_iter().map(|word| word.text).collect())).collect()
}

/// Recognizes a commented-out setting such as `#Port 22`, as opposed to prose.
fn template(comment: &str) -> Option<(&str, &str)> {
    let (name, value) = comment.split_once([' ', '\t'])?;
    let is_name = name.starts_with(|c: char| c.is_ascii_uppercase()) && name.chars().all(|c| c.is_ascii_alphanumeric());
    let has_few_words = value.split_whitespace().count() <= 3;
    (is_name && has_few_words && !value.trim().is_empty()).then(|| (name, value.trim()))
}

/// Splits a line into words. Returns `None` if a quote is unterminated.
fn split(line: &str, syntax: Syntax) -> Option<Vec<Word>> {
    let mut words = Vec::new();
    let mut rest = line.char_indices().peekable();
    loop {
        while rest.next_if(|(_, c)| c.is_ascii_whitespace()).is_some() {}
        // OpenSSH accepts one `=` between a name and its value.
        if syntax == Syntax::Ssh && words.len() == 1 && rest.next_if(|(_, c)| *c == '=').is_some() {
            while rest.next_if(|(_, c)| c.is_ascii_whitespace()).is_some() {}
        }
        let Some(&(start, first)) = rest.peek() else { return Some(words) };
        if syntax == Syntax::Ssh && first == '#' {
            return Some(words);
        }
        let (mut text, mut quote, mut is_quoted, mut end) = (String::new(), None, false, line.len());
        while let Some(&(at, c)) = rest.peek() {
            let is_end =
                quote.is_none() && (c.is_ascii_whitespace() || (syntax == Syntax::Ssh && words.is_empty() && c == '='));
            if is_end {
                end = at;
                break;
            }
            rest.next();
            match (quote, c) {
                (None, '"' | '\'') => (quote, is_quoted) = (Some(c), true),
                (Some(open), c) if open == c => {
                    quote = None;
                    // Redis requires whitespace after a closing quote.
                    if syntax == Syntax::Redis && rest.peek().is_some_and(|(_, next)| !next.is_ascii_whitespace()) {
                        return None;
                    }
                }
                (_, '\\') => escaped(&mut text, &mut rest, syntax, quote),
                (_, c) => text.push(c),
            }
        }
        if quote.is_some() {
            return None;
        }
        words.push(Word { at: start..end, text, is_quoted });
    }
}

/// Decodes a backslash escape and appends it to `text`.
fn escaped(
    text: &mut String,
    rest: &mut std::iter::Peekable<std::str::CharIndices<'_>>,
    syntax: Syntax,
    quote: Option<char>,
) {
    let next = rest.peek().map(|(_, c)| *c);
    if (syntax, quote, next) == (Syntax::Redis, Some('"'), Some('x')) {
        let digits: String = rest.clone().skip(1).take(2).map(|(_, c)| c).collect();
        if let Some(byte) = u8::from_str_radix(&digits, 16).ok().filter(|byte| digits.len() == 2 && byte.is_ascii()) {
            for _ in 0..3 {
                rest.next();
            }
            return text.push(char::from(byte));
        }
    }
    let plain = match (syntax, quote, next) {
        (Syntax::Redis, Some('"'), Some('n')) => Some('\n'),
        (Syntax::Redis, Some('"'), Some('r')) => Some('\r'),
        (Syntax::Redis, Some('"'), Some('t')) => Some('\t'),
        (Syntax::Redis, Some('"'), Some('b')) => Some('\u{8}'),
        (Syntax::Redis, Some('"'), Some('a')) => Some('\u{7}'),
        (Syntax::Redis, Some('"'), next) => next,
        (Syntax::Redis, Some('\''), Some('\'')) => Some('\''),
        (Syntax::Ssh, _, Some(next @ ('"' | '\'' | '\\'))) => Some(next),
        (Syntax::Ssh, None, Some(' ')) => Some(' '),
        _ => None,
    };
    match plain {
        Some(c) => {
            rest.next();
            text.push(c);
        }
        None => text.push('\\'),
    }
}

pub(super) fn write(value: &str, style: Style, syntax: Syntax) -> Result<String, String> {
    let refused = || format!("{value:?} cannot be written to this line; edit the file manually");
    if value.contains(|c: char| c.is_control() && !matches!(c, '\n' | '\r' | '\t')) {
        return Err(refused());
    }
    if style == Style::Words {
        let words = split(value, syntax).filter(|words| !words.is_empty()).ok_or_else(refused)?;
        let is_whole = words.last().is_some_and(|last| last.at.end == value.len()) && value.trim() == value;
        return if is_whole && !value.contains(['\n', '\r']) { Ok(value.to_owned()) } else { Err(refused()) };
    }
    let is_odd = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '\\' | '#' | '=');
    if style == Style::Plain && !value.is_empty() && !value.contains(is_odd) {
        return Ok(value.to_owned());
    }
    match syntax {
        Syntax::Redis => Ok(redis_quoted(value)),
        Syntax::Ssh if value.contains(['\n', '\r']) => Err(refused()),
        Syntax::Ssh => Ok(quoted(value)),
    }
}

fn quoted(word: &str) -> String {
    format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\""))
}

/// One argument of a Redis directive.
pub(crate) fn redis_quoted(word: &str) -> String {
    quoted(word).replace('\n', "\\n").replace('\r', "\\r").replace('\t', "\\t")
}
