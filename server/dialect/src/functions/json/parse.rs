//! JSON parser.
//!
//! It is used instead of `serde_json` so that errors match MySQL's and number precision does not depend on the
//! `serde_json` features that other crates enable.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::functions::json::path::Step;
use crate::functions::json::value::{Json, Key};

/// Maximum nesting depth, as in MySQL. It also bounds stack use.
pub(super) const DEPTH_MAX: usize = 100;

/// A JSON syntax error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    /// The error message.
    pub what: &'static str,
    /// The byte offset of the error.
    pub at: usize,
}

impl Json {
    /// Parses a document. For duplicate keys, the last value wins.
    pub fn parse(text: &str) -> Result<Self, Fault> {
        Reader::document(text, |reader| reader.value(0))
    }
}

/// Validates a document without building it, and returns the text of the value at `keys`, which are all [`Step::Key`].
pub(super) fn find<'a>(text: &'a str, keys: &[Step]) -> Result<Option<&'a str>, Fault> {
    Reader::document(text, |reader| reader.find(0, Some(keys)))
}

/// The content of a JSON string that has no escapes.
#[inline]
pub(super) fn plain_string(json: &str) -> Option<&str> {
    json.strip_prefix('"')?.strip_suffix('"').filter(|inner| inner.bytes().all(is_plain))
}

/// Whether a byte stands for itself in a JSON string.
#[inline]
fn is_plain(byte: u8) -> bool {
    !matches!(byte, b'"' | b'\\' | ..0x20)
}

