//! What each kind of destination receives during the life of an incident.

use tokio::time::Instant;
use unum_catalog::{Command, State};
use unum_proto::model::FeatureLevel;
use unum_proto::stored::rule_step::Kind as Step;
use unum_proto::stored::{
    IncidentDetails, RuleDefinition, RuleDefinitions, RuleResult, RuleRow, RuleStatus, Severity, UnsampledResults,
};

use super::alarms::Recent;
use super::alert::{Alert, Origin};
use super::outbox::{Current, Notice, Outbox};
use super::{AlertsSection, incident, slack};

struct Catalog(State);

impl Catalog {
    fn new() -> Self {
        let mut catalog = Self(State::default());
        catalog.0.raise_level_offline(FeatureLevel::NEWEST, 0);
        let rule = |(name, select): (&str, &str)| RuleDefinition {
            name: name.into(),
            severity: Severity::Warning.into(),
            select: select.into(),
            ..RuleDefinition::default()
        };
        let rules = [("incident", "SELECT * FROM current_incidents()"), ("lock_wait", "SELECT 1")].map(rule).into();
        catalog.apply(&Command::StepRules { at_us: 0, step: Step::Install(RuleDefinitions { rules }) });
        catalog
    }

    fn apply(&mut self, command: &Command) {
        let revision = self.0.revision + 1;
        drop(self.0.apply_entry(revision, &command.encode().unwrap()).unwrap());
    }

    fn evaluate(&mut self, rule: &str, row: Option<RuleRow>) {
        let result = RuleResult {
            rule: rule.into(),
            rule_version: self.0.rules().rule(rule).unwrap().version,
            status: RuleStatus::Ok.into(),
            rows: Vec::from_iter(row),
            ..RuleResult::default()
        };
        let (revision, at_us) = (self.0.revision, self.0.revision as i64 * 60_000_000);
        let step = Step::UnsampledResults(UnsampledResults { revision, at_us, results: vec![result] });
        self.apply(&Command::StepRules { at_us, step });
    }

    fn deliver(&self, outbox: &mut Outbox) -> Vec<Notice> {
        let changes = outbox.changes(Current { rules: self.0.rules(), alarms: &Recent::new(Instant::now()) });
        outbox.acknowledge(self.0.rules(), &changes, changes.len());
        changes
    }

    fn chat(&self, outbox: &mut Outbox) -> String {
        let (notices, origin) = (self.deliver(outbox), origin());
        let mut alerts = Vec::from_iter(notices.iter().map(|notice| Alert::of(&origin, self.0.rules(), notice)));
        incident::link(&origin, self.0.rules(), &notices, &mut alerts);
        slack::text(&origin, &alerts)
    }
}

fn origin() -> Origin {
    Origin::new(&AlertsSection::default(), "c".into(), "c".into(), None)
}

fn row(value: &str) -> RuleRow {
    RuleRow { node_type: "db".into(), node_id: "a".into(), value: value.into(), ..RuleRow::default() }
}

fn incident_row(severity: Severity, culprit: u64) -> RuleRow {
    let incident = Some(IncidentDetails {
        severity: severity.into(),
        culprit,
        grade: "observed".into(),
        explained_rules: vec!["lock_wait".into()],
        ..IncidentDetails::default()
    });
    RuleRow { reference: format!("Session {culprit}."), incident, ..row("Writes wait.") }
}

fn outline(alert: &Alert) -> String {
    format!("{} {} {}", alert.annotations["state"], alert.labels["severity"], alert.annotations["cause"])
}

#[test]
fn incident_is_sent_again_when_it_rises_or_its_culprit_changes_even_across_failovers() {
    use Severity::{Critical, Warning};
    let (risen, resolved) = ("firing critical Session 2.", "resolved critical Session 2.");
    let superseded = "resolved warning Session 2.";
    for has_failovers in [false, true] {
        let (mut catalog, origin) = (Catalog::new(), origin());
        let mut outboxes = [Warning, Critical].map(|min_severity| (min_severity, Outbox::new(min_severity, 0)));
        // The row; what is sent from warning and from critical on; and what Alertmanager must also resolve.
        for (row, expected, expected_superseded) in [
            (Some((Warning, 1)), ["firing warning Session 1.", ""], ""),
            (Some((Warning, 1)), ["", ""], ""),
            (Some((Warning, 2)), ["firing warning Session 2.", ""], ""),
            (Some((Critical, 2)), [risen, risen], superseded),
            (Some((Warning, 2)), ["", ""], ""),
            (None, ["", ""], ""),
            (None, [resolved, resolved], superseded),
        ] {
            catalog.evaluate("incident", row.map(|(severity, culprit)| incident_row(severity, culprit)));
            let rules = catalog.0.rules();
            for ((min_severity, outbox), expected) in outboxes.iter_mut().zip(expected) {
                let notices = catalog.deliver(outbox);
                let sent = notices.iter().map(|notice| outline(&Alert::of(&origin, rules, notice)));
                assert_eq!(sent.collect::<String>(), expected, "{row:?}");
                let ended = notices.iter().filter_map(|notice| Alert::superseded(&origin, rules, notice));
                assert_eq!(ended.map(|alert| outline(&alert)).collect::<String>(), expected_superseded, "{row:?}");
                if has_failovers {
                    *outbox = Outbox::resume(*min_severity, &outbox.record().unwrap(), rules);
                }
            }
        }
    }
}

#[test]
fn chat_relates_a_finding_to_its_incident_in_whichever_order_they_fire() {
    let (headline, lock_wait) = ("`incident on db/a: Writes wait.`", "*WARNING* `lock_wait on db/a: 40 s`");
    let incident = format!("*WARNING* {headline}\n↳ `Cause: Session 1. (Grade: observed.)`");
    for (messages, expected) in [
        (vec![vec!["lock_wait", "incident"]], format!("2 firing\n{incident}\n    • {lock_wait}")),
        (vec![vec!["lock_wait"], vec!["incident"]], format!("1 firing\n{incident}\n↳ Also explains `lock_wait`")),
        (vec![vec!["incident"], vec!["lock_wait"]], format!("1 firing\n{lock_wait}\n↳ Part of {headline}")),
    ] {
        let (mut catalog, mut outbox, mut last) = (Catalog::new(), Outbox::new(Severity::Warning, 0), String::new());
        for rules in messages {
            for rule in rules {
                let row = if rule == "incident" { incident_row(Severity::Warning, 1) } else { row("40 s") };
                catalog.evaluate(rule, Some(row));
            }
            last = catalog.chat(&mut outbox);
        }
        assert_eq!(last, format!("Unum cluster `c`: {expected}"));
    }
}
