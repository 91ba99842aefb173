//! The stages of a guarded rollout, from feature level 3 on. Part of the data format.
//!
//! A rollout is a change whose targets wait until their stage starts. The leader judges the evidence and proposes steps.
//! Each step names the version that it was decided on, so a step that is repeated or late after a failover is refused.
//! The step that trips the guard also creates the rollback.

use std::collections::BTreeSet;

use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::{ChangeId, MASK};
use unum_proto::stored::{Rollout, RolloutAction, RolloutState, RolloutStep, StartRollout};

use super::change::{ConfigIntent, ConfigProposal, ConfigRefusal};
use super::records::{Target, TargetState};
use super::rows::config_row;
use crate::State;
use crate::encoding::codec::BigEndian;
use crate::encoding::record_map::record_map;
use crate::encoding::records::ensure;
use crate::transition::Transition;

record_map! {
    /// The guarded rollouts by change ID.
    pub(crate) struct Rollouts(RecordMap<b'o', u64, Rollout, BigEndian>);
    invariants: check_rollouts
}

/// The maximum number of stages.
pub const STAGES_MAX: usize = 10;

/// The maximum number of rollouts in progress.
const ACTIVE_MAX: usize = 20;

/// The maximum number of evidence rows per stage.
pub const EVIDENCE_MAX: usize = 20;

/// The error message for a command that was built from an outdated state. The proposer must rebuild the command.
pub const OUTDATED: &str = unum_proto::stored_text::OUTDATED;

/// Encodes [`StartRollout::proposal`].
pub fn encode_proposal(proposal: &ConfigProposal) -> Vec<u8> {
    postcard::to_stdvec(proposal).expect("model types always encode")
}

pub(crate) fn proposal_of(start: &StartRollout) -> Result<ConfigProposal, String> {
    postcard::from_bytes(&start.proposal).map_err(|error| format!("malformed rollout: {error}"))
}

/// Whether the rollout has not ended.
pub fn is_active(rollout: &Rollout) -> bool {
    use RolloutState::{Applying, Baking, Suspended, Untested};
    matches!(rollout.state(), Applying | Baking | Suspended | Untested)
}

/// Whether the rollout is an experiment that has its verdict, and waits for a user.
pub fn awaits_decision(rollout: &Rollout) -> bool {
    rollout.is_experiment && rollout.stages[0].judgement.is_some()
}

/// Why a rollout has stopped; empty if it has not. A pause that needs a decision comes before the guard's opinion.
pub fn reason_of(rollout: &Rollout) -> &str {
    if is_active(rollout) && !rollout.pause_reason.is_empty() { &rollout.pause_reason } else { &rollout.reason }
}

fn text_of(refusal: ConfigRefusal) -> String {
    match refusal {
        ConfigRefusal::Moved => OUTDATED.to_owned(),
        ConfigRefusal::Refused(why) => why,
    }
}

impl State {
    /// All retained rollouts by change ID, oldest first.
    pub fn rollouts(&self) -> impl Iterator<Item = (u64, &Rollout)> {
        self.rollouts.iter().map(|(id, rollout)| (*id, rollout.value()))
    }

    /// The rollout of a change, if it has one.
    pub fn rollout(&self, id: ChangeId) -> Option<&Rollout> {
        self.rollouts.get(&u64::from(id)).map(|rollout| rollout.value())
    }

    /// The rollout of a change, if it is in progress.
    pub fn active_rollout(&self, id: ChangeId) -> Option<&Rollout> {
        self.rollout(id).filter(|rollout| is_active(rollout))
    }
}

