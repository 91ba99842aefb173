//! Completes `processlist` from the other tables of a poll.

use std::collections::BTreeMap;

use unum_proto::model::{TableSnapshot, Value};

/// Fills `blocked_by` and `transaction_s` of `processlist` from the other tables of the same poll.
pub(super) fn complete_processlist(tables: &mut [TableSnapshot]) {
    let pairs = |name: &str, id: &str, value: &str| {
        let table = tables.iter().find(|table| table.schema.name.as_str() == name)?;
        let (id, value) = table.schema.position(id).zip(table.schema.position(value))?;
        let pair =
            |row: &Vec<Value>| if let Value::UInt64(id) = row[id] { Some((id, row[value].clone())) } else { None };
        Some(table.rows.iter().filter_map(pair).collect::<Vec<_>>())
    };
    let ages: BTreeMap<_, _> = pairs("transactions", "session_id", "seconds").into_iter().flatten().collect();
    let mut blockers: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    for (waiter, blocker) in pairs("lock_waits", "waiting_id", "blocking_id").into_iter().flatten() {
        let (Value::UInt64(blocker), known) = (blocker, blockers.entry(waiter).or_default()) else { continue };
        known.extend(Some(blocker.to_string()).filter(|blocker| !known.contains(blocker)));
    }
    let Some(sessions) = tables.iter_mut().find(|table| table.schema.name.as_str() == "processlist") else { return };
    let [Some(id), Some(age), Some(blocked_by)] =
        ["id", "transaction_s", "blocked_by"].map(|name| sessions.schema.position(name))
    else {
        return;
    };
    for row in &mut sessions.rows {
        let Value::UInt64(id) = row[id] else { continue };
        row[age] = ages.get(&id).cloned().into();
        row[blocked_by] = blockers.get(&id).filter(|ids| !ids.is_empty()).map(|ids| ids.join(",")).into();
    }
}
