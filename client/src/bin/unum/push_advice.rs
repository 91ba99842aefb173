//! Additions to the errors of `unum push` that help to identify the wrong input.

use unum_host::file_kind::FileKind;
use unum_proto::model::secrets::is_secret_statement;

const EXCERPT_CHARS_MAX: usize = 160;

/// A further line for an error, which quotes the start of the input unless it is binary or may be a secret.
pub(crate) fn excerpt(bytes: &[u8]) -> Option<String> {
    let text = unum_proto::text::decode(bytes).ok()?;
    let line = text.trim_start().lines().next()?;
    let is_one_word = !line.contains([' ', '\t', ',', ';']);
    let is_secret = is_one_word || is_secret_statement(line) || FileKind::of(bytes).is_some_and(FileKind::is_secret);
    let start: String = line.chars().take(EXCERPT_CHARS_MAX).collect();
    (!is_secret).then(|| format!("\nthe input starts with {start:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excerpt_is_escaped_bounded_and_omits_secrets() {
        assert_eq!(excerpt(b"\na \x1b[2J\nb").unwrap(), "\nthe input starts with \"a \\u{1b}[2J\"");
        assert!(excerpt("a ".repeat(1000).as_bytes()).unwrap().len() < 200);
        for text in ["hunter2\n", "user=a password=hunter2", "-----BEGIN PRIVATE KEY-----", ""] {
            assert_eq!(excerpt(text.as_bytes()), None, "{text}");
        }
    }
}
