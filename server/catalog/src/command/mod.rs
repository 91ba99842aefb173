//! Commands, the payload of Raft log entries, and their outcomes.

mod batch;
pub(crate) mod delta;
mod encoding;
mod large;
mod level;
pub(crate) mod proposal;
pub(crate) mod push_encoding;
mod stamped_push;

use serde::{Deserialize, Serialize};
use unum_proto::model::{
    ChangeId, ConfigReport, FeatureLevel, Invalid, NodeKey, PushOutcome, Registered, Registration, UserName, limits,
};
use unum_proto::stored;
use unum_proto::stored::change::Kind as ChangeKind;

pub use self::encoding::{DecodeError, TooLarge};
pub use self::stamped_push::StampedPush;
use crate::access::ActiveRoles;
use crate::change::{CatalogChange, Changed};
use crate::settings::{ConfigDone, ConfigProposal, ConfigRefusal, ConfigStep};
use crate::{Abandoned, Deltas, NodeStatus, SchemaObject};

/// A change to the catalog.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// A batch of pushes from any nodes. Each is applied or refused independently.
    Pushes {
        /// The leader's wall clock when it proposed the batch, microseconds since the epoch.
        received_at_us: i64,
        /// The pushes, in order of arrival.
        pushes: Vec<StampedPush>,
    },
    /// Marks nodes as stale or down, based on the leader's monotonic clock.
    Silences {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// One status change per node.
        silences: Vec<LivenessChange>,
    },
    /// Removes a node and its rows.
    RemoveNode {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        node: NodeKey,
    },
    /// Starts a node configuration change.
    ProposeConfig {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The requested change.
        proposal: ConfigProposal,
    },
    /// Resumes or cancels a configuration change.
    StepConfig {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        change: ChangeId,
        /// Whether to resume or cancel it.
        step: ConfigStep,
    },
    /// Records a node's results of applying its desired configuration.
    ReportConfig {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        node: NodeKey,
        /// One outcome per attempted setting.
        reports: Vec<ConfigReport>,
    },
    /// A statement changes the catalog.
    Change {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// Distinguishes a retry from another change.
        change_key: String,
        /// The change to apply.
        change: CatalogChange,
    },
    /// A publisher acquires the lease on a node name.
    Register {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The publisher and the requested name.
        registration: Registration,
    },
    /// A publisher releases its lease.
    Release {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The leased node name.
        node: NodeKey,
        /// The lease's epoch.
        epoch: u64,
    },
    /// Garbage-collects unused tables and columns.
    Sweep {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// Candidates that have been unused since this time are dropped.
        before_us: i64,
        /// The candidates that the leader found.
        places: Vec<SchemaObject>,
    },
    /// Discards stalled multipart uploads.
    Abandon {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The uploads, with their progress when the leader checked.
        abandoned: Vec<Abandoned>,
    },
    /// Deletes nodes that have been down for a long time.
    Reap {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// Candidates that have been down since this time are deleted.
        before_us: i64,
        /// The candidates that the leader found.
        nodes: Vec<NodeKey>,
    },
    /// A command on behalf of a user, who is authorized when the command is applied.
    ///
    /// It is encoded outside serde, so that no input can decode to unbounded nesting.
    #[serde(skip)]
    By {
        /// The requesting user.
        user: UserName,
        /// The session's active roles.
        roles: ActiveRoles,
        /// The command to authorize and apply.
        command: Box<Command>,
    },
    /// [`Command::Pushes`] with deltas.
    #[serde(skip)]
    DeltaPushes {
        /// The leader's wall clock when it proposed the batch, microseconds since the epoch.
        received_at_us: i64,
        /// The pushes, in order of arrival.
        pushes: Vec<(StampedPush, Deltas)>,
    },
    /// Raises the feature level.
    #[serde(skip)]
    SetLevel {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The new level.
        level: FeatureLevel,
    },
    /// A command that adds its own audit log entry if it succeeds.
    #[serde(skip)]
    Audited {
        /// The audit entry, with the user and the request.
        entry: stored::AuditEntry,
        /// The audited command, which can be of any other kind.
        command: Box<Command>,
    },
    /// [`Command::ReportConfig`] with details.
    #[serde(skip)]
    DetailedReports {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The reporting node.
        node: NodeKey,
        /// The outcomes.
        reports: Vec<ConfigReport>,
        /// One per report.
        details: Vec<stored::ReportDetails>,
    },
    /// Like [`Command::Change`], for the kinds of change introduced at feature level 2 or later.
    #[serde(skip)]
    StoredChange {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// Distinguishes a retry from another change.
        change_key: String,
        change: ChangeKind,
    },
    /// A kill request is claimed, completed or withdrawn.
    #[serde(skip)]
    StepKill {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The request and its next state.
        step: stored::KillStep,
    },
    /// The leader takes a sample, expires blocks or declares samples lost.
    #[serde(skip)]
    StepHistory {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The history operation to apply.
        step: stored::history_step::Kind,
    },
    /// The leader installs the built-in rules, or records evaluations or delivered notifications.
    #[serde(skip)]
    StepRules {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The rule operation to apply.
        step: stored::rule_step::Kind,
    },
    /// A replica records the identity that pushes under a lease.
    #[serde(skip)]
    IdentifyPublisher {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The lease and the identity.
        step: stored::IdentifyPublisher,
    },
    /// A publisher removes its node.
    #[serde(skip)]
    RemoveOwnNode {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        node: NodeKey,
        /// The publisher's epoch.
        epoch: u64,
    },
    /// A lease's process opens a presence stream, is presumed dead or stops.
    #[serde(skip)]
    StepPresence {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        node: NodeKey,
        /// The lease's epoch.
        epoch: u64,
        step: stored::presence_step::Kind,
    },
    /// Commands that nodes cause, in one log entry. Each is applied or refused independently.
    #[serde(skip)]
    Batch {
        /// The leader's wall clock, microseconds since the epoch. It replaces the times of the commands.
        at_us: i64,
        /// The commands, in order of arrival.
        commands: Vec<Command>,
    },
}

