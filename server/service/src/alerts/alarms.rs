//! Selects the alarms that become alerts, and filters out brief ones.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::rules::Rules;
use unum_common::clock;
use unum_proto::stored::{Rule, RuleStatus, Severity};
use unum_raft::{AlarmKind, Group};

/// How long an alarm must last before it fires, and be absent before it resolves. Covers a restart or an election.
const HOLD: Duration = Duration::from_secs(15);

/// Which alerts a delivery loop is responsible for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// This replica's own alarms.
    Replica,
    /// Findings, the heartbeat and all alarms that do not have `Replica` scope.
    Cluster,
}

/// The identity of an alarm's alert.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AlarmKey {
    pub(super) alarm: String,
    /// 0 if it concerns the cluster.
    pub(super) replica: u64,
    /// The affected rule, if any.
    pub(super) item: String,
    pub(super) severity: Severity,
}

/// Alarms about alert delivery have cluster scope, because the affected replica may be unable to send them itself.
fn scope_of(kind: AlarmKind) -> Scope {
    let is_about_sending = matches!(kind, AlarmKind::NotificationsFailing | AlarmKind::NotificationsDiffer);
    if kind.is_raised_by_leader() || is_about_sending { Scope::Cluster } else { Scope::Replica }
}

/// Critical means that monitoring has stopped, or that data is at risk.
fn severity_of(kind: AlarmKind) -> Severity {
    use AlarmKind::{DiskFull, GuardLate, Insecure, LeftBehind, NoLeader, OldClusterRunning, RuleStalled};
    match kind {
        DiskFull | NoLeader | LeftBehind | RuleStalled | GuardLate | OldClusterRunning => Severity::Critical,
        Insecure => Severity::Info,
        _ => Severity::Warning,
    }
}

/// Returns the raised alarms of `scope` with their messages. Returns `None` for cluster scope while there is no leader,
/// because the cluster's alarms are then unknown.
pub(super) fn raised(group: &Group, rules: &Rules, scope: Scope) -> Option<Vec<(AlarmKey, String)>> {
    let own = group.own_alarms();
    let alarms = match scope {
        Scope::Replica => own.into_iter().map(|alarm| (group.replica(), alarm)).collect(),
        Scope::Cluster if own.iter().any(|alarm| alarm.kind == AlarmKind::NoLeader) => return None,
        Scope::Cluster => group.all_alarms(),
    };
    let mut raised = Vec::new();
    for (replica, alarm) in alarms.into_iter().filter(|(_, alarm)| scope_of(alarm.kind) == scope) {
        let replica = match alarm.kind {
            // Each rule gets its own alert, so that a known failure does not hide a new one.
            AlarmKind::RuleFailing | AlarmKind::RuleTruncated => continue,
            kind if kind.is_raised_by_leader() && kind != AlarmKind::Silent => 0,
            _ => replica.into(),
        };
        let key = AlarmKey {
            alarm: alarm.kind.as_str().to_owned(),
            replica,
            item: String::new(),
            severity: severity_of(alarm.kind),
        };
        raised.push((key, group.alarm_message(alarm)));
    }
    if scope == Scope::Cluster {
        raised.extend(rules.all().filter_map(|(name, rule)| {
            let (kind, severity) = (alarm_of(rule)?, rule.definition.as_ref()?.severity().max(Severity::Warning));
            let key = AlarmKey { alarm: kind.as_str().to_owned(), replica: 0, item: name.to_owned(), severity };
            Some((key, format!("the rule can miss problems until it is fixed: {}", rule.message)))
        }));
    }
    Some(raised)
}

pub(super) struct Sighting {
    pub(super) message: String,
    pub(super) started_at_us: i64,
    first: Instant,
    last: Instant,
}

/// The alarms that were raised recently.
pub(super) struct Recent {
    alarms: BTreeMap<AlarmKey, Sighting>,
    /// The time since which the alarms have been observed without a gap.
    known_since: Instant,
    /// Whether the observation has lasted long enough to show that an alarm is absent.
    is_settled: bool,
}

impl Recent {
    pub(super) fn new(now: Instant) -> Self {
        Self { alarms: BTreeMap::new(), known_since: now, is_settled: false }
    }

    /// Records the result of [`raised`].
    pub(super) fn observe(&mut self, raised: Option<Vec<(AlarmKey, String)>>, now: Instant) {
        let Some(raised) = raised else {
            *self = Self::new(now);
            return;
        };
        for (key, message) in raised {
            let earlier = self.alarms.get(&key).map(|seen| (seen.first, seen.started_at_us));
            let (first, started_at_us) = earlier.unwrap_or_else(|| (now, clock::now_us()));
            self.alarms.insert(key, Sighting { message, started_at_us, first, last: now });
        }
        self.alarms.retain(|_, seen| now - seen.last < HOLD);
        self.is_settled = now - self.known_since >= HOLD;
    }

    pub(super) fn firing(&self) -> impl Iterator<Item = (&AlarmKey, &Sighting)> {
        self.alarms.iter().filter(|(_, seen)| seen.last - seen.first >= HOLD)
    }

    pub(super) fn has_cleared(&self, key: &AlarmKey) -> bool {
        self.is_settled && !self.alarms.contains_key(key)
    }
}

/// The alarm that a rule's last evaluation causes.
pub(crate) fn alarm_of(rule: &Rule) -> Option<AlarmKind> {
    match rule.status() {
        RuleStatus::Error => Some(AlarmKind::RuleFailing),
        RuleStatus::Truncated => Some(AlarmKind::RuleTruncated),
        RuleStatus::NotEvaluated | RuleStatus::Ok | RuleStatus::NoData => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is a 5 s step. In the script, the alarm is raised (`x`), absent (`.`) or unknown (`?`). In the
    /// expected output, it is firing (`f`), cleared (`c`) or neither (`-`).
    #[test]
    fn alarm_fires_or_clears_only_after_a_lasting_change() {
        let key = AlarmKey { alarm: "silent".into(), replica: 1, item: String::new(), severity: Severity::Warning };
        for (script, expected) in
            [("xxxx...", "---fffc"), ("xx...", "----c"), ("x.x.x.x", "----fff"), ("xxxx????...", "---f------c")]
        {
            let start = Instant::now();
            let mut recent = Recent::new(start);
            let states = script.chars().zip(0..).map(|(step, number)| {
                let raised = Vec::from_iter((step == 'x').then(|| (key.clone(), String::new())));
                recent.observe((step != '?').then_some(raised), start + Duration::from_secs(5 * number));
                match (recent.firing().count(), recent.has_cleared(&key)) {
                    (0, false) => '-',
                    (0, true) => 'c',
                    _ => 'f',
                }
            });
            assert_eq!(states.collect::<String>(), expected, "{script}");
        }
    }
}
