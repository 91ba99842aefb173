//! The texts of an incident's alert, and its links to the alerts that it explains.

use std::collections::BTreeSet;

use unum_catalog::rules::{Explanations, Rules};
use unum_proto::stored::IncidentDetails;

use super::alert::{Alert, Origin};
use super::outbox::{Notice, Subject};

/// The sentences that follow an incident's symptom. `cause` is empty if it is unknown.
pub(super) fn diagnosis(cause: &str, details: Option<&IncidentDetails>) -> Vec<String> {
    let stated = (!cause.is_empty()).then(|| format!("Cause: {cause}"));
    let Some(IncidentDetails { grade, runner_up, runner_up_grade, impact, .. }) = details else {
        return Vec::from_iter(stated);
    };
    let mut sentences = vec![match stated {
        Some(stated) if grade.is_empty() => stated,
        Some(stated) => format!("{stated} (Grade: {grade}.)"),
        None => "The cause is unknown.".to_owned(),
    }];
    if !runner_up.is_empty() {
        let role = if cause.is_empty() { "One possibility" } else { "Runner-up" };
        sentences.push(format!("{role} ({runner_up_grade}): {runner_up}"));
    }
    if !impact.is_empty() {
        sentences.push(format!("Impact: {impact}"));
    }
    sentences
}

/// Links the alerts of a chat message to their incidents. `alerts` are those of `notices`, in the same order.
pub(super) fn link(origin: &Origin, rules: &Rules, notices: &[Notice], alerts: &mut [Alert]) {
    let explanations = Explanations::of(rules);
    let firing_id = |notice: &Notice| match notice.subject {
        Subject::Finding(id, _) if notice.ended_at_us.is_none() => Some(id),
        _ => None,
    };
    let notified: BTreeSet<u64> = notices.iter().filter_map(firing_id).collect();
    let others = rules.open().filter(|(id, finding)| finding.fired_at_us.is_some() && !notified.contains(id));
    let explained: BTreeSet<(u64, &str)> =
        others.filter_map(|(_, other)| Some((explanations.incident_of(other)?.0, other.rule.as_str()))).collect();
    for (notice, alert) in notices.iter().zip(alerts) {
        let Some(id) = firing_id(notice) else { continue };
        let own = explained.range((id, "")..).take_while(|(incident, _)| *incident == id);
        alert.also_explains = own.map(|(_, rule)| (*rule).to_owned()).collect();
        let incident = rules.finding(id).and_then(|finding| explanations.incident_of(finding));
        alert.incident = incident.map(|(id, incident)| Box::new(Alert::of_finding(origin, rules, id, incident)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diagnosis_states_only_a_supported_cause_as_fact() {
        let details = |grade: &str| IncidentDetails {
            grade: grade.into(),
            runner_up: "A setting changed.".into(),
            runner_up_grade: "coincident".into(),
            ..IncidentDetails::default()
        };
        for (cause, details, expected) in [
            ("A lock.", None, "Cause: A lock."),
            ("", None, ""),
            ("", Some(IncidentDetails::default()), "The cause is unknown."),
            ("", Some(details("")), "The cause is unknown. One possibility (coincident): A setting changed."),
            (
                "A lock.",
                Some(details("observed")),
                "Cause: A lock. (Grade: observed.) Runner-up (coincident): A setting changed.",
            ),
        ] {
            assert_eq!(diagnosis(cause, details.as_ref()).join(" "), expected);
        }
    }
}
