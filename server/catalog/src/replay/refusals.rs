//! The texts of table refusals that feature level 1 stores and hashes.

use unum_proto::stored::RefusalCode;

use crate::nodes::refusal::wording;
use crate::{StampedPush, State};

/// Whether the content hash of `stamped` covers the wording of its refusals: at level 1, and for the retry of a push
/// that was applied at that level.
pub(crate) fn hashes_wording(state: &State, stamped: &StampedPush) -> bool {
    let push = &stamped.push;
    let is_retry = state.nodes.get(&push.node.key).is_some_and(|node| {
        (node.epoch, node.sequence, node.content_hash) == (push.epoch, push.sequence, stamped.content_hash)
    });
    is_retry || !state.apply_rules().stores_refusals_as_codes()
}

/// Like [`wording::template`]. Codes that level 1 cannot produce have no text of their own here.
pub(crate) fn template(code: RefusalCode) -> &'static str {
    match code {
        RefusalCode::TooManyTables => {
            "table {table} of node {node} would be one too many; the limit is {a} tables that nodes have rows in: DROP TABLE those that nobody needs"
        }
        RefusalCode::TooManyNodeTables => {
            "table {table} of node {node} would be one too many; the limit is {a} tables a node"
        }
        RefusalCode::TooManyColumns => "table {table} has {a} columns; the limit is {b}",
        RefusalCode::StatusColumn => {
            "the column status of table {table} is new, and cluster_{table} says by that name whether the node of each row is up: call it status_"
        }
        RefusalCode::ConfigNotWhole => "table {table} is what SET CONFIG goes by: it comes whole, in one push",
        RefusalCode::PartOutOfOrder => {
            "part {a} of table {table} of node {node} came, and part {b} is next: push it again from part 1"
        }
        RefusalCode::TooManyUploads => {
            "table {table} of node {node} would be one too many that is unfinished; the limit is {a}"
        }
        RefusalCode::TableTooLarge => "table {table} of node {node} is too large; the limit is {a} rows and {b} bytes",
        RefusalCode::UploadAbandoned => "{a} parts of it came and the rest did not: push it again",
        RefusalCode::Unspecified
        | RefusalCode::CollectorConflict
        | RefusalCode::TableReserved
        | RefusalCode::OperatorTable => wording::template(code),
    }
}
