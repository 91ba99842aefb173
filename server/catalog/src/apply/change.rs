//! Catalog changes made by SQL statements, each applied exactly once per change key (an idempotency key).
//!
//! [`CatalogChange`] is frozen; new kinds of change belong in `Change` in `catalog.proto`. Proposing, reporting and
//! deduplication are shared: the key of each applied change is stored as a record. Node configuration changes are
//! asynchronous and have their own lifecycle; see [`crate::settings`].

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use unum_proto::model::{ColumnName, DataType, NodeKey, ReplicaId, TableName, Who};
use unum_proto::pki::sealed_secret::SealingKey;
use unum_proto::stored::change::Kind;

use crate::Hashed;
use crate::access::{AccountChange, EnrolmentGrant, TokenHash};
use crate::tables::alter_table::ResendScope;
use crate::transition::Transition;

/// The number of change keys kept for deduplication. A client retries only until its statement times out, long before
/// this many other changes can be made.
pub const CHANGE_KEYS_MAX: usize = 10_000;

/// What a statement changes in the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogChange {
    /// Drops a pushed table with the rows of all nodes. A later push recreates it.
    DropTable {
        /// The table's name, without the `cluster_` prefix.
        table: TableName,
        /// Whether to ignore a missing table.
        if_exists: bool,
    },
    /// Drops a column of a pushed table, with its values on all nodes.
    DropColumn {
        /// The table's name, without the `cluster_` prefix.
        table: TableName,
        column: ColumnName,
        /// Whether to ignore a missing column.
        if_exists: bool,
    },
    /// Changes a column's type, if all its values convert without loss.
    SetType {
        /// The table's name, without the `cluster_` prefix.
        table: TableName,
        column: ColumnName,
        /// The new type.
        data_type: DataType,
    },
    /// Removes a node with its rows and lease. It can return only with a new epoch.
    DropNode {
        /// `type/id`, or just the id if that is unique.
        node: String,
        /// Whether to ignore a missing node.
        if_exists: bool,
    },
    /// Removes a setting's desired value. Nodes keep their current value.
    ForgetSetting {
        /// The affected nodes.
        nodes: Nodes,
        /// The setting's name.
        key: String,
    },
    /// Creates, alters or drops users and roles.
    Account(AccountChange),
    /// Revokes all certificates issued to an identity so far.
    RevokeCertificates {
        /// The certificates' subject.
        of: Who,
    },
    /// Creates an enrollment token, with which agents or a replica can obtain certificates.
    CreateToken {
        /// The hash of the token's secret.
        hash: TokenHash,
        /// The token's scope and limits.
        grant: EnrolmentGrant,
    },
    /// An agent redeems an enrollment token.
    UseToken {
        /// The hash of the token's secret.
        hash: TokenHash,
        /// The enrolling node.
        node: NodeKey,
        /// A hash of the node and its key, so that a retry does not count as another use.
        by: TokenHash,
    },
    /// Revokes all enrollment tokens.
    RevokeTokens,
    /// Registers the public key with which a node's secret settings are encrypted.
    SetSealingKey {
        /// The node that owns the key.
        node: NodeKey,
        /// The public key.
        key: SealingKey,
    },
    /// A replica redeems an enrollment token.
    UseTokenOfReplica {
        /// The hash of the token's secret.
        hash: TokenHash,
        /// The enrolling replica.
        replica: ReplicaId,
        /// A hash of the replica and its key, so that a retry does not count as another use.
        by: TokenHash,
    },
}

impl CatalogChange {
    /// Whether this is an access control change. These use a later format version, so that older binaries reject them.
    pub(crate) fn is_access_control(&self) -> bool {
        match self {
            Self::Account(_)
            | Self::RevokeCertificates { .. }
            | Self::CreateToken { .. }
            | Self::UseToken { .. }
            | Self::UseTokenOfReplica { .. }
            | Self::RevokeTokens
            | Self::SetSealingKey { .. } => true,
            Self::DropTable { .. }
            | Self::DropColumn { .. }
            | Self::SetType { .. }
            | Self::DropNode { .. }
            | Self::ForgetSetting { .. } => false,
        }
    }
}

/// A selection of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Nodes {
    /// All nodes.
    All,
    /// The nodes of one type.
    OfType(String),
    /// The nodes with this `id` or `type/id`.
    Named(String),
}

impl Nodes {
    /// Whether the selection includes `node`.
    pub fn mean(&self, node: &NodeKey) -> bool {
        match self {
            Self::All => true,
            Self::OfType(name) => node.node_type.as_str() == name,
            Self::Named(name) => node.id.as_str() == name || node.to_string() == *name,
        }
    }
}

/// The outcome of an accepted change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Changed {
    /// The change was applied.
    Made,
    /// An earlier attempt with the same change key was applied.
    Before,
    /// The change had no effect.
    Nothing,
}

/// The keys of recently applied changes, indexed by revision and by key.
#[derive(Debug, Clone, Default)]
pub struct ChangeKeys {
    by_revision: OrdMap<u64, Arc<Hashed<String>>>,
    by_key: OrdMap<String, u64>,
}

impl ChangeKeys {
    /// The revision of the change with this key.
    pub fn revision_of(&self, change_key: &str) -> Option<u64> {
        self.by_key.get(change_key).copied()
    }

    pub(crate) fn get(&self, revision: u64) -> Option<&Arc<Hashed<String>>> {
        self.by_revision.get(&revision)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Arc<Hashed<String>>)> {
        self.by_revision.iter().map(|(revision, key)| (*revision, key))
    }

    pub(crate) fn insert(&mut self, revision: u64, change_key: Hashed<String>) {
        self.by_key.insert(change_key.value().clone(), revision);
        self.by_revision.insert(revision, Arc::new(change_key));
    }

    fn remove_oldest(&mut self) -> Option<(u64, Arc<Hashed<String>>)> {
        let (revision, change_key) = self.by_revision.get_min().cloned()?;
        self.by_revision.remove(&revision);
        self.by_key.remove(change_key.value());
        Some((revision, change_key))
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
        if self.state.change_keys.revision_of(&change_key).is_some() {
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

    fn remember_change(&mut self, change_key: String) {
        let revision = self.state.revision;
        let change_key = Hashed::change_key(revision, change_key);
        self.state.replaced(None, Some(change_key.part()));
        self.state.change_keys.insert(revision, change_key);
        if self.state.change_keys.by_revision.len() > CHANGE_KEYS_MAX
            && let Some((_, forgotten)) = self.state.change_keys.remove_oldest()
        {
            self.state.replaced(Some(forgotten.part()), None);
        }
    }
}

#[cfg(test)]
mod tests {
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
        let restored = |state: &State| {
            State::restore(state.revision, state.records().map(|(key, record)| (key, record.to_owned())))
        };
        let command = Command::Change { at_us: 0, change_key: key.to_owned(), change };
        let mut again = restored(state).expect("a state restores from its records");
        let outcome = again.apply(state.revision + 1, command.clone()).outcome;
        let applied = state.apply(state.revision + 1, command);
        assert_eq!((&applied.outcome, state.whole), (&outcome, again.whole), "a restored state gives the same result");
        assert_eq!(
            restored(state).expect("the state is restorable").whole,
            state.whole,
            "the hash matches the records"
        );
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
        assert_eq!(state.change_keys.iter().count(), 1, "rejected and no-op changes store no key");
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
        assert_eq!(state.change_keys.iter().count(), CHANGE_KEYS_MAX);
        let restored = State::restore(state.revision, state.records().map(|(key, record)| (key, record.to_owned())));
        assert_eq!(restored.expect("the state is restorable").whole, state.whole);
    }
}
