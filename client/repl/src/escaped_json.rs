//! Terminal-safe JSON output: control characters in strings are written as JSON escapes.

use std::io::{Result, Write};

use unum_host::terminal::is_command;

/// Writes JSON through. Its writers escape the control characters of ASCII themselves.
pub(super) struct EscapedJson<W> {
    out: W,
    /// The beginning of a character whose rest has not come.
    open: Vec<u8>,
}

impl<W: Write> EscapedJson<W> {
    /// To there.
    pub(super) fn new(out: W) -> Self {
        Self { out, open: Vec::new() }
    }
}

impl<W: Write> Write for EscapedJson<W> {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        self.open.extend_from_slice(bytes);
        let whole = match std::str::from_utf8(&self.open) {
            Ok(text) => text.len(),
            Err(error) => error.valid_up_to(),
        };
        let rest = self.open.split_off(whole);
        let text = std::mem::replace(&mut self.open, rest);
        // Only UTF-8 is in it.
        let text = String::from_utf8(text).unwrap_or_default();
        let mut plain = 0;
        for (at, c) in text.char_indices().filter(|(_, c)| !c.is_ascii_whitespace() && is_command(*c)) {
            self.out.write_all(&text.as_bytes()[plain..at])?;
            // None of them is beyond the first plane.
            write!(self.out, "\\u{:04x}", u32::from(c))?;
            plain = at + c.len_utf8();
        }
        self.out.write_all(&text.as_bytes()[plain..])?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_in_pieces_are_escaped_too() {
        let text = "[\"a\u{9b}5n é 日 \u{7f}\u{202e}\"]\n";
        let mut out = Vec::new();
        let mut json = EscapedJson::new(&mut out);
        text.as_bytes().iter().for_each(|byte| json.write_all(&[*byte]).unwrap());
        assert_eq!(String::from_utf8(out).unwrap(), "[\"a\\u009b5n é 日 \\u007f\\u202e\"]\n");
    }
}
