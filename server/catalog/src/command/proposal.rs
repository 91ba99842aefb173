//! Commands typed by their outcome, so that a proposer receives the result type that matches its command.

use unum_proto::model::{
    ChangeId, ConfigReport, FeatureLevel, NodeKey, Principal, PushOutcome, Registered, Registration, ReportDetails,
};
use unum_proto::stored::{self, AuditEntry};

use crate::access::{ActiveRoles, Denied};
use crate::change::{CatalogChange, Changed};
use crate::settings::{ConfigDone, ConfigProposal, ConfigRefusal, ConfigStep};
use crate::{Abandoned, Command, Deltas, LivenessChange, Outcome, SchemaObject, StampedPush, State};

/// A command whose outcome has type `O`.
#[derive(Debug, Clone)]
pub struct Proposal<O> {
    command: Command,
    read: fn(Outcome) -> Result<O, Outcome>,
}

/// The outcome does not match the command, which means that the leader runs an incompatible version.
#[derive(Debug, thiserror::Error)]
#[error("the leader returned an outcome that does not match the command: {0:?}")]
pub struct ForeignOutcome(Outcome);

impl Proposal<Vec<PushOutcome>> {
    /// See [`Command::Pushes`]; one outcome per push, in order.
    pub fn pushes(received_at_us: i64, pushes: Vec<StampedPush>) -> Self {
        let read = |outcome| match outcome {
            Outcome::Pushes(outcomes) => Ok(outcomes),
            other => Err(other),
        };
        Self { command: Command::Pushes { received_at_us, pushes }, read }
    }

    /// Like [`Proposal::pushes`], for pushes that may have deltas. Only a batch with deltas requires feature level 2.
    pub fn delta_pushes(received_at_us: i64, pushes: Vec<(StampedPush, Deltas)>) -> Self {
        if pushes.iter().all(|(_, deltas)| deltas.tables.is_empty()) {
            return Self::pushes(received_at_us, pushes.into_iter().map(|(push, _)| push).collect());
        }
        Self { command: Command::DeltaPushes { received_at_us, pushes }, ..Self::pushes(received_at_us, Vec::new()) }
    }
}

impl Proposal<u32> {
    /// See [`Command::Silences`]; how many nodes changed their status.
    pub fn silences(at_us: i64, silences: Vec<LivenessChange>) -> Self {
        let read = |outcome| match outcome {
            Outcome::Silences { changed } => Ok(changed),
            other => Err(other),
        };
        Self { command: Command::Silences { at_us, silences }, read }
    }

    /// See [`Command::ReportConfig`]. Returns the number of reports that were not duplicates.
    pub fn report_config(at_us: i64, node: NodeKey, reports: Vec<ConfigReport>) -> Self {
        let read = |outcome| match outcome {
            Outcome::ConfigReported { new } => Ok(new),
            other => Err(other),
        };
        Self { command: Command::ReportConfig { at_us, node, reports }, read }
    }

    /// See [`Command::DetailedReports`]. Returns the number of reports that were not duplicates.
    pub fn detailed_reports(at_us: i64, node: NodeKey, reports: Vec<(ConfigReport, ReportDetails)>) -> Self {
        let (reports, details) =
            reports.into_iter().map(|(report, details)| (report, stored::ReportDetails::from(details))).unzip();
        let command = Command::DetailedReports { at_us, node: node.clone(), reports, details };
        Self { command, ..Self::report_config(at_us, node, Vec::new()) }
    }
}

impl Proposal<Result<(), String>> {
    /// See [`Command::RemoveNode`]; an error says why it was not removed.
    pub fn remove_node(at_us: i64, node: NodeKey) -> Self {
        let read = |outcome| match outcome {
            Outcome::NodeRemoved(removed) => Ok(removed),
            other => Err(other),
        };
        Self { command: Command::RemoveNode { at_us, node }, read }
    }
}

impl Proposal<u32> {
    /// See [`Command::Reap`]. Returns the number of nodes deleted.
    pub fn reap(at_us: i64, before_us: i64, nodes: Vec<NodeKey>) -> Self {
        Self { command: Command::Reap { at_us, before_us, nodes }, ..Self::sweep(at_us, before_us, Vec::new()) }
    }

    /// See [`Command::Sweep`]. Returns the number of tables and columns dropped.
    pub fn sweep(at_us: i64, before_us: i64, places: Vec<SchemaObject>) -> Self {
        let read = |outcome| match outcome {
            Outcome::Swept { gone } => Ok(gone),
            other => Err(other),
        };
        Self { command: Command::Sweep { at_us, before_us, places }, read }
    }

