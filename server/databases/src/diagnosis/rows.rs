//! The result of the analysis functions: a row for each incident, then one for each check that could not be made.

use std::sync::Arc;

use unum_proto::stored::{IncidentDetails, RuleStatus, Severity};
use unum_proto::typed_rows;
use unum_report::model::{Cause, Caveat, Finding, Status};
use unum_sql::Error;
use unum_sql::analysis::{Analysis, Gaps};
use unum_sql::tables::read_context::{Reads, SystemTable};
use xxhash_rust::xxh3::xxh3_64;

/// An incident as it affects one node.
#[derive(Debug, Clone)]
pub(super) struct Incident {
    /// As `type/id`.
    pub(super) node: String,
    pub(super) kind: String,
    pub(super) summary: String,
    pub(super) cause: Option<String>,
    /// The grade of `cause`.
    pub(super) grade: Option<String>,
    pub(super) details: Arc<Finding>,
}

fn cause_text(cause: &Cause, node: &str) -> String {
    let place = if cause.node == node || cause.summary.contains(&cause.node) {
        String::new()
    } else {
        format!("On {}: ", cause.node)
    };
    let statement = cause.statement.as_ref().map(|text| format!(" Statement: {text}")).unwrap_or_default();
    format!("{place}{}{statement}", cause.summary)
}

impl Incident {
    /// The incident on its most affected node.
    pub(super) fn new(finding: Finding) -> Self {
        Self::on(&finding.node.clone(), &Arc::new(finding))
    }

    pub(super) fn on(node: &str, finding: &Arc<Finding>) -> Self {
        let (kind, summary) = match finding.effects.iter().find(|effect| effect.node == node) {
            _ if finding.node == node => (finding.kind, finding.summary.clone()),
            Some(effect) => (effect.kind, effect.summary.clone()),
            None => (finding.kind, format!("As on {}: {}", finding.node, finding.summary)),
        };
        let cause = finding.cause.as_ref().map(|cause| cause_text(cause, node));
        let grade = finding.cause.as_ref().map(|cause| cause.grade.name().to_owned());
        Self { node: node.to_owned(), kind: kind.to_owned(), summary, cause, grade, details: Arc::clone(finding) }
    }

    pub(super) fn severity(&self) -> Severity {
        match self.details.severity {
            "critical" => Severity::Critical,
            "info" => Severity::Info,
            _ => Severity::Warning,
        }
    }

    fn runner_up(&self) -> Option<String> {
        self.details.runner_up.as_ref().map(|cause| cause_text(cause, &self.node))
    }

    fn runner_up_grade(&self) -> Option<&'static str> {
        self.details.runner_up.as_ref().map(|cause| cause.grade.name())
    }

    /// The impact is measured only on the most affected node.
    fn impact(&self) -> Option<&str> {
        self.details.impact.as_ref().filter(|_| self.details.node == self.node).map(|impact| impact.summary.as_str())
    }

    fn culprit(&self) -> Option<String> {
        self.details.cause.as_ref().map(Cause::culprit)
    }

    /// What its finding stores beside the rule's columns.
    pub(super) fn stored(&self) -> IncidentDetails {
        IncidentDetails {
            severity: self.severity().into(),
            culprit: self.culprit().map_or(0, |culprit| xxh3_64(culprit.as_bytes())),
            grade: self.grade.clone().unwrap_or_default(),
            runner_up: self.runner_up().unwrap_or_default(),
            runner_up_grade: self.runner_up_grade().unwrap_or_default().to_owned(),
            impact: self.impact().unwrap_or_default().to_owned(),
            explained_rules: self.details.explained_rules(&self.node).into_iter().map(str::to_owned).collect(),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) incidents: Vec<Incident>,
    pub(super) caveats: Vec<Caveat>,
    /// The number of nodes that were left out.
    pub(super) omitted: usize,
    /// Why samples were left out.
    pub(super) skipped: Option<String>,
    /// Why nothing could be analyzed.
    pub(super) no_data: Option<String>,
    pub(super) stale_findings: Vec<u64>,
}

