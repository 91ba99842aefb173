//! The labels and texts of an alert, which all formats share.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use unum_catalog::rules::{Rules, severity_name, state_name};
use unum_common::clock;
use unum_proto::stored::{Finding, Severity};

use super::alarms::AlarmKey;
use super::incident;
use super::outbox::{Notice, Subject};
use super::settings::AlertsSection;

/// How long a finding's alert stays active without being resent. It is long, so that an outage of Unum does not look
/// like the recovery of a database.
const FINDING_LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// How long an alarm's alert stays active without being resent. It is short, because a lost replica cannot resolve its
/// alarms.
const ALARM_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// How long the heartbeat alert stays active without being resent. It is long enough to tolerate two lost heartbeats.
pub(super) const HEARTBEAT_LIFETIME: Duration = Duration::from_secs(100);

/// The cluster's identity as it appears in alerts.
pub(super) struct Origin {
    /// The value of the label `unum_cluster`, which survives a restore.
    pub(super) label: String,
    pub(super) cluster_id: String,
    pub(super) name: Option<String>,
    console_url: Option<String>,
}

impl Origin {
    pub(super) fn new(section: &AlertsSection, label: String, cluster_id: String, own_console: Option<String>) -> Self {
        let configured = section.console_url.as_ref().map(|url| url.0.as_str().trim_end_matches('/').to_owned());
        Self { label, cluster_id, name: section.cluster_name.clone(), console_url: configured.or(own_console) }
    }

    fn link(&self, route: &str) -> Option<String> {
        self.console_url.as_ref().map(|base| format!("{base}/#/{route}"))
    }
}

pub(super) type Fields = BTreeMap<&'static str, String>;

/// An alert that is ready to send. Its labels identify it, so values that change belong in the annotations.
#[derive(Debug)]
pub(super) struct Alert {
    /// An ID that stays the same across the alert's firing, its resolution and repeated deliveries.
    pub(super) id: String,
    pub(super) labels: Fields,
    pub(super) annotations: Fields,
    pub(super) url: Option<String>,
    pub(super) started_at_us: i64,
    pub(super) ended_at_us: Option<i64>,
    /// How long Alertmanager keeps the alert active unless it is resent.
    pub(super) lifetime: Duration,
    /// The start of the annotation `summary`.
    pub(super) headline: String,
    /// The rest of an incident's `summary`, by sentence.
    pub(super) diagnosis: Vec<String>,
    /// In chat, the incident that explains this alert.
    pub(super) incident: Option<Box<Alert>>,
    /// In chat, the rules of the findings that this incident explains, and that are not in the same message.
    pub(super) also_explains: Vec<String>,
}

