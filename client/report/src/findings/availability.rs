//! Findings without a known cost in database time: nodes that were not up, and replication problems.

use unum_sdk::Error;

use super::Checks;
use crate::Nodes;
use crate::context::Context;
use crate::model::{Finding, Table};
use crate::sections::LAG_MAX_S;
use crate::units::{counted, seconds};

/// The latest outage, and how many other nodes had one.
pub(super) async fn outage(checks: &mut Checks<'_>, outages: &Table) -> Result<Option<Finding>, Error> {
    let Some(row) = outages.rows.first() else { return Ok(None) };
    let (status, samples) = (row.text("worst_status").unwrap_or_default(), counted(row.count("samples"), "sample"));
    let summary = format!("A node was not up in {samples}; its status reached {status}.");
    let Some(mut finding) = Finding::new(checks.context, "node_down", summary, row, &outages.source) else {
        return Ok(None);
    };
    finding.other_nodes = row.count("affected").saturating_sub(1);
    let sql = format!(
        "SELECT message FROM history.sources WHERE {} AND {} AND state = 'failing' ORDER BY sample_id LIMIT 1",
        finding.samples(checks.context).condition(),
        Nodes::named([&finding.node]).condition()
    );
    let (source, rows) = checks.run("Source problems", sql).await?;
    if let Some(message) = rows.first().and_then(|row| row.text("message")) {
        finding.add_detail(format!("Its agent reported: {message}"), None, &source);
    }
    Ok(Some(finding))
}

/// The channel that was stopped longest or, if none was, the one that lagged most.
pub(super) fn replication(context: &Context<'_>, channels: &Table) -> Option<Finding> {
    let row = channels.rows.first()?;
    let summary = match (row.count("stopped_samples"), row.number("peak_lag_s")) {
        (0, Some(lag_s)) if lag_s >= LAG_MAX_S => format!("Replication lagged by up to {}.", seconds(lag_s)),
        (0, _) => return None,
        (samples, _) => format!("Replication was stopped in {}.", counted(samples, "sample")),
    };
    let mut finding = Finding::new(context, "replication", summary, row, &channels.source)?;
    finding.other_nodes = row.count("affected").saturating_sub(1);
    if let Some(error) = row.text("error").filter(|error| !error.is_empty()) {
        finding.add_detail(format!("The replica reported: {error}"), None, &channels.source);
    }
    Some(finding)
}
