//! Conversion between a state and its records of feature levels 1 to 4. `record_map` adds the later kinds.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use unum_proto::model::TableName;

use crate::access::AUDIT_TABLE;
use crate::encoding::state_hash::Part;
use crate::tables::columnar::chunks::Chunks;
use crate::tables::segments::RestoredPieces;
use crate::{Hashed, Record, RecordKey, RecordRef, State, Table, invariants, settings};

/// Inserts a record and returns its contribution to the state hash and size.
fn put<K: Ord + Clone, T>(
    records: &mut OrdMap<K, Arc<Hashed<T>>>,
    key: K,
    record: impl FnOnce(&K) -> Hashed<T>,
) -> Part {
    let record = record(&key);
    let added = record.part();
    records.insert(key, Arc::new(record));
    added
}

impl State {
    /// A record, if there is one of that name.
    pub fn record(&self, key: &RecordKey) -> Option<RecordRef<'_>> {
        Some(match key {
            RecordKey::Node(node) => RecordRef::Node(self.nodes.get(node)?.value()),
            RecordKey::Schema(table) => RecordRef::Schema(self.tables.get(table)?.schema.value()),
            RecordKey::Snapshot(node, table) => {
                RecordRef::Snapshot(self.tables.get(table)?.snapshots.get(node)?.value())
            }
            RecordKey::Config(key) => RecordRef::Config(self.config.get(key)?),
            RecordKey::TargetDetails(change, setting) => {
                RecordRef::TargetDetails(self.target_details(*change, setting)?)
            }
            RecordKey::ChangeKey(revision) => RecordRef::ChangeKey(self.change_keys.get(*revision)?.value()),
            RecordKey::Publisher(node) => RecordRef::Publisher(self.publishers.get(node)?.value()),
            RecordKey::PublisherIdentity(node) => {
                RecordRef::PublisherIdentity(self.publisher_identities.get(node)?.value())
            }
            RecordKey::Unused(table) => RecordRef::Unused(self.unused.get(table)?.value()),
            RecordKey::Piece(node, table, number) => RecordRef::Piece(self.piece(node, table, *number)?.value()),
            RecordKey::Unfinished(node, table) => RecordRef::Unfinished(self.unfinished(node, table)?.begun()),
            RecordKey::Account(name) => RecordRef::Account(self.accounts.get(name)?.value()),
            RecordKey::Revoked(who) => RecordRef::Revoked(*self.revoked.get(who)?.value()),
            RecordKey::Token(hash) => RecordRef::Token(self.tokens.get(hash)?.value()),
            RecordKey::Level => RecordRef::Level(self.level.as_ref()?.value()),
            RecordKey::Refusals(node) => RecordRef::Refusals(self.refusals.get(node)?.value()),
            RecordKey::Collector(name) => RecordRef::Collector(self.collectors.get(name)?.value()),
            RecordKey::View(name) => RecordRef::View(self.views.get(name)?.value()),
            RecordKey::Kill(id) => RecordRef::Kill(self.kills.get(id)?.value()),
            RecordKey::Rollout(id) => RecordRef::Rollout(self.rollouts.get(id)?.value()),
            RecordKey::History(key) => RecordRef::History(self.history.get(key)?),
            RecordKey::Rules(key) => RecordRef::Rules(self.rules.get(key)?),
        })
    }

    /// The records of feature levels 1 to 4, in an order that [`State::restore`] takes. [`State::encoded_records`] has all.
    pub fn records(&self) -> impl Iterator<Item = (RecordKey, RecordRef<'_>)> {
        let nodes = self.nodes.iter().map(|(key, node)| (RecordKey::Node(key.clone()), RecordRef::Node(node.value())));
        let schemas = self.tables.iter();
        let schemas =
            schemas.map(|(name, table)| (RecordKey::Schema(name.clone()), RecordRef::Schema(table.schema.value())));
        let snapshots = self.tables.iter().flat_map(|(name, table)| {
            table.snapshots.iter().map(|(node, snapshot)| {
                (RecordKey::Snapshot(node.clone(), name.clone()), RecordRef::Snapshot(snapshot.value()))
            })
        });
        let config = self.config.records().map(|(key, record)| (RecordKey::Config(key), RecordRef::Config(record)));
        let config = config.chain(self.target_details.iter().map(|((change, setting), details)| {
            (RecordKey::TargetDetails(*change, setting.clone()), RecordRef::TargetDetails(details.value()))
        }));
        let change_keys = self.change_keys.iter();
        let change_keys =
            change_keys.map(|(revision, key)| (RecordKey::ChangeKey(revision), RecordRef::ChangeKey(key.value())));
        let unused = self.unused.iter();
        let unused = unused.map(|(table, one)| (RecordKey::Unused(table.clone()), RecordRef::Unused(one.value())));
        let publishers = self.publishers.iter();
        let publishers =
            publishers.map(|(node, one)| (RecordKey::Publisher(node.clone()), RecordRef::Publisher(one.value())));
        let publishers = publishers.chain(self.publisher_identities.iter().map(|(node, identity)| {
            (RecordKey::PublisherIdentity(node.clone()), RecordRef::PublisherIdentity(identity.value()))
        }));
        let pieces = self.all_pieces().map(|(node, table, number, piece)| {
            (RecordKey::Piece(node.clone(), table.clone(), number), RecordRef::Piece(piece.value()))
        });
        let unfinished = self.unfinished.iter().map(|((node, table), unfinished)| {
            (RecordKey::Unfinished(node.clone(), table.clone()), RecordRef::Unfinished(unfinished.begun()))
        });
        let accounts = self.accounts.iter();
        let accounts =
            accounts.map(|(name, account)| (RecordKey::Account(name.clone()), RecordRef::Account(account.value())));
        let of_tables = nodes.chain(schemas).chain(snapshots);
        let of_changes = config.chain(change_keys).chain(publishers).chain(unused);
        let tokens = self.tokens.iter();
        let tokens = tokens.map(|(hash, grant)| (RecordKey::Token(*hash), RecordRef::Token(grant.value())));
        let revoked = self.revoked.iter();
        let revoked = revoked.map(|(who, until)| (RecordKey::Revoked(who.clone()), RecordRef::Revoked(*until.value())));
        let level = self.level.iter().map(|level| (RecordKey::Level, RecordRef::Level(level.value())));
        let refusals = self.refusals.iter();
        let refusals =
            refusals.map(|(node, all)| (RecordKey::Refusals(node.clone()), RecordRef::Refusals(all.value())));
        let of_access = accounts.chain(revoked).chain(tokens);
        let views =
            self.views.iter().map(|(name, view)| (RecordKey::View(name.clone()), RecordRef::View(view.value())));
        let kills = self.kills.iter().map(|(id, kill)| (RecordKey::Kill(*id), RecordRef::Kill(kill.value())));
        let history = self.history.records().map(|(key, record)| (RecordKey::History(key), RecordRef::History(record)));
        let rules = self.rules.records().map(|(key, record)| (RecordKey::Rules(key), RecordRef::Rules(record)));
        let of_level_2 = level.chain(refusals).chain(views).chain(kills).chain(history).chain(rules);
        let rollouts = self.rollouts().map(|(id, rollout)| (RecordKey::Rollout(id), RecordRef::Rollout(rollout)));
        let collectors = self.collectors.iter();
        let collectors =
            collectors.map(|(name, own)| (RecordKey::Collector(name.clone()), RecordRef::Collector(own.value())));
        let of_later_levels = of_level_2.chain(rollouts).chain(collectors);
        of_tables.chain(of_changes).chain(pieces).chain(unfinished).chain(of_access).chain(of_later_levels)
    }

    /// Rebuilds a state from its records. A table's rows must follow its schema and their node.
    ///
    /// # Errors
    ///
    /// If a record is duplicated or inconsistent with the others.
    pub fn restore(revision: u64, records: impl IntoIterator<Item = (RecordKey, Record)>) -> Result<Self, String> {
        let mut state = Self { revision, ..Self::default() };
        let mut tables: BTreeMap<TableName, Table> = BTreeMap::new();
        let mut pieces = RestoredPieces::default();
        for (key, record) in records {
            if state.record(&key).is_some() || matches!(&key, RecordKey::Schema(name) if tables.contains_key(name)) {
                return Err(format!("record {key:?} appears twice"));
            }
            let is_part_of_change = match &key {
                RecordKey::Config(key) => key.is_part_of_change(),
                other => matches!(other, RecordKey::TargetDetails(..) | RecordKey::Rollout(_)),
            };
            let added = match (key, record) {
                (RecordKey::Node(key), Record::Node(node)) => {
                    let node = Hashed::node(node);
                    let added = node.part();
                    state.set_node(&key, Some(Arc::new(node)));
                    added
                }
                (RecordKey::Schema(name), Record::Schema(schema)) => {
                    let schema = Hashed::schema(schema);
                    let added = schema.part();
                    tables.insert(name, Table::new(schema));
                    added
                }
                (RecordKey::Snapshot(node, name), Record::Snapshot(snapshot)) => {
                    let table =
                        tables.get_mut(&name).ok_or_else(|| format!("rows of table {name}, which has no schema"))?;
                    // Audit entries outlive their node.
                    if !state.nodes.contains_key(&node) && name.as_str() != AUDIT_TABLE {
                        return Err(format!("rows of table {name} on node {node}, which is not known"));
                    }
                    let snapshot = Hashed::snapshot(&node, &name, snapshot);
                    let added = snapshot.part();
                    let before = table.snapshots.insert(node, Arc::new(snapshot));
                    before.map_or(Ok(()), |_| Err(format!("rows of table {name} on one node appear twice")))?;
                    added
                }
                (RecordKey::Config(key), Record::Config(record)) if record.belongs_to(&key) => {
                    let added = settings::part_of(&key, &record);
                    state.set_config(&key, Some(record));
                    added
                }
                (RecordKey::TargetDetails(change, setting), Record::TargetDetails(details)) => {
                    state.index_type_value(change, &setting, &details);
                    put(&mut state.target_details, (change, setting), |target| Hashed::target_details(target, details))
                }
                (RecordKey::ChangeKey(revision), Record::ChangeKey(change_key)) => {
                    let change_key = Hashed::change_key(revision, change_key);
                    let added = change_key.part();
                    state.change_keys.insert(revision, change_key);
                    added
                }
                (RecordKey::Publisher(node), Record::Publisher(publisher)) => {
                    put(&mut state.publishers, node, |node| Hashed::publisher(node, publisher))
                }
                (RecordKey::PublisherIdentity(node), Record::PublisherIdentity(identity)) => {
                    put(&mut state.publisher_identities, node, |node| Hashed::publisher_identity(node, identity))
                }
                (RecordKey::Unused(table), Record::Unused(unused)) => {
                    put(&mut state.unused, table, |table| Hashed::unused(table, unused))
                }
                (RecordKey::Piece(node, table, number), Record::Piece(piece)) => {
                    let piece = Hashed::piece(&node, &table, number, piece);
                    let added = piece.part();
                    pieces.add((node, table), number, piece)?;
                    added
                }
                (RecordKey::Unfinished(node, table), Record::Unfinished(begun)) => {
                    let begun = Hashed::begun(&node, &table, begun);
                    let added = begun.part();
                    let unfinished = pieces.unfinished((&node, &table), begun)?;
                    state.unfinished.insert((node, table), Arc::new(unfinished));
                    added
                }
                (RecordKey::Account(name), Record::Account(account)) => {
                    put(&mut state.accounts, name, |name| Hashed::account(name, account))
                }
                (RecordKey::Revoked(who), Record::Revoked(until_us)) => {
                    put(&mut state.revoked, who, |who| Hashed::revoked(who, until_us))
                }
                (RecordKey::Token(hash), Record::Token(grant)) => {
                    put(&mut state.tokens, hash, |hash| Hashed::token(*hash, grant))
                }
                (RecordKey::Level, Record::Level(level)) => state.level.insert(Hashed::level(level)).part(),
                (RecordKey::Refusals(node), Record::Refusals(refusals)) => {
                    put(&mut state.refusals, node, |node| Hashed::refusals(node, refusals))
                }
                (RecordKey::Collector(name), Record::Collector(collector)) => {
                    put(&mut state.collectors, name, |name| Hashed::collector(name, collector))
                }
                (RecordKey::View(name), Record::View(view)) => {
                    put(&mut state.views, name, |name| Hashed::view(name, view))
                }
                (RecordKey::Kill(id), Record::Kill(kill)) => put(&mut state.kills, id, |id| Hashed::kill(*id, kill)),
                (RecordKey::Rollout(id), Record::Rollout(rollout)) => {
                    put(&mut state.rollouts, id, |id| Hashed::rollout(*id, rollout))
                }
                (RecordKey::History(key), Record::History(record)) if record.belongs_to(&key) => {
                    let added = record.part(&key);
                    state.history.insert(key, record);
                    added
                }
                (RecordKey::Rules(key), Record::Rules(record)) if record.belongs_to(&key) => {
                    let added = record.part(&key);
                    state.rules.insert(key, record);
                    added
                }
                (key, _) => return Err(format!("the record kind does not match its key {key:?}")),
            };
            state.whole += added;
            if is_part_of_change {
                state.sizes.changes += added.bytes;
            }
        }
        pieces.put_into(&mut tables)?;
        for table in tables.values() {
            invariants::rows_fit(&table.schema, table.row_refs())?;
        }
        for ((_, name), unfinished) in &state.unfinished {
            let table = tables.get(name).ok_or_else(|| format!("parts of table {name}, which has no schema"))?;
            invariants::rows_fit(&table.schema, unfinished.pieces().row_refs())?;
        }
        let drawn = |mut table: Table| {
            table.columnar = Chunks::of(&table.snapshots, &table.pieces);
            Arc::new(table)
        };
        state.tables = tables.into_iter().map(|(name, table)| (name, drawn(table))).collect();
        Ok(state)
    }
}
