//! The difference between the current alerts and those that a destination has received.
//!
//! Nothing is queued, so memory stays bounded while a destination is down.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use unum_catalog::rules::Rules;
use unum_common::clock;
use unum_proto::stored::{AlarmAlert, Delivery, Finding, RuleRow, Severity};

use super::alarms::{AlarmKey, Recent};
use crate::rules::URGENT_RULE;

/// An alert before it is formatted.
#[derive(Debug, Clone)]
pub(super) struct Notice {
    pub(super) subject: Subject,
    pub(super) ended_at_us: Option<i64>,
}

#[derive(Debug, Clone)]
pub(super) enum Subject {
    Finding(u64, Arc<Finding>),
    Alarm { key: AlarmKey, message: String, started_at_us: i64 },
}

impl Notice {
    fn of_finding(rules: &Rules, id: u64) -> Option<Self> {
        let finding = rules.shared_finding(id)?;
        let ended_at_us = finding.cleared_at_us.filter(|_| finding.resolution > 0);
        Some(Self { subject: Subject::Finding(id, finding), ended_at_us })
    }

    /// Whether it announces an outage, which must not wait for other changes to share its message.
    pub(super) fn is_urgent(&self) -> bool {
        self.ended_at_us.is_none()
            && matches!(&self.subject, Subject::Finding(_, finding) if finding.rule == URGENT_RULE)
    }

    fn severity(&self) -> Severity {
        match &self.subject {
            Subject::Finding(_, finding) => finding.severity(),
            Subject::Alarm { key, .. } => key.severity,
        }
    }
}

/// The current alerts of a stream.
#[derive(Clone, Copy)]
pub(super) struct Current<'a> {
    pub(super) rules: &'a Rules,
    pub(super) alarms: &'a Recent,
}

pub(super) struct Outbox {
    min_severity: Severity,
    /// The findings that the destination knows as firing.
    findings: BTreeMap<u64, Arc<Finding>>,
    /// The alarms that the destination knows as firing, with their start times.
    alarms: BTreeMap<AlarmKey, i64>,
    resolved_through: u64,
    /// The latest version of the findings that was fully delivered. Comparing against it keeps polling cheap while
    /// nothing changes.
    delivered: Option<Rules>,
    /// Whether a delivery has happened since the progress was last stored.
    pub(super) is_unsaved: bool,
}

impl Outbox {
    /// Creates the outbox of a destination that has received nothing. Resolutions up to `resolved_through` are not
    /// sent.
    pub(super) fn new(min_severity: Severity, resolved_through: u64) -> Self {
        Self {
            min_severity,
            findings: BTreeMap::new(),
            alarms: BTreeMap::new(),
            resolved_through,
            delivered: None,
            is_unsaved: true,
        }
    }

    /// Continues from the result of [`Outbox::record`].
    pub(super) fn resume(min_severity: Severity, record: &Delivery, rules: &Rules) -> Self {
        let was_sent = |finding: &Finding| {
            finding.fired_at_us.is_some()
                && finding.firing <= record.fired_through
                && finding.severity() >= min_severity
        };
        let sent = rules.open().chain(rules.resolved_after(record.resolved_through)).filter(|(_, one)| was_sent(one));
        let alarms = record.alarms.iter().map(|sent| {
            let key = AlarmKey {
                alarm: sent.alarm.clone(),
                replica: sent.replica,
                item: sent.item.clone(),
                severity: sent.severity(),
            };
            (key, sent.started_at_us)
        });
        Self {
            findings: sent.filter_map(|(id, _)| Some((id, rules.shared_finding(id)?))).collect(),
            alarms: alarms.collect(),
            is_unsaved: false,
            ..Self::new(min_severity, record.resolved_through)
        }
    }

    /// The progress to store. Absent until one version of the findings has been delivered completely.
    pub(super) fn record(&self) -> Option<Delivery> {
        let alarms =
            self.alarms.clone().into_iter().map(|(AlarmKey { alarm, replica, item, severity }, started_at_us)| {
                AlarmAlert { alarm, replica, item, severity: severity.into(), started_at_us }
            });
        let fired_through = self.delivered.as_ref()?.counters().last_firing;
        Some(Delivery {
            fired_through,
            resolved_through: self.resolved_through,
            alarms: alarms.collect(),
            ..Delivery::default()
        })
    }

