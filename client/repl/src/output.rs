//! Row writers for CSV, TSV and JSON, shared by `unum sql` and the HTTP API.
//!
//! Except for raw TSV and escaped formulas, the output reads back unchanged with `unum push`: fields are quoted wherever
//! its parsers would otherwise trim them or take them for NULL or for a different delimiter.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use unum_host::terminal::is_command;

/// A value to write.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Field<'a> {
    /// SQL NULL.
    Null,
    /// A number or boolean in JSON syntax.
    Literal(&'a str),
    /// A date, time or hex string, which needs no escaping but is quoted in JSON.
    Formatted(&'a str),
    /// An arbitrary string.
    Text(&'a str),
}

/// An output syntax.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Syntax {
    /// RFC 4180. NULL is an empty field, and the empty string is `""`. Spreadsheet formulas are escaped.
    Csv,
    /// CSV in which control characters are escaped too, and every string that starts like a formula.
    CsvSafe,
    /// CSV in which formulas are not escaped.
    CsvRaw,
    /// The escapes and `NULL` of `mysql --batch`, plus quotes around strings that would be ambiguous.
    Tsv,
    /// One object per row, without a separator between rows.
    Json,
    /// The escapes and `NULL` of `mysql --batch`, without quotes.
    TsvRaw,
}

/// Where the output goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Destination {
    /// Possibly a terminal: control characters are escaped, and lines end with LF.
    Console,
    /// An HTTP response: lines end with CRLF.
    Http,
}

/// Writes the rows of one result.
#[derive(Debug)]
pub struct RowWriter {
    syntax: Syntax,
    /// The text before each field: a delimiter, or a JSON key.
    prefixes: Vec<Prefix>,
    row_end: &'static [u8],
    escapes_controls: bool,
}

/// Prefixes up to this size are written with a copy of constant size, which needs no function call.
const SHORT_PREFIX_BYTES: usize = 32;

#[derive(Debug)]
struct Prefix {
    /// Padded to at least [`SHORT_PREFIX_BYTES`].
    padded: Vec<u8>,
    len: usize,
}

/// Makes column names unique by appending `_2`, `_3` and so on, because a JSON object must not repeat a key.
pub fn unique_names(names: &[&str]) -> Vec<String> {
    let mut sorted = names.to_vec();
    sorted.sort_unstable_by_key(|name| (name.len(), *name));
    if sorted.windows(2).all(|pair| pair[0] != pair[1]) {
        return names.iter().map(|name| (*name).to_owned()).collect();
    }
    let mut taken: HashSet<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut counts: HashMap<&str, usize> = HashMap::new();
    let unique = names.iter().map(|name| {
        let count = counts.entry(name).or_default();
        loop {
            *count += 1;
            if *count == 1 {
                return (*name).to_owned();
            }
            let numbered = format!("{name}_{count}");
            if taken.insert(numbered.clone()) {
                return numbered;
            }
        }
    });
    unique.collect()
}

impl RowWriter {
    /// Starts a result with these columns, and writes the header line if the syntax has one.
    pub fn begin(syntax: Syntax, destination: Destination, names: &[&str], out: &mut Vec<u8>) -> Self {
        let escapes_controls = destination == Destination::Console || syntax == Syntax::CsvSafe;
        let row_end: &[u8] = match (syntax, destination) {
            (Syntax::Json, _) if names.is_empty() => b"{}",
            (Syntax::Json, _) => b"}",
            (_, Destination::Console) => b"\n",
            (_, Destination::Http) => b"\r\n",
        };
        let prefix = |(column, name): (usize, &String)| {
            let mut padded = Vec::with_capacity(SHORT_PREFIX_BYTES);
            match (syntax, column) {
                (Syntax::Json, _) => {
                    padded.push(if column == 0 { b'{' } else { b',' });
                    json_string(&mut padded, name, escapes_controls);
                    padded.push(b':');
                }
                (_, 0) => {}
                (Syntax::Tsv | Syntax::TsvRaw, _) => padded.push(b'\t'),
                (Syntax::Csv | Syntax::CsvSafe | Syntax::CsvRaw, _) => padded.push(b','),
            }
            let len = padded.len();
            padded.resize(len.max(SHORT_PREFIX_BYTES), 0);
            Prefix { padded, len }
        };
        let prefixes = unique_names(names).iter().enumerate().map(prefix).collect();
        let writer = Self { syntax, prefixes, row_end, escapes_controls };
        if syntax != Syntax::Json {
            for (column, name) in names.iter().enumerate() {
                writer.put_prefix(out, column);
                writer.delimited(out, name, true);
            }
            writer.end_row(out);
        }
        writer
    }

