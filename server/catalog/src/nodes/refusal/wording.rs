//! The texts of the table refusals that `apply` stores as codes.

use unum_proto::model::{NodeKey, TableRefusal};
use unum_proto::stored::{Refusal, RefusalCode};

/// Selects the text of a code. `{table}` and `{node}` are placeholders, and `{a}` and `{b}` the refusal's arguments.
pub(super) type Template = fn(RefusalCode) -> &'static str;

/// The [`Template`] that users see.
pub(crate) fn template(code: RefusalCode) -> &'static str {
    match code {
        RefusalCode::Unspecified => "table {table} was rejected",
        RefusalCode::TooManyTables => {
            "cannot create table {table} for node {node}; the limit is {a} tables per cluster: drop unneeded tables"
        }
        RefusalCode::TooManyNodeTables => {
            "cannot add table {table} to node {node}; the limit is {a} tables per node: drop unneeded tables"
        }
        RefusalCode::TooManyColumns => {
            "table {table} has {a} columns; the limit is {b}: drop columns or split the table"
        }
        RefusalCode::StatusColumn => {
            "the new column status of table {table} would hide the node status in cluster_{table}; rename it to status_"
        }
        RefusalCode::ConfigNotWhole => {
            "table {table} cannot be appended to or sent in parts because SET CONFIG depends on it; send it in one push"
        }
        RefusalCode::PartOutOfOrder => {
            "received part {a} of table {table} from node {node}, but expected part {b}; push it again from part 1"
        }
        RefusalCode::TooManyUploads => {
            "cannot start uploading table {table} of node {node}; the limit is {a} unfinished uploads per node: finish one first"
        }
        RefusalCode::TableTooLarge => "table {table} of node {node} is too large; the limit is {a} rows and {b} bytes",
        RefusalCode::CollectorConflict => {
            "table {table} accepts only the current results of the collector with that name"
        }
        RefusalCode::TableReserved => "table {table} is reserved for other node types; push under another table name",
        RefusalCode::OperatorTable => {
            "table {table} is an operator table, which only SQL writes; use `unum load`, or push under another table name"
        }
        RefusalCode::UploadAbandoned => "the upload timed out after {a} parts; push the table again",
    }
}

pub(super) fn fill(template: Template, node: &NodeKey, refusal: &Refusal) -> TableRefusal {
    let mut text = template(refusal.code()).replace("{table}", &refusal.table).replace("{node}", &node.to_string());
    for (name, value) in ["{a}", "{b}"].into_iter().zip(&refusal.arguments) {
        text = text.replace(name, &value.to_string());
    }
    TableRefusal::new(&refusal.table, text)
}