pub(super) fn time(us: i64) -> String {
    DateTime::from_timestamp_micros(us).unwrap_or_default().to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// The non-empty values, each after its prefix.
fn phrase(parts: &[(&str, &str)]) -> String {
    parts.iter().filter(|(_, value)| !value.is_empty()).flat_map(|(prefix, value)| [*prefix, *value]).collect()
}

fn unless_zero(number: u64) -> String {
    if number == 0 { String::new() } else { number.to_string() }
}

impl Alert {
    /// An alert that starts now. Empty values are left out.
    fn new(origin: &Origin, id: String, labels: &[(&'static str, &str)], annotations: &[(&'static str, &str)]) -> Self {
        let fields = |own: &[(&'static str, &str)], common: (&'static str, &str)| -> Fields {
            let present = own.iter().copied().chain([common]).filter(|(_, value)| !value.is_empty());
            present.map(|(name, value)| (name, value.to_owned())).collect()
        };
        let annotations = fields(annotations, ("cluster_name", origin.name.as_deref().unwrap_or_default()));
        Self {
            id: format!("{}/{id}", origin.label),
            labels: fields(labels, ("unum_cluster", &origin.label)),
            headline: annotations.get("summary").cloned().unwrap_or_default(),
            annotations,
            url: origin.link("overview"),
            started_at_us: clock::now_us(),
            ended_at_us: None,
            lifetime: HEARTBEAT_LIFETIME,
            diagnosis: Vec::new(),
            incident: None,
            also_explains: Vec::new(),
        }
    }

    pub(super) fn of(origin: &Origin, rules: &Rules, notice: &Notice) -> Self {
        let mut alert = match &notice.subject {
            Subject::Finding(id, finding) => Self::of_finding(origin, rules, *id, finding),
            Subject::Alarm { key, message, started_at_us } => Self::of_alarm(origin, key, message, *started_at_us),
        };
        if let Some(ended_at_us) = notice.ended_at_us {
            alert.ended_at_us = Some(ended_at_us.max(alert.started_at_us));
            alert.annotations.insert("state", "resolved".to_owned());
        }
        alert
    }

    /// The resolution of the warning that an incident was before it became critical. Alertmanager identifies alerts by
    /// their labels, so it would keep both.
    pub(super) fn superseded(origin: &Origin, rules: &Rules, notice: &Notice) -> Option<Self> {
        let Subject::Finding(_, finding) = &notice.subject else { return None };
        let ended = Notice { subject: notice.subject.clone(), ended_at_us: Some(finding.raised_at_us?) };
        let mut alert = Self::of(origin, rules, &ended);
        alert.labels.insert("severity", severity_name(Severity::Warning).to_owned());
        let summary = phrase(&[("The incident became critical: ", &alert.headline)]);
        alert.annotations.insert("summary", summary);
        Some(alert)
    }

    pub(super) fn of_finding(origin: &Origin, rules: &Rules, id: u64, finding: &Finding) -> Self {
        let row = finding.row.clone().unwrap_or_default();
        let definition = rules.rule(&finding.rule).and_then(|rule| rule.definition.as_ref());
        let node = phrase(&[("", &row.node_type), ("/", &row.node_id)]);
        let is_incident = definition.is_some_and(unum_sql::rules::follows_incidents);
        let (item, reference, cause): (&str, &str, &str) =
            if is_incident { ("", "", &row.reference) } else { (&row.item, &row.reference, "") };
        let before_value = if item.is_empty() { ": " } else { " = " };
        let headline = phrase(&[
            ("", &finding.rule),
            (" on ", node.trim_start_matches('/')),
            (": ", item),
            (before_value, &row.value),
            (", reference ", reference),
        ]);
        let diagnosis = incident::diagnosis(cause, row.incident.as_ref());
        let summary = phrase(&[("", &headline), (" ", &diagnosis.join(" "))]);
        let details = row.incident.clone().unwrap_or_default();
        let alert = Self::new(
            origin,
            // Include the start time, because a restored cluster reuses finding IDs.
            format!("finding/{id}/{}", finding.started_at_us),
            &[
                ("alertname", &finding.rule),
                ("severity", severity_name(finding.severity())),
                ("node_type", &row.node_type),
                ("node_id", &row.node_id),
                ("item", &row.item),
            ],
            &[
                ("summary", &summary),
                ("description", definition.map_or("", |definition| &definition.hint)),
                ("value", &row.value),
                ("reference", reference),
                ("cause", cause),
                ("grade", &details.grade),
                ("runner_up", &details.runner_up),
                ("runner_up_grade", &details.runner_up_grade),
                ("impact", &details.impact),
                ("revised_at", &finding.revised_at_us.map(time).unwrap_or_default()),
                ("state", state_name(finding)),
                ("finding_id", &id.to_string()),
                ("sample_id", &unless_zero(finding.sample_id)),
                ("acknowledged_at", &finding.acknowledged_at_us.map(time).unwrap_or_default()),
                ("acknowledged_by", &finding.acknowledged_by),
            ],
        );
        Self {
            url: origin.link(&format!("{}?finding={id}", if is_incident { "incident" } else { "overview" })),
            started_at_us: finding.started_at_us,
            lifetime: FINDING_LIFETIME,
            headline,
            diagnosis,
            ..alert
        }
    }

    fn of_alarm(origin: &Origin, key: &AlarmKey, message: &str, started_at_us: i64) -> Self {
        let (replica, severity) = (unless_zero(key.replica), severity_name(key.severity));
        let summary = phrase(&[("Unum alarm ", &key.alarm), (" on replica ", &replica), (" for rule ", &key.item)]);
        let alert = Self::new(
            origin,
            phrase(&[("alarm/", &key.alarm), ("/", severity), ("/", &replica), ("/", &key.item)]),
            &[
                ("alertname", &format!("unum_{}", key.alarm)),
                ("severity", severity),
                ("alarm", &key.alarm),
                ("replica", &replica),
                ("item", &key.item),
            ],
            &[("summary", &summary), ("description", message), ("state", "firing")],
        );
        Self { started_at_us, lifetime: ALARM_LIFETIME, ..alert }
    }

    pub(super) fn heartbeat(origin: &Origin) -> Self {
        let description = "This alert always fires. If it resolves, Unum is down or cannot send alerts.";
        let labels = [("alertname", "unum_heartbeat"), ("severity", "none")];
        Self::new(
            origin,
            "heartbeat".to_owned(),
            &labels,
            &[("summary", "Unum heartbeat"), ("description", description)],
        )
    }

    pub(super) fn test(origin: &Origin) -> Self {
        let description = "Sent by unumd test-alert. No action is needed.";
        // Receivers would drop a second test with the same identity.
        let at = time(clock::now_us());
        let labels = [("alertname", "unum_test"), ("severity", "warning"), ("item", &at)];
        Self::new(origin, at.clone(), &labels, &[("summary", "Unum test alert"), ("description", description)])
    }
}
