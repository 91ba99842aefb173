//! The audit log from feature level 2 on: a change and its entry are one log entry, and entries outlive their replica.

use std::sync::Arc;

use unum_proto::model::{DataType, NodeKey, TableSchema, TableSnapshot, Value};
use unum_proto::stored::AuditEntry;

use crate::access::AUDIT_TABLE;
use crate::transition::Transition;
use crate::{KnownSchema, Outcome};

/// The audit table's columns, which are part of the data format. Their descriptions are in `unum_service::audit`.
const COLUMNS: &[(&str, DataType, &str)] = &[
    ("time", DataType::Timestamp, ""),
    ("user", DataType::Text, ""),
    ("host", DataType::Text, ""),
    ("statement", DataType::Text, ""),
    ("outcome", DataType::Text, ""),
    ("message", DataType::Text, ""),
    ("times", DataType::UInt64, ""),
];

impl Transition<'_> {
    /// Appends the entry of a command, unless the command was refused. The serving replica records refusals.
    pub(super) fn audit(&mut self, entry: AuditEntry, outcome: &Outcome) {
        if matches!(outcome, Outcome::Changed(Err(_)) | Outcome::Config(Err(_)) | Outcome::NodeRemoved(Err(_))) {
            return;
        }
        let AuditEntry { replica, user, host, statement, is_intent } = entry;
        let (outcome, message) =
            if is_intent { ("unknown", "recorded before the change".into()) } else { ("done", Value::Null) };
        let time = Value::Timestamp(self.at_us);
        let row = vec![time, user.into(), host.into(), statement.into(), outcome.into(), message, Value::UInt64(1)];
        let schema = Arc::new(TableSchema::of(AUDIT_TABLE, COLUMNS).expect("a legal schema"));
        let table = TableSnapshot::new(schema, vec![row], self.at_us);
        let node = NodeKey::of_replica(replica.into());
        let known = match self.state.tables.get(&table.schema.name) {
            Some(known) => known.schema.value().clone(),
            None => KnownSchema::new(TableSchema::clone(&table.schema)),
        };
        // The error can be ignored: `grown` fails only at the column limit, and replicas accept no additional columns
        // for the audit table.
        if let Ok(grown) = known.grown(self.state, &table, &node, self.at_us) {
            self.put_snapshot(&node, table, grown);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::State;
    use unum_proto::model::FeatureLevel;

    use super::*;
    use crate::access::{AccountChange, Kind};
    use crate::change::CatalogChange;
    use crate::{Command, Proposal};

    /// Returns the number of audit entries afterwards.
    fn create_role(state: &mut State, at_us: i64, key: &str, name: &str) -> usize {
        let names = vec![name.parse().unwrap()];
        let change = AccountChange::Create { names, kind: Kind::Role, if_not_exists: false, password: None };
        let entry = AuditEntry { replica: 1, statement: name.into(), ..AuditEntry::default() };
        let proposal = Proposal::change(at_us, key.into(), CatalogChange::Account(change)).audited(entry);
        state.apply_entry(state.revision + 1, &proposal.command().encode().unwrap()).unwrap();
        state.tables.values().map(|table| table.rows()).sum()
    }

    #[test]
    fn each_successful_change_has_one_audit_entry_regardless_of_its_timestamp() {
        let mut state = State::default();
        assert_eq!(create_role(&mut state, 1, "k1", "a"), 0, "level 1 must not apply it");
        state.apply(2, Command::SetLevel { at_us: 1, level: FeatureLevel::V2 });
        assert_eq!(create_role(&mut state, 1, "k1", "a"), 1);
        assert_eq!(create_role(&mut state, 1, "k1", "a"), 1, "a retry");
        assert_eq!(create_role(&mut state, 1, "k2", "a"), 1, "a refusal");
        assert_eq!(create_role(&mut state, 1000 * 86_400_000_000, "k3", "b"), 2, "a clock 1,000 days ahead");
        state.check_invariants().unwrap();
    }
}
