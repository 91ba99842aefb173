//! The feature level that introduced each command. It selects the version byte, and `apply` rejects a command of a
//! higher level than the cluster's.

use unum_proto::model::{FeatureLevel, Invalid};
use unum_proto::stored::change::Kind as ChangeKind;
use unum_proto::stored::history_step::Kind as HistoryStep;
use unum_proto::stored::rule_change::Kind as RuleKind;
use unum_proto::stored::rule_step::Kind as RuleStep;
use unum_proto::stored::{ReportDetails, RuleChange, RuleResults, UnsampledResults};

use super::Command;
use crate::change::CatalogChange;

impl Command {
    /// Checks that a cluster at feature level `current` can apply this command.
    ///
    /// # Errors
    /// Names the level that the command requires.
    pub fn check_level(&self, current: FeatureLevel) -> Result<(), Invalid> {
        current.require(self.level_min(), "this change")
    }

    fn level_min(&self) -> FeatureLevel {
        match self {
            Self::By { command, .. } => command.level_min(),
            Self::Audited { command, .. } => command.level_min().max(FeatureLevel::V2),
            Self::Batch { commands, .. } => commands.iter().map(Self::level_min).fold(FeatureLevel::V4, Ord::max),
            Self::StoredChange { change, .. } => of_change(change),
            Self::StepHistory { step, .. } => of_history_step(step),
            Self::StepRules { step, .. } => of_rule_step(step),
            Self::DetailedReports { details, .. } => of_reports(details),
            Self::StepKill { .. } | Self::DeltaPushes { .. } => FeatureLevel::V2,
            Self::IdentifyPublisher { .. } | Self::RemoveOwnNode { .. } => FeatureLevel::V4,
            Self::StepPresence { .. } => FeatureLevel::V6,
            Self::Change { change: CatalogChange::Account(change), .. } if change.names_write() => FeatureLevel::V6,
            // Levels are raised one at a time.
            Self::SetLevel { level, .. } => FeatureLevel::new(level.get() - 1),
            // Do not extend this list.
            Self::Pushes { .. }
            | Self::Silences { .. }
            | Self::RemoveNode { .. }
            | Self::ProposeConfig { .. }
            | Self::StepConfig { .. }
            | Self::ReportConfig { .. }
            | Self::Change { .. }
            | Self::Register { .. }
            | Self::Release { .. }
            | Self::Sweep { .. }
            | Self::Abandon { .. }
            | Self::Reap { .. } => FeatureLevel::V1,
        }
    }
}

/// The feature level that introduced a kind of change.
pub(super) fn of_change(change: &ChangeKind) -> FeatureLevel {
    match change {
        ChangeKind::Rules(RuleChange { kind: Some(RuleKind::Create(create)) })
            if create.definition.as_ref().is_some_and(|rule| !rule.node_type.is_empty()) =>
        {
            FeatureLevel::V6
        }
        ChangeKind::RecordEvent(event) if !event.node_type.is_empty() => FeatureLevel::V6,
        ChangeKind::StartRollout(start) if start.is_experiment => FeatureLevel::V6,
        ChangeKind::StepRollout(step) if step.judgement.is_some() => FeatureLevel::V6,
        ChangeKind::CreateView(_)
        | ChangeKind::DropViews(_)
        | ChangeKind::Kill(_)
        | ChangeKind::History(_)
        | ChangeKind::Rules(_) => FeatureLevel::V2,
        ChangeKind::RecordEvent(_) | ChangeKind::StartRollout(_) | ChangeKind::StepRollout(_) => FeatureLevel::V3,
        ChangeKind::CreateCollector(_) | ChangeKind::DropCollector(_) => FeatureLevel::V4,
        ChangeKind::Prune(_)
        | ChangeKind::RemoveAbandoned(_)
        | ChangeKind::SetTableKeys(_)
        | ChangeKind::ReserveTable(_)
        | ChangeKind::SetPace(_) => FeatureLevel::V5,
        ChangeKind::DeclareTypes(_)
        | ChangeKind::EndSession(_)
        | ChangeKind::DefineTable(_)
        | ChangeKind::WriteRows(_) => FeatureLevel::V6,
    }
}

/// The feature level that introduced the details of these reports.
pub(super) fn of_reports(details: &[ReportDetails]) -> FeatureLevel {
    let is_level_4 = details.iter().any(|details| details.is_verified || details.is_deferred || details.is_reverted);
    if is_level_4 { FeatureLevel::V4 } else { FeatureLevel::V2 }
}

/// The feature level that introduced a step.
pub(super) fn of_history_step(step: &HistoryStep) -> FeatureLevel {
    match step {
        HistoryStep::SampleAfter(_) | HistoryStep::ExpireThrough(_) | HistoryStep::Lost(_) => FeatureLevel::V2,
        HistoryStep::Found(_) => FeatureLevel::V3,
        HistoryStep::SummarizeThrough(_) => FeatureLevel::V4,
    }
}

/// The feature level that introduced a step.
pub(super) fn of_rule_step(step: &RuleStep) -> FeatureLevel {
    match step {
        RuleStep::Results(RuleResults { results, .. })
        | RuleStep::UnsampledResults(UnsampledResults { results, .. })
            if results.iter().any(|result| result.delta.is_some()) =>
        {
            FeatureLevel::V6
        }
        RuleStep::Results(RuleResults { results, .. })
        | RuleStep::UnsampledResults(UnsampledResults { results, .. })
            if results.iter().flat_map(|result| &result.rows).any(|row| row.incident.is_some()) =>
        {
            FeatureLevel::V4
        }
        RuleStep::Install(_) | RuleStep::Results(_) | RuleStep::NotifiedThrough(_) => FeatureLevel::V2,
        RuleStep::UnsampledResults(_) | RuleStep::Delivered(_) | RuleStep::AddBuiltins(_) => FeatureLevel::V3,
    }
}
