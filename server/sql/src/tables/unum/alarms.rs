//! `unum.alarms`: active cluster alarms.

use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::tables::read_context::{AlarmRow, ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(alarm: &AlarmRow) {}
    "replica": UInt64, "Replica ID" => alarm.replica;
    "alarm": Text, "Alarm name; see docs/operate/MONITORING.md for remedies" => alarm.name;
    "value": UInt64, "Measured value; the message gives the unit" => alarm.value;
    "message": Text, "Human-readable description" => alarm.message.as_str();
}

/// One row per active alarm. Another replica's alarms come from its last report to the leader, at most a second old.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "alarms",
    comment: "Active alarms of cluster members, as seen by the serving replica",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    view.live.alarms().iter().map(row).collect()
}
