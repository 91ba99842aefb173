//! `information_schema.tidb_index_usage` and its `cluster_` form: reads per index (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::schemas::workload::INDEX_USAGE;
use unum_sql::tables::information_schema::pushed::{Column, Mapping, mapped, mapped_rows};
use unum_sql::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

/// Index usage, with the node of each row.
pub(super) static CLUSTER: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_tidb_index_usage",
    comment: "Reads per index on each node",
    columns: &COLUMNS,
    reads: Reads::Pushed(INDEX_USAGE.name),
    rows: |view| rows(view, CLUSTER.columns).collect(),
};

/// Index usage, without the node column.
pub(super) static TABLE: SystemTable = SystemTable {
    name: "tidb_index_usage",
    comment: "The rows of cluster_tidb_index_usage, without INSTANCE",
    columns: CLUSTER.columns.split_at(1).1,
    rows: |view| rows(view, TABLE.columns).collect(),
    ..CLUSTER
};

pub(crate) fn rows<'a>(view: &'a ReadContext, columns: &[Column]) -> RowIter<'a> {
    mapped_rows(view, INDEX_USAGE.name, columns, &MAPPING)
}

const MAPPING: [Mapping; 15] = [
    ("INSTANCE", "instance"),
    ("TABLE_SCHEMA", "schema_name"),
    ("TABLE_NAME", "table_name"),
    ("INDEX_NAME", "index_name"),
    ("QUERY_TOTAL", "scans"),
    ("KV_REQ_TOTAL", "kv_req_total"),
    ("ROWS_ACCESS_TOTAL", "rows_read"),
    ("PERCENTAGE_ACCESS_0", "percentage_access_0"),
    ("PERCENTAGE_ACCESS_0_1", "percentage_access_0_1"),
    ("PERCENTAGE_ACCESS_1_10", "percentage_access_1_10"),
    ("PERCENTAGE_ACCESS_10_20", "percentage_access_10_20"),
    ("PERCENTAGE_ACCESS_20_50", "percentage_access_20_50"),
    ("PERCENTAGE_ACCESS_50_100", "percentage_access_50_100"),
    ("PERCENTAGE_ACCESS_100", "percentage_access_100"),
    ("LAST_ACCESS_TIME", "last_used"),
];

const COLUMNS: [Column; 15] = mapped(MAPPING, INDEX_USAGE.columns);
