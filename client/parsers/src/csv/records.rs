//! Tokenizer for delimited text.
//!
//! It follows RFC 4180, but also accepts LF and CR as line ends, padding around fields, and quotes inside unquoted
//! fields. The `csv` crate is not used because it accepts text after a closing quote and does not report whether a field
//! was quoted.

use std::borrow::Cow;

use unum_proto::model::Invalid;

use crate::error::at;

/// Bounds the memory of a record. A spreadsheet can pad rows with empty fields up to this width.
const FIELDS_MAX: usize = 16_384;

/// A field without its quotes or padding.
#[derive(Debug, Clone)]
pub(super) struct Field<'a> {
    pub(super) text: Cow<'a, str>,
    pub(super) is_quoted: bool,
}

/// One row of input. It has at least one field.
#[derive(Debug, Clone, Default)]
pub(super) struct Record<'a> {
    /// The line on which it starts.
    pub(super) line: u64,
    pub(super) last_line: u64,
    /// Its text without the line end.
    pub(super) raw: &'a str,
    pub(super) fields: Vec<Field<'a>>,
}

impl Record<'_> {
    /// The number of non-empty fields.
    pub(super) fn filled(&self) -> usize {
        self.fields.iter().filter(|field| !field.text.is_empty()).count()
    }

    /// The number of fields up to the last non-empty one.
    pub(super) fn used(&self) -> usize {
        self.fields.iter().rposition(|field| !field.text.is_empty()).map_or(0, |last| last + 1)
    }

    pub(super) fn is_blank_line(&self) -> bool {
        matches!(self.fields.as_slice(), [only] if only.text.is_empty() && !only.is_quoted)
    }

    /// Whether a quoted field spans lines that would each be a row of `width` fields if the quotes were text.
    pub(super) fn may_merge_rows(&self, delimiter: u8, width: usize) -> bool {
        let is_row = |line: &str| line.split(char::from(delimiter)).count() == width;
        self.last_line > self.line && width > 1 && self.raw.lines().all(is_row)
    }
}

/// The parts of the dialect that are never detected.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Syntax<'a> {
    /// Lines that start with this text are skipped, unless it is empty.
    pub(super) comment: &'a str,
    /// Whether padding and text after a closing quote belong to the field.
    pub(super) is_verbatim: bool,
}

/// A position in delimited text.
#[derive(Debug, Clone, Copy)]
pub(super) struct Records<'a> {
    /// The text that has not been read.
    pub(super) rest: &'a str,
    pub(super) line: u64,
    pub(super) delimiter: u8,
    pub(super) has_quotes: bool,
    pub(super) syntax: Syntax<'a>,
}

impl<'a> Records<'a> {
    /// Reads the next record into `record`, reusing its allocation. Returns `false` at the end of the text.
    pub(super) fn read(&mut self, record: &mut Record<'a>) -> Result<bool, Invalid> {
        while !self.syntax.comment.is_empty() && self.rest[self.skip_padding(0)..].starts_with(self.syntax.comment) {
            self.rest = self.rest.split_once('\n').map_or("", |(_, rest)| rest);
            self.line += 1;
        }
        if self.rest.is_empty() {
            return Ok(false);
        }
        let (text, bytes) = (self.rest, self.rest.as_bytes());
        record.fields.clear();
        record.line = self.line;
        let mut end = 0;
        loop {
            if record.fields.len() == FIELDS_MAX {
                return Err(at(record.line, format!("more than {FIELDS_MAX} fields"), "check the delimiter"));
            }
            let start = self.skip_padding(end);
            let is_quoted = self.has_quotes && bytes.get(start) == Some(&b'"');
            let content;
            if is_quoted {
                (content, end) = self.quoted(start)?;
            } else {
                end = start;
                while end < bytes.len() && bytes[end] != self.delimiter && !matches!(bytes[end], b'\n' | b'\r') {
                    end += 1;
                }
                let is_padded = end > start && !(bytes[start].is_ascii_graphic() && bytes[end - 1].is_ascii_graphic());
                let field = &text[start..end];
                content = Cow::Borrowed(if is_padded && !self.syntax.is_verbatim {
                    field.trim_matches([' ', '\t', '\u{a0}'])
                } else {
                    field
                });
            }
            record.fields.push(Field { text: content, is_quoted });
            if end == bytes.len() || bytes[end] != self.delimiter {
                break;
            }
            end += 1;
        }
        (record.raw, record.last_line) = (&text[..end], self.line);
        let line_end = if text[end..].starts_with("\r\n") { 2 } else { usize::from(end < text.len()) };
        self.rest = &text[end + line_end..];
        self.line += 1;
        Ok(true)
    }

    fn skip_padding(&self, mut offset: usize) -> usize {
        if self.syntax.is_verbatim {
            return offset;
        }
        let bytes = self.rest.as_bytes();
        while offset < bytes.len() && matches!(bytes[offset], b' ' | b'\t') && bytes[offset] != self.delimiter {
            offset += 1;
        }
        offset
    }

    /// Reads the field whose opening quote is at `open`. Returns its content and the offset of the next delimiter or line
    /// end.
    fn quoted(&mut self, open: usize) -> Result<(Cow<'a, str>, usize), Invalid> {
        let (text, first_line) = (self.rest, self.line);
        let (mut close, mut copied, mut unescaped) = (open + 1, open + 1, String::new());
        loop {
            match &text.as_bytes()[close..] {
                [b'"', b'"', ..] => {
                    unescaped.reserve(64);
                    unescaped.push_str(&text[copied..=close]);
                    close += 2;
                    copied = close;
                }
                [b'"', ..] => break,
                [byte, ..] => {
                    self.line += u64::from(*byte == b'\n');
                    close += 1;
                }
                [] => {
                    let what = format!("unterminated quoted field starting on line {first_line}");
                    return Err(Invalid::new(what, "close the quote, or check whether the input is truncated"));
                }
            }
        }
        let rest = &text[copied..close];
        let content: Cow<'a, str> = if unescaped.is_empty() { rest.into() } else { (unescaped + rest).into() };
        let end = self.skip_padding(close + 1);
        if self.syntax.is_verbatim {
            let length = text[end..].find([char::from(self.delimiter), '\n', '\r']).unwrap_or(text.len() - end);
            return Ok((content + &text[end..end + length], end + length));
        }
        if text.as_bytes().get(end).is_some_and(|next| ![self.delimiter, b'\n', b'\r'].contains(next)) {
            let what = match self.line {
                line if line == first_line => "text follows the closing quote of a field".to_owned(),
                line => format!("a quoted field is not closed before the next quote on line {line}"),
            };
            let remedy = "close the quote, double any quotes inside the field, or pass --quotes false";
            return Err(at(first_line, what, remedy));
        }
        Ok((content, end))
    }
}
