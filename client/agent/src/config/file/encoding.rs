//! Configuration file encodings: UTF-8 with or without a byte order mark, or Latin-1. Writes preserve the encoding.
//!
//! CR line ends are accepted only in formats whose programs accept them. MySQL, for example, reads such a file as one
//! line, so publishing its settings would report values that are not in effect.

use super::Format;

/// The UTF-8 byte order mark (BOM).
const MARK: &[u8] = b"\xef\xbb\xbf";

/// Decoded text with its file's encoding and line endings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Encoded {
    pub(super) text: String,
    encoding: Encoding,
    /// Whether the file ends its lines with CR, which `text` has as LF.
    has_cr_line_ends: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Utf8WithMark,
    Latin1,
}

impl Encoded {
    /// Decodes a file and checks its line ends.
    pub(super) fn of(bytes: &[u8], format: Format) -> Result<Self, String> {
        let (text, encoding) = Self::decode(bytes)?;
        let accepts_cr = matches!(format, Format::Ini | Format::Systemd | Format::Yaml);
        if accepts_cr && text.contains('\r') && !text.contains('\n') {
            return Ok(Self { text: text.replace('\r', "\n"), encoding, has_cr_line_ends: true });
        }
        let hides_text = |line: &str| match line.trim().rsplit_once('\r') {
            // nginx treats a CR as whitespace, so a CR hides text only within a comment, which it does not terminate.
            Some((before, _)) => format != Format::Nginx || before.contains('#'),
            None => false,
        };
        match text.lines().position(hides_text).map(|index| index + 1) {
            Some(line) if accepts_cr => {
                Err(format!("line {line}: the file mixes CR and LF line ends; convert them to LF"))
            }
            Some(line) => Err(format!("line {line}: this format does not allow CR line ends; convert them to LF")),
            None => Ok(Self { text, encoding, has_cr_line_ends: false }),
        }
    }

    fn decode(bytes: &[u8]) -> Result<(String, Encoding), String> {
        if bytes.contains(&0) {
            return Err("file contains NUL bytes (binary data or UTF-16); save it as UTF-8".into());
        }
        let (bytes, encoding) = match bytes.strip_prefix(MARK) {
            Some(rest) => (rest, Encoding::Utf8WithMark),
            None => (bytes, Encoding::Utf8),
        };
        match std::str::from_utf8(bytes) {
            Ok(text) => Ok((text.to_owned(), encoding)),
            Err(_) if encoding == Encoding::Utf8 => {
                // Latin-1 bytes map directly to code points.
                Ok((bytes.iter().map(|byte| char::from(*byte)).collect(), Encoding::Latin1))
            }
            Err(error) => Err(format!("file is not valid UTF-8: {error}; convert it with iconv")),
        }
    }

    /// Encodes `text` in the same way as the original file.
    pub(super) fn bytes_of(&self, text: &str) -> Result<Vec<u8>, String> {
        let text = if self.has_cr_line_ends { text.replace('\n', "\r") } else { text.to_owned() };
        match self.encoding {
            Encoding::Utf8 => Ok(text.into_bytes()),
            Encoding::Utf8WithMark => Ok([MARK, text.as_bytes()].concat()),
            Encoding::Latin1 => {
                let byte = |c: char| {
                    u8::try_from(u32::from(c))
                        .map_err(|_| format!("{c:?} cannot be represented in Latin-1, the file's encoding"))
                };
                text.chars().map(byte).collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_encoding_round_trips() {
        for bytes in [&b"a = \xc3\xa4\r\n"[..], b"\xef\xbb\xbfa = 1\n", b"a = \xe4\n", b""] {
            let encoded = Encoded::of(bytes, Format::Ini).unwrap();
            assert_eq!(encoded.bytes_of(&encoded.text).unwrap(), bytes);
        }
        let latin = Encoded::of(b"a = \xe4\n", Format::Ini).unwrap();
        assert_eq!(latin.bytes_of("a = \u{f6}\n").unwrap(), b"a = \xf6\n");
        assert!(latin.bytes_of("a = \u{20ac}").unwrap_err().contains("cannot be represented in Latin-1"));
        assert!(Encoded::of(b"a\0=\0", Format::Ini).is_err());
    }
}
