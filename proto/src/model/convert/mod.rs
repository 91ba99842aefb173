//! Conversions between wire messages and model types. Decoding validates; encoding cannot fail.
//!
//! This file covers table data and pushes. The submodules cover the other messages.

mod admin;
mod config;
mod delta;
mod delta_log;
mod instance;
mod kill;
pub(super) mod parts;
mod query;
mod recent_columns;
#[cfg(feature = "full")]
mod stored;
#[cfg(feature = "full")]
mod upgrade;

use self::parts::{required, row_to_wire};
use super::invalid::{at_most, quoted};
use super::limits::{NODE_NAME_CHARS_MAX, PUSH_BYTES_MAX, TTL_MS_DEFAULT};
use super::{
    Column, DataType, Invalid, Kept, NodeDescription, NodeKey, Placement, Push, PushOutcome, PushRetry, RetryReason,
    Row, SchemasSeen, TableRefusal, TableSchema, TableSnapshot, UnchangedTable, Value,
};
use crate::wire;

// Conversions of the data model's types.

impl TryFrom<wire::NodeKey> for NodeKey {
    type Error = Invalid;

    fn try_from(wire: wire::NodeKey) -> Result<Self, Invalid> {
        Self::parse(&wire.node_type, &wire.id)
    }
}

impl From<&NodeKey> for wire::NodeKey {
    fn from(key: &NodeKey) -> Self {
        Self { node_type: key.node_type.to_string(), id: key.id.to_string() }
    }
}

impl TryFrom<wire::NodeDescription> for NodeDescription {
    type Error = Invalid;

    fn try_from(wire: wire::NodeDescription) -> Result<Self, Invalid> {
        let key = required(wire.key, "node key")?.try_into()?;
        let ttl_ms = if wire.ttl_ms == 0 { TTL_MS_DEFAULT } else { wire.ttl_ms };
        Ok(Self { key, ip: wire.ip, version: wire.version, labels: wire.labels, ttl_ms })
    }
}

impl From<&NodeDescription> for wire::NodeDescription {
    fn from(node: &NodeDescription) -> Self {
        Self {
            key: Some((&node.key).into()),
            ip: node.ip.clone(),
            version: node.version.clone(),
            labels: node.labels.clone(),
            ttl_ms: node.ttl_ms,
        }
    }
}

impl TryFrom<wire::DataType> for DataType {
    type Error = Invalid;

    fn try_from(wire: wire::DataType) -> Result<Self, Invalid> {
        Ok(match wire {
            wire::DataType::Unspecified => {
                return Err(Invalid::new("a column has no data type", "name one of unum.v1.DataType"));
            }
            wire::DataType::Bool => Self::Bool,
            wire::DataType::Int64 => Self::Int64,
            wire::DataType::Uint64 => Self::UInt64,
            wire::DataType::Float64 => Self::Float64,
            wire::DataType::Text => Self::Text,
            wire::DataType::Bytes => Self::Bytes,
            wire::DataType::Timestamp => Self::Timestamp,
        })
    }
}

impl From<DataType> for wire::DataType {
    fn from(data_type: DataType) -> Self {
        match data_type {
            DataType::Bool => Self::Bool,
            DataType::Int64 => Self::Int64,
            DataType::UInt64 => Self::Uint64,
            DataType::Float64 => Self::Float64,
            DataType::Text => Self::Text,
            DataType::Bytes => Self::Bytes,
            DataType::Timestamp => Self::Timestamp,
        }
    }
}

impl TryFrom<wire::Column> for Column {
    type Error = Invalid;

    fn try_from(wire: wire::Column) -> Result<Self, Invalid> {
        let data_type = wire::DataType::try_from(wire.data_type).map_err(|_| {
            Invalid::new(
                format!("column {} has the unknown data type {}", quoted(&wire.name), wire.data_type),
                "name one of unum.v1.DataType, or upgrade the replicas first",
            )
        })?;
        Ok(Self {
            name: wire.name.parse()?,
            data_type: data_type.try_into()?,
            nullable: wire.nullable,
            comment: wire.comment,
        })
    }
}

impl From<&Column> for wire::Column {
    fn from(column: &Column) -> Self {
        Self {
            name: column.name.to_string(),
            data_type: wire::DataType::from(column.data_type).into(),
            nullable: column.nullable,
            comment: column.comment.clone(),
        }
    }
}

impl TryFrom<wire::TableSchema> for TableSchema {
    type Error = Invalid;

    fn try_from(wire: wire::TableSchema) -> Result<Self, Invalid> {
        let columns = wire.columns.into_iter().map(Column::try_from).collect::<Result<_, _>>()?;
        Self::new(wire.name.parse()?, columns)
    }
}

