//! Keeps text from nodes inert in Markdown, in terminals and on screen. The template engine escapes HTML.

/// Replaces control characters and those that reorder text with their escapes. Line breaks and tabs stay.
pub(super) fn visible(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        let reorders =
            matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if reorders || c.is_control() && !matches!(c, '\n' | '\t') {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
    }
    shown
}

fn one_line(text: &str) -> String {
    visible(&text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Inline text without markup, links or table cell boundaries.
pub(super) fn markdown(text: &str) -> String {
    let text = one_line(text);
    let mut escaped = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        let (before, after) = (&text[..at], &text[at + c.len_utf8()..]);
        let is_markup = match c {
            '\\' | '`' | '*' | '[' | ']' | '<' | '>' | '|' | '&' | '~' | '#' | '$' | '@' => true,
            '_' => !(before.ends_with(char::is_alphanumeric) && after.starts_with(char::is_alphanumeric)),
            ':' => after.starts_with("//"),
            '.' => before.ends_with(['w', 'W']) && !after.is_empty(),
            _ => false,
        };
        escaped.extend(is_markup.then_some('\\').into_iter().chain([c]));
    }
    escaped
}

fn longest_backtick_run(text: &str) -> usize {
    text.split(|c| c != '`').map(str::len).max().unwrap_or_default()
}

/// Inline code. Renderers disagree on `|` in code within a table, so text that has one is escaped instead.
pub(super) fn code_span(text: &str) -> String {
    let line = one_line(text);
    if line.is_empty() || line.contains('|') {
        return markdown(text);
    }
    match longest_backtick_run(&line) {
        0 => format!("`{line}`"),
        run => format!("{fence} {line} {fence}", fence = "`".repeat(run + 1)),
    }
}

pub(super) fn code_block(sql: &str) -> String {
    let fence = "`".repeat((longest_backtick_run(sql) + 1).max(3));
    format!("{fence}sql\n{}\n{fence}", visible(sql))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected texts follow the CommonMark and GitHub Flavored Markdown specifications.
    #[test]
    fn markdown_syntax_is_escaped() {
        for (text, expected) in [
            ("db/pg_1: 1.5 s", "db/pg_1: 1.5 s"),
            ("<img src=x> &lt;", r"\<img src=x\> \&lt;"),
            ("![a](http://b) www.c.org", r"!\[a\](http\://b) www\.c.org"),
            ("a\\|b\r\n\n# _c_ *d*", r"a\\\|b \# \_c\_ \*d\*"),
            ("\u{1b}[2J\u{202e}", r"\\u{1b}\[2J\\u{202e}"),
        ] {
            assert_eq!(markdown(text), expected);
        }
    }

    #[test]
    fn text_cannot_break_out_of_markdown_code() {
        assert_eq!(code_span("SELECT\n\n*"), "`SELECT *`");
        assert_eq!(code_span("`a`` <b>"), "``` `a`` <b> ```");
        assert_eq!(code_span("a \\| <b>"), r"a \\\| \<b\>");
        assert_eq!(code_block("a\n```\n<b>"), "````sql\na\n```\n<b>\n````");
    }
}