/// The input and the current byte offset.
struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Reader<'a> {
    #[inline]
    fn document<T>(text: &'a str, read: impl FnOnce(&mut Self) -> Result<T, Fault>) -> Result<T, Fault> {
        let mut reader = Reader { text, at: 0 };
        reader.skip_space();
        if reader.at == text.len() {
            return Err(reader.fault("The document is empty."));
        }
        let value = read(&mut reader)?;
        reader.skip_space();
        match reader.at == text.len() {
            true => Ok(value),
            false => Err(reader.fault("The document root must not be followed by other values.")),
        }
    }

    fn fault(&self, what: &'static str) -> Fault {
        Fault { what, at: self.at }
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or("")
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn skip_space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
    }

    #[inline(always)]
    fn takes(&mut self, what: &str) -> bool {
        let found = self.text.as_bytes().get(self.at..).is_some_and(|rest| rest.starts_with(what.as_bytes()));
        if found {
            self.at += what.len();
        }
        found
    }

    fn value(&mut self, depth: usize) -> Result<Json, Fault> {
        match self.peek() {
            Some(b'{') => {
                let mut members = BTreeMap::new();
                self.members(depth, |reader, key| {
                    members.insert(Key(key.into_owned()), reader.value(depth + 1)?);
                    Ok(())
                })?;
                Ok(Json::Object(members))
            }
            Some(b'[') => {
                let mut items = Vec::new();
                self.items(depth, |reader| reader.value(depth + 1).map(|item| items.push(item)))?;
                Ok(Json::Array(items))
            }
            Some(b'"') => Ok(Json::Text(self.string()?.into_owned())),
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ if self.takes("null") => Ok(Json::Null),
            _ if self.takes("true") => Ok(Json::Bool(true)),
            _ if self.takes("false") => Ok(Json::Bool(false)),
            _ => Err(self.fault("Invalid value.")),
        }
    }

    /// Skips a value, and returns the text of its part at `keys`, if they are given.
    fn find(&mut self, depth: usize, keys: Option<&[Step]>) -> Result<Option<&'a str>, Fault> {
        let (start, mut found) = (self.at, None);
        match self.peek() {
            Some(b'{') => self.members(depth, |reader, key| {
                match keys {
                    Some([Step::Key(wanted), rest @ ..]) if wanted.0 == key => {
                        found = reader.find(depth + 1, Some(rest))?;
                    }
                    _ => drop(reader.find(depth + 1, None)?),
                }
                Ok(())
            })?,
            Some(b'[') => self.items(depth, |reader| reader.find(depth + 1, None).map(drop))?,
            Some(b'"') => drop(self.string()?),
            _ => drop(self.value(depth)?),
        }
        Ok(if matches!(keys, Some([])) { self.text.get(start..self.at) } else { found })
    }

    /// Skips the bracket that opens an array or object.
    fn open(&mut self, depth: usize) -> Result<(), Fault> {
        if depth >= DEPTH_MAX {
            return Err(self.fault("The JSON document exceeds the maximum depth."));
        }
        self.at += 1;
        self.skip_space();
        Ok(())
    }

    /// Reads an array. `item` must consume each element.
    #[inline]
    fn items(&mut self, depth: usize, mut item: impl FnMut(&mut Self) -> Result<(), Fault>) -> Result<(), Fault> {
        self.open(depth)?;
        if self.takes("]") {
            return Ok(());
        }
        loop {
            self.skip_space();
            item(self)?;
            self.skip_space();
            if self.takes("]") {
                return Ok(());
            }
            if !self.takes(",") {
                return Err(self.fault("Missing a comma or ']' after an array element."));
            }
        }
    }

    /// Reads an object. `member` gets each key, and must consume its value.
    #[inline]
    fn members(
        &mut self,
        depth: usize,
        mut member: impl FnMut(&mut Self, Cow<'a, str>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.open(depth)?;
        if self.takes("}") {
            return Ok(());
        }
        loop {
            self.skip_space();
            if self.peek() != Some(b'"') {
                return Err(self.fault("Missing a name for object member."));
            }
            let key = self.string()?;
            self.skip_space();
            if !self.takes(":") {
                return Err(self.fault("Missing a colon after a name of object member."));
            }
            self.skip_space();
            member(self, key)?;
            self.skip_space();
            if self.takes("}") {
                return Ok(());
            }
            if !self.takes(",") {
                return Err(self.fault("Missing a comma or '}' after an object member."));
            }
        }
    }

    fn number(&mut self) -> Result<Json, Fault> {
        let start = self.at;
        let digits = |reader: &mut Self| {
            let from = reader.at;
            while matches!(reader.peek(), Some(b'0'..=b'9')) {
                reader.at += 1;
            }
            reader.at - from
        };
        self.takes("-");
        if !self.takes("0") && digits(self) == 0 {
            return Err(self.fault("Invalid value."));
        }
        let mut whole = true;
        if self.takes(".") {
            whole = false;
            if digits(self) == 0 {
                return Err(self.fault("Miss fraction part in number."));
            }
        }
        if self.takes("e") || self.takes("E") {
            whole = false;
            if !self.takes("+") {
                self.takes("-");
            }
            if digits(self) == 0 {
                return Err(self.fault("Miss exponent in number."));
            }
        }
        let text = self.text.get(start..self.at).unwrap_or("");
        if whole && text != "-0" {
            if let Ok(number) = text.parse() {
                return Ok(Json::Int(number));
            }
            if let Ok(number) = text.parse() {
                return Ok(Json::UInt(number));
            }
        }
        match text.parse::<f64>() {
            Ok(number) if number.is_finite() => Ok(Json::Double(number)),
            _ => Err(Fault { what: "Number too big to be stored in double.", at: start }),
        }
    }

    #[inline(always)]
    fn string(&mut self) -> Result<Cow<'a, str>, Fault> {
        self.at += 1;
        let start = self.at;
        while self.peek().is_some_and(is_plain) {
            self.at += 1;
        }
        let plain = &self.text[start..self.at];
        if self.takes("\"") { Ok(Cow::Borrowed(plain)) } else { self.rest_of_string(plain.to_owned()).map(Cow::Owned) }
    }

    fn rest_of_string(&mut self, mut out: String) -> Result<String, Fault> {
        loop {
            let Some(c) = self.rest().chars().next() else {
                return Err(self.fault("Missing a closing quotation mark in string."));
            };
            self.at += c.len_utf8();
            match c {
                '"' => return Ok(out),
                '\\' => out.push(self.escaped()?),
                c if u32::from(c) < 0x20 => {
                    self.at -= 1;
                    return Err(self.fault("Invalid encoding in string."));
                }
                c => out.push(c),
            }
        }
    }

    fn escaped(&mut self) -> Result<char, Fault> {
        let Some(c) = self.rest().chars().next() else { return Err(self.fault("Invalid escape character in string.")) };
        self.at += c.len_utf8();
        Ok(match c {
            '"' | '\\' | '/' => c,
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => {
                let high = self.four_digits()?;
                // Decode a UTF-16 surrogate pair.
                let code = match high {
                    0xd800..0xdc00 if self.takes("\\u") => match self.four_digits()? {
                        low @ 0xdc00..0xe000 => 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00),
                        _ => high,
                    },
                    _ => high,
                };
                char::from_u32(code).ok_or_else(|| self.fault("The surrogate pair in string is invalid."))?
            }
            _ => return Err(self.fault("Invalid escape character in string.")),
        })
    }

    fn four_digits(&mut self) -> Result<u32, Fault> {
        let digits = self.text.get(self.at..self.at + 4).filter(|four| four.bytes().all(|b| b.is_ascii_hexdigit()));
        let code = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
        self.at += 4;
        code.ok_or_else(|| self.fault("Incorrect hex digit after \\u escape in string."))
    }
}
