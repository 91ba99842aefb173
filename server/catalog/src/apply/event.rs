//! `RECORD EVENT`: appends a row to the serving replica's `database_events`. The constants are part of the data format.

use std::sync::Arc;

use unum_proto::model::{DataType, Kept, NodeKey, NodeName, TableSchema, TableSnapshot, Value};
use unum_proto::schemas::evidence::EVENTS;
use unum_proto::stored::RecordEvent;

use crate::KnownSchema;
use crate::access::{Denied, Privilege, Rights, Scope};
use crate::replay::ApplyRules;
use crate::transition::Transition;

const RETENTION: Kept = Kept { rows: 1_000, ..Kept::ALL };

const MESSAGE_BYTES_MAX: usize = 1_024;
const KIND_BYTES_MAX: usize = 32;

/// The columns of the events table. They include every column that agents push, so that queries work before any agent
/// has pushed events.
const COLUMNS: &[(&str, DataType, &str)] = &[
    ("time", DataType::Timestamp, ""),
    ("kind", DataType::Text, ""),
    ("message", DataType::Text, ""),
    ("duration_s", DataType::Float64, ""),
    ("object", DataType::Text, ""),
    ("user", DataType::Text, ""),
    ("session_id", DataType::UInt64, ""),
    ("digest", DataType::Text, ""),
    ("digest_text", DataType::Text, ""),
    ("other_session_id", DataType::UInt64, ""),
    ("other_digest_text", DataType::Text, ""),
    ("target", DataType::Text, ""),
];

fn target(event: &RecordEvent) -> Option<NodeKey> {
    let (node_type, id) = event.target.split_once('/')?;
    NodeKey::parse(node_type, id).ok()
}

/// The nodes that an event concerns.
fn scope(event: &RecordEvent) -> Scope {
    event.node_type.parse().map_or_else(|_| target(event).map_or(Scope::All, Scope::Node), Scope::Type)
}

/// Authorizes recording an event. This requires `NODE_ADMIN`, the privilege to configure the event's target, or the
/// privilege to push as that target, whose holder could push the same row anyway.
pub(crate) fn permit(rules: ApplyRules, rights: &Rights, event: &RecordEvent) -> Result<(), Denied> {
    let mut sufficient = vec![Privilege::Push(scope(event)), Privilege::NodeAdmin];
    if rules.lets_teams_describe_services() {
        sufficient.insert(0, Privilege::Config(scope(event)));
    }
    rights.need_any(&sufficient, "record this event")
}

fn validate(RecordEvent { kind, message, .. }: &RecordEvent) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    if !(1..=KIND_BYTES_MAX).contains(&kind.len()) || !kind.bytes().all(is_allowed) {
        return Err(format!("invalid event kind; use 1 to {KIND_BYTES_MAX} lowercase letters, digits and underscores"));
    }
    if !(1..=MESSAGE_BYTES_MAX).contains(&message.len()) {
        return Err(format!("the event's text has {} bytes; use 1 to {MESSAGE_BYTES_MAX}", message.len()));
    }
    Ok(())
}

impl Transition<'_> {
    pub(crate) fn record_event(&mut self, event: &RecordEvent) -> Result<(), String> {
        validate(event)?;
        let target = target(event).filter(|node| self.state.is_there(node));
        if target.is_none() && !event.target.is_empty() {
            return Err(format!("unknown node {}; specify type/id as in SELECT * FROM nodes", event.target));
        }
        let is_known = |node_type: NodeName| !self.state.is_unused_type(&node_type);
        let node_type = Some(&event.node_type).filter(|node_type| !node_type.is_empty());
        if let Some(unknown) = node_type.filter(|node_type| !node_type.parse().is_ok_and(is_known)) {
            return Err(format!("unknown node type {unknown}; see SELECT DISTINCT node_type FROM nodes"));
        }
        let node = NodeKey::of_replica(event.replica.into());
        if !self.state.is_there(&node) {
            return Err(format!("replica {} has not published its node yet; retry in a few seconds", event.replica));
        }
        let value = |column: &str| match column {
            "time" => Value::Timestamp(self.at_us),
            "kind" => event.kind.as_str().into(),
            "message" => event.message.as_str().into(),
            "user" => self.by.as_ref().map(ToString::to_string).into(),
            "target" => node_type.cloned().or_else(|| target.as_ref().map(ToString::to_string)).into(),
            _ => Value::Null,
        };
        let row = COLUMNS.iter().map(|(name, ..)| value(name)).collect();
        let schema = Arc::new(TableSchema::of(EVENTS.name, COLUMNS).expect("a legal schema"));
        let table = TableSnapshot::new(schema, vec![row], self.at_us).added(RETENTION);
        let known = self.state.tables.get(&table.schema.name).map(|known| known.schema.value().clone());
        let known = known.unwrap_or_else(|| KnownSchema::new(TableSchema::clone(&table.schema)));
        let full = |_| "cluster_database_events has too many columns; drop those that other publishers added";
        let grown = known.grown(self.state, &table, &node, self.at_us).map_err(full)?;
        self.put_snapshot(&node, table, grown);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::FeatureLevel;
    use unum_proto::stored::change::Kind;

    use super::*;
    use crate::{Command, Proposal};

    #[test]
    fn audited_event_requires_feature_level_3() {
        let proposal = Proposal::stored_change(0, "k".into(), Kind::RecordEvent(RecordEvent::default()));
        let entry = proposal.audited(Default::default()).command().encode().unwrap();
        assert_eq!(Command::level_of(&entry), FeatureLevel::V3);
        assert!(Command::decode(&entry).unwrap().check_level(FeatureLevel::V2).is_err());
    }

    #[test]
    fn recorded_events_have_the_columns_that_agents_push() {
        assert!(COLUMNS.iter().all(|own| EVENTS.columns.iter().any(|pushed| (pushed.0, pushed.1) == (own.0, own.1))));
    }
}
