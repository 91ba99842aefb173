//! Warnings for a one-off push that replaces rows which were probably meant to stay.

use std::net::IpAddr;

use unum_catalog::State;
use unum_proto::model::{ALL_TABLES_LABEL, DataType, Push, TableSnapshot};

/// A shorter TTL indicates a continuous publisher, which its lease protects.
const ONE_OFF_TTL_MS_MIN: u32 = 300_000;

/// Shorter than any cron schedule, because a job's container may have a new address on each run.
const OTHER_HOST_WINDOW_US: u64 = 30_000_000;

/// A script that pushes again this soon is iterating over rows, not polling.
const LOOP_WINDOW_US: u64 = 1_000_000;

/// Compares a publisher's first push with the rows that it replaces. The note depends on no stored value and quotes no
/// address, because the publisher may lack permission to read them.
pub(super) fn note(state: &State, push: &Push, now_us: i64) -> Option<String> {
    let [pushed] = push.tables.as_slice() else { return None };
    let is_one_off = push.node.ttl_ms >= ONE_OFF_TTL_MS_MIN && !push.node.labels.contains_key(ALL_TABLES_LABEL);
    if !is_one_off || pushed.placement.added.is_some() || pushed.rows.is_empty() {
        return None;
    }
    let (node, name) = (&push.node.key, &pushed.schema.name);
    let previous = state.nodes.get(node).filter(|previous| previous.epoch < push.epoch)?;
    let table = state.tables.get(name)?;
    let snapshot = table.snapshots.get(node)?;
    let oldest = table.packed_runs(node, snapshot).find(|run| !run.rows.is_empty())?;
    let age_us = now_us.abs_diff(snapshot.received_at_us);
    // The node's address is that of its last push, which may have been to another table.
    let is_other_host = snapshot.received_at_us == previous.received_at_us
        && are_different_hosts(&previous.description.ip, &push.node.ip);
    let why = if table.packed_runs(node, snapshot).any(|run| run.came.revision != oldest.came.revision) {
        "earlier pushes appended; to keep rows, pass --append with every push"
    } else if is_other_host && age_us < OTHER_HOST_WINDOW_US {
        "another IP address pushed seconds ago; to keep the rows of several hosts, give each its own --id"
    } else if age_us < LOOP_WINDOW_US && is_one_keyed_row(pushed) {
        "were pushed less than a second ago; if each push has a different item, send them in one push, or pass --append"
    } else {
        return None;
    };
    Some(format!("this push replaces the rows of {node} in {name}, which {why}"))
}

/// One host can have a loopback and a public address of each IP version.
fn are_different_hosts(a: &str, b: &str) -> bool {
    let kind = |text: &str| text.parse::<IpAddr>().ok().map(|ip| (ip.is_loopback(), ip.is_ipv4()));
    a != b && kind(a).is_some() && kind(a) == kind(b)
}

/// Whether the table is a single row with a TEXT column beside others, as when a loop pushes one item at a time.
fn is_one_keyed_row(pushed: &TableSnapshot) -> bool {
    let columns = &pushed.schema.columns;
    pushed.rows.len() == 1 && columns.len() > 1 && columns.iter().any(|column| column.data_type == DataType::Text)
}

#[cfg(test)]
mod tests {
    use unum_catalog::{Command, StampedPush};
    use unum_proto::model::{Kept, NodeDescription, NodeKey, TableSchema};

    use super::*;

    fn push(epoch: u64, ip: &str, queue: &str) -> Push {
        let schema = TableSchema::of("t", &[("queue", DataType::Text, ""), ("depth", DataType::Int64, "")]).unwrap();
        let mut node = NodeDescription::new(NodeKey::parse("app", "a").unwrap());
        (node.ip, node.ttl_ms) = (ip.to_owned(), 3_600_000);
        let table = TableSnapshot::new(schema.into(), vec![vec![queue.into(), 1i64.into()]], 1);
        Push::new(node, epoch, 1, vec![table]).unwrap()
    }

    fn apply(state: &mut State, push: Push) {
        state.apply(state.revision + 1, Command::Pushes { received_at_us: 1, pushes: vec![StampedPush::new(push)] });
    }

    #[test]
    fn only_suspicious_replacements_get_a_note() {
        let mut state = State::default();
        apply(&mut state, push(1, "10.0.0.1", "mail"));
        let after = |seconds: i64, ip, queue| note(&state, &push(2, ip, queue), seconds * 1_000_000);
        assert!(after(0, "10.0.0.1", "sms").unwrap().contains("in one push"));
        assert!(after(5, "10.0.0.2", "mail").unwrap().contains("its own --id"));
        assert_eq!(after(0, "10.0.0.1", "mail"), after(0, "10.0.0.1", "sms"), "the note reveals a stored value");
        assert_eq!(after(2, "10.0.0.1", "sms"), None);
        assert_eq!(after(5, "127.0.0.1", "mail"), None);
        assert_eq!(after(60, "10.0.0.2", "mail"), None);

        let mut appending = push(2, "10.0.0.1", "sms");
        appending.tables[0].placement.added = Some(Kept::ALL);
        assert_eq!(note(&state, &appending, 1), None);
        apply(&mut state, appending);
        assert!(note(&state, &push(3, "10.0.0.1", "mail"), 60_000_000).unwrap().contains("with every push"));
    }
}