impl Transition<'_> {
    pub(crate) fn start_rollout(&mut self, start: StartRollout) -> Result<(), String> {
        let mut proposal = proposal_of(&start)?;
        let ConfigIntent::Set { canaries, .. } = &mut proposal.wish else {
            return Err("a rollout must set values".into());
        };
        *canaries = Some(0);
        if self.state.rollouts().filter(|(_, rollout)| is_active(rollout)).count() >= ACTIVE_MAX {
            return Err(format!("{ACTIVE_MAX} rollouts are in progress, which is the limit; see inspection.rollouts"));
        }
        let before = self.state.clone();
        let done = self.propose_config(proposal).map_err(text_of)?;
        if done.duplicate {
            return Ok(());
        }
        if let Err(why) = self.check_stages(done.change, &start) {
            *self.state = before;
            return Err(why);
        }
        let StartRollout { stages, bake_s, guards, roles, is_experiment, .. } = start;
        let reference_sample = self.state.history().latest_id();
        let mut rollout = Rollout { stages, bake_s, guards, reference_sample, is_experiment, ..Rollout::default() };
        self.become_author(&mut rollout, roles);
        self.start_stage(done.change, &mut rollout, 0);
        self.put_rollout(done.change.into(), Some(rollout));
        Ok(())
    }

    fn check_stages(&self, id: ChangeId, start: &StartRollout) -> Result<(), String> {
        let waiting = self.targets_in(id, TargetState::is_open);
        if let Some((setting, _)) = waiting.iter().find(|(_, target)| target.restorable().is_none()) {
            return Err(format!(
                "the current value of {} on node {} is unknown, so a rollout could not restore it; use CANARY",
                setting.key, setting.node
            ));
        }
        let nodes: BTreeSet<String> = waiting.iter().map(|(setting, _)| setting.node.to_string()).collect();
        let mut staged: Vec<&String> = start.stages.iter().flat_map(|stage| &stage.nodes).collect();
        staged.sort();
        let is_valid = (1..=STAGES_MAX).contains(&start.stages.len()) && nodes.iter().eq(staged);
        if is_valid { Ok(()) } else { Err(OUTDATED.into()) }
    }

    fn become_author(&self, rollout: &mut Rollout, roles: Option<String>) {
        rollout.author = self.by.as_ref().map(ToString::to_string).unwrap_or_default();
        (rollout.roles, rollout.is_author_dropped, rollout.is_paused) = (roles, false, false);
    }

    fn resume(&mut self, id: ChangeId, rollout: &mut Rollout, roles: Option<String>) {
        self.become_author(rollout, roles);
        if awaits_decision(rollout) {
            rollout.is_experiment = false;
        }
        if std::mem::take(&mut rollout.is_held) {
            self.release_targets(id);
        }
        if !std::mem::take(&mut rollout.pause_reason).is_empty() {
            self.repeat_reverted(id, rollout);
        }
    }

    fn start_stage(&mut self, id: ChangeId, rollout: &mut Rollout, index: u32) {
        rollout.stage = index;
        rollout.set_state(RolloutState::Applying);
        let stage = &mut rollout.stages[index as usize];
        (stage.started_at_us, stage.last_finding) = (Some(self.at_us), self.state.rules().counters().last_finding);
        stage.started_revision = self.state.apply_rules().records_stage_revisions().then_some(self.state.revision);
        let nodes: BTreeSet<&String> = stage.nodes.iter().collect();
        for (setting, target) in self.targets_in(id, |state| *state == TargetState::Waiting) {
            if nodes.contains(&setting.node.to_string()) {
                // Refresh the old value, because the setting may have been edited on the node while the target waited
                // for its stage.
                let current = config_row(self.state, &setting.node, &setting.key).and_then(|row| row.value);
                let old = current.filter(|value| *value != MASK).map(str::to_owned).or_else(|| target.old.clone());
                self.release_target(id, setting, Target { old, ..target });
            }
        }
    }

    fn advance(&mut self, id: ChangeId, rollout: &mut Rollout) {
        rollout.stages[rollout.stage as usize].ended_at_us = Some(self.at_us);
        rollout.is_experiment = false;
        let next = rollout.stage + 1;
        if next as usize == rollout.stages.len() {
            return rollout.set_state(RolloutState::Completed);
        }
        self.start_stage(id, rollout, next);
        if next == 1 && planted(Bug::SkipStage) {
            self.advance(id, rollout);
        }
    }

    pub(crate) fn step_rollout(&mut self, mut step: RolloutStep) -> Result<(), String> {
        let (id, action) = (ChangeId::from(step.change), step.action());
        let current = self.state.active_rollout(id).filter(|rollout| rollout.version == step.version);
        let mut rollout = current.ok_or(OUTDATED)?.clone();
        let index = rollout.stage as usize;
        if !matches!(action, RolloutAction::Pause | RolloutAction::Resume | RolloutAction::Force) {
            step.evidence.truncate(EVIDENCE_MAX);
            (rollout.reason, rollout.stages[index].evidence) = (step.reason, step.evidence);
        }
        if rollout.stages[index].judgement.is_none() {
            rollout.stages[index].judgement = step.judgement;
            rollout.is_paused |= awaits_decision(&rollout);
        }
        match action {
            RolloutAction::Suspend => rollout.set_state(RolloutState::Suspended),
            RolloutAction::MarkUntested => rollout.set_state(RolloutState::Untested),
            RolloutAction::Bake => {
                rollout.set_state(RolloutState::Baking);
                rollout.stages[index].first_sample.get_or_insert(self.state.history().latest_id() + 1);
            }
            RolloutAction::Advance if rollout.is_paused || rollout.stages[index].first_sample.is_none() => {
                return Err(format!("change {id} is paused or has not baked"));
            }
            RolloutAction::Advance => self.advance(id, &mut rollout),
            RolloutAction::Trip => {
                rollout.rollback = Some(self.create_rollback(id)?.into());
                rollout.stages[index].ended_at_us = Some(self.at_us);
                rollout.set_state(RolloutState::Tripped);
            }
            RolloutAction::Pause => rollout.is_paused = true,
            RolloutAction::Resume => self.resume(id, &mut rollout, step.roles),
            RolloutAction::Force => {
                self.resume(id, &mut rollout, step.roles);
                (rollout.stages[index].is_forced, rollout.reason) = (true, String::new());
                self.advance(id, &mut rollout);
            }
        }
        self.put_rollout(step.change, Some(rollout));
        Ok(())
    }

    fn create_rollback(&mut self, of: ChangeId) -> Result<ChangeId, String> {
        let requester = || self.state.config.changes.get(&of).map(|change| change.who.clone());
        let proposal = ConfigProposal {
            change_key: format!("guard of change {of}"),
            who: self.by.as_ref().map(ToString::to_string).or_else(requester).unwrap_or_default(),
            host: "rollout guard".into(),
            statement: format!("ROLLBACK CHANGE {of}"),
            wish: ConfigIntent::Rollback { of },
        };
        Ok(self.propose_config(proposal).map_err(text_of)?.change)
    }

    pub(crate) fn end_rollout(&mut self, id: ChangeId, state: RolloutState, rollback: Option<ChangeId>) {
        let Some(mut rollout) = self.state.rollout(id).cloned() else { return };
        rollout.set_state(state);
        rollout.stages[rollout.stage as usize].ended_at_us = Some(self.at_us);
        (rollout.reason, rollout.rollback) = (String::new(), rollback.map(u64::from));
        self.put_rollout(id.into(), Some(rollout));
    }

    /// Keeps the rollouts of a dropped user from acting with the privileges of a later user of that name.
    pub(crate) fn disown_rollouts(&mut self, user: &str) {
        for (id, rollout) in &self.state.rollouts.clone() {
            if is_active(rollout.value()) && rollout.value().author == user {
                self.put_rollout(*id, Some(Rollout { is_author_dropped: true, ..rollout.value().clone() }));
            }
        }
    }

    /// Stores a new version of a rollout, or deletes it.
    pub(crate) fn put_rollout(&mut self, id: u64, rollout: Option<Rollout>) {
        let progress = |rollout: &Rollout| (rollout.stage, is_active(rollout));
        if self.state.rollout(id.into()).map(progress) != rollout.as_ref().map(progress) {
            self.notify_inheritors(id.into());
            self.notify_unconfirmed(id.into());
        }
        let (version, updated_at_us) = (self.state.revision, self.at_us);
        self.state.rollouts.put(id, rollout.map(|rollout| Rollout { version, updated_at_us, ..rollout }));
    }
}

fn check_rollouts(state: &State) -> Result<(), String> {
    ensure(
        state.rollouts.keys().all(|id| state.config.changes.contains_key(&ChangeId::from(*id))),
        "a rollout has a change",
    )
}