    /// Writes the field of a column. Columns must be written in order.
    #[inline]
    pub fn field(&self, out: &mut Vec<u8>, column: usize, field: Field<'_>) {
        self.put_prefix(out, column);
        match (field, self.syntax) {
            (Field::Null, Syntax::Json) => out.extend_from_slice(b"null"),
            (Field::Null, Syntax::Tsv | Syntax::TsvRaw) => out.extend_from_slice(b"NULL"),
            // Many readers skip empty lines.
            (Field::Null, _) if self.prefixes.len() == 1 => out.extend_from_slice(b"\"\""),
            (Field::Null, _) => {}
            (Field::Formatted(text) | Field::Text(text), Syntax::Json) => json_string(out, text, self.escapes_controls),
            (Field::Text(text) | Field::Formatted(text @ ""), _) => self.delimited(out, text, false),
            (Field::Literal(text) | Field::Formatted(text), _) => out.extend_from_slice(text.as_bytes()),
        }
    }

    /// Writes a field that `put` formats in place. Its text must need no escaping, and may be empty only in JSON.
    #[doc(hidden)]
    #[inline(always)]
    pub fn plain_field(&self, out: &mut Vec<u8>, column: usize, is_string: bool, put: impl FnOnce(&mut Vec<u8>)) {
        self.put_prefix(out, column);
        let is_quoted = is_string && self.syntax == Syntax::Json;
        if is_quoted {
            out.push(b'"');
        }
        put(out);
        if is_quoted {
            out.push(b'"');
        }
    }

    /// Whether every string within `texts` can be written with [`Self::plain_field`].
    #[doc(hidden)]
    pub fn is_plain(&self, texts: &[u8]) -> bool {
        self.syntax == Syntax::Json && find_json_escape(texts, self.escapes_controls).is_none()
    }

    #[inline(always)]
    fn put_prefix(&self, out: &mut Vec<u8>, column: usize) {
        let Prefix { padded, len } = &self.prefixes[column];
        let Ok(short) = <&[u8; SHORT_PREFIX_BYTES]>::try_from(padded.as_slice()) else {
            return out.extend_from_slice(padded);
        };
        let end = out.len() + len;
        out.extend_from_slice(short);
        out.truncate(end);
    }

    /// Ends the current row.
    #[inline]
    pub fn end_row(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.row_end);
    }

    fn delimited(&self, out: &mut Vec<u8>, text: &str, is_header: bool) {
        const PADDING: [char; 3] = [' ', '\t', '\u{a0}'];
        if self.syntax == Syntax::TsvRaw {
            return out.extend_from_slice(escaped(text, self.syntax).as_bytes());
        }
        let (is_tsv, is_alone) = (self.syntax == Syntax::Tsv, self.prefixes.len() == 1);
        let mut text = if is_tsv || self.escapes_controls { escaped(text, self.syntax) } else { Cow::Borrowed(text) };
        let is_escaped = match self.syntax {
            Syntax::Csv => is_formula(&text),
            Syntax::CsvSafe => text.starts_with(FORMULA_STARTS),
            _ => false,
        };
        if is_escaped {
            text = format!("'{text}").into();
        }
        let is_special = match is_tsv {
            true => text.starts_with('"') || text == "NULL",
            false => find(text.as_bytes(), needs_csv_quotes).is_some(),
        };
        // Quote fields that would mislead delimiter detection or look like psql's `(3 rows)` footer.
        let is_split_by = |delimiter: char| text.split(delimiter).filter(|piece| !piece.is_empty()).count() > 1;
        let is_misleading = (is_header && text.contains([',', ';', '|', '\t']))
            || (is_alone && !is_tsv && [';', '|', '\t'].into_iter().any(is_split_by))
            || (is_alone && text.starts_with('(') && text.contains(" row"));
        if !(is_special || is_misleading || text.is_empty() || text.starts_with(PADDING) || text.ends_with(PADDING)) {
            return out.extend_from_slice(text.as_bytes());
        }
        out.push(b'"');
        for piece in text.split_inclusive('"') {
            out.extend_from_slice(piece.as_bytes());
            if piece.ends_with('"') {
                out.push(b'"');
            }
        }
        out.push(b'"');
    }
}

/// Characters with which a spreadsheet takes a cell for a formula.
const FORMULA_STARTS: [char; 11] = ['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠'];

/// Whether a spreadsheet would evaluate `text`, or could call a function or a program for it. `-v` and `+49 30` are harmless.
fn is_formula(text: &str) -> bool {
    // Spreadsheets skip these before they look for a formula.
    let start = text.trim_start_matches(['\t', '\r', '\n']);
    start.starts_with(['=', '＝']) || (start.starts_with(FORMULA_STARTS) && start.contains(['(', ')', '|', '!']))
}

