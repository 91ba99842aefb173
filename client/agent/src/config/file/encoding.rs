//! Other programs' configuration files as text. They must be UTF-8, and writes preserve a byte order mark.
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
    has_mark: bool,
    /// Whether the file ends its lines with CR, which `text` has as LF.
    has_cr_line_ends: bool,
}

impl Encoded {
    /// Decodes a file and checks its line ends.
    pub(super) fn of(bytes: &[u8], format: Format) -> Result<Self, String> {
        // The programs that read these files do not accept UTF-16.
        if bytes.contains(&0) {
            return Err("file contains NUL bytes (binary data or UTF-16); save it as UTF-8".into());
        }
        let text = unum_proto::text::decode(bytes).map_err(|invalid| invalid.to_string())?.into_owned();
        let has_mark = bytes.starts_with(MARK);

        let accepts_cr = matches!(format, Format::Ini | Format::Systemd | Format::Yaml);
        if accepts_cr && text.contains('\r') && !text.contains('\n') {
            return Ok(Self { text: text.replace('\r', "\n"), has_mark, has_cr_line_ends: true });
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
            None => Ok(Self { text, has_mark, has_cr_line_ends: false }),
        }
    }

    /// Encodes `text` in the same way as the original file.
    pub(super) fn bytes_of(&self, text: &str) -> Vec<u8> {
        let text = if self.has_cr_line_ends { text.replace('\n', "\r") } else { text.to_owned() };
        if self.has_mark { [MARK, text.as_bytes()].concat() } else { text.into_bytes() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_encoding_round_trips() {
        for bytes in [&b"a = \xc3\xa4\r\n"[..], b"\xef\xbb\xbfa = 1\n", b""] {
            let encoded = Encoded::of(bytes, Format::Ini).unwrap();
            assert_eq!(encoded.bytes_of(&encoded.text), bytes);
        }
        assert!(Encoded::of(b"\na = \xe4\n", Format::Ini).unwrap_err().contains("line 2 is not UTF-8"));
        assert!(Encoded::of(b"a\0=\0", Format::Ini).is_err());
    }
}
