//! `information_schema.service_config`: the settings of each service, whether or not it has nodes.

use std::collections::BTreeMap;

use unum_catalog::State;
use unum_catalog::settings::{Phase, Setting, TargetState, TypeKey, config_row};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::secrets::is_secret;
use unum_proto::model::{CONFIG_TABLE, ChangeId, ConfigOutcome, MASK, NodeKey, NodeName, Row};
use unum_proto::stored::{Declaration, TypeValue};
use unum_proto::typed_rows;

use super::shown;
use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(state: &State, name: &TypeKey, declaration: &Declaration, nodes: &[&NodeKey]) {
        let current = state.released_for_type(name).next();
        let staged = state.desired_for_type(name).next().filter(|(id, _)| is_staged(state, *id));
        let secret = declaration.is_secret || is_secret(&name.1);
        let count = |current| nodes.iter().filter(|node| runs_with(state, &Setting::new(node, &name.1), current)).count() as u64;
    }
    "node_type": Text, "Node type" => name.0.as_str();
    "key": Text, "Setting name" => name.1.as_str();
    "value": Text, "Value that a new node gets; NULL if it keeps its default. Secrets are masked" => current.map(|(_, value)| text_of(value, secret));
    "default_value": Text, "Default of the newest publisher" => shown(declaration.default_value.as_deref(), secret);
    "type": Text, "Type that the newest publisher declared" => declaration.data_type.as_deref();
    "description": Text, "Description from the newest publisher" => declaration.description.as_deref();
    "secret": Bool, "Whether the value is masked" => secret || current.is_some_and(|(_, value)| text_of(value, secret) == MASK);
    "enforce": Bool, "Whether the value is reapplied after it drifts" => current.is_some_and(|(_, value)| value.is_enforced);
    "change_id": UInt64, "ID of the change that set the value" => current.map(|(id, _)| id);
    "changed_at": Timestamp, "Commit time of that change (leader clock)" => current.and_then(|(id, _)| Some(state.config.changes.get(&id)?.at_us));
    "staged_value": Text, "Value of a canary or rollout in progress" => staged.map(|(_, value)| text_of(value, secret));
    "staged_change_id": UInt64, "ID of that canary or rollout" => staged.map(|(id, _)| id);
    "nodes": UInt64, "Number of nodes that publish the setting, whatever their status" => nodes.len() as u64;
    "applied": UInt64, "Number of them that had the value at their last push; NULL without a value" => current.map(count);
}

/// One row per service and key.
pub(crate) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "service_config",
    comment: "Desired values of each node type whose settings live in memory, also while it has no nodes",
    columns: COLUMNS,
    reads: Reads::Pushed(CONFIG_TABLE),
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let services = view.state.services().filter(|(name, _)| view.shows_type(CONFIG_TABLE, name));
    Box::new(services.flat_map(|(name, declared)| rows_of(&view.state, name, declared)))
}

fn rows_of(state: &State, node_type: &NodeName, declared: &[Declaration]) -> Vec<Row> {
    let mut settings: BTreeMap<_, _> =
        declared.iter().map(|one| (one.key.clone(), (one.clone(), Vec::new()))).collect();
    // During a deploy, older nodes have keys that the newest publisher lacks.
    for node in state.nodes_of_type(node_type) {
        for (key, declaration) in state.declared_by(node) {
            settings.entry(key).or_insert((declaration, Vec::new())).1.push(node);
        }
    }
    settings
        .into_iter()
        .map(|(key, (declaration, nodes))| row(state, &(node_type.clone(), key), &declaration, &nodes))
        .collect()
}

fn is_staged(state: &State, id: ChangeId) -> bool {
    match state.rollout(id) {
        Some(_) => state.active_rollout(id).is_some(),
        None => state.config.changes.get(&id).is_some_and(|change| change.phase == Phase::Canary),
    }
}

fn text_of(value: &TypeValue, secret: bool) -> &str {
    shown(value.value.as_deref(), secret || value.is_secret).unwrap_or(MASK)
}

fn runs_with(state: &State, setting: &Setting, (id, value): (ChangeId, &TypeValue)) -> bool {
    let has = || config_row(state, &setting.node, &setting.key)?.has(&value.value.as_deref()?.into());
    // A secret cannot be compared, so the node's report counts.
    has().unwrap_or_else(|| {
        state.desired_value(setting).is_some_and(|desired| desired.change == id)
            && state
                .target(id, setting)
                .is_some_and(|target| target.state == TargetState::Decided(ConfigOutcome::Applied))
    })
}
