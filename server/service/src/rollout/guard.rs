//! Decides a rollout's next action. Harm takes precedence over doubt and missing evidence, and those over success.

use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::access::Rights;
use unum_catalog::settings::rollout::EVIDENCE_MAX;
use unum_common::clock;
use unum_proto::model::FeatureLevel;
use unum_proto::stored::{EvidenceVerdict, Judgement, Rollout, RolloutAction, RolloutEvidence, RolloutState};
use unum_raft::Group;

use super::counters::Reader;
use super::observation::{Effect, Observation};
use super::stage::Stage;
use super::workload::{Workload, unreadable};
use super::{findings, health, notes, restarts, verdict};

/// Sampling counts as stopped if there is no sample for two intervals plus this grace period.
const SAMPLE_GRACE: Duration = Duration::from_secs(10);

/// Whether the guard has paused a rollout because a node got worse. Unlike a pause for missing evidence, this one lasts
/// until a user ends it or the guard trips.
pub(crate) fn is_inconclusive(rollout: &Rollout) -> bool {
    let decisive = rollout.stages[rollout.stage as usize].evidence.first();
    rollout.state() == RolloutState::Suspended && decisive.is_some_and(|own| own.verdict() == EvidenceVerdict::Worse)
}

pub(super) struct Decision {
    pub(super) action: RolloutAction,
    pub(super) reason: String,
    pub(super) evidence: Vec<RolloutEvidence>,
    pub(super) judgement: Option<Judgement>,
}

impl Decision {
    pub(super) fn suspend(reason: String) -> Self {
        Self { action: RolloutAction::Suspend, reason, evidence: Vec::new(), judgement: None }
    }

    fn of(mut observations: Vec<Observation>, rollout: &Rollout) -> Option<Self> {
        observations.sort_by_key(|observation| observation.effect);
        let Observation { effect, evidence: RolloutEvidence { node, summary, .. } } = observations.first()?;
        let reason = if node.is_empty() { summary.clone() } else { format!("{node}: {summary}") };
        let (action, reason) = match effect {
            Effect::Harm => (RolloutAction::Trip, reason),
            _ if is_inconclusive(rollout) => return None,
            Effect::Doubt | Effect::Gap => (RolloutAction::Suspend, reason),
            Effect::Applying => return None,
            Effect::Untested => (RolloutAction::MarkUntested, reason),
            Effect::Caveat | Effect::Healthy if !rollout.is_paused && !rollout.is_experiment => {
                (RolloutAction::Advance, String::new())
            }
            _ => (RolloutAction::Bake, String::new()),
        };
        observations.retain(|Observation { effect, evidence }| match effect {
            Effect::Applying | Effect::Undecided => false,
            // Omit a stage-wide `ok` observation if there is a reason not to proceed, because the two would conflict.
            Effect::Healthy => reason.is_empty() || !evidence.node.is_empty(),
            _ => true,
        });
        let evidence = observations.into_iter().take(EVIDENCE_MAX).map(|observation| observation.evidence).collect();
        Some(Self { action, reason, evidence, judgement: None })
    }

    pub(super) fn is_new(&self, rollout: &Rollout) -> bool {
        let state = match self.action {
            RolloutAction::Suspend => RolloutState::Suspended,
            RolloutAction::MarkUntested => RolloutState::Untested,
            RolloutAction::Bake => RolloutState::Baking,
            _ => return true,
        };
        self.judgement.is_some() || (state, &self.reason) != (rollout.state(), &rollout.reason)
    }
}

/// The guard's state for one rollout. It caches the workload between samples.
#[derive(Default)]
pub(super) struct Guard {
    /// The stage and the sample that `workload` describes, and when this leader evaluated them.
    evaluated: Option<((u32, u64), Instant)>,
    workload: Workload,
}

impl Guard {
    pub(super) async fn decide(&mut self, group: &Group, stage: &Stage<'_>, reader: &Reader<'_>) -> Option<Decision> {
        let mut observations = observe_catalog(stage, &reader.rights);
        let (history, rollout) = (stage.state.history(), stage.rollout);
        let position = (rollout.stage, history.latest_id());
        if observations.iter().all(|observation| observation.effect != Effect::Harm) {
            match self.evaluated {
                Some((evaluated, at)) if evaluated == position => {
                    if at.elapsed() > 2 * Duration::from_secs(history.policy().interval_s) + SAMPLE_GRACE {
                        let query = "SELECT * FROM information_schema.history_policy";
                        observations.push(Effect::Gap.on("", "history takes no samples", query));
                    }
                }
                _ => {
                    self.workload = Workload::observe(stage, reader).await;
                    self.evaluated = Some((position, Instant::now()));
                    // A node may have failed during the queries.
                    let state = group.state_reader().newest();
                    observations = observe_catalog(&Stage::of(&state, stage.id, rollout), &reader.rights);
                }
            }
            observations.extend(self.workload.observations.iter().cloned());
            observations.push(self.workload.coverage(stage));
        }

        // Judge once, when the stage could first pass. Looking repeatedly would find an effect sooner or later.
        let could_pass = observations.iter().all(|observation| observation.effect >= Effect::Caveat);
        let mut judgement = None;
        if could_pass && stage.current().judgement.is_none() && stage.state.level() >= FeatureLevel::V6 {
            match verdict::judge(reader, stage.timeline(), &stage.pools()).await {
                Ok(judged) => judgement = Some(judged),
                Err(error) => {
                    self.workload.add(unreadable(&error));
                    observations.extend(unreadable(&error));
                }
            }
            // A node may have failed during the queries.
            let state = group.state_reader().newest();
            let latest = observe_catalog(&Stage::of(&state, stage.id, rollout), &reader.rights);
            if latest.iter().any(|observation| observation.effect < Effect::Caveat) {
                return None;
            }
        }

        let mut decision = Decision { judgement, ..Decision::of(observations, rollout)? };
        let notes = match decision.action {
            RolloutAction::Trip => [self.workload.lost.note(), notes::left_out(stage)],
            RolloutAction::Advance if rollout.stage as usize + 1 == rollout.stages.len() => {
                [None, notes::left_out(stage)]
            }
            _ => [None, None],
        };
        for note in notes.into_iter().flatten() {
            decision.reason = if decision.reason.is_empty() { note } else { format!("{}; {note}", decision.reason) };
        }
        Some(decision)
    }
}

fn observe_catalog(stage: &Stage<'_>, rights: &Rights) -> Vec<Observation> {
    let mut observations = health::observe(stage);
    observations.extend(restarts::observe(stage, clock::now_us()));
    observations.extend(findings::observe(stage, rights));
    observations
}
