//! The format of `table_definitions.definition`, which agents write, and replicas and reports read.
//!
//! Each line is `KIND NAME: TEXT`. The text of an index is the statement that creates it. Definitions from different
//! agents are compared, so a change of their wording shows as drift during an upgrade.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::secrets::MASK;

/// Ends the text of an index that MySQL's planner does not use.
pub const INVISIBLE: &str = " INVISIBLE";
/// The same in MariaDB.
pub const IGNORED: &str = " IGNORED";
/// Ends the text of an index that is unfinished or disabled.
pub const INVALID: &str = " /* invalid */";

/// Ends a comment that names a clause which the agent cannot see.
pub const OMITTED: &str = " is omitted */";

/// The line of a materialized view.
pub const MATERIALIZED_VIEW: &str = "storage: MATERIALIZED VIEW";
/// The object of `details` that lists a MySQL table's columns.
pub const COLUMN_ORDER: &str = "column order";

/// The only object of `details` that are too long to publish. Its text is their hash.
pub const HASHED_DETAILS: &str = "details";

/// Marks the objects that agents word differently from 0.5.0 on.
const REWORDED: [&str; 5] = [MASK, OMITTED, " WITHOUT OVERLAPS", " WITH PARSER ", "]::"];

const SEPARATOR: &str = ": ";

/// Replace a line break, and the separator within a name.
const LINE_BREAK: &str = "␤";
const SEPARATOR_IN_NAME: &str = ":␣";

/// The line of one object. `name` can be empty.
pub fn line(kind: &str, name: &str, text: &str) -> String {
    let space = if name.is_empty() { "" } else { " " };
    format!("{kind}{space}{}{SEPARATOR}{text}", name.replace(SEPARATOR, SEPARATOR_IN_NAME)).replace('\n', LINE_BREAK)
}

/// Whether nothing in a part of a line was masked, replaced or omitted.
pub fn is_verbatim(text: &str) -> bool {
    ![MASK, OMITTED, LINE_BREAK, SEPARATOR_IN_NAME].into_iter().any(|mark| text.contains(mark))
}

/// Whether an agent before 0.5.0 and a later one may word this object differently. The former publishes no `details`.
pub fn may_be_reworded(text: &str) -> bool {
    REWORDED.iter().any(|mark| text.contains(mark))
}

/// The text of each object, by its kind and name.
pub fn objects(definition: &str) -> BTreeMap<&str, &str> {
    definition.split('\n').filter_map(|line| line.split_once(SEPARATOR)).collect()
}

/// An object that differs between two definitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference<'a> {
    /// Its kind and name.
    pub object: &'a str,
    /// Its text before, unless it was added.
    pub old: Option<&'a str>,
    /// Its text after, unless it was dropped.
    pub new: Option<&'a str>,
}

impl Difference<'_> {
    /// A sentence without a period. It has names, but no constants.
    pub fn describe(&self, schema: &str, table: &str) -> String {
        let verb = match (self.old, self.new) {
            (None, _) => "added",
            (_, None) => "dropped",
            _ => "changed",
        };
        format!("The {} of table {schema}.{table} was {verb}", self.object)
    }
}

/// Compares two definitions, neither of which may be truncated.
pub fn differences<'a>(old: &'a str, new: &'a str) -> Vec<Difference<'a>> {
    let (old, new) = (objects(old), objects(new));
    let all: BTreeSet<&str> = old.keys().chain(new.keys()).copied().collect();
    all.into_iter()
        .map(|object| Difference { object, old: old.get(object).copied(), new: new.get(object).copied() })
        .filter(|difference| difference.old != difference.new)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_in_a_name_or_constant_start_no_other_object() {
        let written = line("column", "a: b", "text DEFAULT 'x\nindex i: y'");
        assert_eq!(Vec::from_iter(objects(&written)), [("column a:␣b", "text DEFAULT 'x␤index i: y'")]);
        assert!(!is_verbatim(&written));
    }
}
