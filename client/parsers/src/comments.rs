//! Detection of rows that someone has commented out, in formats that have no comment syntax.

use super::error::quoted;
use super::report::Report;

/// Watches the rows of a table for comment markers.
#[derive(Debug, Default)]
pub(super) struct Comments {
    /// The line and the quoted text of the first row that starts with a marker.
    first: Option<(u64, String)>,
    /// Whether the marker looks like a real comment. False if it merely starts every value, as in a column of colors
    /// such as `#ff0000`.
    stands_out: bool,
}

impl Comments {
    pub(super) fn add_row(&mut self, line: u64, text: &str) {
        let text = text.trim_start();
        let after_marker = text.strip_prefix('#').or_else(|| {
            let rest = text.strip_prefix("//").or_else(|| text.strip_prefix("--"))?;
            // `//` and `--` also start network paths, flags and placeholders.
            let is_path = || rest.split([',', ';', '\t', ' ']).next().is_some_and(|host| host.contains('/'));
            let is_text = rest.strip_prefix(' ').is_some_and(|rest| rest.starts_with(char::is_alphanumeric));
            (is_text || (text.starts_with("//") && !is_path())).then_some(rest)
        });
        self.stands_out |= after_marker.is_none_or(|rest| rest.starts_with(' '));
        if after_marker.is_some() && self.first.is_none() {
            self.first = Some((line, quoted(text)));
        }
    }

    pub(super) fn report(self, remedy: &str, report: &mut Report) {
        if let Some((line, text)) = self.first.filter(|_| self.stands_out) {
            report.warn(line, format_args!("{text} is read as a row, but looks like a comment; {remedy}"));
        }
    }
}
