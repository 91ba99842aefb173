//! `unum.config_drift`: settings that differ from their desired value or from the value on peer nodes.

use std::collections::BTreeMap;

use unum_catalog::State;
use unum_catalog::config::{ConfigRow, Database, Desired, Setting, TargetState, config_rows};
use unum_proto::model::secrets::is_secret;
use unum_proto::model::{CONFIG_TABLE, ChangeId, ConfigOutcome, NodeKey, Row};
use unum_proto::typed_rows;

use super::per_node::is_comparable;
use super::{shown, wanted};
use crate::syntax::names::DEFAULT_SCHEMA;
use crate::tables::view::{Reads, SystemTable, View};

typed_rows! {
    /// Its columns.
    const COLUMNS;
    fn row(node: &NodeKey, key: &str, drift: &Drift<'_>) {}
    "node_type": Text, "Node type" => node.node_type.as_str();
    "node_id": Text, "Node ID" => node.id.as_str();
    "key": Text, "Setting name" => key;
    "reason": Text, "Drift type: desired (differs from the value set by a change) or peers (differs among nodes of the same type)" => drift.reason;
    "expected": Text, "Value set by a change, or the majority value for the node type; NULL if there is none" => drift.expected;
    "actual": Text, "Value in the node's last push" => drift.actual;
    "change_id": UInt64, "ID of the change that set the desired value" => drift.change;
    "state": Text, "State of that change on the node" => drift.state;
}

/// One row a setting and reason.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "config_drift",
    comment: "Settings that differ from their desired value or among nodes of the same type",
    columns: COLUMNS,
    reads: Reads::Pushed(CONFIG_TABLE),
    rows,
};

type Published<'a> = BTreeMap<&'a NodeKey, BTreeMap<&'a str, ConfigRow<'a>>>;

fn rows(view: &View) -> Vec<Row> {
    let state: &State = &view.state;
    let is_shown = |node: &&NodeKey| view.shows_settings_of(&TABLE, node);
    let nodes = state.config.since.keys().filter(is_shown);
    let mut published: Published<'_> = nodes.filter_map(|node| Some((node, config_rows(state, node)?))).collect();
    let mut rows = from_desired(view, &published);
    for (node, keys) in &mut published {
        let (database, hostname) = (Database::of(state, node), keys.get("hostname").and_then(|row| row.value));
        keys.retain(|key, row| !row.secret && is_comparable(database, hostname, key, row.value));
    }
    rows.extend(from_peers(&published));
    rows
}

/// What is not as it should be.
struct Drift<'a> {
    reason: &'static str,
    expected: Option<&'a str>,
    actual: Option<&'a str>,
    change: Option<ChangeId>,
    state: Option<&'static str>,
}

fn from_desired(view: &View, published: &Published<'_>) -> Vec<Row> {
    let (state, mut rows) = (&view.state, Vec::new());
    for (node, desired) in state.config.desired.iter().filter(|(node, _)| view.shows_settings_of(&TABLE, node)) {
        for (key, desired) in desired {
            let actual = published.get(node).and_then(|keys| keys.get(key.as_str()));
            let has = actual.map_or(Some(false), |actual| actual.has(&desired.value));
            let Some(of_change) = heard_of(state, node, key, desired) else { continue };
            if has == Some(false) {
                let secret = is_secret(key) || actual.is_some_and(|actual| actual.secret);
                let drift = Drift {
                    reason: "desired",
                    expected: Some(wanted(&desired.value, secret)),
                    actual: shown(actual.and_then(|row| row.value), secret),
                    change: Some(desired.change),
                    state: Some(of_change),
                };
                rows.push(row(node, key, &drift));
            }
        }
    }
    rows
}

/// The state of a desired value, if the node has pushed since it said that it applied it: before, it cannot show.
fn heard_of(state: &State, node: &NodeKey, key: &str, desired: &Desired) -> Option<&'static str> {
    let target = state.config.targets.get(&desired.change).and_then(|t| t.get(&Setting::new(node, key)));
    let Some(target) = target else { return Some("applied") };
    let applied = target.state == TargetState::Decided(ConfigOutcome::Applied);
    let table = state.tables.iter().find(|(name, _)| name.as_str() == CONFIG_TABLE)?.1;
    let pushed = table.snapshots.get(node).map_or(0, |snapshot| snapshot.revision);
    (!applied || target.reported_at.is_none_or(|reported| pushed > reported)).then(|| target.state.as_str())
}

/// What most nodes of a type have is what is expected of the others.
fn from_peers(published: &Published<'_>) -> Vec<Row> {
    // By type and key: how many nodes have each value.
    let mut values: BTreeMap<(&str, &str), BTreeMap<&str, usize>> = BTreeMap::new();
    for (node, keys) in published {
        for (key, row) in keys {
            let of_key = values.entry((node.node_type.as_str(), key)).or_default();
            *of_key.entry(row.value.unwrap_or_default()).or_default() += 1;
        }
    }
    let mut rows = Vec::new();
    for (node, keys) in published {
        for (key, own) in keys {
            let Some(of_key) = values.get(&(node.node_type.as_str(), *key)) else { continue };
            let most = of_key.values().copied().max().unwrap_or_default();
            let mut most_frequent = of_key.iter().filter(|(_, count)| **count == most).map(|(value, _)| *value);
            // Where no value is more frequent than all others none is expected, and every one is shown.
            let expected = most_frequent.next().filter(|_| most_frequent.next().is_none());
            let differs_from = |other: &str| !own.data_type.same(own.value.unwrap_or_default(), other);
            let differs = match expected {
                Some(expected) => differs_from(expected),
                None => of_key.keys().any(|other| differs_from(other)),
            };
            if differs {
                let drift = Drift { reason: "peers", expected, actual: own.value, change: None, state: None };
                rows.push(row(node, key, &drift));
            }
        }
    }
    rows
}