impl From<&TableSchema> for wire::TableSchema {
    fn from(schema: &TableSchema) -> Self {
        Self { name: schema.name.to_string(), columns: schema.columns.iter().map(Into::into).collect() }
    }
}

impl From<wire::Value> for Value {
    fn from(wire: wire::Value) -> Self {
        use wire::value::Kind;
        match wire.kind {
            None => Self::Null,
            Some(Kind::BoolValue(v)) => Self::Bool(v),
            Some(Kind::Int64Value(v)) => Self::Int64(v),
            Some(Kind::Uint64Value(v)) => Self::UInt64(v),
            // Adding 0.0 turns negative zero into zero. Otherwise the two would be distinct grouping and join keys.
            Some(Kind::Float64Value(v)) => Self::Float64(v + 0.0),
            Some(Kind::TextValue(v)) => Self::Text(v),
            Some(Kind::BytesValue(v)) => Self::Bytes(v),
            Some(Kind::TimestampUs(v)) => Self::Timestamp(v),
        }
    }
}

impl From<&Value> for wire::Value {
    fn from(value: &Value) -> Self {
        use wire::value::Kind;
        let kind = match value {
            Value::Null => None,
            Value::Bool(v) => Some(Kind::BoolValue(*v)),
            Value::Int64(v) => Some(Kind::Int64Value(*v)),
            Value::UInt64(v) => Some(Kind::Uint64Value(*v)),
            Value::Float64(v) => Some(Kind::Float64Value(*v)),
            Value::Text(v) => Some(Kind::TextValue(v.clone())),
            Value::Bytes(v) => Some(Kind::BytesValue(v.clone())),
            Value::Timestamp(v) => Some(Kind::TimestampUs(*v)),
        };
        Self { kind }
    }
}

impl From<&TableSnapshot> for wire::TableSnapshot {
    fn from(table: &TableSnapshot) -> Self {
        Self { schema: Some(table.schema.as_ref().into()), ..Self::numbered(table, 0) }
    }
}

impl wire::TableSnapshot {
    /// Encodes a table snapshot that refers by number to a schema sent earlier.
    pub(in crate::model) fn numbered(table: &TableSnapshot, schema_number: u32) -> Self {
        let Placement { part, added } = table.placement;
        Self {
            schema: None,
            rows: table.rows.iter().map(row_to_wire).collect(),
            collected_at_us: table.collected_at_us,
            schema_number,
            part: part.map_or(0, |part| part.number),
            more: !table.placement.is_visible(),
            added: added.map(Into::into),
            has_declared_types: table.has_declared_types,
        }
    }
}

/// An unlimited retention value, encoded as 0 on the wire.
const UNLIMITED: u64 = u64::MAX;

impl From<Kept> for wire::Kept {
    fn from(kept: Kept) -> Self {
        let most = |limit| if limit == UNLIMITED { 0 } else { limit };
        Self { rows: most(kept.rows), bytes: most(kept.bytes), age_ms: most(kept.age_ms) }
    }
}

impl From<wire::Kept> for Kept {
    fn from(kept: wire::Kept) -> Self {
        let most = |limit| if limit == 0 { UNLIMITED } else { limit };
        Self { rows: most(kept.rows), bytes: most(kept.bytes), age_ms: most(kept.age_ms) }
    }
}

impl TryFrom<wire::Push> for Push {
    type Error = Invalid;

    /// Decodes a standalone push, which cannot refer to the schemas of earlier pushes.
    fn try_from(wire: wire::Push) -> Result<Self, Invalid> {
        SchemasSeen::default().push(wire)
    }
}

impl Push {
    /// Checks the encoded size. Call this before sending, because a replica closes the stream on an oversized message.
    pub fn check_size(&self) -> Result<(), Invalid> {
        if self.bytes_at_most() <= PUSH_BYTES_MAX {
            return Ok(());
        }
        let what = format!("the push of node {}", self.node.key);
        at_most(&what, prost::Message::encoded_len(&wire::Push::from(self)), PUSH_BYTES_MAX, "bytes")
    }
}

/// An upper bound on the encoded size in bytes of a protobuf tag, length or number.
const FIELD_OVERHEAD_BYTES: usize = 16;

