//! Completes the diagnosis of a period with incidents that its default reference hides.
//!
//! The preceding hour can contain the same problem, which then looks usual. The rule `incident` has a reference without
//! incidents, so each node that only the rule found is analyzed again with that one.

use std::collections::BTreeMap;

use unum_proto::stored::Finding;
use unum_sdk::Error;

use crate::context::Context;
use crate::model::{Caveat, Diagnosis};
use crate::periods::Timeline;
use crate::{Nodes, Record, Sql, diagnose};

/// The maximum number of nodes that are analyzed again.
const NODES_MAX: usize = 5;

/// The number of samples, up to the end of a report's range, among which a finding's reference is chosen.
const SAMPLES_MAX: usize = 20_000;

const SUBJECT: &str = "Findings";

/// A finding of the rule `incident`.
#[derive(Debug)]
pub struct RuleFinding<'a> {
    pub id: u64,
    /// The node, as `type/id`.
    pub node: String,
    /// Only its times and its resolution are read.
    pub stored: &'a Finding,
}

/// Adds the hidden incidents of the `selected` nodes. `findings` are sorted oldest first.
///
/// # Errors
/// As [`diagnose`].
pub async fn add_recurrences(
    sql: &dyn Sql,
    (timeline, findings): (&Timeline, &[RuleFinding<'_>]),
    selected: &Nodes,
    diagnosis: &mut Diagnosis,
) -> Result<(), Error> {
    let range = diagnosis.range;
    let overlap = |latest: &RuleFinding<'_>| {
        let earlier = findings.iter().filter(|other| other.id < latest.id && other.node == latest.node);
        let earlier: Vec<_> = earlier.map(|other| other.stored).collect();
        // This fails only if the samples before the finding have expired, so that there is no better reference.
        let mut request = timeline.request_for_finding(latest.stored, &earlier, Nodes::named([&latest.node]))?;
        (request.from, request.to) = (request.from.max(range.from), request.to.min(range.to));
        (request.from < request.to).then_some((latest.id, request))
    };
    let missed = missed(findings, selected, diagnosis);
    let requests: Vec<_> = missed.into_values().filter_map(overlap).take(NODES_MAX + 1).collect();
    for (id, request) in requests.iter().take(NODES_MAX) {
        match diagnose(sql, request).await {
            Ok(mut again) => {
                again.caveats.retain(|new| diagnosis.caveats.iter().all(|old| old.subject != new.subject));
                diagnosis.caveats.append(&mut again.caveats);
                diagnosis.findings.append(&mut again.findings);
            }
            Err(Error::Refused(why)) => {
                diagnosis.caveats.push(Caveat::no_data(SUBJECT, format!("finding {id}: {why}")))
            }
            Err(error) => return Err(error),
        }
    }
    if requests.len() > NODES_MAX {
        let message = "the reference may hide incidents on more nodes; see inspection.findings".to_owned();
        diagnosis.caveats.push(Caveat::no_data(SUBJECT, message));
    }
    Ok(())
}

/// For each node without a result, its latest finding in the period.
fn missed<'a>(
    findings: &'a [RuleFinding<'a>],
    selected: &Nodes,
    diagnosis: &Diagnosis,
) -> BTreeMap<&'a str, &'a RuleFinding<'a>> {
    let range = diagnosis.range;
    let is_missed = |RuleFinding { node, stored, .. }: &&RuleFinding<'_>| {
        let had_ended = stored.resolution > 0 && stored.last_seen_at_us <= range.from.0;
        stored.started_at_us <= range.to.0
            && !had_ended
            && selected.contains(node)
            && !diagnosis.omitted_nodes.contains(node)
            && !diagnosis.findings.iter().any(|found| found.node == *node || found.nodes.contains(node))
    };
    findings.iter().filter(is_missed).map(|finding| (finding.node.as_str(), finding)).collect()
}

/// Like [`add_recurrences`], but reads the findings and samples with SQL. Keeps the first `findings_max` findings.
pub(crate) async fn add_to_report(
    sql: &dyn Sql,
    context: &Context<'_>,
    findings_max: usize,
    diagnosis: &mut Diagnosis,
) -> Result<(), Error> {
    let end = context.range.to.literal();
    // The table of rule findings reports it if they cannot be read.
    let (_, rows) = context
        .run(format!(
            "SELECT id, CONCAT(node_type, '/', node_id) AS node, started_at, last_seen_at, resolved_at, acknowledged_at
FROM inspection.findings WHERE rule = 'incident' AND started_at <= {end} AND {} ORDER BY id",
            context.nodes.condition()
        ))
        .await?;
    let stored: Vec<Finding> = rows.iter().map(times_of).collect();
    let finding = |(row, stored): (&Record, _)| RuleFinding { id: row.count("id"), node: row.node(), stored };
    let findings: Vec<_> = rows.iter().zip(&stored).map(finding).collect();
    // A node may also be among the findings that the report omits.
    if diagnosis.omitted_findings > 0 || missed(&findings, context.nodes, diagnosis).is_empty() {
        return Ok(());
    }
    let (source, samples) = context
        .run(format!(
            "SELECT sampled_at FROM information_schema.history_samples WHERE NOT is_lost AND sampled_at <= {end}
ORDER BY sample_id DESC LIMIT {SAMPLES_MAX}"
        ))
        .await?;
    diagnosis.caveats.extend(Caveat::of(SUBJECT, &source));
    let timeline = Timeline::of(samples.iter().rev().filter_map(|row| Some(row.time("sampled_at")?.0)));
    add_recurrences(sql, (&timeline, &findings), context.nodes, diagnosis).await?;
    diagnosis.omitted_findings = diagnosis.findings.len().saturating_sub(findings_max);
    diagnosis.findings.truncate(findings_max);
    Ok(())
}

fn times_of(row: &Record) -> Finding {
    let time = |column: &str| row.time(column).map(|time| time.0);
    Finding {
        started_at_us: time("started_at").unwrap_or_default(),
        last_seen_at_us: time("last_seen_at").unwrap_or_default(),
        resolution: time("resolved_at").is_some().into(),
        acknowledged_at_us: time("acknowledged_at"),
        ..Finding::default()
    }
}
