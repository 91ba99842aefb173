//! Parser for JSON: an array of objects, one object, or concatenated objects.
//!
//! A path such as `.items[]`, `.data.result[]` or `[]` selects the rows. Without a path, `envelope` chooses them.

use std::collections::HashSet;

use unum_proto::model::{ColumnName, Invalid};

use super::envelope::{self, Choice};
use super::error::{at, quoted};
use super::json_text::{self, Json};
use super::ndjson::{self, KeyOrder};
use super::sheet::Sheet;

/// The remedy for malformed JSON. The parser's error has the cause and the position.
pub(super) const SYNTAX_REMEDY: &str = "correct the JSON at that position, with keys and strings in double quotes";

/// A step of a path.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    Member(String),
    Element(usize),
    All,
}

/// Where in a document the rows are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Path(Vec<Step>);

impl std::str::FromStr for Path {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let remedy = "use a path such as .items[] or .data.result[]";
        let wrong = || Invalid::new(format!("invalid JSON path {}", quoted(text)), remedy);
        let mut steps = Vec::new();
        let mut rest = text.trim();
        rest = rest.strip_prefix('$').unwrap_or(rest);
        while !rest.is_empty() {
            if let Some(inside) = rest.strip_prefix('[') {
                let (step, behind) = inside.split_once(']').ok_or_else(wrong)?;
                steps.push(match step {
                    "" | "*" => Step::All,
                    number => Step::Element(number.parse().map_err(|_| wrong())?),
                });
                rest = behind;
            } else if let Some(name) = rest.strip_prefix(".\"") {
                let (name, behind) = name.split_once('"').ok_or_else(wrong)?;
                steps.push(Step::Member(name.to_owned()));
                rest = behind;
            } else {
                let name = rest.strip_prefix('.').ok_or_else(wrong)?;
                let end = name.find(['.', '[']).unwrap_or(name.len());
                match &name[..end] {
                    "" if name.starts_with('[') || name.is_empty() => {}
                    "" => return Err(wrong()),
                    name => steps.push(Step::Member(name.to_owned())),
                }
                rest = &name[end..];
            }
        }
        Ok(Self(steps))
    }
}

pub(super) fn read(text: &str, path: Option<&Path>, sheet: &mut Sheet) -> Result<(), Invalid> {
    if text.trim().is_empty() {
        return Err(Invalid::new("the JSON input is empty", "provide an array of objects"));
    }
    let mut reader = Reader { text, offset: 0, line: 1, first_source: None, columns: sheet.existing.names(), sheet };
    for document in json_text::documents(text) {
        let document = document.map_err(|e| {
            let remedy = match text.trim_start().starts_with(['{', '[']) {
                true => SYNTAX_REMEDY,
                false => "remove any text before the JSON, or name the actual format, as in --format csv",
            };
            Invalid::new(format!("invalid JSON: {e}"), remedy)
        })?;
        match path {
            Some(Path(steps)) => {
                let (line, rows) = (reader.line_of(document), reader.sheet.rows());
                reader.add_at(document, steps)?;
                if reader.sheet.rows() == rows {
                    envelope::check_success(document, line)?;
                }
            }
            None => reader.add_document(document)?,
        }
    }
    Ok(())
}

/// Adds the rows of one text to a sheet.
struct Reader<'a> {
    text: &'a str,
    /// The offset up to which lines have been counted, and the line there.
    offset: usize,
    line: u64,
    /// The key that held the rows of the first object, or `Some(None)` if that object was itself a row.
    first_source: Option<Option<String>>,
    /// The names of the existing columns.
    columns: HashSet<ColumnName>,
    sheet: &'a mut Sheet,
}

