//! The row keys of built-in tables.

use unum_proto::schemas::{DEVICE_KEY, SYSTEM_KEY, current};

/// The columns that identify a row of a built-in table within one node. Empty if each node has one row.
pub fn key_of(table: &str) -> Option<&'static [&'static str]> {
    match table {
        "nodes" | "node_info" | "raft_status" => Some(&[]),
        "hardware" | "load" => Some(DEVICE_KEY),
        "systeminfo" => Some(SYSTEM_KEY),
        "config" => current::CONFIG.key,
        _ => current::table(table)?.key,
    }
}