    /// See [`Command::Abandon`]. Returns the number of uploads discarded.
    pub fn abandon(at_us: i64, abandoned: Vec<Abandoned>) -> Self {
        Self { command: Command::Abandon { at_us, abandoned }, ..Self::sweep(at_us, at_us, Vec::new()) }
    }
}

impl Proposal<Registered> {
    /// See [`Command::Register`]. Returns the new epoch, or why registration failed.
    pub fn register(at_us: i64, registration: Registration) -> Self {
        let read = |outcome| match outcome {
            Outcome::Registered(registered) => Ok(registered),
            other => Err(other),
        };
        Self { command: Command::Register { at_us, registration }, read }
    }
}

impl Proposal<bool> {
    /// See [`Command::Release`]. Returns whether the lease was released.
    pub fn release(at_us: i64, node: NodeKey, epoch: u64) -> Self {
        let read = |outcome| match outcome {
            Outcome::Released(released) => Ok(released),
            other => Err(other),
        };
        Self { command: Command::Release { at_us, node, epoch }, read }
    }

    /// See [`Command::RemoveOwnNode`]. Returns whether the node is removed.
    pub fn remove_own_node(at_us: i64, node: NodeKey, epoch: u64) -> Self {
        let command = Command::RemoveOwnNode { at_us, node: node.clone(), epoch };
        Self { command, ..Self::release(at_us, node, epoch) }
    }

    /// See [`Command::StepPresence`]. Returns whether the step was accepted.
    pub fn step_presence(at_us: i64, node: NodeKey, epoch: u64, step: stored::presence_step::Kind) -> Self {
        let command = Command::StepPresence { at_us, node: node.clone(), epoch, step };
        Self { command, ..Self::release(at_us, node, epoch) }
    }
}

impl Proposal<Result<Changed, String>> {
    /// See [`Command::Change`]; an error says why nothing was changed.
    pub fn change(at_us: i64, change_key: String, change: CatalogChange) -> Self {
        Self { command: Command::Change { at_us, change_key, change }, read: read_changed }
    }

    /// See [`Command::StoredChange`]; an error says why nothing was changed.
    pub fn stored_change(at_us: i64, change_key: String, change: stored::change::Kind) -> Self {
        Self { command: Command::StoredChange { at_us, change_key, change }, read: read_changed }
    }

    /// A change that the leader makes by itself, and whose key is not kept.
    pub fn leader_change(at_us: i64, change: stored::change::Kind) -> Self {
        Self::stored_change(at_us, format!("leader {at_us}"), change)
    }

    /// See [`Command::StepKill`]; [`Changed::Nothing`] if the step was not accepted.
    pub fn step_kill(at_us: i64, step: stored::KillStep) -> Self {
        Self { command: Command::StepKill { at_us, step }, read: read_changed }
    }

    /// See [`Command::StepHistory`]; [`Changed::Nothing`] if the step was outdated.
    pub fn step_history(at_us: i64, step: stored::history_step::Kind) -> Self {
        Self { command: Command::StepHistory { at_us, step }, read: read_changed }
    }

    /// See [`Command::StepRules`]; [`Changed::Nothing`] if the step was outdated.
    pub fn step_rules(at_us: i64, step: stored::rule_step::Kind) -> Self {
        Self { command: Command::StepRules { at_us, step }, read: read_changed }
    }

    /// See [`Command::IdentifyPublisher`]; [`Changed::Nothing`] if `epoch` does not hold the lease.
    pub fn identify_publisher(at_us: i64, node: &NodeKey, epoch: u64, who: &Principal) -> Self {
        let password_revision = match who {
            Principal::LoggedIn { since, .. } => Some(*since),
            Principal::Anybody | Principal::Known(_) => None,
        };
        let step = stored::IdentifyPublisher {
            node_type: node.node_type.as_str().to_owned(),
            node_id: node.id.as_str().to_owned(),
            epoch,
            identity: Some(stored::PublisherIdentity { who: who.to_string(), password_revision }),
        };
        Self { command: Command::IdentifyPublisher { at_us, step }, read: read_changed }
    }

    /// See [`Command::SetLevel`].
    pub fn set_level(at_us: i64, level: FeatureLevel) -> Self {
        Self { command: Command::SetLevel { at_us, level }, read: read_changed }
    }
}

fn read_changed(outcome: Outcome) -> Result<Result<Changed, String>, Outcome> {
    match outcome {
        Outcome::Changed(changed) => Ok(changed),
        other => Err(other),
    }
}

