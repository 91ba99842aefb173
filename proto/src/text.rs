//! Decodes users' files and request bodies: UTF-8, or UTF-16 with a byte order mark.
//!
//! Other encodings are refused, because a guess would garble them.

use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};

use crate::model::Invalid;

/// Decodes `bytes`, without their byte order mark. UTF-8 is not copied.
///
/// # Errors
/// If they have another encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Invalid> {
    let (encoding, mark_bytes) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    let bytes = &bytes[mark_bytes..];
    let text = encoding.decode_without_bom_handling_and_without_replacement(bytes);

    // ASCII in a wider encoding is valid UTF-8, but has a NUL beside each character.
    let start = text.as_deref().map_or(bytes, str::as_bytes);
    if (text.is_some() || encoding == UTF_8) && start.iter().take(2).any(|byte| *byte == 0) {
        return Err(Invalid::new(
            "line 1 has NUL bytes, as in UTF-32, or UTF-16 without a byte order mark",
            "convert it to UTF-8, for example with iconv -f utf-16le -t utf-8",
        ));
    }

    text.ok_or_else(|| {
        if encoding != UTF_8 {
            return Invalid::new("the text has the byte order mark of UTF-16, but is not UTF-16", "save it as UTF-8");
        }
        if bytes.contains(&0) {
            return Invalid::new("the input is binary, not text", "check that it is the right file");
        }
        let valid = &bytes[..Encoding::utf8_valid_up_to(bytes)];
        let line = valid.split(|byte| *byte == b'\n').count();
        Invalid::new(
            format!("line {line} is not UTF-8"),
            "convert it to UTF-8, for example with iconv -f latin1 -t utf-8",
        )
    })
}

/// Like [`io::read_to_string`], with [`decode`].
///
/// # Errors
/// Of the kind `InvalidData` if the text has another encoding.
pub fn read(mut input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;
    decode(&bytes).map(Cow::into_owned).map_err(|invalid| io::Error::new(io::ErrorKind::InvalidData, invalid))
}

/// Like [`std::fs::read_to_string`], with [`decode`].
///
/// # Errors
/// Of the kind `InvalidData` if the text has another encoding.
pub fn read_file(path: impl AsRef<Path>) -> io::Result<String> {
    read(std::fs::File::open(path)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes are those of `printf 'a\r\nä' | iconv -t ENCODING`.
    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        for bytes in [
            &b"a\r\n\xc3\xa4"[..],
            b"\xef\xbb\xbfa\r\n\xc3\xa4",
            b"\xff\xfea\0\r\0\n\0\xe4\0",
            b"\xfe\xff\0a\0\r\0\n\0\xe4",
        ] {
            assert_eq!(decode(bytes).unwrap(), "a\r\nä", "{bytes:?}");
        }
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn other_encodings_are_refused_with_the_cause() {
        for (bytes, cause) in [
            (&b"a\r\n\xe4"[..], "line 2 is not UTF-8"),
            (b"\xef\xbb\xbf\xe4", "line 1 is not UTF-8"),
            (b"a\0b\0", "UTF-16 without a byte order mark"),
            (b"\0a\0\xe4", "UTF-16 without a byte order mark"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\xfe\xff\0a\0", "is not UTF-16"),
            (b"\x89PNG\r\n\x1a\n\0\0\0\r", "is binary"),
        ] {
            let error = decode(bytes).unwrap_err().to_string();
            assert!(error.contains(cause), "{bytes:?}: {error}");
        }
    }
}
