//! Values that a database keeps only in memory, and therefore gets again after a restart.

use unum_proto::model::{ChangeId, ConfigOutcome, ConfigValue};
use unum_proto::stored_text;

use super::records::{Setting, Target, TargetState};
use crate::State;
use crate::tables::pushed_rows::started_at_us;

/// How much a start time that is computed from the uptime may vary without a restart.
const START_JITTER_US: i64 = 2_000_000;

/// How much the clocks of the leader and of a node's host may differ.
const CLOCK_ERROR_US: i64 = 60_000_000;

/// A value may have caused a restart that follows it within this time.
const QUICK_US: i64 = 600_000_000;

/// After this many such restarts in a row, the database is left without the value.
const QUICK_RESTARTS_MAX: u32 = 3;

impl State {
    /// The start of the server that has just applied a value, if a restart would undo it.
    pub(super) fn start_to_watch(
        &self,
        setting: &Setting,
        outcome: &ConfigOutcome,
        warning: Option<&str>,
    ) -> Option<i64> {
        let is_volatile = self.apply_rules().reapplies_after_restarts()
            && *outcome == ConfigOutcome::Applied
            && warning.is_some_and(stored_text::is_lost_at_restart);
        // An agent that has just started may not have published the start yet.
        let last_push_us = || Some(self.nodes.get(&setting.node)?.received_at_us);
        is_volatile.then(|| started_at_us(self, &setting.node).or_else(last_push_us)).flatten()
    }

    /// If a restart has undone an applied value, returns the target's new state and count of quick restarts.
    pub(super) fn after_restart(
        &self,
        change: ChangeId,
        setting: &Setting,
        target: &Target,
        desired: &ConfigValue,
    ) -> Option<(TargetState, u32)> {
        let details = self.target_details(change, setting).filter(|details| !details.is_held)?;
        let (before_us, now_us) = details.server_started_at_us.zip(started_at_us(self, &setting.node))?;
        if now_us.saturating_sub(before_us) <= START_JITTER_US || !target.is_applied() {
            return None;
        }
        // A primary that returns after a failover must stay read-only.
        if setting.key.ends_with("read_only") && matches!(desired.plain(), Some("OFF" | "0")) {
            return None;
        }
        // A value that somebody had replaced before the restart stays replaced. That is unknown for a secret.
        if !target.secret {
            let (_, ended) = self.config.last_span(&setting.node, &setting.key)?;
            if ended.value.as_deref() != desired.plain() || ended.until_us < now_us.saturating_sub(CLOCK_ERROR_US) {
                return None;
            }
        }

        let is_quick = target.reported_at_us.is_some_and(|at_us| now_us.saturating_sub(at_us) < QUICK_US);
        let count = if is_quick { details.quick_restarts + 1 } else { 0 };
        if count < QUICK_RESTARTS_MAX {
            return Some((TargetState::Pending, count));
        }
        let why = format!(
            "the database restarted {count} times, each within ten minutes of getting the value, and now runs without \
             it; if the value is not the cause, set it again"
        );
        Some((TargetState::Decided(ConfigOutcome::Rejected(why)), count))
    }
}
