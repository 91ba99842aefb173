//! `unum.config_drift`: settings that differ from their desired value or from the value on peer nodes.

use std::collections::BTreeMap;

use unum_catalog::State;
use unum_catalog::settings::{ConfigRow, Desired, Setting, TargetState, config_row, config_rows};
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_history::{Refused, Reservation};
use unum_proto::model::secrets::is_secret;
use unum_proto::model::{CONFIG_TABLE, ChangeId, ConfigOutcome, MASK, NodeKey, Row};
use unum_proto::typed_rows;

use super::changes::is_failed;
use super::{shown, wanted};
use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(node: &NodeKey, key: &str, drift: &Drift<'_>) {}
    "node_type": Text, "Node type" => node.node_type.as_str();
    "node_id": Text, "Node ID" => node.id.as_str();
    "key": Text, "Setting name" => key;
    "reason": Text, "Drift type: desired (differs from the value set by a change) or peers (differs among nodes of the same type)" => drift.reason;
    "expected": Text, "Value set by a change, or the most common value for the node type; NULL in a tie" => drift.expected;
    "actual": Text, "Value in the node's last push" => drift.actual;
    "change_id": UInt64, "ID of the change that set the desired value" => drift.change;
    "state": Text, "State of that change on the node, or missing secret" => drift.state;
}

/// One row per setting and drift reason.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "config_drift",
    comment: "Settings that differ from their desired value or among nodes of the same type",
    columns: COLUMNS,
    reads: Reads::Pushed(CONFIG_TABLE),
    rows: |view| rows(view, &[], &mut Reservation::default()).expect("there is no memory limit").collect(),
};

/// By node type and key: how many nodes have each value.
type Counts<'a> = BTreeMap<(&'a str, &'a str), BTreeMap<&'a str, usize>>;

/// The memory of a key and of a distinct value in [`Counts`], estimated.
const KEY_BYTES: usize = 384;
const VALUE_BYTES: usize = 48;

/// Counts the values of all nodes within `memory`, then builds the rows one node at a time.
pub(crate) fn rows<'a>(
    view: &'a ReadContext,
    equalities: &[(usize, String)],
    memory: &mut Reservation,
) -> Result<RowIter<'a>, Refused> {
    // Skip the comparison with peers if the query filters on another `reason`, because that comparison reads every
    // setting of every node.
    if equalities.iter().any(|(column, text)| COLUMNS[*column].0 == "reason" && text != "peers") {
        return Ok(Box::new(from_desired(view)));
    }
    let (mut counts, mut values) = (Counts::new(), 0);
    for (node, settings) in comparable(view) {
        memory.resize(counts.len() * KEY_BYTES + values * VALUE_BYTES)?;
        for (key, setting) in settings {
            let of_key = counts.entry((node.node_type.as_str(), key)).or_default();
            let count = of_key.entry(setting.value.unwrap_or_default()).or_default();
            values += usize::from(*count == 0);
            *count += 1;
        }
    }
    let peers = comparable(view).flat_map(move |(node, settings)| from_peers(&counts, node, &settings));
    Ok(Box::new(from_desired(view).chain(peers)))
}

/// Each visible node's settings that should equal those of its peers.
fn comparable(view: &ReadContext) -> impl Iterator<Item = (&NodeKey, BTreeMap<&str, ConfigRow<'_>>)> {
    let state: &State = &view.state;
    state.config.since.keys().filter(move |node| view.shows_settings_of(&TABLE, node)).filter_map(move |node| {
        let mut settings = config_rows(state, node)?;
        view.application.retain_comparable(state, node, &mut settings);
        settings.retain(|_, row| !row.secret);
        Some((node, settings))
    })
}

/// A difference between a setting's expected and actual values.
struct Drift<'a> {
    reason: &'static str,
    expected: Option<&'a str>,
    actual: Option<&'a str>,
    change: Option<ChangeId>,
    state: Option<&'static str>,
}

fn from_desired(view: &ReadContext) -> impl Iterator<Item = Row> {
    let state: &State = &view.state;
    let nodes = state.config.since.keys().filter(move |node| view.shows_settings_of(&TABLE, node));
    nodes.flat_map(|node| state.desired_settings(node)).filter_map(|setting| drift_of(state, &setting))
}

fn drift_of(state: &State, setting: &Setting) -> Option<Row> {
    let Setting { node, key } = setting;
    let actual = config_row(state, node, key);
    let secret = is_secret(key) || actual.as_ref().is_some_and(|actual| actual.secret);
    let drift = |expected: &str, change, of_change| {
        let actual = shown(actual.as_ref().and_then(|row| row.value), secret);
        row(
            node,
            key,
            &Drift {
                reason: "desired",
                expected: Some(expected),
                actual,
                change: Some(change),
                state: Some(of_change),
            },
        )
    };
    let is_service = state.follows_type(node);
    if let Some(change) = state.missing_secret(setting).filter(|_| is_service && actual.is_some()) {
        return Some(drift(MASK, change, "missing secret"));
    }
    let desired = state.desired_value(setting)?;
    let target = state.target(desired.change, setting);
    let differs = match &actual {
        // A secret cannot be compared, so the node's report counts.
        Some(actual) => {
            actual.has(&desired.value).map_or(is_service && target.is_some_and(|one| is_failed(&one.state)), |has| !has)
        }
        // The nodes of a type need not all have the same keys.
        None => !is_service || target.is_some(),
    };
    let of_change = match target {
        None if is_service => "pending",
        _ => rollout_state(state, node, key, &desired)?,
    };
    let secret = secret || target.is_some_and(|target| target.secret);
    differs.then(|| drift(wanted(&desired.value, secret), desired.change, of_change))
}

/// The rollout state of a desired value. Returns `None` if the node has not pushed since it reported applying the
/// value, because its published settings cannot reflect it yet.
fn rollout_state(state: &State, node: &NodeKey, key: &str, desired: &Desired) -> Option<&'static str> {
    let target = state.config.targets.get(&desired.change).and_then(|t| t.get(&Setting::new(node, key)));
    let Some(target) = target else { return Some("applied") };
    let applied = target.state == TargetState::Decided(ConfigOutcome::Applied);
    let table = state.tables.iter().find(|(name, _)| name.as_str() == CONFIG_TABLE)?.1;
    let pushed = table.snapshots.get(node).map_or(0, |snapshot| snapshot.revision);
    (!applied || target.reported_at.is_none_or(|reported| pushed > reported)).then(|| target.state.as_str())
}

/// Reports settings that differ from the most common value among nodes of the same type.
fn from_peers(counts: &Counts<'_>, node: &NodeKey, settings: &BTreeMap<&str, ConfigRow<'_>>) -> Vec<Row> {
    let mut rows = Vec::new();
    for (key, own) in settings {
        let Some(of_key) = counts.get(&(node.node_type.as_str(), *key)) else { continue };
        let most = of_key.values().copied().max().unwrap_or_default();
        let mut most_frequent = of_key.iter().filter(|(_, count)| **count == most).map(|(value, _)| *value);
        // In a tie there is no expected value, so all values are reported.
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
    rows
}