impl Push {
    /// Returns an upper bound on the encoded size in bytes, without encoding the push.
    fn bytes_at_most(&self) -> usize {
        let description = &self.node;
        let labels = description.labels.iter().map(|(name, value)| name.len() + value.len() + 2 * FIELD_OVERHEAD_BYTES);
        let node = description.ip.len() + description.version.len() + labels.sum::<usize>();
        let names = 2 * NODE_NAME_CHARS_MAX + 8 * FIELD_OVERHEAD_BYTES;
        let refused =
            self.refused.iter().map(|refusal| refusal.table.len() + refusal.why.len() + 3 * FIELD_OVERHEAD_BYTES);
        let tables = self.tables.iter().map(TableSnapshot::wire_bytes_at_most);
        let unchanged =
            self.unchanged.iter().map(|unchanged| unchanged.table.as_str().len() + 3 * FIELD_OVERHEAD_BYTES);
        node + names + refused.sum::<usize>() + tables.sum::<usize>() + unchanged.sum::<usize>()
    }
}

impl TableSnapshot {
    /// Returns an upper bound on the encoded size in bytes, without encoding the snapshot.
    pub fn wire_bytes_at_most(&self) -> usize {
        let columns = self.schema.columns.iter().map(|column| column.name.as_str().len() + column.comment.len());
        let around = (10 + 4 * self.schema.columns.len()) * FIELD_OVERHEAD_BYTES;
        let rows = self.rows.iter().map(Self::row_wire_bytes_at_most);
        self.schema.name.as_str().len() + columns.sum::<usize>() + rows.sum::<usize>() + around
    }

    /// Returns an upper bound on the encoded size of one row in bytes.
    pub fn row_wire_bytes_at_most(row: &Row) -> usize {
        row.iter().map(|value| value.bytes() + FIELD_OVERHEAD_BYTES).sum::<usize>() + FIELD_OVERHEAD_BYTES
    }
}

impl From<&Push> for wire::Push {
    fn from(push: &Push) -> Self {
        Self {
            node: Some((&push.node).into()),
            epoch: push.epoch,
            sequence: push.sequence,
            tables: push.tables.iter().map(Into::into).collect(),
            whole: push.whole,
            refused: push.refused.iter().map(Into::into).collect(),
            unchanged: push.unchanged.iter().map(Into::into).collect(),
            ..Self::default()
        }
    }
}

impl From<&UnchangedTable> for wire::UnchangedTable {
    fn from(unchanged: &UnchangedTable) -> Self {
        let UnchangedTable { table, revision, collected_at_us } = unchanged;
        Self { table: table.to_string(), revision: *revision, collected_at_us: *collected_at_us }
    }
}

impl TryFrom<wire::UnchangedTable> for UnchangedTable {
    type Error = Invalid;

    fn try_from(wire: wire::UnchangedTable) -> Result<Self, Invalid> {
        let wire::UnchangedTable { table, revision, collected_at_us } = wire;
        Ok(Self { table: table.parse()?, revision, collected_at_us })
    }
}

impl From<&TableRefusal> for wire::TableRefused {
    fn from(refusal: &TableRefusal) -> Self {
        Self { table: refusal.table.clone(), why: refusal.why.clone() }
    }
}

impl wire::PushReply {
    /// Encodes the result of the push with this sequence number.
    pub fn new(sequence: u64, result: Result<PushOutcome, PushRetry>) -> Self {
        use wire::push_reply::Result as Reply;
        let result = match result {
            Ok(PushOutcome::Accepted { revision, duplicate, refused, notes }) => {
                let refused = refused.iter().map(Into::into).collect();
                Reply::Accepted(wire::PushAccepted { revision, duplicate, refused, notes })
            }
            Ok(PushOutcome::Refused { message }) => Reply::Refused(wire::PushRefused { message, lease_lost: false }),
            Ok(PushOutcome::RowsNeeded) => Reply::Unavailable(wire::PushUnavailable {
                message: "an unchanged table or a delta does not match the stored rows; push all rows".to_owned(),
                retry_after_ms: 0,
                reason: wire::PushUnavailableReason::RowsNeeded.into(),
            }),
            Err(PushRetry { message, retry_after_ms, reason }) => {
                let reason = wire::PushUnavailableReason::from(reason).into();
                Reply::Unavailable(wire::PushUnavailable { message, retry_after_ms, reason })
            }
        };
        Self { sequence, result: Some(result), feature_level: 0, pace_percent: 0 }
    }

    /// Decodes the result of a push. The outer error means that the reply has no result.
    pub fn into_result(self) -> Result<Result<PushOutcome, PushRetry>, Invalid> {
        use wire::push_reply::Result as Reply;
        Ok(match required(self.result, "push result")? {
            Reply::Accepted(wire::PushAccepted { revision, duplicate, refused, notes }) => {
                let refused =
                    refused.into_iter().map(|refused| TableRefusal::new(&refused.table, refused.why)).collect();
                Ok(PushOutcome::Accepted { revision, duplicate, refused, notes })
            }
            Reply::Refused(r) => Ok(PushOutcome::Refused { message: r.message }),
            Reply::Unavailable(u) if u.reason() == wire::PushUnavailableReason::RowsNeeded => {
                Ok(PushOutcome::RowsNeeded)
            }
            Reply::Unavailable(u) => {
                Err(PushRetry { reason: u.reason().into(), message: u.message, retry_after_ms: u.retry_after_ms })
            }
        })
    }
}