impl Proposal<Result<ConfigDone, ConfigRefusal>> {
    /// See [`Command::ProposeConfig`].
    pub fn propose_config(at_us: i64, proposal: ConfigProposal) -> Self {
        Self { command: Command::ProposeConfig { at_us, proposal }, read: read_config }
    }

    /// See [`Command::StepConfig`].
    pub fn step_config(at_us: i64, change: ChangeId, step: ConfigStep) -> Self {
        Self { command: Command::StepConfig { at_us, change, step }, read: read_config }
    }
}

fn read_config(outcome: Outcome) -> Result<Result<ConfigDone, ConfigRefusal>, Outcome> {
    match outcome {
        Outcome::Config(done) => Ok(done),
        other => Err(other),
    }
}

impl<O> Proposal<O> {
    /// Attaches the requesting user, if there is one, so that the command is authorized when it is applied.
    #[must_use]
    pub fn by(self, who: &Principal, roles: &ActiveRoles) -> Self {
        match who.user() {
            Some(user) => {
                let (user, roles) = (user.clone(), roles.clone());
                let command = Command::By { user, roles, command: Box::new(self.command) };
                Self { command, ..self }
            }
            None => self,
        }
    }

    /// Commits `entry` to the audit log together with the change. Call it after [`Proposal::by`].
    #[must_use]
    pub fn audited(self, entry: AuditEntry) -> Self {
        Self { command: Command::Audited { entry, command: Box::new(self.command) }, ..self }
    }

    /// Whether the command only requests an action, so that its audit entry cannot record the outcome.
    pub fn is_intent(&self) -> bool {
        let mut command = &self.command;
        while let Command::By { command: inner, .. } | Command::Audited { command: inner, .. } = command {
            command = inner;
        }
        matches!(command, Command::StoredChange { change: stored::change::Kind::Kill(_), .. })
    }

    /// The command to write to the log.
    pub fn command(&self) -> &Command {
        &self.command
    }

    /// Extracts the typed result from an outcome.
    ///
    /// # Errors
    ///
    /// If the outcome belongs to another kind of command.
    pub fn read(&self, outcome: Outcome) -> Result<O, ForeignOutcome> {
        (self.read)(outcome).map_err(ForeignOutcome)
    }
}

impl State {
    /// A dry run: applies the proposal to a copy of this state, and returns that copy and the result.
    ///
    /// # Errors
    ///
    /// If the command is invalid or its user is not authorized.
    pub fn draft<O>(&self, proposal: &Proposal<O>) -> Result<(Self, O), Denied> {
        let mut draft = self.clone();
        match draft.apply(self.revision + 1, proposal.command.clone()).outcome {
            Outcome::Denied(why) | Outcome::Illegal(why) => Err(Denied(why)),
            outcome => Ok((draft, proposal.read(outcome).expect("apply answers with the outcome of its command"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{Evidence, Instance};

    use super::*;

    #[test]
    fn proposal_accepts_only_the_outcome_type_of_its_own_command() {
        fn outcome<O>(proposal: &Proposal<O>) -> O {
            State::default().draft(proposal).expect("the proposal is authorized").1
        }
        let node = NodeKey::parse("tikv", "1").unwrap();
        assert!(outcome(&Proposal::pushes(0, Vec::new())).is_empty());
        assert_eq!(outcome(&Proposal::silences(0, Vec::new())), 0);
        assert_eq!(outcome(&Proposal::report_config(0, node.clone(), Vec::new())), 0);
        assert_eq!(outcome(&Proposal::sweep(0, 0, Vec::new())), 0);
        assert_eq!(outcome(&Proposal::reap(0, 0, vec![node.clone()])), 0);
        assert_eq!(outcome(&Proposal::abandon(0, Vec::new())), 0);
        assert!(!outcome(&Proposal::release(0, node.clone(), 1)));
        let instance = Instance::new("a", Evidence::default()).unwrap();
        let registration = Registration { node: node.clone(), instance, take_over: false, after: Some(0) };
        assert_eq!(outcome(&Proposal::register(0, registration)), Ok(1));
        assert!(outcome(&Proposal::remove_node(0, node)).unwrap_err().contains("tikv"));
        assert!(outcome(&Proposal::step_config(0, 7.into(), ConfigStep::Cancel)).is_err());
        let change = CatalogChange::DropTable { table: "t".parse().unwrap(), if_exists: false };
        assert!(outcome(&Proposal::change(0, "k".into(), change)).is_err());
        let foreign = Proposal::silences(0, Vec::new()).read(Outcome::NodeRemoved(Ok(()))).unwrap_err();
        assert!(foreign.to_string().contains("NodeRemoved"), "{foreign}");
    }
}