impl Reader<'_> {
    /// The line on which a value starts. Values must be passed in document order.
    fn line_of(&mut self, json: Json<'_>) -> u64 {
        let offset = json.text().as_ptr().addr() - self.text.as_ptr().addr();
        self.line += self.text[self.offset..offset].matches('\n').count() as u64;
        self.offset = offset;
        self.line
    }

    fn add_row(&mut self, json: Json<'_>) -> Result<(), Invalid> {
        let line = self.line_of(json);
        if !json.is_object() {
            let what = format!("row {}: {} is not a JSON object", self.sheet.rows() + 1, quoted(json.text()));
            let remedy = "write rows as [{\"name\": 1}], or end --path at the objects that hold the values";
            return Err(at(line, what, remedy));
        }
        ndjson::add_object(json, line, KeyOrder::Sorted, self.sheet)
    }

    fn add_document(&mut self, document: Json<'_>) -> Result<(), Invalid> {
        let mut list = document;
        if !document.is_array() {
            let line = self.line_of(document);
            let has_list = envelope::lists(document).next().is_some();
            let Choice { list: found, is_guess } = match has_list {
                true => envelope::choose(document, &self.columns),
                false => Choice { list: None, is_guess: true },
            };
            let source = found.map(|(key, _)| key.text());
            let is_first = self.first_source.is_none();
            if self.first_source.get_or_insert_with(|| source.map(str::to_owned)).as_deref() != source {
                let message = "this document has its rows in another place than the first one; select them with --path";
                self.sheet.report.warn_once("path", line, message);
            }
            let Some((key, rows)) = found else {
                if is_first && is_guess {
                    envelope::check_row(document, document.text() == self.text.trim(), line, &mut self.sheet.report);
                }
                return self.add_row(document);
            };
            let evidence = (is_guess, !self.columns.is_empty());
            envelope::check_list(document, (key, rows), evidence, line, &mut self.sheet.report)?;
            let name = key.text().trim_matches('"');
            if document.members().filter(|(other, _)| other.text() == key.text()).count() > 1 {
                return Err(at(line, format!("duplicate key {name}"), "use each key once per object"));
            }
            if self.sheet.report.is_first("dialect") {
                self.sheet.report.dialect(format!("rows in .{name}[]"));
            }
            list = rows;
        }
        list.children().try_for_each(|element| self.add_row(element))
    }

    fn add_at(&mut self, json: Json<'_>, steps: &[Step]) -> Result<(), Invalid> {
        let Some((step, rest)) = steps.split_first() else {
            // The final `[]` of a path is optional.
            let is_list = json.is_array() && json.children().all(Json::is_object);
            return if is_list { json.children().try_for_each(|row| self.add_row(row)) } else { self.add_row(json) };
        };
        let line = self.line_of(json);
        let missing = |what: String| {
            let remedy = "select the row objects, for example with --path .items[]";
            at(line, format!("the JSON path does not match: {what}"), remedy)
        };
        match step {
            // An empty list is often written as null.
            _ if json.text() == "null" => Ok(()),
            Step::Member(name) if json.is_object() => {
                let mut found = json.members().filter(|(key, _)| key.string().is_ok_and(|key| key == *name));
                match (found.next(), found.next()) {
                    (Some((_, member)), None) => self.add_at(member, rest),
                    (Some(_), Some(_)) => {
                        Err(at(line, format!("duplicate key {name}"), "use each key once per object"))
                    }
                    (None, _) => {
                        let keys: Vec<_> =
                            json.members().take(20).map(|(key, _)| key.text().trim_matches('"')).collect();
                        Err(missing(format!("key {name:?} not found (available keys: {})", keys.join(", "))))
                    }
                }
            }
            Step::Element(index) if json.is_array() => {
                let element = json.children().nth(*index).ok_or_else(|| {
                    let length = json.children().count();
                    missing(format!("index {index} is out of range for an array of {length} elements"))
                })?;
                self.add_at(element, rest)
            }
            Step::All if json.is_array() => json.children().try_for_each(|element| self.add_at(element, rest)),
            Step::All if json.is_object() => json.members().try_for_each(|(_, member)| self.add_at(member, rest)),
            Step::Member(name) => Err(missing(format!("expected an object with the key {name:?}"))),
            Step::Element(_) | Step::All => Err(missing("expected an array".to_owned())),
        }
    }
}
