//! Regular expression parser for logs: one row per line, one column per named capture group.

use std::str::FromStr;

use regex::Regex;
use unum_proto::model::Invalid;

use super::error::quoted;
use super::sheet::{Cell, Sheet};

/// A regular expression whose named groups become columns, such as `(?<time>\S+) (?<level>\w+) (?<message>.*)`.
#[derive(Debug, Clone)]
pub struct LinePattern(Regex);

impl PartialEq for LinePattern {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl FromStr for LinePattern {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let remedy = "use one named group per column, for example (?<level>\\w+) (?<message>.*)";
        let regex = Regex::new(text).map_err(|e| {
            Invalid::new(format!("invalid pattern {}: {e}", quoted(text)), "see https://docs.rs/regex/#syntax")
        })?;
        match regex.capture_names().flatten().next() {
            Some(_) => Ok(Self(regex)),
            None => Err(Invalid::new(format!("the pattern {} has no named groups", quoted(text)), remedy)),
        }
    }
}

/// Skips and counts the lines that do not match, such as the continuation lines of a log entry.
pub(super) fn read(text: &str, LinePattern(regex): &LinePattern, sheet: &mut Sheet) -> Result<(), Invalid> {
    let names: Vec<&str> = regex.capture_names().flatten().collect();
    let (mut others, mut first_other) = (0, None);
    for (line, text) in (1..).zip(text.lines()) {
        let Some(found) = regex.captures(text) else {
            others += usize::from(!text.trim().is_empty());
            first_other = first_other.or((others > 0).then_some(line));
            continue;
        };
        let cell = |name: &str| Cell::untyped(found.name(name)?.as_str().trim());
        sheet.add_members(line, names.iter().map(|name| (name, cell(name))))?;
    }
    if others > 0 && sheet.rows() == 0 {
        sheet.report.refuse(first_other.unwrap_or(1), "no line matches the pattern", "compare it with this line");
    }
    if let Some(line) = first_other {
        let remedy = "to keep them, use ^.*?(?:PATTERN)|(?<other>.+)";
        sheet
            .report
            .notes
            .push(format!("skipped {others} lines that do not match the pattern, first line {line}; {remedy}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::Reading;

    #[test]
    fn note_names_the_first_skipped_line_and_a_pattern_that_keeps_it() {
        let notes = |pattern: &str| {
            let reading = Reading { pattern: Some(pattern.parse().unwrap()), ..Reading::default() };
            reading.table("t", None, b"E a\n\n at b\n").unwrap().notes.concat()
        };
        assert!(notes("E (?<a>.)").contains("first line 3"));
        assert_eq!(notes("^.*?(?:E (?<a>.))|(?<other>.+)"), "");
    }
}
