//! `inspection.service_changes`: the versions, settings and recorded events of each node type.

use std::collections::BTreeSet;

use unum_catalog::access::{Privilege, Scope, TableVisibility};
use unum_catalog::settings::Kind as ChangeKind;
use unum_catalog::tables::pushed_rows;
use unum_dialect::syntax::names::INSPECTION;
use unum_proto::model::{NodeName, REPLICA_TYPE, ValueRef};
use unum_proto::schemas::evidence::EVENTS;
use unum_proto::stored::milestone::Detail as Milestone;
use unum_proto::stored::{NewVersion, SettingReset};
use unum_proto::typed_rows;

use super::read_context::{ReadContext, Reads, RowIter, SystemTable};
use super::unum::config::changes;
use super::unum::nodes;

#[derive(Default)]
struct Change<'a> {
    at_us: i64,
    node_type: Option<&'a str>,
    kind: &'static str,
    description: String,
    node_id: Option<&'a str>,
    version: Option<&'a str>,
    change_id: Option<u64>,
    who: &'a str,
}

typed_rows! {
    const COLUMNS;
    fn row(change: &Change<'_>) {
        let who = Some(change.who).filter(|who| !who.is_empty());
    }
    "time": Timestamp, "Time of the change (leader clock)" => change.at_us;
    "node_type": Text, "Node type; NULL for an event that concerns all nodes" => change.node_type;
    "kind": Text, "version, setting, rollback, reset or event" => change.kind;
    "description": Text, "What changed. For a setting, this is the statement, with secrets masked." => change.description.as_str();
    "node_id": Text, "The first node with the version, or the node of an event" => change.node_id;
    "version": Text, "The new version" => change.version;
    "change_id": UInt64, "ID in config_changes" => change.change_id;
    "who": Text, "User who made the change, if known" => who;
}

pub(super) static TABLE: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "service_changes",
    comment: "New versions, changed settings and recorded events of each node type, as far as the user may see them",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

/// Whether the reader may read `table`, or configures the type.
fn shows(view: &ReadContext, table: &str, node_type: Option<&str>) -> bool {
    let node_type = node_type.and_then(|name| name.parse::<NodeName>().ok());
    view.rights().seen(table) == TableVisibility::All
        || node_type.is_some_and(|own| view.rights().has(&Privilege::Config(Scope::Type(own))))
}

fn milestones(view: &ReadContext) -> impl Iterator<Item = Change<'_>> {
    view.state.milestones().filter_map(move |(node_type, milestone)| {
        let change = Change { at_us: milestone.at_us, node_type: Some(node_type.as_str()), ..Change::default() };
        let (table, change) = match milestone.detail.as_ref()? {
            Milestone::NewVersion(NewVersion { version, previous, node_id }) => {
                let description = match previous.as_str() {
                    "" => format!("version {version}"),
                    _ => format!("version {version} replaces {previous}"),
                };
                let (node_id, version) = (Some(node_id.as_str()), Some(version.as_str()));
                (nodes::TABLE.name, Change { kind: "version", description, node_id, version, ..change })
            }
            Milestone::Reset(SettingReset { key, user }) => {
                let description = format!("{key} was reset");
                (changes::TABLE.name, Change { kind: "reset", description, who: user, ..change })
            }
        };
        shows(view, table, change.node_type).then_some(change)
    })
}

fn settings(view: &ReadContext) -> impl Iterator<Item = Change<'_>> {
    let state = &*view.state;
    let may_read = view.rights().seen(changes::TABLE.name) != TableVisibility::Nothing;
    let shown = state.config.changes.iter().filter(move |(id, _)| may_read && changes::is_shown(view, **id));
    shown.flat_map(move |(id, change)| {
        let (kind, original) = match change.kind {
            ChangeKind::Set => ("setting", *id),
            ChangeKind::Rollback { of } => ("rollback", of),
        };
        let mut types = BTreeSet::new();
        for id in [*id, original] {
            let targets = state.config.targets.get(&id).into_iter().flat_map(|targets| targets.keys());
            types.extend(targets.map(|setting| setting.node.node_type.as_str()));
            types.extend(state.type_keys_of(id).map(|(node_type, _)| node_type.as_str()));
        }
        types.into_iter().map(move |node_type| Change {
            at_us: change.at_us,
            node_type: Some(node_type),
            kind,
            description: change.statement.clone(),
            change_id: Some((*id).into()),
            who: &change.who,
            ..Change::default()
        })
    })
}

/// The rows of `RECORD EVENT`, which belong to the replicas' nodes.
fn events(view: &ReadContext) -> impl Iterator<Item = Change<'_>> {
    let rows = pushed_rows::table(&view.state, EVENTS.name).into_iter().flat_map(|table| {
        let positions = ["time", "kind", "message", "target", "user"].map(|name| table.schema.position(name));
        let replicas = table.snapshots.keys().filter(|node| node.node_type.as_str() == REPLICA_TYPE);
        let rows = replicas.flat_map(move |node| table.node_rows(node));
        rows.map(move |row| positions.map(|position| position.map_or(ValueRef::Null, |at| row.value(at))))
    });
    rows.filter_map(move |[time, texts @ ..]| {
        let ValueRef::Timestamp(at_us) = time else { return None };
        let [kind, message, target, user] =
            texts.map(|value| if let ValueRef::Text(text) = value { Some(text) } else { None });
        let (node_type, node_id) = match target.and_then(|target| target.split_once('/')) {
            Some((node_type, id)) => (Some(node_type), Some(id)),
            None => (target, None),
        };
        let (description, who) = (format!("{}: {}", kind?, message?), user.unwrap_or_default());
        let change = Change { at_us, node_type, kind: "event", description, node_id, who, ..Change::default() };
        shows(view, EVENTS.name, node_type).then_some(change)
    })
}

pub(super) fn rows(view: &ReadContext) -> RowIter<'_> {
    let mut all = Vec::from_iter(milestones(view).chain(settings(view)).chain(events(view)));
    all.sort_by_key(|change| change.at_us);
    Box::new(all.into_iter().map(|change| row(&change)))
}