impl From<RetryReason> for wire::PushUnavailableReason {
    fn from(reason: RetryReason) -> Self {
        match reason {
            RetryReason::NotWritten => Self::NotWritten,
            RetryReason::OutcomeUnknown => Self::OutcomeUnknown,
            RetryReason::ResourceExhausted => Self::ResourceExhausted,
        }
    }
}

impl From<wire::PushUnavailableReason> for RetryReason {
    fn from(wire: wire::PushUnavailableReason) -> Self {
        match wire {
            wire::PushUnavailableReason::NotWritten | wire::PushUnavailableReason::RowsNeeded => Self::NotWritten,
            wire::PushUnavailableReason::ResourceExhausted => Self::ResourceExhausted,
            // Without a stated reason, assume that the push may have been written.
            wire::PushUnavailableReason::OutcomeUnknown | wire::PushUnavailableReason::Unspecified => {
                Self::OutcomeUnknown
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::limits::EPOCH_MAX;

    fn value() -> impl Strategy<Value = Value> {
        prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::Bool),
            any::<i64>().prop_map(Value::Int64),
            any::<u64>().prop_map(Value::UInt64),
            proptest::num::f64::NORMAL.prop_map(Value::Float64),
            any::<String>().prop_map(Value::Text),
            any::<Vec<u8>>().prop_map(Value::Bytes),
            any::<i64>().prop_map(Value::Timestamp),
        ]
    }

    /// A push of one row, whose schema has the types of its values.
    fn push() -> impl Strategy<Value = Push> {
        (proptest::collection::vec(value(), 1..20), 1..u64::MAX, 0..=EPOCH_MAX, any::<i64>()).prop_map(
            |(row, sequence, epoch, collected_at_us)| {
                let columns: Vec<_> = row
                    .iter()
                    .enumerate()
                    .map(|(i, v)| Column {
                        name: format!("c{i}").parse().unwrap(),
                        data_type: v.data_type().unwrap_or(DataType::Text),
                        nullable: true,
                        comment: String::new(),
                    })
                    .collect();
                let schema = TableSchema::new("t".parse().unwrap(), columns).unwrap().into();
                let mut node = NodeDescription::new(NodeKey::parse("tikv", "1").unwrap());
                node.labels.insert("zone".into(), "eu".into());
                Push::new(node, epoch, sequence, vec![TableSnapshot::new(schema, vec![row], collected_at_us)]).unwrap()
            },
        )
    }

    proptest! {
        #[test]
        fn push_round_trips_through_the_wire_format(push in push()) {
            let wire = wire::Push::from(&push);
            prop_assert!(prost::Message::encoded_len(&wire) <= push.bytes_at_most());
            prop_assert_eq!(Push::try_from(wire).unwrap(), push);
        }
    }

    #[test]
    fn invalid_push_error_includes_the_value_and_remedy() {
        let table = |columns: &[(&str, DataType, &str)], row: Row| {
            TableSnapshot::new(TableSchema::of("node_info", columns).unwrap().into(), vec![row], 0)
        };
        let cases: [(TableSnapshot, &str); 4] = [
            (
                table(&[("cpu", DataType::Float64, "")], vec!["high".into()]),
                "node_info.cpu is DOUBLE but the row has a TEXT: \"Text(\\\"high\\\")\"; send the declared type",
            ),
            (
                table(&[("cpu", DataType::Float64, "")], vec![]),
                "a row of table node_info has 0 values; its schema has 1 columns: send one value for each",
            ),
            (
                table(&[("id", DataType::Text, "")], vec!["tikv_2".into()]),
                "node_info.id is \"Text(\\\"tikv_2\\\")\" in a push of node tikv/tikv_1; \
                 a node pushes its own rows only: send \"tikv_1\"",
            ),
            (
                table(&[("x", DataType::Text, "")], vec!["x".repeat(70_000).into()]),
                "a row of table node_info has 70004 bytes; the limit is 65536",
            ),
        ];
        for (table, expected) in cases {
            let node = NodeDescription::new(NodeKey::parse("tikv", "tikv_1").unwrap());
            assert_eq!(Push::new(node, 1, 1, vec![table]).unwrap_err().to_string(), expected);
        }
    }
}
