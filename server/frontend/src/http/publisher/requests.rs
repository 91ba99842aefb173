//! The JSON form of the requests in `ingest.proto` and `config.proto`.
//!
//! Unknown fields are errors, because a misspelled `rows` would otherwise empty a table. Each object in a list has
//! required fields, so that a body of `{},{},…` cannot take a hundred times its size.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use unum_proto::wire;

use super::cell::Cell;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeKey {
    pub node_type: String,
    pub id: String,
}

impl From<NodeKey> for wire::NodeKey {
    fn from(NodeKey { node_type, id }: NodeKey) -> Self {
        Self { node_type, id }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Register {
    node: NodeKey,
    instance: Instance,
    #[serde(default)]
    take_over: bool,
    after: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Instance {
    id: String,
    host: String,
    ip: String,
    boot_id: String,
    machine_id: String,
}

impl From<Register> for wire::RegisterRequest {
    fn from(Register { node, instance, take_over, after }: Register) -> Self {
        let Instance { id, host, ip, boot_id, machine_id } = instance;
        let instance = wire::Instance { id, host, ip, boot_id, machine_id };
        Self { node: Some(node.into()), instance: Some(instance), take_over, after }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Release {
    node: NodeKey,
    epoch: u64,
    #[serde(default)]
    remove: bool,
    #[serde(default)]
    stopped: bool,
}

impl From<Release> for wire::ReleaseRequest {
    fn from(Release { node, epoch, remove, stopped }: Release) -> Self {
        Self { node: Some(node.into()), epoch, remove, stopped }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Presence {
    node: NodeKey,
    epoch: u64,
    stream: u64,
    local_address: String,
}

impl From<Presence> for wire::PresenceRequest {
    fn from(Presence { node, epoch, stream, local_address }: Presence) -> Self {
        Self { node: Some(node.into()), epoch, stream, local_address }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Push {
    node: NodeDescription,
    epoch: u64,
    sequence: u64,
    #[serde(default)]
    tables: Vec<TableSnapshot>,
    #[serde(default)]
    whole: bool,
    #[serde(default)]
    refused: Vec<TableRefused>,
    #[serde(default)]
    unchanged: Vec<UnchangedTable>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeDescription {
    key: NodeKey,
    #[serde(default)]
    ip: String,
    #[serde(default)]
    version: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    ttl_ms: u32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TableRefused {
    table: String,
    why: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UnchangedTable {
    table: String,
    revision: u64,
    collected_at_us: i64,
}

impl From<Push> for wire::Push {
    fn from(Push { node, epoch, sequence, tables, whole, refused, unchanged }: Push) -> Self {
        let NodeDescription { key, ip, version, labels, ttl_ms } = node;
        let unchanged = unchanged.into_iter().map(|UnchangedTable { table, revision, collected_at_us }| {
            wire::UnchangedTable { table, revision, collected_at_us }
        });
        Self {
            node: Some(wire::NodeDescription { key: Some(key.into()), ip, version, labels, ttl_ms }),
            epoch,
            sequence,
            tables: tables.into_iter().map(Into::into).collect(),
            whole,
            refused: refused.into_iter().map(|TableRefused { table, why }| wire::TableRefused { table, why }).collect(),
            unchanged: unchanged.collect(),
            ..Self::default()
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TableSnapshot {
    schema: TableSchema,
    /// Boxed, because a vector's spare capacity would be most of a short row.
    rows: Vec<Box<[Cell]>>,
    collected_at_us: i64,
    #[serde(default)]
    part: u32,
    #[serde(default)]
    more: bool,
    added: Option<Kept>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TableSchema {
    name: String,
    columns: Vec<Column>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Column {
    name: String,
    #[serde(deserialize_with = "named_data_type")]
    data_type: wire::DataType,
    #[serde(default)]
    nullable: bool,
    #[serde(default)]
    comment: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Kept {
    rows: u64,
    bytes: u64,
    age_ms: u64,
}

impl From<TableSnapshot> for wire::TableSnapshot {
    fn from(TableSnapshot { schema, rows, collected_at_us, part, more, added }: TableSnapshot) -> Self {
        let type_at = |at: usize| schema.columns.get(at).map_or(wire::DataType::Unspecified, |column| column.data_type);
        let rows = rows.into_iter().map(|cells| {
            let values = cells.into_vec().into_iter().enumerate().map(|(at, cell)| cell.into_value(type_at(at)));
            wire::Row { values: values.collect() }
        });
        let rows = rows.collect();
        let columns = schema.columns.into_iter().map(|Column { name, data_type, nullable, comment }| wire::Column {
            name,
            data_type: data_type.into(),
            nullable,
            comment,
        });
        let schema = Some(wire::TableSchema { name: schema.name, columns: columns.collect() });
        let added = added.map(|Kept { rows, bytes, age_ms }| wire::Kept { rows, bytes, age_ms });
        Self { schema, rows, collected_at_us, schema_number: 0, part, more, added, has_declared_types: false }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Read {
    pub node: NodeKey,
    pub keys: Vec<String>,
    /// Both keys are as in [`Watch`].
    #[serde(default, deserialize_with = "from_base64")]
    pub sealing_key: Vec<u8>,
    #[serde(default, deserialize_with = "from_base64")]
    pub opening_key: Vec<u8>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Watch {
    pub node: NodeKey,
    #[serde(default, deserialize_with = "from_base64")]
    pub sealing_key: Vec<u8>,
    /// The private key, with which the replica decrypts secrets for the client. gRPC has no such field.
    #[serde(default, deserialize_with = "from_base64")]
    pub opening_key: Vec<u8>,
    #[serde(default)]
    pub in_memory: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Reports {
    node: NodeKey,
    reports: Vec<Report>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Report {
    change: u64,
    key: String,
    #[serde(deserialize_with = "named_outcome")]
    outcome: wire::ConfigOutcome,
    #[serde(default)]
    error: String,
    attempt: u32,
    #[serde(default)]
    details: ReportDetails,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ReportDetails {
    canonical: Option<String>,
    warning: Option<String>,
    added_override: bool,
}

impl From<Reports> for wire::ConfigReportRequest {
    fn from(Reports { node, reports }: Reports) -> Self {
        let reports = reports.into_iter().map(|Report { change, key, outcome, error, attempt, details }| {
            let ReportDetails { canonical, warning, added_override } = details;
            let details = Some(wire::ConfigReportDetails { canonical, warning, added_override, ..Default::default() });
            wire::ConfigReport { change, key, outcome: outcome.into(), error, attempt, details }
        });
        Self { node: Some(node.into()), reports: reports.collect() }
    }
}

fn named_data_type<'de, D: Deserializer<'de>>(deserializer: D) -> Result<wire::DataType, D::Error> {
    let known = wire::DataType::from_str_name(&String::deserialize(deserializer)?);
    known.ok_or_else(|| Error::custom("unknown data_type, expected a name such as DATA_TYPE_INT64"))
}

fn named_outcome<'de, D: Deserializer<'de>>(deserializer: D) -> Result<wire::ConfigOutcome, D::Error> {
    let known = wire::ConfigOutcome::from_str_name(&String::deserialize(deserializer)?);
    known.ok_or_else(|| Error::custom("unknown outcome, expected a name such as CONFIG_OUTCOME_APPLIED"))
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    STANDARD.decode(String::deserialize(deserializer)?).map_err(|_| Error::custom("invalid key, expected base64"))
}
