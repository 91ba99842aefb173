//! The host tables that an agent publishes. Each submodule defines one table's columns and collects its rows.

pub(super) mod hardware;
pub(super) mod load;
pub(super) mod processes;
mod ranking;
pub(super) mod systeminfo;

use std::collections::BTreeMap;

use unum_proto::model::Row;
#[cfg(test)]
use unum_proto::model::Value;
use unum_proto::schemas::PublishedTable;

/// Length limit for values and command lines, so that a host with a thousand addresses still yields a valid row.
const TEXT_CHARS_MAX: usize = 1024;

/// Rows in TiDB's four-column layout: device type, device name, property and value.
#[derive(Debug)]
struct Items(Vec<Row>);

impl Items {
    fn add(&mut self, kind: &str, device: &str, name: &str, value: impl Into<Option<String>>) {
        let value = value.into().map(clipped);
        self.0.push(vec![kind.into(), device.into(), name.into(), value.into()]);
    }
}

/// Truncates to `TEXT_CHARS_MAX` characters and marks the cut with an ellipsis.
fn clipped(text: String) -> String {
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Maximum devices per type and table. A container host has a network device for every container.
const DEVICES_MAX: usize = 128;

/// Enforces row limits and records which were exceeded.
#[derive(Debug, Default)]
pub(super) struct Bounds {
    /// The published and total counts of each truncated list.
    passed: BTreeMap<&'static str, (usize, usize)>,
}

impl Bounds {
    fn hold<T>(&mut self, what: &'static str, items: &mut Vec<T>, max: usize) {
        if items.len() <= max {
            self.passed.remove(what);
            return;
        }
        self.passed.insert(what, (max, items.len()));
        items.truncate(max);
    }

    /// One message per truncated list.
    pub(super) fn truncation_messages(&self) -> impl Iterator<Item = String> {
        let told = |(what, (published, of)): (&&str, &(usize, usize))| {
            format!("too many {what}: {published} of {of} are published")
        };
        self.passed.iter().map(told)
    }
}

/// Formats a fraction from 0 to 1 with two decimals, as TiDB does for its "percent" items.
fn share(part: u64, whole: u64) -> Option<String> {
    (whole > 0).then(|| format!("{:.2}", part as f64 / whole as f64))
}

/// The rows as `(kind, device, name, value)`, for tests.
#[cfg(test)]
fn texts(rows: &[Row]) -> Vec<[&str; 4]> {
    rows.iter()
        .map(|row| {
            std::array::from_fn(|i| match &row[i] {
                Value::Text(text) => text.as_str(),
                Value::Null => "NULL",
                other => panic!("{other:?} is no text"),
            })
        })
        .collect()
}
