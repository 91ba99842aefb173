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
        let regex =
            Regex::new(text).map_err(|e| Invalid::new(format!("invalid pattern {}: {e}", quoted(text)), remedy))?;
        match regex.capture_names().flatten().next() {
            Some(_) => Ok(Self(regex)),
            None => Err(Invalid::new(format!("the pattern {} has no named groups", quoted(text)), remedy)),
        }
    }
}

/// Skips and counts the lines that do not match, such as the continuation lines of a log entry.
pub(super) fn read(text: &str, LinePattern(regex): &LinePattern, sheet: &mut Sheet) -> Result<(), Invalid> {
    let names: Vec<&str> = regex.capture_names().flatten().collect();
    let mut others = 0;
    for (line, text) in (1..).zip(text.lines()) {
        let Some(found) = regex.captures(text) else {
            others += usize::from(!text.trim().is_empty());
            continue;
        };
        let cell = |name: &str| Cell::untyped(found.name(name)?.as_str().trim());
        sheet.add_members(line, names.iter().map(|name| (name, cell(name))))?;
    }
    if others > 0 && sheet.rows() == 0 {
        sheet.report.warnings.push("no line matches the pattern; compare it with a line of the input".to_owned());
    }
    if others > 0 {
        sheet.report.notes.push(format!("skipped {others} lines that do not match the pattern"));
    }
    Ok(())
}
