//! TiDB's `ADMIN SHOW SLOW RECENT n` and `ADMIN SHOW SLOW TOP [INTERNAL | ALL] n`, over the slow queries of all nodes.

use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::variables::Context;

use super::parse_text;
use crate::Error;
use crate::statement::column_names::ColumnNames;
use crate::statement::select::Select;

/// The heading and SQL expression of each result column. TiDB's columns come first, followed by the node.
const COLUMNS: [(&str, &str); 15] = [
    ("SQL", "`query`"),
    ("START", "`time` - INTERVAL ROUND(query_time * 1000000) MICROSECOND"),
    ("DURATION", "SEC_TO_TIME(query_time)"),
    ("DETAILS", "NULL"),
    ("SUCC", "succ"),
    ("CONN_ID", "conn_id"),
    ("TRANSACTION_TS", "txn_start_ts"),
    ("USER", "`user`"),
    ("DB", "db"),
    ("TABLE_IDS", "NULL"),
    ("INDEX_IDS", "index_names"),
    ("INTERNAL", "is_internal"),
    ("DIGEST", "digest"),
    ("SESSION_ALIAS", "session_alias"),
    ("INSTANCE", "instance"),
];

/// Parses what follows `ADMIN SHOW SLOW`.
pub(in crate::statement) fn parse(cursor: &mut Cursor<'_>, context: &Context<'_>) -> Result<Select, Error> {
    let (condition, order) = if cursor.take("RECENT") {
        ("TRUE", "`time`")
    } else if !cursor.take("TOP") {
        return cursor.expected("RECENT or TOP");
    } else if cursor.take("INTERNAL") {
        ("is_internal", "query_time")
    } else {
        (if cursor.take("ALL") { "TRUE" } else { "is_internal IS NOT TRUE" }, "query_time")
    };
    let count = cursor.number("the number of queries")?.min(i64::MAX as u64);
    cursor.end("end of statement")?;
    let columns = COLUMNS.iter().enumerate().map(|(at, (_, source))| format!("{source} AS column_{at}"));
    let statement = parse_text(&format!(
        "SELECT {} FROM information_schema.cluster_slow_query WHERE {condition} ORDER BY {order} DESC LIMIT {count}",
        columns.collect::<Vec<_>>().join(", ")
    ))?;
    Select::new(statement, ColumnNames::all(COLUMNS.map(|(heading, _)| heading)), context)
}
