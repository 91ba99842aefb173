//! Applies the change of a statement, once per change key.

use unum_proto::model::Who;
use unum_proto::stored::change::Kind;

use crate::State;
use crate::change::{CatalogChange, Changed};
use crate::tables::alter_table::ResendScope;
use crate::transition::Transition;

impl State {
    /// Whether a change with this key was applied.
    pub(super) fn has_change(&self, change_key: &str, change: &Kind) -> bool {
        match change {
            Kind::WriteRows(_) => self.receipts.get(change_key).is_some(),
            _ => self.change_keys.revision_of(change_key).is_some(),
        }
    }
}

impl Transition<'_> {
    /// Applies a change unless its key was already applied. On error, the state is unchanged.
    pub(crate) fn change(&mut self, change_key: String, change: CatalogChange) -> Result<Changed, String> {
        // Setting a sealing key is idempotent, so recording its change key would only evict a useful one.
        let has_key = !matches!(change, CatalogChange::SetSealingKey { .. });
        if has_key && self.state.change_keys.revision_of(&change_key).is_some() {
            return Ok(Changed::Before);
        }
        let changed = match change {
            CatalogChange::DropTable { table, if_exists } => self.drop_table(&table, if_exists)?,
            CatalogChange::DropColumn { table, column, if_exists } => {
                self.drop_column(&table, &column, if_exists, ResendScope::All)?
            }
            CatalogChange::SetType { table, column, data_type } => self.set_type(&table, &column, data_type)?,
            CatalogChange::DropNode { node, if_exists } => self.drop_node(&node, if_exists)?,
            CatalogChange::ForgetSetting { nodes, key } => self.forget_setting(&nodes, &key)?,
            CatalogChange::Account(change) => self.change_accounts(change)?,
            CatalogChange::RevokeCertificates { of } => self.revoke_certificates(of)?,
            CatalogChange::CreateToken { hash, grant } => self.create_token(hash, grant)?,
            CatalogChange::UseToken { hash, node, by } => self.use_token(hash, &Who::Node(node), by)?,
            CatalogChange::UseTokenOfReplica { hash, replica, by } => {
                self.use_token(hash, &Who::Replica(replica), by)?
            }
            CatalogChange::RevokeTokens => self.revoke_tokens(),
            CatalogChange::SetSealingKey { node, key } => self.set_sealing_key(node, key)?,
        };
        if !changed {
            return Ok(Changed::Nothing);
        }
        if has_key {
            self.remember_change(change_key);
        }
        Ok(Changed::Made)
    }

    /// Like [`Transition::change`], for the changes of feature level 2 and later.
    pub(crate) fn stored_change(&mut self, change_key: String, change: Kind) -> Result<Changed, String> {
        if self.state.has_change(&change_key, &change) {
            return Ok(Changed::Before);
        }
        match change {
            Kind::CreateView(create) => self.create_view(create)?,
            Kind::DropViews(drop) => self.drop_views(&drop)?,
            Kind::Kill(target) => self.request_kill(target),
            Kind::History(change) => self.change_history(change)?,
            Kind::RecordEvent(event) => self.record_event(&event)?,
            Kind::Rules(change) => self.change_rules(change)?,
            Kind::StartRollout(start) => self.start_rollout(start)?,
            Kind::StepRollout(step) => self.step_rollout(step)?,
            Kind::CreateCollector(create) => self.create_collector(create)?,
            Kind::DropCollector(drop) => self.drop_collector(drop)?,
            Kind::SetTableKeys(set) => self.set_table_keys(set)?,
            Kind::ReserveTable(reserve) => self.reserve_table(&reserve)?,
            Kind::EndSession(_) => {}
            Kind::DefineTable(define) => self.define_table(define)?,
            Kind::WriteRows(write) => return self.write_rows(&change_key, &write).map(|()| Changed::Made),
            // These are idempotent, so their change keys would only evict useful ones.
            Kind::RemoveAbandoned(node) => return self.remove_abandoned(&node).map(|()| Changed::Made),
            Kind::SetPace(percent) => return self.set_pace(percent).map(|()| Changed::Made),
            Kind::DeclareTypes(declared) => {
                self.declare_types(declared);
                return Ok(Changed::Made);
            }
            Kind::Prune(prune) => {
                self.prune(prune);
                return Ok(Changed::Made);
            }
        }
        self.remember_change(change_key);
        Ok(Changed::Made)
    }
}

