//! `unum.config_history`: each setting's past values, and when its current value took effect.

use std::collections::BTreeSet;

use unum_catalog::settings::config_rows;
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::secrets::is_secret;
use unum_proto::model::{CONFIG_TABLE, ChangeId, NodeKey};
use unum_proto::typed_rows;

use super::shown;
use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(node: &NodeKey, key: &str, secret: bool, span: &Span<'_>) {}
    "node_type": Text, "Node type" => node.node_type.as_str();
    "node_id": Text, "Node ID" => node.id.as_str();
    "key": Text, "Setting name" => key;
    "value": Text, "Setting value; NULL if the node did not publish the key" => shown(span.value, secret);
    "from_revision": UInt64, "First revision with this value" => span.from;
    "until_revision": UInt64, "First revision with a different value; NULL for the current value" => span.until;
    "from_time": Timestamp, "Time at which the value took effect (leader clock)" => span.from_us;
    "until_time": Timestamp, "Time at which the value was replaced (leader clock)" => span.until_us;
    "change_id": UInt64, "ID of the change that set the value; NULL if it was set outside Unum" => span.by;
}

/// One row per value, ordered by node, key and time.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "config_history",
    comment: "The current and up to 32 earlier values of each setting, with their revision ranges. Once values \
              have been discarded, the oldest row has no change_id, and its from_time is too early",
    columns: COLUMNS,
    reads: Reads::Pushed(CONFIG_TABLE),
    rows: |view| rows(view).collect(),
};

/// A setting's value and the revision range in which it applied.
struct Span<'a> {
    value: Option<&'a str>,
    from: u64,
    from_us: i64,
    until: Option<u64>,
    until_us: Option<i64>,
    /// The change that set it.
    by: Option<ChangeId>,
}

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let config = &view.state.config;
    let nodes = config.since.iter().filter(move |(node, _)| view.shows_settings_of(&TABLE, node));
    Box::new(nodes.flat_map(move |(node, since)| {
        let now = config_rows(&view.state, node).unwrap_or_default();
        let past = config.spans.get(node);
        let mut keys: BTreeSet<&str> = now.keys().copied().collect();
        keys.extend(past.into_iter().flatten().map(|((key, _), _)| key.as_str()));
        keys.retain(|key| !view.application.is_node_state(&view.state, node, key));
        keys.into_iter().flat_map(move |key| {
            let mut rows = Vec::new();
            let secret = is_secret(key) || now.get(key).is_some_and(|row| row.secret);
            let (mut from, mut from_us, mut by) = (since.revision, since.at_us, None);
            let (first, last) = ((key.to_owned(), 0), (key.to_owned(), u64::MAX));
            for ((_, began), span) in past.into_iter().flat_map(|past| past.range(first.clone()..=last.clone())) {
                let value = span.value.as_deref();
                let (until, until_us) = (Some(span.until), Some(span.until_us));
                rows.push(row(node, key, secret, &Span { value, from: *began, from_us, until, until_us, by }));
                (from, from_us, by) = (span.until, span.until_us, span.ended_by);
            }
            if let Some(current) = now.get(key) {
                let current = Span { value: current.value, from, from_us, until: None, until_us: None, by };
                rows.push(row(node, key, secret, &current));
            }
            rows
        })
    }))
}