impl Command {
    /// The leader's wall clock when it proposed the command, microseconds since the epoch.
    pub fn at_us(&self) -> i64 {
        match self {
            Self::Pushes { received_at_us, .. } | Self::DeltaPushes { received_at_us, .. } => *received_at_us,
            Self::Silences { at_us, .. }
            | Self::RemoveNode { at_us, .. }
            | Self::ProposeConfig { at_us, .. }
            | Self::StepConfig { at_us, .. }
            | Self::ReportConfig { at_us, .. }
            | Self::DetailedReports { at_us, .. }
            | Self::Change { at_us, .. }
            | Self::Register { at_us, .. }
            | Self::IdentifyPublisher { at_us, .. }
            | Self::RemoveOwnNode { at_us, .. }
            | Self::StepPresence { at_us, .. }
            | Self::Batch { at_us, .. }
            | Self::Sweep { at_us, .. }
            | Self::Reap { at_us, .. }
            | Self::Abandon { at_us, .. }
            | Self::SetLevel { at_us, .. }
            | Self::StoredChange { at_us, .. }
            | Self::StepKill { at_us, .. }
            | Self::StepHistory { at_us, .. }
            | Self::StepRules { at_us, .. }
            | Self::Release { at_us, .. } => *at_us,
            Self::By { command, .. } | Self::Audited { command, .. } => command.at_us(),
        }
    }
}

/// A status change for a node that stopped pushing. It is ignored if the node has pushed again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LivenessChange {
    pub node: NodeKey,
    /// The epoch of the node's last push.
    pub epoch: u64,
    /// The sequence number of that push.
    pub sequence: u64,
    /// The new status: stale or down.
    #[serde(deserialize_with = "CommandStatus::deserialize")]
    pub status: NodeStatus,
}