#[cfg(test)]
mod tests {
    use crate::change::CHANGE_KEYS_MAX;
    use crate::encoding::records::Records;
    use unum_proto::model::TableName;
    use unum_proto::model::{DataType, NodeDescription, NodeKey, Push, TableSchema, TableSnapshot};

    use super::*;
    use crate::{Affected, Command, Outcome, StampedPush, State};

    fn pushed(table: &str) -> State {
        let schema = TableSchema::of(table, &[("value", DataType::Int64, "")]).expect("a schema");
        let table = TableSnapshot::new(schema.into(), vec![vec![1i64.into()]], 0);
        let node = NodeDescription::new(NodeKey::parse("test", "n1").expect("a name"));
        let push = StampedPush::new(Push::new(node, 1, 1, vec![table]).expect("a push"));
        let mut state = State::default();
        state.apply(1, Command::Pushes { received_at_us: 0, pushes: vec![push] });
        state
    }

    fn drop_table(state: &mut State, key: &str, table: &str, if_exists: bool) -> Result<Changed, String> {
        let change = CatalogChange::DropTable { table: TableName::of_record(table).expect("a name"), if_exists };
        let command = Command::Change { at_us: 0, change_key: key.to_owned(), change };
        let mut again = state.restored();
        let outcome = again.apply(state.revision + 1, command.clone()).outcome;
        let applied = state.apply(state.revision + 1, command);
        assert_eq!(
            (&applied.outcome, state.part()),
            (&outcome, again.part()),
            "a restored state gives the same result"
        );
        state.check_invariants().unwrap();
        match applied.outcome {
            Outcome::Changed(changed) => changed,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn change_is_applied_once_per_idempotency_key() {
        let mut state = pushed("metrics");
        assert_eq!(drop_table(&mut state, "k1", "metrics", false), Ok(Changed::Made));
        assert!(state.tables.is_empty());
        assert_eq!(drop_table(&mut state, "k1", "metrics", false), Ok(Changed::Before));
        assert!(
            drop_table(&mut state, "k2", "metrics", false).expect_err("already dropped").contains("cluster_metrics")
        );
        assert_eq!(drop_table(&mut state, "k2", "metrics", true), Ok(Changed::Nothing));
        assert_eq!(state.change_keys.encode().count(), 1, "rejected and no-op changes store no key");
    }

    #[test]
    fn dropped_table_is_recreated_with_a_new_schema() {
        let mut state = pushed("metrics");
        drop_table(&mut state, "k", "metrics", false).expect("the table exists");
        let schema = TableSchema::of("metrics", &[("value", DataType::Text, "")]).expect("a schema");
        let table = TableSnapshot::new(schema.into(), vec![vec!["x".into()]], 0);
        let node = NodeDescription::new(NodeKey::parse("test", "n1").expect("a name"));
        let push = StampedPush::new(Push::new(node, 1, 2, vec![table]).expect("a push"));
        state.apply(3, Command::Pushes { received_at_us: 0, pushes: vec![push] });
        let table = &state.tables[&"metrics".parse::<TableName>().expect("a name")];
        assert_eq!((table.rows(), table.schema.columns[0].data_type), (1, DataType::Text));
    }

    #[test]
    fn config_table_cannot_be_dropped() {
        let mut state = pushed("config");
        let refused = drop_table(&mut state, "k", "config", true).expect_err("config cannot be dropped");
        assert!(refused.contains("remove the node"), "{refused}");
        assert_eq!(state.tables.len(), 1);
    }

    #[test]
    fn oldest_idempotency_key_is_evicted_at_the_limit() {
        let mut state = State::default();
        for number in 0..=CHANGE_KEYS_MAX {
            state.skip(number as u64 + 1);
            let affected = &mut Affected::default();
            let mut transition = Transition { state: &mut state, at_us: 0, by: None, affected };
            transition.remember_change(format!("k{number}"));
        }
        assert_eq!(state.change_keys.revision_of("k0"), None);
        assert_eq!(state.change_keys.revision_of("k1"), Some(2));
        assert_eq!(state.change_keys.encode().count(), CHANGE_KEYS_MAX);
        let restored = state.restored();
        assert_eq!(restored.part(), state.part());
    }
}