/// Replaces control characters with backslash escapes. CSV keeps its tabs, line breaks and ordinary backslashes.
fn escaped(text: &str, syntax: Syntax) -> Cow<'_, str> {
    let unusual = find(text.as_bytes(), |byte| (byte < 0x20) | (byte == b'\\') | (byte > 0x7e));
    if !unusual.is_some_and(|at| text[at..].contains(|c| c == '\\' || is_command(c))) {
        return Cow::Borrowed(text);
    }
    let is_tsv = matches!(syntax, Syntax::Tsv | Syntax::TsvRaw);
    // `C:\t` would be read as a Windows path.
    let has_drive =
        syntax == Syntax::Tsv && matches!(text.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic());
    let mut out = String::with_capacity(text.len() + 8);
    for (at, c) in text.char_indices() {
        match c {
            '\\' if is_tsv => out.push_str("\\\\"),
            '\\' if text[at + 1..].starts_with("u{") => out.extend(c.escape_unicode()),
            '\t' | '\n' | '\r' if !is_tsv => out.push(c),
            '\t' | '\n' | '\r' | '\0' if is_tsv && !(has_drive && at == 2) => out.extend(c.escape_debug()),
            c if is_command(c) => out.extend(c.escape_unicode()),
            c => out.push(c),
        }
    }
    Cow::Owned(out)
}

/// The offset of the first byte that may need an escape in a JSON string.
fn find_json_escape(bytes: &[u8], escapes_controls: bool) -> Option<usize> {
    let plain_max = if escapes_controls { 0x7e } else { u8::MAX };
    find(bytes, |byte| (byte < 0x20) | (byte == b'"') | (byte == b'\\') | (byte > plain_max))
}

fn needs_csv_quotes(byte: u8) -> bool {
    (byte == b',') | (byte == b'"') | (byte == b'\n') | (byte == b'\r')
}

/// The offset of the first matching byte. If `is_match` has no branches, the compiler checks 16 bytes at once.
fn find(bytes: &[u8], is_match: impl Fn(u8) -> bool) -> Option<usize> {
    let has_no_match = |block: &&[u8; 16]| !block.iter().fold(false, |found, byte| found | is_match(*byte));
    let skipped = 16 * bytes.as_chunks().0.iter().take_while(has_no_match).count();
    Some(skipped + bytes[skipped..].iter().position(|byte| is_match(*byte))?)
}

fn json_string(out: &mut Vec<u8>, text: &str, escapes_controls: bool) {
    let bytes = text.as_bytes();
    let mut written = 0;
    out.push(b'"');
    while let Some(plain) = find_json_escape(&bytes[written..], escapes_controls) {
        let at = written + plain;
        let c = text[at..].chars().next().expect("a byte was found at this offset");
        out.extend_from_slice(&bytes[written..at]);
        written = at + c.len_utf8();
        match c {
            '"' | '\\' => out.extend_from_slice(&[b'\\', bytes[at]]),
            '\n' => out.extend_from_slice(b"\\n"),
            '\r' => out.extend_from_slice(b"\\r"),
            '\t' => out.extend_from_slice(b"\\t"),
            // Four hex digits suffice, because every `is_command` character is in the Basic Multilingual Plane.
            c if is_command(c) => out.extend_from_slice(format!("\\u{:04x}", u32::from(c)).as_bytes()),
            _ => out.extend_from_slice(&bytes[at..written]),
        }
    }
    out.extend_from_slice(&bytes[written..]);
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(syntax: Syntax, text: &str) -> String {
        let (writer, mut out) = (RowWriter::begin(syntax, Destination::Http, &["a", "b"], &mut Vec::new()), Vec::new());
        writer.field(&mut out, 0, Field::Text(text));
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn special_characters_are_found_at_every_offset() {
        for (syntax, special, expected, quote) in [
            (Syntax::Csv, ",", ",", "\""),
            (Syntax::Csv, "\"", "\"\"", "\""),
            (Syntax::Csv, "\n", "\n", "\""),
            (Syntax::Csv, "\r", "\r", "\""),
            (Syntax::Csv, "\u{1}ä", "\u{1}ä", ""),
            (Syntax::CsvSafe, "\u{1f}", "\\u{1f}", ""),
            (Syntax::CsvSafe, "\u{7f}", "\\u{7f}", ""),
            (Syntax::CsvSafe, "ä\u{202e}", "ä\\u{202e}", ""),
            (Syntax::Tsv, "\\", "\\\\", ""),
        ] {
            for offset in 1..40 {
                let (before, after) = ("x".repeat(offset), "x".repeat(40 - offset));
                let field = written(syntax, &format!("{before}{special}{after}"));
                assert_eq!(field, format!("{quote}{before}{expected}{after}{quote}"), "{syntax:?}");
            }
        }
    }
}
