//! The state transition function, which applies commands to the catalog.
//!
//! It is deterministic: the same command sequence yields the same state and outcomes on every replica and on replay. A
//! `Transition` applies one command, and finishes all validation before it changes anything.
//!
//! This module has the commands that span several areas. Each area implements its own.
//!
//! - `push`: applies a push atomically and at most once. `delta` computes the rows that a push sends as changes.
//! - `registration`: grants and releases a publisher's lease on a node name.
//! - `presence`: records that a lease's process runs, is presumed dead or has stopped.
//! - `departure`: marks nodes as down, removes them and garbage-collects them.
//! - `change`: applies a statement's change once for each of the `change_keys`.
//! - `authorize`: checks the privileges of a command's author.
//! - `audit` and `event`: append to the audit log and to the recorded events.
//! - [`past`]: limits finished changes, tombstones and unused leases.
//! - `level`: raises the feature level.

mod audit;
mod authorize;
mod change;
pub(crate) mod change_keys;
mod delta;
mod departure;
pub(crate) mod event;
pub(crate) mod level;
pub mod past;
mod presence;
mod push;
mod registration;

use crate::Affected;
use crate::settings::Removal;
use crate::transition::Transition;
use crate::{Command, DecodeError, Deltas, Outcome, State};

/// The result of applying one command.
#[derive(Debug)]
pub struct Applied {
    /// The reply to the proposer. For a [`Command::Batch`], that of its last command.
    pub outcome: Outcome,
    /// Whether some node's desired configuration or a kill request may have changed.
    pub wanted_changed: bool,
}

impl State {
    /// Decodes and applies log entry `revision`. An invalid command is a no-op on every replica.
    ///
    /// # Errors
    ///
    /// If a newer version wrote the entry. The replica must stop, because skipping it would cause divergence.
    pub fn apply_entry(&mut self, revision: u64, entry: &[u8]) -> Result<Applied, DecodeError> {
        match Command::decode(entry) {
            Ok(command) => Ok(self.apply(revision, command)),
            Err(newer @ DecodeError::UnknownVersion(_)) => Err(newer),
            Err(DecodeError::Malformed(why)) => {
                self.skip(revision);
                let outcome = Outcome::Illegal(format!("log entry {revision} does not decode: {why}"));
                Ok(Applied { outcome, wanted_changed: false })
            }
        }
    }

    /// Applies the command of log entry `revision`.
    pub fn apply(&mut self, revision: u64, command: Command) -> Applied {
        let mut affected = Affected::default();
        let outcome = self.apply_tracked(revision, command, &mut affected).pop().expect("an empty batch is illegal");
        Applied { outcome, wanted_changed: !affected.is_empty() }
    }

    /// Like [`State::apply`], and adds the nodes to notify to `affected`. Returns one outcome, or one for each command
    /// of a valid batch.
    pub fn apply_tracked(&mut self, revision: u64, command: Command, affected: &mut Affected) -> Vec<Outcome> {
        self.skip(revision);
        if let Err(invalid) = command.check().and_then(|()| command.check_level(self.level())) {
            return vec![Outcome::Illegal(invalid.to_string())];
        }
        match command {
            Command::Batch { at_us, commands } => {
                commands.into_iter().map(|command| self.execute(command.stamped(at_us), affected)).collect()
            }
            command => vec![self.execute(command, affected)],
        }
    }

