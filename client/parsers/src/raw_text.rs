//! The steps before a format's parser: line ends, ANSI color sequences, skipped lines and limits.

use std::borrow::Cow;

use unum_host::file_kind::FileKind;
use unum_proto::model::Invalid;

use super::error::{at, line_of};
use super::number::is_digits;
use super::report::Report;

/// The maximum length of an input line: sixteen times the row size limit.
const LINE_BYTES_MAX: usize = 1024 * 1024;

/// Turns the input into text for a parser. Plain UTF-8 is not copied.
pub(super) fn prepare<'a>(bytes: &'a [u8], converts_cr: bool, report: &mut Report) -> Result<Cow<'a, str>, Invalid> {
    if let Some((kind, command)) = unum_sdk::compression::detect(bytes) {
        // XLSX and ODS files are zip archives.
        let spreadsheet = if kind == "zip" { ", or export it as CSV if it is a spreadsheet" } else { "" };
        let remedy = format!("decompress it first with `{command}`{spreadsheet}");
        return Err(Invalid::new(format!("the input is {kind}-compressed"), remedy));
    }
    let text = unum_proto::text::decode(bytes).map_err(|invalid| match FileKind::of(bytes) {
        Some(kind @ (FileKind::Backup | FileKind::Tar)) => kind.advice(),
        _ => invalid,
    })?;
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
        prepare(bytes, true, &mut Report::default())
    }

    #[test]
    fn input_is_decoded_and_loses_its_colors() {
        for bytes in [
            &b"\xef\xbb\xbfa,\xc3\xa4\n"[..],
            b"\xff\xfea\0,\0\xe4\0\n\0",
            b"\x1b[2J\x1b[Ha,\x1b[1;31m\xc3\xa4\x1b[0m\n",
        ] {
            assert_eq!(text(bytes).unwrap(), "a,ä\n", "{bytes:?}");
        }
        assert!(text(b"a\nb\xe4\n").unwrap_err().to_string().contains("line 2 is not UTF-8"));
        assert!(text(b"a\0,\0\xe4\0").unwrap_err().to_string().contains("UTF-16 without a byte order mark"));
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
