//! Alarms and metrics for rules that fail, are truncated or do not run, and for rollout guards that are late.
//!
//! This is a task of its own, so that it also notices an evaluator that hangs.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use unum_common::ticker;
use unum_proto::stored::Rule;
use unum_raft::{AlarmKind, Group};

use super::{POLL_INTERVAL, follows_incidents};
use crate::alerts::alarm_of;
use crate::rollout::{self, Rounds};

/// A rule or rollout guard counts as stalled if it has not run for two sampling intervals plus this grace period.
const STALL_GRACE: Duration = Duration::from_secs(30);

/// The grace period for incident analysis, which can run for two minutes and then pauses for as long.
const ANALYSIS_STALL_GRACE: Duration = Duration::from_secs(240);

/// When this replica first saw each distinct rule version and evaluation time. The leader's wall clock may be wrong.
#[derive(Default)]
struct Progress(BTreeMap<(u64, i64), Instant>);

impl Progress {
    fn count_stalled(&mut self, enabled: &[&Rule], interval: Duration, now: Instant) -> usize {
        let keys = || enabled.iter().map(|rule| (rule.version, rule.sampled_at_us));
        self.0 = keys().map(|key| (key, self.0.get(&key).copied().unwrap_or(now))).collect();
        let grace = |rule: &Rule| if follows_incidents(rule) { ANALYSIS_STALL_GRACE } else { STALL_GRACE };
        keys().zip(enabled).filter(|(key, rule)| now - self.0[key] > 2 * interval + grace(rule)).count()
    }
}

pub(super) async fn run(group: Group, guards: Rounds) {
    let mut progress = Progress::default();
    let kinds = [
        (AlarmKind::RuleFailing, "error"),
        (AlarmKind::RuleTruncated, "truncated"),
        (AlarmKind::RuleStalled, "stalled"),
    ];
    let gauges = kinds.map(|(kind, status)| {
        (kind, metrics::gauge!("unum_rules_unhealthy", "replica" => group.replica().to_string(), "status" => status))
    });
    let raise = |kind, count: usize| group.raise(kind, (count > 0 && group.leads()).then_some(count as u64));
    loop {
        ticker::next(POLL_INTERVAL).await;
        let state = group.state_reader().newest();
        let enabled: Vec<_> = state.rules().all().map(|(_, rule)| rule).filter(|rule| !rule.is_disabled).collect();
        let interval = Duration::from_secs(state.history().policy().interval_s);

        let late = guards.late(&rollout::active_ids(&group), 2 * interval + STALL_GRACE, Instant::now());
        let details: Vec<_> = late.iter().map(|id| format!("the guard of rollout {id} is late")).collect();
        group.set_alarm_detail(AlarmKind::GuardLate, details.join("; "));
        raise(AlarmKind::GuardLate, late.len());

        for (kind, gauge) in &gauges {
            let count = match kind {
                AlarmKind::RuleStalled => progress.count_stalled(&enabled, interval, Instant::now()),
                _ => enabled.iter().filter(|rule| alarm_of(rule) == Some(*kind)).count(),
            };
            gauge.set(count as f64);
            raise(*kind, count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rule_counts_as_stalled_after_two_intervals_without_progress_regardless_of_the_wall_clock() {
        let (mut progress, start, stuck) = (Progress::default(), Instant::now(), Rule::default());
        let stalled = [0, 150, 151].map(|at_s| {
            let running = Rule { sampled_at_us: -(at_s as i64), ..Rule::default() };
            progress.count_stalled(&[&stuck, &running], Duration::from_secs(60), start + Duration::from_secs(at_s))
        });
        assert_eq!(stalled, [0, 0, 1]);
    }
}
