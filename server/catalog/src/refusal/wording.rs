//! The texts of table refusals.
//!
//! Feature level 1 stores and hashes a refusal's text, so the released wording is a data format. Users see the current
//! wording, which may change freely.

use std::sync::LazyLock;

use regex::Regex;
use unum_proto::model::{NodeKey, TableRefusal};
use unum_proto::stored::{Refusal, RefusalCode};

/// The two templates of a message: the frozen wording that feature level 1 stores, and the wording that users see.
/// `{name}` is a placeholder.
type Templates = [&'static str; 2];

/// The message templates for a refusal from `apply`. `{a}` and `{b}` stand for the refusal's arguments.
fn templates(code: RefusalCode) -> Templates {
    match code {
        RefusalCode::Unspecified => ["table {table} was rejected"; 2],
        RefusalCode::TooManyTables => [
            "table {table} of node {node} would be one too many; the limit is {a} tables that nodes have rows in: DROP TABLE those that nobody needs",
            "cannot create table {table} for node {node}; the limit is {a} tables per cluster: drop unneeded tables",
        ],
        RefusalCode::TooManyNodeTables => [
            "table {table} of node {node} would be one too many; the limit is {a} tables a node",
            "cannot add table {table} to node {node}; the limit is {a} tables per node: drop unneeded tables",
        ],
        RefusalCode::TooManyColumns => [
            "table {table} has {a} columns; the limit is {b}",
            "table {table} has {a} columns; the limit is {b}: drop columns or split the table",
        ],
        RefusalCode::StatusColumn => [
            "the column status of table {table} is new, and cluster_{table} says by that name whether the node of each row is up: call it status_",
            "the new column status of table {table} would hide the node status in cluster_{table}; rename it to status_",
        ],
        RefusalCode::ConfigNotWhole => [
            "table {table} is what SET CONFIG goes by: it comes whole, in one push",
            "table {table} cannot be appended to or sent in parts because SET CONFIG depends on it; send it in one push",
        ],
        RefusalCode::PartOutOfOrder => [
            "part {a} of table {table} of node {node} came, and part {b} is next: push it again from part 1",
            "received part {a} of table {table} from node {node}, but expected part {b}; push it again from part 1",
        ],
        RefusalCode::TooManyUploads => [
            "table {table} of node {node} would be one too many that is unfinished; the limit is {a}",
            "cannot start uploading table {table} of node {node}; the limit is {a} unfinished uploads per node: finish one first",
        ],
        RefusalCode::TableTooLarge => {
            ["table {table} of node {node} is too large; the limit is {a} rows and {b} bytes"; 2]
        }
        RefusalCode::CollectorConflict => {
            ["table {table} accepts only the current results of the collector with that name"; 2]
        }
        RefusalCode::TableReserved => {
            ["table {table} is reserved for other node types; push under another table name"; 2]
        }
        RefusalCode::UploadAbandoned => [
            "{a} parts of it came and the rest did not: push it again",
            "the upload timed out after {a} parts; push the table again",
        ],
    }
}

/// The message templates for tables that validation refuses before a push enters the log. At level 1 these messages are
/// part of the push's content hash.
const VALIDATION: [Templates; 7] = [
    [
        "{table} has no column {a}; its columns are Unum's own: {b}; push under another table name",
        "built-in table {table} has no column {a}; use its columns ({b}) or push under another table name",
    ],
    [
        "{column} is {a}, Unum's own column, and this push has {b}",
        "built-in column {column} is {a}, but this push has {b}",
    ],
    [
        "the column {a} of table {table} has the name of what cluster_{table} says of each row's node; call it {b}",
        "column {a} of table {table} conflicts with a provenance column of cluster_{table}; rename it to {b}",
    ],
    [
        "the table name {table} is the catalog's own; push under another name, not {a}",
        "the table name {table} is reserved; use a name other than {a}",
    ],
    [
        "table {table} names the column {a} twice; give every column a name of its own",
        "table {table} has a duplicate column {a}; use unique column names",
    ],
    ["table {table} has no columns; name at least one", "table {table} has no columns; define at least one"],
    [
        "schema {a} of a stream that had {b}; send the schema",
        "unknown schema number {a} (the stream has {b}); send the schema",
    ],
];

/// A refusal in the wording that feature level 1 stores.
pub(super) fn released(node: &NodeKey, refusal: &Refusal) -> TableRefusal {
    let [template, _] = templates(refusal.code());
    let mut text = template.replace("{table}", &refusal.table).replace("{node}", &node.to_string());
    for (name, value) in ["{a}", "{b}"].into_iter().zip(&refusal.arguments) {
        text = text.replace(name, &value.to_string());
    }
    TableRefusal::new(&refusal.table, text)
}

/// For each message, a pattern of its released wording and the replacement.
static REWRITES: LazyLock<Vec<(Regex, String)>> = LazyLock::new(|| {
    let rewrite = |[released, current]: Templates| {
        let mut pattern = regex::escape(released);
        for name in ["table", "node", "column", "a", "b"] {
            let placeholder = format!(r"\{{{name}\}}");
            pattern = pattern.replacen(&placeholder, &format!("(?<{name}>.+?)"), 1).replace(&placeholder, ".+?");
        }
        let pattern = Regex::new(&format!("^{pattern}(?<rest>; and [0-9]+ more .*)?$")).expect("an escaped template");
        (pattern, current.replace('{', "${") + "${rest}")
    };
    let codes = (1..).map_while(|code| RefusalCode::try_from(code).ok());
    codes.map(templates).chain(VALIDATION).map(rewrite).collect()
});

/// The text of a refusal as users see it. Text that is not in a released wording is returned unchanged.
pub fn reworded(text: &str) -> String {
    match REWRITES.iter().find(|(released, _)| released.is_match(text)) {
        Some((released, current)) => released.replace(text, current).into_owned(),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_messages_of_earlier_releases_are_reworded_and_keep_their_values() {
        let fill = |template: &str| template.replace('{', "$<").replace('}', ">");
        let codes = (1..=9).map(|code| RefusalCode::try_from(code).unwrap());
        for [released, current] in codes.map(templates).chain(VALIDATION) {
            assert_eq!(reworded(&fill(released)), fill(current));
        }
        assert_eq!(reworded("disk ${a} is unreadable"), "disk ${a} is unreadable");
    }
}
