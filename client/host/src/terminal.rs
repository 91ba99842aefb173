//! Escaping of control characters in untrusted text before it is printed to a terminal.

/// Escapes terminal control characters. Keeps newlines and replaces tabs with spaces.
pub fn shown(text: &str) -> String {
    let shown = |c: char| match c {
        '\n' => vec!['\n'],
        '\t' => vec![' ', ' '],
        c if is_command(c) => c.escape_default().collect(),
        c => vec![c],
    };
    text.chars().flat_map(shown).collect()
}

/// Like `shown`, for untrusted messages. Indents continuation lines so that they cannot pass for our own output.
pub fn escape_message(text: &str) -> String {
    shown(text.trim_end()).replace('\n', "\n  ")
}

/// Whether `c` is a control character, a Unicode line separator or a bidirectional formatting character.
pub fn is_command(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(shown("a\u{1b}[2J\tb\nc\u{9b}5n \u{202e}txt"), "a\\u{1b}[2J  b\nc\\u{9b}5n \\u{202e}txt");
        assert_eq!(shown("日本 👩‍💻 é"), "日本 👩‍💻 é");
    }
}
