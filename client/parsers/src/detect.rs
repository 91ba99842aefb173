//! Format detection from the start of the input.

use super::csv::{Syntax, boxed, layout};
use super::format::Format;
use super::json_text::Json;
use super::{csv, envelope, logfmt, misread, prometheus, raw_text};

/// The number of lines sampled to detect the format.
const LINES: usize = 50;

impl Format {
    /// Detects the format from the first lines. Returns `None` if the text is ambiguous or not tabular.
    pub fn of_text(text: &str) -> Option<Self> {
        format_of(text)
    }
}

/// Returns `None` if the format is uncertain.
fn format_of(text: &str) -> Option<Format> {
    let content = text.trim_start();
    if content.starts_with('{') {
        // One object per line, unless the only object spans lines or may contain the rows.
        let (first, rest) = content.split_once('\n').unwrap_or((content, ""));
        let has_rows = |object| envelope::lists(object).next().is_some();
        let is_a_line_each = Json::parse(first).is_ok_and(|object| !rest.trim_start().is_empty() || !has_rows(object));
        return Some(if is_a_line_each { Format::Ndjson } else { Format::Json });
    }
    if let Some(inside) = content.strip_prefix('[') {
        let is_json = |c: char| matches!(c, '{' | '"' | '[' | ']' | '-' | '0'..='9');
        if inside.trim_start().starts_with(is_json) {
            return Some(Format::Json);
        }
    }
    if layout::separator_hint(text).is_some() {
        return Some(Format::Csv);
    }
    let lines = raw_text::start(content).lines().filter(|line| !line.trim().is_empty());
    let lines: Vec<&str> = lines.take(LINES).collect();
    let first = lines.first()?.trim();
    let has = |start: &str| lines.iter().any(|line| line.starts_with(start));
    if has("# Query_time: ") || has("# Time: ") || has("# User@Host: ") {
        return Some(Format::SlowLog);
    }
    if has("# Profile") {
        return Some(Format::Columns);
    }
    let mut samples = lines.iter().filter(|line| !line.starts_with('#')).peekable();
    let has_labels = |line: &&str| line.split_whitespace().count() <= 3 && line.contains('{');
    let is_declared = first.starts_with("# TYPE ") || first.starts_with("# HELP ");
    let is_told = has("# TYPE ") || has("# HELP ") || (samples.peek().is_some() && lines.iter().all(has_labels));
    if is_declared || (is_told && samples.all(|line| prometheus::is_sample(line))) {
        return Some(Format::Prometheus);
    }
    if misread::is_property_list(content) {
        return None;
    }
    if lines.iter().all(|line| logfmt::is_logfmt(line)) {
        return Some(Format::Logfmt);
    }
    if boxed::Frame::find(text).is_some() {
        return Some(Format::Csv);
    }
    match layout::detect(text, &layout::DELIMITERS, Syntax::default(), |_| true) {
        Some(layout) if layout.rival.is_some() && !layout.is_confirmed => None,
        Some(layout) if layout.delimiter == csv::TAB && is_padded_with_tabs(&lines) => None,
        Some(layout) if layout.delimiter == csv::TAB => Some(Format::Tsv),
        Some(_) => Some(Format::Csv),
        None if first.starts_with('[') => None,
        None => {
            let is_one_word = |line: &&str| line.split_whitespace().count() == 1;
            let is_quoted = |line: &&str| line.starts_with('"');
            // A word followed by a blank line is a title, and `ps -o args` prints commas without quotes.
            let is_list = content.lines().nth(1).is_some_and(|line| !line.trim().is_empty())
                && lines.iter().all(|line| !line.contains(','));
            let is_one_column = is_quoted(&first) || (is_one_word(&first) && (is_list || lines.iter().any(is_quoted)));
            match is_one_column || lines.iter().all(is_one_word) {
                true => is_name(first).then_some(Format::Csv),
                // `=` and quotes indicate values rather than a header.
                false => (lines.len() > 1 && !first.contains(['=', '"'])).then_some(Format::Columns),
            }
        }
    }
}

/// Whether repeated tabs may only align the columns: every line has as many values as the header has names, but some
/// values would belong to a column without a name.
fn is_padded_with_tabs(lines: &[&str]) -> bool {
    let is_filled = |line: &str| Vec::from_iter(line.trim().split('\t').map(|field| !field.is_empty()));
    let count = |fields: &[bool]| fields.iter().filter(|is_filled| **is_filled).count();
    let header = is_filled(lines[0]);
    let rows: Vec<_> = lines[1..].iter().map(|line| is_filled(line)).collect();
    header.contains(&false)
        && rows.iter().all(|row| count(row) == count(&header))
        && rows.iter().any(|row| *row != header)
}

fn is_name(text: &str) -> bool {
    text.trim_matches('"').starts_with(|c: char| c.is_alphabetic() || c == '_')
}