impl Outcome {
    pub(super) fn into_analysis(self) -> Result<Analysis, Error> {
        let Self { incidents, mut caveats, omitted, skipped, no_data, stale_findings } = self;
        let failed = caveats.iter().find(|caveat| matches!(caveat.status, Status::Failed | Status::Withheld));
        let mut problem = failed.map(|Caveat { subject, message, .. }| {
            (RuleStatus::Error, format!("the analysis is incomplete: {subject}: {message}"))
        });
        let omitted = (omitted > 0)
            .then(|| format!("the analysis left out {omitted} of the nodes; run diagnose() for fewer nodes"));
        for (message, status, rule_status) in [
            (omitted.or(skipped), Status::Failed, RuleStatus::Truncated),
            (no_data, Status::NoData, RuleStatus::NoData),
        ] {
            let Some(message) = message else { continue };
            problem.get_or_insert_with(|| (rule_status, message.clone()));
            caveats.push(Caveat { subject: "Analysis".to_owned(), status, message });
        }

        let mut rows = Vec::new();
        for incident in &incidents {
            let json = serde_json::to_string(&*incident.details).map_err(|error| Error::Internal(error.to_string()))?;
            rows.push(row(rows.len(), "incident", &incident.kind, &incident.summary, Some(incident), Some(&json)));
        }
        for Caveat { subject, status, message } in &caveats {
            let status = match status {
                Status::Ok | Status::NoData => "no data",
                Status::Withheld => "withheld",
                Status::Failed => "failed",
            };
            rows.push(row(rows.len(), status, subject, message, None, None));
        }
        Ok(Analysis { rows, gaps: Gaps { problem, stale_findings } })
    }
}

typed_rows! {
    const COLUMNS;
    fn row(index: usize, status: &str, kind: &str, summary: &str, incident: Option<&Incident>, json: Option<&str>) {
        let (node_type, node_id) = incident.and_then(|incident| incident.node.split_once('/')).unzip();
        let details = incident.map(|incident| &*incident.details);
        let step = details.and_then(|details| details.next_steps.first());
        let (runner_up, culprit) = (incident.and_then(Incident::runner_up), incident.and_then(Incident::culprit));
    }
    "ordinal": UInt64, "Position, from 1 for the most important" => index as u64 + 1;
    "status": Text, "incident or, for a check that was not made: no data, withheld or failed" => status;
    "severity": Text, "critical, warning, or info for load without a victim" => details.map(|details| details.severity);
    "kind": Text, "Kind of symptom, or the check that was not made" => kind;
    "node_type": Text, "Node type" => node_type;
    "node_id": Text, "Node ID" => node_id;
    "other_nodes": UInt64, "Number of further affected nodes" => details.map(|details| details.other_nodes);
    "summary": Text, "The symptom, or why the check was not made" => summary;
    "cause": Text, "Root cause; NULL if the evidence supports none" => incident.and_then(|incident| incident.cause.as_deref());
    "statement": Text, "Affected statement" => details.and_then(|details| details.statement.as_deref());
    "digest": Text, "Its digest" => details.and_then(|details| details.digest.as_deref());
    "next_step": Text, "What to do first" => step.map(|step| step.text.as_str());
    "next_step_sql": Text, "SQL for that step" => step.and_then(|step| step.sql.as_deref());
    "next_step_node": Text, "Node whose database runs that SQL; NULL for Unum" => step.and_then(|step| step.run_on.as_deref());
    "started_at": Timestamp, "Its start, or that of the first affected interval" => details.map(|details| details.started_at.unwrap_or(details.onset.from).0);
    "last_seen_at": Timestamp, "Time of the last sample that shows it" => details.map(|details| details.last_seen.0);
    "db_time_s": Float64, "Database time that it cost, in seconds" => details.and_then(|details| details.db_time_s);
    "details": Text, "The report's finding as JSON" => json;
    "grade": Text, "Evidence for the cause: observed or measured" => incident.and_then(|incident| incident.grade.as_deref());
    "runner_up": Text, "Next best explanation; only a possibility if it is coincident" => runner_up.as_deref();
    "runner_up_grade": Text, "Evidence for it: observed, measured or coincident" => incident.and_then(Incident::runner_up_grade);
    "impact": Text, "Harm to the node's work; NULL if it was not measured" => incident.and_then(Incident::impact);
    "culprit": Text, "Key of the cause that stays the same while its figures change" => culprit.as_deref();
}

/// The result schema of `history.diagnose`. It is not registered as a table.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: "history",
    name: "diagnose",
    comment: "Incidents and their causes",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |_| Vec::new(),
};
