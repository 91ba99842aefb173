//! Findings of the rule `incident`: when they are announced again, and which other findings they explain.
//!
//! This concerns only rows with `IncidentDetails`, which require feature level 4.

use std::collections::BTreeMap;

use unum_proto::stored::{Finding, IncidentDetails, Severity};

use super::{Rules, VALUE_BYTES_MAX};

/// The name of the built-in rule whose findings are incidents.
pub const INCIDENT_RULE: &str = "incident";

/// The number of announced culprits that a finding remembers.
const CULPRITS_MAX: usize = 16;

const EXPLAINED_RULES_MAX: usize = 32;

/// What the analysis knows about a finding beyond its row's columns.
pub fn incident_details(finding: &Finding) -> Option<&IncidentDetails> {
    finding.row.as_ref()?.incident.as_ref()
}

pub(super) fn is_within_limits(details: &IncidentDetails) -> bool {
    let IncidentDetails { severity: _, culprit: _, grade, runner_up, runner_up_grade, impact, explained_rules } =
        details;
    let mut texts = [grade, runner_up, runner_up_grade, impact].into_iter().chain(explained_rules);
    explained_rules.len() <= EXPLAINED_RULES_MAX && texts.all(|text| text.len() <= VALUE_BYTES_MAX)
}

/// The severity that a finding's rule declares, as stored.
pub(super) fn declared_severity(finding: &Finding) -> i32 {
    if finding.raised_at_us.is_some() || incident_details(finding).is_some() {
        Severity::Warning.into()
    } else {
        finding.severity
    }
}

/// Applies the severity and the culprit of a finding's latest row. Returns whether it must be announced again.
///
/// Once it has fired, its severity never falls, so every destination that received it also receives its resolution. A
/// culprit is announced once, so a cause that comes and goes sends no further messages.
pub(super) fn revise(finding: &mut Finding, had_fired: bool) -> bool {
    let Some((severity, culprit)) = incident_details(finding).map(|details| (details.severity(), details.culprit))
    else {
        return false;
    };
    let culprit = (culprit != 0).then_some(culprit);
    if !had_fired {
        finding.set_severity(severity);
        finding.culprits = Vec::from_iter(culprit);
        return false;
    }
    let has_risen = severity > finding.severity();
    if has_risen {
        finding.set_severity(severity);
        finding.raised_at_us = Some(finding.last_seen_at_us);
        // The user acknowledged a lesser problem.
        (finding.acknowledged_at_us, finding.acknowledged_by) = (None, String::new());
    }
    let new_culprit = culprit.filter(|culprit| !finding.culprits.contains(culprit));
    finding.culprits.extend(new_culprit);
    if finding.culprits.len() > CULPRITS_MAX {
        finding.culprits.remove(0);
    }
    let is_revised = has_risen || new_culprit.is_some();
    if is_revised {
        finding.revised_at_us = Some(finding.last_seen_at_us);
    }
    is_revised
}

/// An index of the open incidents, by node type, node ID and the name of a rule that they explain.
#[derive(Debug)]
pub struct Explanations<'a>(BTreeMap<(&'a str, &'a str, &'a str), (u64, &'a Finding)>);

impl<'a> Explanations<'a> {
    /// Indexes the incidents that have fired. If several explain a rule, the most severe wins, then the oldest.
    pub fn of(rules: &'a Rules) -> Self {
        let mut index = BTreeMap::new();
        for (id, incident) in rules.open_of(INCIDENT_RULE).filter(|(_, incident)| incident.fired_at_us.is_some()) {
            let Some(row) = &incident.row else { continue };
            for rule in row.incident.iter().flat_map(|details| &details.explained_rules) {
                let key = (row.node_type.as_str(), row.node_id.as_str(), rule.as_str());
                let chosen = index.entry(key).or_insert((id, incident));
                if incident.severity() > chosen.1.severity() {
                    *chosen = (id, incident);
                }
            }
        }
        Self(index)
    }

    /// The incident that explains an open finding, with its ID.
    pub fn incident_of(&self, finding: &'a Finding) -> Option<(u64, &'a Finding)> {
        let row = finding.row.as_ref().filter(|_| finding.resolution == 0)?;
        self.0.get(&(row.node_type.as_str(), row.node_id.as_str(), finding.rule.as_str())).copied()
    }
}
