//! Format-independent representation of a parsed setting: its value, quoting and position in the file.

use std::collections::BTreeMap;
use std::ops::Range;

use unum_proto::model::ConfigType;

/// A setting's value and its location in the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Scalar {
    /// `None` if the setting is commented out or null.
    pub(super) value: Option<String>,
    /// The value in a commented-out line.
    pub(super) default: Option<String>,
    pub(super) data_type: ConfigType,
    /// The byte range to replace, including quotes.
    pub(super) at: Range<usize>,
    /// Text to insert before and after a new value.
    pub(super) around: (String, String),
    pub(super) style: Style,
}

/// How a value is quoted in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Unquoted.
    Plain,
    /// Enclosed in this quote character.
    Quoted(char),
    /// Several words, written verbatim.
    Words,
    /// A form that can be parsed but not safely rewritten.
    ReadOnly,
}

impl Scalar {
    /// A setting that has a value in the file.
    pub(super) fn new(value: impl Into<String>, data_type: ConfigType, at: Range<usize>, style: Style) -> Self {
        let around = Default::default();
        Self { value: Some(value.into()), default: None, data_type, at, around, style }
    }

    /// A commented-out setting. Setting it inserts a new line after the comment.
    pub(super) fn template(default: impl Into<String>, behind: usize, line: (String, String)) -> Self {
        let (data_type, style) = (ConfigType::Text, Style::Plain);
        Self { value: None, default: Some(default.into()), data_type, at: behind..behind, around: line, style }
    }
}

/// Settings by key.
pub(super) type Scalars = BTreeMap<String, Scalar>;

/// Infers the type of an unquoted value.
pub(super) fn type_of(text: &str) -> ConfigType {
    match text {
        "true" | "false" => ConfigType::Boolean,
        _ if text.parse::<i64>().is_ok() => ConfigType::Integer,
        _ if text.parse::<f64>().is_ok_and(f64::is_finite) => ConfigType::Number,
        _ => type_of_text(text),
    }
}

/// Infers a duration or size type for a string, if that is unambiguous.
pub(super) fn type_of_text(text: &str) -> ConfigType {
    let begins = text.starts_with(|c: char| c.is_ascii_digit());
    let has_unit = text.len() > 1 && text.ends_with(|c: char| c.is_ascii_alphabetic());
    let is = |data_type: &ConfigType| begins && has_unit && data_type.check(text).is_ok();
    // A one-letter suffix is ambiguous: `5m` is a duration.
    let is_size = || text.ends_with(['B', 'b']) && text.len() > 2;
    match () {
        () if is(&ConfigType::Duration) => ConfigType::Duration,
        () if is_size() && is(&ConfigType::Size) => ConfigType::Size,
        () => ConfigType::Text,
    }
}

/// Converts a name to a key segment by replacing whitespace and control characters with `_`.
pub(super) fn part(name: &str) -> String {
    name.trim().chars().map(|c| if c.is_whitespace() || c.is_control() { '_' } else { c }).collect()
}

/// Returns `section.key`, or just the key at the top level.
pub(super) fn joined(section: &str, key: &str) -> String {
    if section.is_empty() { part(key) } else { format!("{section}.{}", part(key)) }
}

/// Collects settings in file order, for formats in which a name may repeat.
#[derive(Debug, Default)]
pub(super) struct Repeated {
    found: Vec<(String, Scalar)>,
    templates: Vec<(String, Scalar)>,
}

impl Repeated {
    pub(super) fn add(&mut self, key: String, scalar: Scalar) {
        match scalar.value {
            Some(_) => self.found.push((key, scalar)),
            None => self.templates.push((key, scalar)),
        }
    }

    /// Appends a continuation line to the last setting named `key`, and makes it read-only.
    pub(super) fn read_only(&mut self, key: &str, more: &str) {
        if let Some((_, scalar)) = self.found.iter_mut().rev().find(|(found, _)| found == key) {
            scalar.style = Style::ReadOnly;
            scalar.data_type = ConfigType::Text;
            let value = scalar.value.get_or_insert_default();
            value.push('\n');
            value.push_str(more);
        }
    }

    /// Builds the map, indexing repeated names as `name[0]`, `name[1]` and so on.
    pub(super) fn numbered(self) -> Scalars {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for (key, _) in &self.found {
            *counts.entry(key.clone()).or_default() += 1;
        }
        let mut taken: BTreeMap<&str, usize> = BTreeMap::new();
        let mut scalars = Scalars::new();
        for (key, scalar) in &self.found {
            let number = taken.entry(key).or_default();
            let name = if counts[key] > 1 { format!("{key}[{number}]") } else { key.clone() };
            *number += 1;
            scalars.insert(name, scalar.clone());
        }
        for (key, template) in self.templates {
            if !counts.contains_key(&key) {
                scalars.entry(key).or_insert(template);
            }
        }
        scalars
    }

    /// Builds the map. For a repeated name, the last value wins.
    pub(super) fn last(self) -> Scalars {
        let mut scalars: Scalars = self.found.into_iter().collect();
        for (key, template) in self.templates {
            scalars.entry(key).or_insert(template);
        }
        scalars
    }
}

/// Yields each line's byte offset and its text without the line ending.
pub(super) fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.split_inclusive('\n').scan(0, |next, line| {
        let at = *next;
        *next += line.len();
        Some((at, line.trim_end_matches(['\n', '\r'])))
    })
}

/// The line ending that `text` uses.
pub(super) fn line_end(text: &str) -> &'static str {
    if text.contains("\r\n") { "\r\n" } else { "\n" }
}

/// The 1-based line number of a byte offset.
pub(super) fn line_number(text: &str, at: usize) -> usize {
    text[..at.min(text.len())].matches('\n').count() + 1
}
