//! What the first page could not check: missing results, and data that the databases do not provide.

use unum_proto::stored_text;
use unum_sdk::{DiagnosticCode, Error};

use crate::context::{Context, NODE};
use crate::database_events::EVENTS;
use crate::events;
use crate::model::{BlindSpot, Caveat, Status, Table};
use crate::scope::TRUNCATED;
use crate::sections::regressions::REGRESSIONS;
use crate::sections::{ERRORS, SOURCES, TOTALS};
use crate::units::{counted, percent};

pub(crate) const NOT_COLLECTED: &str = "Not collected";

/// The maximum number of distinct lists of unavailable data.
const BLIND_SPOTS_MAX: usize = 6;

/// Warn if less than this percentage of a node's statement time has a digest, provided that the total time is at least
/// `CAPTURED_TIME_MIN_S`.
const CAPTURED_PERCENT_MIN: f64 = 50.0;
const CAPTURED_TIME_MIN_S: f64 = 5.0;

pub(crate) async fn caveats(context: &Context<'_>, tables: &[&Table]) -> Result<Vec<Caveat>, Error> {
    let mut caveats = Vec::new();
    for table in tables {
        if [REGRESSIONS, ERRORS, events::SETTINGS, events::SCHEMA, events::RESTARTS, EVENTS]
            .iter()
            .any(|layout| layout.id == table.id)
        {
            // Few fleets have every table, so missing data is a caveat only for statement statistics, which most checks
            // need.
            if table.source.status != Status::NoData || table.id == REGRESSIONS.id {
                caveats.extend(Caveat::of(table.title, &table.source));
            }
            if table.source.is_truncated {
                caveats.push(Caveat::no_data(table.title, TRUNCATED.into()));
            }
        }
        if table.id == SOURCES.id && !table.rows.is_empty() {
            caveats.push(Caveat::no_data(
                "Sources",
                "agents could not read some of their tables; see Source problems".into(),
            ));
        }
    }
    let [current, earlier] = context.both(|range| range.covered("status", &context.nodes.databases()));
    let sql = format!(
        "SELECT COUNT(*) AS nodes, MIN(CONCAT(c.node_type, '/', c.node_id)) AS node FROM ({current}) c
LEFT JOIN ({earlier}) r ON r.node_type = c.node_type AND r.node_id = c.node_id WHERE r.node_id IS NULL"
    );
    let (source, rows) = context.run(sql).await?;
    caveats.extend(Caveat::of("Reference", &source).filter(|caveat| caveat.status != Status::NoData));
    if let Some(row) = rows.first().filter(|row| row.count("nodes") > 0) {
        let message =
            format!("the reference has no data for {}, such as {}", counted(row.count("nodes"), "node"), row.node());
        caveats.push(Caveat::no_data("Regressions", message));
    }
    Ok(caveats)
}

/// The distinct lists of optional data that nodes lack. A read-only account still collects everything, and
/// data that is never collected has no remedy.
async fn unavailable_data(context: &Context<'_>, caveats: &mut Vec<Caveat>) -> Result<Vec<crate::Record>, Error> {
    let samples = context.ends();
    let (read_only, text) = (DiagnosticCode::ReadOnlyAccount.as_str(), stored_text::unavailable_data_sql());
    let never = DiagnosticCode::NeverCollected.as_str();
    let of_texts = format!("SELECT {NODE} AS name, {text} AS unavailable FROM history.sources WHERE {samples}");
    let of_rows = format!(
        "SELECT {NODE} AS name, GROUP_CONCAT(CONCAT(table_name, ': ', CONCAT_WS('; ', cause, remedy))
    ORDER BY table_name, cause SEPARATOR '; ') AS unavailable
FROM history.source_problems WHERE {samples} AND is_optional AND code NOT IN ('{read_only}', '{never}')
GROUP BY node_type, node_id, sample_id, source
UNION ALL {of_texts} AND {NODE} NOT IN (SELECT {NODE} FROM history.source_problems WHERE {samples})"
    );
    let distinct = |lists: &str| {
        format!(
            "SELECT MIN(name) AS node, COUNT(DISTINCT name) AS nodes, unavailable FROM ({lists}) s
WHERE unavailable <> '' GROUP BY unavailable ORDER BY nodes DESC, node LIMIT {BLIND_SPOTS_MAX}"
        )
    };
    if context.has_problem_rows {
        let (source, rows) = context.run(distinct(&of_rows)).await?;
        let Some(caveat) = Caveat::of(NOT_COLLECTED, &source) else { return Ok(rows) };
        // The table has rows, so even an unknown column is a failure.
        caveats.push(Caveat { status: Status::Failed, ..caveat });
    }
    // If this fails, the query for the table of source problems fails too, and reports it.
    Ok(context.run(distinct(&of_texts)).await?.1)
}

/// Adds to `caveats` if the list itself is in doubt.
pub(crate) async fn blind_spots(
    context: &Context<'_>,
    tables: &[&Table],
    caveats: &mut Vec<Caveat>,
) -> Result<Vec<BlindSpot>, Error> {
    let rows = unavailable_data(context, caveats).await?;
    let spot = |subject, row: &crate::Record, message| BlindSpot {
        subject,
        node: row.node(),
        other_nodes: row.count("nodes").saturating_sub(1),
        message,
    };
    let mut spots: Vec<_> = rows.iter().map(|row| spot(NOT_COLLECTED, row, row.string("unavailable").into())).collect();
    let totals = || tables.iter().filter(|table| table.id == TOTALS.id).flat_map(|table| &table.rows);
    for row in totals().filter(|row| row.value("server_time_s") >= CAPTURED_TIME_MIN_S) {
        if let Some(captured) = row.number("captured_percent").filter(|captured| *captured < CAPTURED_PERCENT_MIN) {
            let message = format!(
                "only {} of the statement time has a digest, so a slower statement can be missed; enlarge the digest table, \
                 reuse prepared statements, and on MariaDB enable the consumer events_statements_current",
                percent(captured)
            );
            spots.push(spot("Statements", row, message));
        }
    }
    Ok(spots)
}