    /// Whether any finding was written since all were last delivered.
    pub(super) fn has_updates(&self, rules: &Rules) -> bool {
        self.delivered.as_ref().is_none_or(|delivered| !delivered.shares_findings_with(rules))
    }

    /// All firing alerts, the most severe first.
    pub(super) fn firing(&self, Current { rules, alarms }: Current<'_>) -> Vec<Notice> {
        let alarms = alarms.firing().map(|(key, seen)| {
            let started_at_us = self.alarms.get(key).copied().unwrap_or(seen.started_at_us);
            Notice {
                subject: Subject::Alarm { key: key.clone(), message: seen.message.clone(), started_at_us },
                ended_at_us: None,
            }
        });
        let fired = rules.open().filter(|(_, finding)| finding.fired_at_us.is_some());
        let all = alarms.chain(fired.filter_map(|(id, _)| Notice::of_finding(rules, id)));
        let mut all: Vec<_> = all.filter(|notice| notice.severity() >= self.min_severity).collect();
        all.sort_by_key(|notice| Reverse(notice.severity()));
        all
    }

    /// The undelivered resolutions in their order, then the undelivered firing alerts. A recurrence thus follows the
    /// resolution of its predecessor.
    pub(super) fn changes(&mut self, Current { rules, alarms }: Current<'_>) -> Vec<Notice> {
        let ended = |subject| Notice { subject, ended_at_us: Some(clock::now_us()) };
        let cleared = self.alarms.iter().filter(|(key, _)| alarms.has_cleared(key));
        let cleared = cleared.map(|(key, &started_at_us)| Subject::Alarm {
            key: key.clone(),
            message: String::new(),
            started_at_us,
        });
        let mut changes: Vec<_> = cleared.map(ended).collect();
        let (has_updates, no_findings) = (self.has_updates(rules), Rules::default());
        if has_updates {
            let deleted = self.findings.iter().filter(|(id, _)| rules.finding(**id).is_none());
            changes.extend(deleted.map(|(id, finding)| ended(Subject::Finding(*id, without_values(finding)))));
            let resolved =
                rules.resolved_after(self.resolved_through).filter_map(|(id, _)| Notice::of_finding(rules, id));
            changes.extend(resolved.filter(|notice| notice.severity() >= self.min_severity));
        }
        let firing = self.firing(Current { rules: if has_updates { rules } else { &no_findings }, alarms });
        changes.extend(firing.into_iter().filter(|notice| match &notice.subject {
            // A revised incident has a new firing sequence number.
            Subject::Finding(id, finding) => self.findings.get(id).is_none_or(|sent| sent.firing != finding.firing),
            Subject::Alarm { key, .. } => !self.alarms.contains_key(key),
        }));
        if changes.is_empty() {
            self.delivered = Some(rules.clone());
        }
        changes
    }

    /// Records that the destination has accepted the first `count` of the [changes](Outbox::changes) in `rules`.
    pub(super) fn acknowledge(&mut self, rules: &Rules, changes: &[Notice], count: usize) {
        for Notice { subject, ended_at_us } in &changes[..count] {
            self.is_unsaved = true;
            match (subject, ended_at_us) {
                (Subject::Finding(id, finding), None) => drop(self.findings.insert(*id, Arc::clone(finding))),
                (Subject::Finding(id, finding), Some(_)) => {
                    self.findings.remove(id);
                    self.resolved_through = self.resolved_through.max(finding.resolution);
                }
                (Subject::Alarm { key, started_at_us, .. }, None) => {
                    self.alarms.insert(key.clone(), *started_at_us);
                }
                (Subject::Alarm { key, .. }, Some(_)) => {
                    self.alarms.remove(key);
                }
            }
        }
        if count == changes.len() {
            self.delivered = Some(rules.clone());
        }
    }
}

/// Copies a purged or evicted finding without its measured values, keeping the fields that identify its alert.
fn without_values(finding: &Finding) -> Arc<Finding> {
    let row = finding.row.clone().map(|row| RuleRow {
        value: String::new(),
        reference: String::new(),
        incident: None,
        ..row
    });
    Arc::new(Finding { row, resolution: 0, ..finding.clone() })
}
