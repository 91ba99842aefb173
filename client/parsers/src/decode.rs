//! Input decoding: UTF-8 with or without a byte order mark, or UTF-16. ANSI colour sequences are stripped.

use std::borrow::Cow;

use unum_host::file_kind::FileKind;
use unum_proto::model::Invalid;

use super::error::{at, line_of};
use super::number::is_digits;
use super::report::Report;

/// The maximum length of an input line: sixteen times the row size limit.
const LINE_BYTES_MAX: usize = 1024 * 1024;

/// Decodes the input. Plain UTF-8 is not copied.
pub(super) fn text<'a>(bytes: &'a [u8], converts_cr: bool, report: &mut Report) -> Result<Cow<'a, str>, Invalid> {
    if let Some((kind, command)) = unum_sdk::compression::detect(bytes) {
        // XLSX and ODS files are zip archives.
        let spreadsheet = if kind == "zip" { ", or export it as CSV if it is a spreadsheet" } else { "" };
        let remedy = format!("decompress it first with `{command}`{spreadsheet}");
        return Err(Invalid::new(format!("the input is {kind}-compressed"), remedy));
    }
    let text = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest)?,
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        // Without a BOM, detect UTF-16 by the zero byte of an ASCII character.
        [first, 0, ..] if *first != 0 => utf16(bytes, u16::from_le_bytes)?,
        [0, second, ..] if *second != 0 => utf16(bytes, u16::from_be_bytes)?,
        _ => utf8(bytes)?,
    };
    // Classic Mac OS ends lines with CR, and Excel for Mac still offers that format. An editor may have added a last LF.
    let content = text.trim_end_matches(['\r', '\n']);
    let is_cr = !content.contains('\n') && (content.contains('\r') || text.ends_with('\r'));
    let text = if converts_cr && is_cr { text.replace("\r\n", "\n").replace('\r', "\n").into() } else { text };
    Ok(without_escapes(text, report))
}

/// The start of a text, which is enough to detect its format.
pub(super) fn start(text: &str) -> &str {
    &text[..text.floor_char_boundary(LINE_BYTES_MAX)]
}

/// Rejects lines that are far too long for a row, before a parser splits them into words.
pub(super) fn check_line_lengths(text: &str) -> Result<(), Invalid> {
    match (1..).zip(text.lines()).find(|(_, line)| line.len() > LINE_BYTES_MAX) {
        Some((line, _)) => Err(at(line, format!("the line exceeds {LINE_BYTES_MAX} bytes"), "check --format")),
        None => Ok(()),
    }
}

/// Warns about a CR inside a line, for formats in which only LF ends a row.
pub(super) fn check_line_ends(text: &str, report: &mut Report) {
    if let Some((line, _)) = (1..).zip(text.lines()).find(|(_, line)| line.trim().contains('\r')) {
        report.warn(line, "a CR is not read as a line end because other lines end with LF; use one kind of line end");
    }
}