    fn execute(&mut self, command: Command, affected: &mut Affected) -> Outcome {
        let (entry, command) = match command {
            Command::Audited { entry, command } => ((!self.was_applied(&command)).then_some(entry), *command),
            command => (None, command),
        };
        let (by, command) = match command {
            // Do not authorize a retry again: the change itself may have revoked the user's privilege.
            Command::By { command, .. } if self.was_applied(&command) => (None, *command),
            Command::By { user, roles, command } => match self.permit(&user, &roles, &command) {
                Ok(()) => (Some(user), *command),
                Err(denied) => return Outcome::Denied(denied.to_string()),
            },
            command => (None, command),
        };
        let mut transition = Transition { state: self, at_us: command.at_us(), by, affected };
        let outcome = match command {
            Command::Pushes { pushes, .. } => {
                Outcome::Pushes(pushes.into_iter().map(|push| transition.push(push, Deltas::default())).collect())
            }
            Command::DeltaPushes { pushes, .. } => {
                Outcome::Pushes(pushes.into_iter().map(|(push, deltas)| transition.push(push, deltas)).collect())
            }
            Command::Silences { silences, .. } => {
                let changed = silences.iter().filter(|silence| transition.silence(silence));
                Outcome::Silences { changed: changed.count() as u32 }
            }
            Command::RemoveNode { node, .. } => Outcome::NodeRemoved(transition.remove_node(&node, Removal::Final)),
            Command::Register { registration, .. } => Outcome::Registered(transition.register(registration)),
            Command::Release { node, epoch, .. } => Outcome::Released(transition.release(&node, epoch)),
            Command::RemoveOwnNode { node, epoch, .. } => Outcome::Released(transition.remove_own_node(node, epoch)),
            Command::StepPresence { node, epoch, step, .. } => {
                Outcome::Released(transition.step_presence(&node, epoch, step))
            }
            Command::IdentifyPublisher { step, .. } => Outcome::Changed(Ok(transition.identify_publisher(step))),
            Command::Sweep { places, before_us, .. } => Outcome::Swept { gone: transition.sweep(&places, before_us) },
            Command::Reap { nodes, before_us, .. } => Outcome::Swept { gone: transition.reap(&nodes, before_us) },
            Command::Abandon { abandoned, .. } => Outcome::Swept { gone: transition.abandon_parts(abandoned) },
            Command::ProposeConfig { proposal, .. } => Outcome::Config(transition.propose_config(proposal)),
            Command::StepConfig { change, step, .. } => Outcome::Config(transition.step_config(change, step)),
            Command::Change { change_key, change, .. } => Outcome::Changed(transition.change(change_key, change)),
            Command::ReportConfig { node, reports, .. } => {
                Outcome::ConfigReported { new: transition.report_config(&node, reports, Vec::new()) }
            }
            Command::DetailedReports { node, reports, details, .. } => {
                Outcome::ConfigReported { new: transition.report_config(&node, reports, details) }
            }
            Command::SetLevel { level, .. } => Outcome::Changed(Ok(transition.set_level(level))),
            Command::StoredChange { change_key, change, .. } => {
                Outcome::Changed(transition.stored_change(change_key, change))
            }
            Command::StepKill { step, .. } => Outcome::Changed(Ok(transition.step_kill(step))),
            Command::StepHistory { step, .. } => Outcome::Changed(Ok(transition.step_history(step))),
            Command::StepRules { step, .. } => Outcome::Changed(transition.step_rules(step)),
            Command::By { .. } | Command::Audited { .. } | Command::Batch { .. } => {
                unreachable!("wrappers cannot be nested")
            }
        };
        if let Some(entry) = entry {
            transition.audit(entry, &outcome);
        }
        outcome
    }

    /// Whether the command's change key shows that it was already applied.
    fn was_applied(&self, command: &Command) -> bool {
        match command {
            Command::Change { change_key, .. } => self.change_keys.revision_of(change_key).is_some(),
            Command::StoredChange { change_key, change, .. } => self.has_change(change_key, change),
            Command::ProposeConfig { proposal, .. } => self.config.by_change_key.contains_key(&proposal.change_key),
            Command::By { command, .. } => self.was_applied(command),
            _ => false,
        }
    }

    /// Advances the revision without applying a command. Revision 0 is the initial membership entry.
    pub fn skip(&mut self, revision: u64) {
        let advances = revision > self.revision || revision == 0;
        assert!(advances, "entry {revision} applied at revision {}", self.revision);
        self.revision = revision;
    }
}
