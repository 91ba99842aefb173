//! Backslash escapes, as written by `mysql --batch` and `unum sql`.

use std::borrow::Cow;

use unum_host::terminal;

/// The escapes that are decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Escapes {
    None,
    /// Only `\u{1b}` and the like, which `unum sql` writes for control characters in CSV.
    Control,
    /// Also `\\`, `\t`, `\n`, `\r` and `\0`.
    All,
}

impl Escapes {
    /// Decodes a field. A backslash that starts no escape is kept.
    pub(super) fn decode(self, text: &str) -> Cow<'_, str> {
        if self == Self::None || !text.contains('\\') {
            return Cow::Borrowed(text);
        }
        let (mut decoded, mut rest) = (String::with_capacity(text.len()), text);
        while let Some((before, after)) = rest.split_once('\\') {
            let escape = if self == Self::All { any(after) } else { control(after) };
            let (c, after) = escape.unwrap_or(('\\', after));
            decoded.push_str(before);
            decoded.push(c);
            rest = after;
        }
        decoded.push_str(rest);
        Cow::Owned(decoded)
    }
}

/// Whether every backslash in the TSV text starts an escape. An invalid escape or a Windows path indicates that the
/// file's backslashes are literal.
pub(super) fn are_consistent(text: &str) -> bool {
    let is_field_start = |before: &str| before.is_empty() || before.ends_with(['\t', '\n']);
    let mut rest = text;
    while let Some((_, after)) = rest.split_once('\\') {
        let before = &text[..text.len() - after.len() - 1];
        let drive = before.strip_suffix(':').and_then(|letter| letter.strip_suffix(|c: char| c.is_ascii_alphabetic()));
        let is_path = drive.is_some_and(|before| is_field_start(before.strip_suffix('"').unwrap_or(before)));
        let null = after.strip_prefix('N').filter(|next| next.is_empty() || next.starts_with(['\t', '\r', '\n']));
        rest = match (any(after), null) {
            (Some((c, next)), _) if !is_path || c == '\\' || after.starts_with('u') => next,
            (_, Some(next)) if is_field_start(before) => next,
            _ => return false,
        };
    }
    true
}

/// Parses the escape after a backslash. Returns the character and the remaining text.
fn any(text: &str) -> Option<(char, &str)> {
    let c = match text.as_bytes().first()? {
        b'\\' => '\\',
        b't' => '\t',
        b'n' => '\n',
        b'r' => '\r',
        b'0' => '\0',
        _ => return control(text),
    };
    Some((c, &text[1..]))
}

fn control(text: &str) -> Option<(char, &str)> {
    let rest = text.strip_prefix("u{")?;
    let end = rest.bytes().take(5).position(|byte| !byte.is_ascii_hexdigit())?;
    let c = char::from_u32(u32::from_str_radix(&rest[..end], 16).ok()?)?;
    Some((c, rest[end..].strip_prefix('}')?)).filter(|_| c == '\\' || terminal::is_command(c))
}