/// The statuses that every release decodes. All replicas must skip a command with another one.
#[derive(Deserialize)]
#[serde(remote = "NodeStatus")]
enum CommandStatus {
    Up,
    Stale,
    Down,
    Removed,
}

/// The result of a command, returned to its proposer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// One per push, in the command's order.
    Pushes(Vec<PushOutcome>),
    /// The result of marking nodes as stale or down.
    Silences {
        /// The number of nodes whose status changed.
        changed: u32,
    },
    /// The node was removed, or why not.
    NodeRemoved(Result<(), String>),
    /// The change was committed, or why not.
    Config(Result<ConfigDone, ConfigRefusal>),
    /// The result of recording configuration reports.
    ConfigReported {
        /// The number of reports that were not duplicates.
        new: u32,
    },
    /// The catalog was changed, or why not.
    Changed(Result<Changed, String>),
    /// The new lease's epoch, or why registration failed.
    Registered(Registered),
    /// Whether the lease was released, its node removed, or a step of its presence accepted.
    Released(bool),
    /// The result of garbage collection.
    Swept {
        /// The number of tables, columns, nodes or uploads deleted.
        gone: u32,
    },
    /// The command was invalid for this reason, and changed nothing.
    Illegal(String),
    /// Authorization failed with this message.
    Denied(String),
}

impl Command {
    /// Replaces the timestamp. The leader uses this to apply its own clock to forwarded commands.
    pub fn stamped(mut self, now_us: i64) -> Self {
        self.stamp(now_us);
        self
    }

    fn stamp(&mut self, now_us: i64) {
        match self {
            Self::Pushes { received_at_us: at, .. }
            | Self::DeltaPushes { received_at_us: at, .. }
            | Self::Silences { at_us: at, .. }
            | Self::RemoveNode { at_us: at, .. }
            | Self::ProposeConfig { at_us: at, .. }
            | Self::StepConfig { at_us: at, .. }
            | Self::ReportConfig { at_us: at, .. }
            | Self::DetailedReports { at_us: at, .. }
            | Self::Change { at_us: at, .. }
            | Self::Register { at_us: at, .. }
            | Self::IdentifyPublisher { at_us: at, .. }
            | Self::RemoveOwnNode { at_us: at, .. }
            | Self::StepPresence { at_us: at, .. }
            | Self::Batch { at_us: at, .. }
            | Self::Sweep { at_us: at, .. }
            | Self::Reap { at_us: at, .. }
            | Self::Abandon { at_us: at, .. }
            | Self::SetLevel { at_us: at, .. }
            | Self::StoredChange { at_us: at, .. }
            | Self::StepKill { at_us: at, .. }
            | Self::StepHistory { at_us: at, .. }
            | Self::StepRules { at_us: at, .. }
            | Self::Release { at_us: at, .. } => *at = now_us,
            Self::By { command, .. } | Self::Audited { command, .. } => command.stamp(now_us),
        }
    }
}

impl Command {
    /// Validates a change key or a batch, which their types do not. Pushes are validated individually later.
    pub(super) fn check(&self) -> Result<(), Invalid> {
        let change_key = match self {
            Self::By { command, .. } | Self::Audited { command, .. } => return command.check(),
            Self::Change { change_key, .. }
            | Self::StoredChange { change_key, .. }
            | Self::ProposeConfig { proposal: ConfigProposal { change_key, .. }, .. } => change_key,
            Self::Batch { commands, .. } => return batch::check(commands),
            _ => return Ok(()),
        };
        if change_key.is_empty() || change_key.chars().count() > limits::CHANGE_KEY_CHARS_MAX {
            let what = format!("the change key has {} characters", change_key.chars().count());
            return Err(Invalid::new(what, format!("use 1 to {}", limits::CHANGE_KEY_CHARS_MAX)));
        }
        Ok(())
    }
}
