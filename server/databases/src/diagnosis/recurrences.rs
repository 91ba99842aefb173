//! Completes the diagnosis of a period with incidents that its default reference hides.
//!
//! The preceding hour can contain the same problem, which then looks usual. The rule `incident` has a reference without
//! incidents, so each node that only the rule found is analyzed again with that one.

use std::collections::BTreeMap;

use unum_catalog::rules::INCIDENT_RULE;
use unum_report::Request;
use unum_report::model::{Caveat, Diagnosis};
use unum_sql::Error;

use super::current::node_of;
use super::queries::Queries;
use super::request_for_finding;

/// The maximum number of nodes that are analyzed again.
const NODES_MAX: usize = 5;

/// `selected` has the node names and types of the call, or none for all nodes.
pub(super) async fn add(queries: &Queries<'_>, selected: &[String], diagnosis: &mut Diagnosis) -> Result<(), Error> {
    let missed = missed(queries, selected, diagnosis);
    for (id, request) in missed.values().take(NODES_MAX) {
        match queries.diagnose(request, request.from, &|_: &str| true).await {
            Ok(mut again) => {
                again.caveats.retain(|new| diagnosis.caveats.iter().all(|old| old.subject != new.subject));
                diagnosis.caveats.append(&mut again.caveats);
                diagnosis.findings.append(&mut again.findings);
            }
            Err(Error::Invalid(why)) => {
                diagnosis.caveats.push(Caveat::no_data("Findings", format!("finding {id}: {why}")))
            }
            Err(error) => return Err(error),
        }
    }
    if missed.len() > NODES_MAX {
        let message = "the reference may hide incidents on more nodes; see inspection.findings".to_owned();
        diagnosis.caveats.push(Caveat::no_data("Findings", message));
    }
    Ok(())
}

/// For each node without a result, its latest finding in the period, and a request for their overlap.
fn missed(queries: &Queries<'_>, selected: &[String], diagnosis: &Diagnosis) -> BTreeMap<String, (u64, Request)> {
    let (caller, range) = (queries.caller, diagnosis.range);
    let mut latest = BTreeMap::new();
    for (id, finding) in caller.rules().findings() {
        let had_ended = finding.resolution > 0 && finding.last_seen_at_us <= range.from.0;
        let overlaps = finding.started_at_us <= range.to.0 && !had_ended;
        if overlaps && finding.rule == INCIDENT_RULE && caller.may_see(finding) {
            latest.insert(node_of(finding), id);
        }
    }
    let is_missed = |node: &String| {
        let selects = |name: &String| name == node || node.split('/').next() == Some(name.as_str());
        (selected.is_empty() || selected.iter().any(selects))
            && !diagnosis.omitted_nodes.contains(node)
            && !diagnosis.findings.iter().any(|found| found.node == *node || found.nodes.contains(node))
    };
    let overlap = |(node, id): (String, u64)| {
        // This fails only if the samples before the finding have expired, so that there is no better reference.
        let mut request = request_for_finding(caller, id).ok()?;
        (request.from, request.to) = (request.from.max(range.from), request.to.min(range.to));
        (request.from < request.to).then_some((node, (id, request)))
    };
    latest.into_iter().filter(|(node, _)| is_missed(node)).filter_map(overlap).take(NODES_MAX + 1).collect()
}
