//! Compares two states, for readers that follow changes. The cost is proportional to what the states do not share.

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use unum_proto::model::NodeKey;

use crate::{State, Table};

/// The keys that were added, removed or given another value, in order.
fn changed_keys<'a, K: Ord, V: PartialEq>(old: &'a OrdMap<K, V>, new: &'a OrdMap<K, V>) -> impl Iterator<Item = &'a K> {
    old.diff(new).map(|item| match item {
        DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. } => key,
    })
}

/// The nodes whose own records differ.
pub fn nodes<'a>(old: &'a State, new: &'a State) -> impl Iterator<Item = &'a NodeKey> {
    changed_keys(&old.nodes, &new.nodes)
}

/// The nodes whose rows of a table may differ, or `None` if its columns or segments may.
pub fn snapshots<'a>(old: &'a Table, new: &'a Table) -> Option<impl Iterator<Item = &'a NodeKey>> {
    let has_same_segments = old.pieces.ptr_eq(&new.pieces) || (old.pieces.is_empty() && new.pieces.is_empty());
    (has_same_segments && old.schema.part() == new.schema.part()).then(|| changed_keys(&old.snapshots, &new.snapshots))
}

/// Whether anything differs that determines privileges or the meaning of a name.
pub fn in_definitions(old: &State, new: &State) -> bool {
    old.level() != new.level()
        || changed_keys(&old.accounts, &new.accounts).next().is_some()
        || changed_keys(&old.views, &new.views).next().is_some()
        || changed_keys(&old.collectors, &new.collectors).next().is_some()
}
