//! `information_schema.tikv_store_status`: the stores that PD knows, in TiDB's units (TiDB-compatible).

use serde_json::{Map, json};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{DataType, Value};
use unum_proto::schemas::current::PD_STORES;
use unum_sql::tables::information_schema::pushed::{Column, Mapping, mapped, mapped_rows};
use unum_sql::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

use super::cluster_info::uptime;

/// The rows of `pd_stores`.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "tikv_store_status",
    comment: "TiKV and TiFlash stores; cluster_pd_stores has the sizes in bytes",
    columns: &COLUMNS,
    reads: Reads::Pushed(PD_STORES.name),
    rows: |view| rows(view).collect(),
};

const MAPPING: [Mapping; 19] = [
    ("STORE_ID", "store_id"),
    ("ADDRESS", "address"),
    ("STORE_STATE", "state_code"),
    ("STORE_STATE_NAME", "state"),
    ("LABEL", "labels"),
    ("VERSION", "version"),
    ("CAPACITY", "capacity_bytes"),
    ("AVAILABLE", "available_bytes"),
    ("LEADER_COUNT", "leader_count"),
    ("LEADER_WEIGHT", "leader_weight"),
    ("LEADER_SCORE", "leader_score"),
    ("LEADER_SIZE", "leader_bytes"),
    ("REGION_COUNT", "region_count"),
    ("REGION_WEIGHT", "region_weight"),
    ("REGION_SCORE", "region_score"),
    ("REGION_SIZE", "region_bytes"),
    ("START_TS", "started_at"),
    ("LAST_HEARTBEAT_TS", "last_heartbeat_at"),
    ("UPTIME", "uptime_s"),
];

const PUSHED: [Column; 19] = mapped(MAPPING, PD_STORES.columns);

/// The table's columns: `PUSHED`, with overrides for the columns that TiDB formats differently.
const COLUMNS: [Column; 19] = {
    let mut columns = PUSHED;
    columns[4].2 = "Labels as a JSON array of key and value objects";
    columns[6] = ("CAPACITY", DataType::Text, "Disk capacity, such as 1.5TiB");
    columns[7] = ("AVAILABLE", DataType::Text, "Free disk space, such as 700GiB");
    columns[11].2 = "Size of leader regions in MiB";
    columns[15].2 = "Total region size in MiB";
    columns[18] = ("UPTIME", DataType::Text, "Uptime at the last heartbeat");
    columns
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let converted = |(value, (name, ..)): (Value, &Column)| match (*name, value) {
        ("LABEL", Value::Text(labels)) => label_list(&labels).into(),
        ("CAPACITY" | "AVAILABLE", Value::UInt64(bytes)) => size(bytes).into(),
        ("LEADER_SIZE" | "REGION_SIZE", Value::UInt64(bytes)) => (bytes >> 20).into(),
        ("UPTIME", Value::Float64(seconds)) => uptime((seconds * 1e6) as i64).into(),
        (_, value) => value,
    };
    let pushed = mapped_rows(view, PD_STORES.name, &PUSHED, &MAPPING);
    Box::new(pushed.map(move |row| row.into_iter().zip(&COLUMNS).map(converted).collect()))
}

fn label_list(object: &str) -> Option<String> {
    let labels: Map<String, serde_json::Value> = serde_json::from_str(object).ok()?;
    Some(
        labels
            .iter()
            .map(|(key, value)| json!({ "key": key, "value": value }))
            .collect::<serde_json::Value>()
            .to_string(),
    )
}

/// A size with four significant digits, as PD prints it.
fn size(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let power = bytes.max(1).ilog(1024);
    let amount = bytes as f64 / 1024u64.pow(power) as f64;
    let scale = 10f64.powi(3 - amount.max(1.0).log10() as i32);
    format!("{}{}", (amount * scale).round() / scale, UNITS[power as usize])
}
