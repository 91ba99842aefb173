//! `information_schema.pace`: by how much the cluster asks its nodes to slow down.

use unum_catalog::State;
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::typed_rows;

use crate::tables::read_context::{Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(state: &State) {}
    "factor": Float64, "Factor by which nodes lengthen their intervals; 1 unless the cluster is overloaded" => state.pace();
    "changed_at": Timestamp, "Time of the last change (leader clock); NULL if there has been none" => state.pace_record().map(|pace| pace.changed_at_us);
}

/// Always one row.
pub(crate) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "pace",
    comment: "How much less often nodes push because of overload",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| vec![row(&view.state)],
};
