//! Regular expression parser for logs: one row per line, one column per named capture group.

use std::str::FromStr;

use regex::Regex;
use unum_proto::model::Invalid;

use super::error::quoted;
use super::ndjson::Rows;
use super::sheet::Sheet;
use super::types::Cell;

/// How a line of a log is written, as `(?<time>\S+) (?<level>\w+) (?<message>.*)`.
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

/// The rows of a text, and in `notes` how many lines are none: what a line of a log continues has another form.
pub(super) fn read(text: &str, LinePattern(regex): &LinePattern, notes: &mut Vec<String>) -> Result<Sheet, Invalid> {
    let names: Vec<&str> = regex.capture_names().flatten().collect();
    let mut rows = Rows::default();
    let mut others = 0;
    for (line, text) in (1..).zip(text.lines()) {
        let Some(found) = regex.captures(text) else {
            others += usize::from(!text.trim().is_empty());
            continue;
        };
        let cell = |name: &&str| {
            let value = found.name(name).map(|group| group.as_str().trim()).filter(|value| !value.is_empty());
            ((*name).to_owned(), value.map(Cell::untyped))
        };
        rows.add_members(line, names.iter().map(cell))?;
    }
    if others > 0 {
        notes.push(format!("skipped {others} lines that do not match the pattern"));
    }
    Ok(rows.into_sheet())
}