/// Empties the first lines. Keeping their line ends preserves the line numbers in messages.
pub(super) fn skip_lines(text: Cow<'_, str>, count: usize) -> Cow<'_, str> {
    if count == 0 {
        return text;
    }
    let skipped = text.split_inclusive('\n').take(count);
    let (lines, bytes) = skipped.fold((0, 0), |(lines, bytes), line| (lines + 1, bytes + line.len()));
    let mut text = text.into_owned();
    text.replace_range(..bytes, &"\n".repeat(lines));
    Cow::Owned(text)
}

/// Splits off the `(3 rows)` that psql ends with.
pub(super) fn split_row_count(text: &str) -> (&str, Option<u64>) {
    let trimmed = text.trim_end();
    let last = trimmed.rsplit('\n').next().unwrap_or_default();
    let count = last.strip_prefix('(').and_then(|rest| rest.strip_suffix(" rows)").or(rest.strip_suffix(" row)")));
    match count.filter(|count| is_digits(count)) {
        Some(count) => (&trimmed[..trimmed.len() - last.len()], count.parse().ok()),
        None => (text, None),
    }
}

fn utf8(bytes: &[u8]) -> Result<Cow<'_, str>, Invalid> {
    let remedy = "convert the input, for example with iconv -f latin1 -t utf-8";
    std::str::from_utf8(bytes).map(Cow::Borrowed).map_err(|e| {
        if bytes.contains(&0) {
            return match FileKind::of(bytes) {
                Some(FileKind::Dump) | None => {
                    Invalid::new("the input is binary, not UTF-8 text", "export its rows as CSV or JSON")
                }
                Some(kind) => kind.advice(),
            };
        }
        let line = bytes[..e.valid_up_to()].iter().filter(|byte| **byte == b'\n').count() + 1;
        Invalid::new(format!("line {line} is not UTF-8"), remedy)
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Cow<'_, str>, Invalid> {
    let broken = || Invalid::new("the input starts like UTF-16 but is not valid UTF-16", "convert it to UTF-8");
    if !bytes.len().is_multiple_of(2) {
        return Err(broken());
    }
    let units = bytes.chunks_exact(2).map(|pair| unit([pair[0], pair[1]]));
    char::decode_utf16(units).collect::<Result<String, _>>().map(Cow::Owned).map_err(|_| broken())
}

/// Removes complete ANSI control sequences (ECMA-48, section 5.4), as in colored output. A truncated one is kept, so that
/// it cannot swallow the delimiters after it.
fn without_escapes<'a>(text: Cow<'a, str>, report: &mut Report) -> Cow<'a, str> {
    if !text.contains('\u{1b}') {
        return text;
    }
    let (mut plain, mut rest) = (String::with_capacity(text.len()), text.as_ref());
    while let Some(start) = rest.find("\u{1b}[") {
        let after = rest[start + 2..].trim_start_matches(|c: char| c.is_ascii_digit() || matches!(c, ';' | ':' | '?'));
        let parameters = &rest[start + 2..rest.len() - after.len()];
        // In `ESC[;name`, the semicolon is more likely a delimiter.
        let next = after.strip_prefix(|c: char| c.is_ascii_alphabetic() && (!parameters.ends_with(';') || c == 'm'));
        let kept = if next.is_some() { start } else { start + 2 };
        plain.push_str(&rest[..kept]);
        if next.is_some() && report.is_first("ansi") {
            report.notes.push(format!("line {}: removed ANSI escape sequences", line_of(&plain, plain.len())));
        }
        rest = next.unwrap_or(&rest[kept..]);
    }
    plain.push_str(rest);
    Cow::Owned(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: &[u8]) -> Result<Cow<'_, str>, Invalid> {
        super::text(bytes, true, &mut Report::default())
    }

    #[test]
    fn utf8_and_utf16_decode_with_and_without_bom() {
        let utf16 = |text: &str, mark: bool, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            let mark = mark.then_some('\u{feff}');
            mark.into_iter().chain(text.chars()).collect::<String>().encode_utf16().flat_map(unit).collect()
        };
        for bytes in [
            b"a,\xc3\xa4\n".to_vec(),
            b"\xef\xbb\xbfa,\xc3\xa4\n".to_vec(),
            utf16("a,ä\n", true, u16::to_le_bytes),
            utf16("a,ä\n", true, u16::to_be_bytes),
            utf16("a,ä\n", false, u16::to_le_bytes),
            utf16("a,ä\n", false, u16::to_be_bytes),
            b"\x1b[2J\x1b[Ha,\x1b[1;31m\xc3\xa4\x1b[0m\n".to_vec(),
        ] {
            assert_eq!(text(&bytes).unwrap(), "a,ä\n", "{bytes:?}");
        }
        assert!(text(b"a\nb\xe4\n").unwrap_err().to_string().contains("line 2 is not UTF-8"));
        assert!(text(b"\xff\xfea").is_err());
    }

    #[test]
    fn compressed_input_is_reported_with_its_format() {
        for (bytes, kind) in [
            (&b"\x1f\x8b\x08\x00"[..], "gzip"),
            (b"\x28\xb5\x2f\xfd", "zstd"),
            (b"\xfd7zXZ\x00", "xz"),
            (b"BZh91AY&SY", "bzip2"),
            (b"\x04\x22\x4d\x18", "lz4"),
            (b"PK\x03\x04", "zip"),
            (b"7z\xbc\xaf\x27\x1c", "7z"),
        ] {
            assert_eq!(text(bytes).unwrap_err().what, format!("the input is {kind}-compressed"));
        }
        for plain in ["PK,name\n", "BZh9,name\n"] {
            assert_eq!(text(plain.as_bytes()).unwrap(), plain);
        }
    }
}
