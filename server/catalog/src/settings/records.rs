//! Stored records of configuration changes and history. The order of fields and variants is a disk format.

use serde::{Deserialize, Serialize};
use unum_proto::model::{ChangeId, ConfigOutcome, ConfigValue, NodeKey};
use unum_proto::pki::sealed_secret::SealingKey;

/// One key of one node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Setting {
    pub node: NodeKey,
    /// The key in its configuration.
    pub key: String,
}

impl Setting {
    /// The setting of a node with that key.
    pub fn new(node: &NodeKey, key: &str) -> Self {
        Self { node: node.clone(), key: key.to_owned() }
    }
}

/// The key of a configuration record.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ConfigRecordKey {
    /// The revision at which any row of any node's configuration last changed.
    Version,
    /// A change, by its id.
    Change(ChangeId),
    /// One target of a change.
    Target(ChangeId, Setting),
    /// A setting's desired value.
    Desired(Setting),
    /// A setting's past value, by the revision at which it took effect.
    Span(Setting, u64),
    /// When a node first published its configuration.
    Since(NodeKey),
    /// A node's public key for encrypting secret settings.
    SealingKey(NodeKey),
}

/// The value of a configuration record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigRecord {
    /// See [`ConfigRecordKey::Version`].
    Version(u64),
    /// See [`ConfigRecordKey::Change`].
    Change(ConfigChange),
    /// See [`ConfigRecordKey::Target`].
    Target(Target),
    /// See [`ConfigRecordKey::Desired`].
    Desired(Desired),
    /// See [`ConfigRecordKey::Span`].
    Span(ConfigSpan),
    /// See [`ConfigRecordKey::Since`].
    Since(Since),
    /// See [`ConfigRecordKey::SealingKey`].
    SealingKey(SealingKey),
}

impl ConfigRecordKey {
    pub(crate) fn is_part_of_change(&self) -> bool {
        matches!(self, Self::Change(_) | Self::Target(..))
    }
}

impl ConfigRecord {
    pub(crate) fn belongs_to(&self, key: &ConfigRecordKey) -> bool {
        matches!(
            (key, self),
            (ConfigRecordKey::Version, Self::Version(_))
                | (ConfigRecordKey::Change(_), Self::Change(_))
                | (ConfigRecordKey::Target(..), Self::Target(_))
                | (ConfigRecordKey::Desired(_), Self::Desired(_))
                | (ConfigRecordKey::Span(..), Self::Span(_))
                | (ConfigRecordKey::Since(_), Self::Since(_))
                | (ConfigRecordKey::SealingKey(_), Self::SealingKey(_))
        )
    }
}

/// A change that was committed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigChange {
    /// Distinguishes a retry from another change.
    pub change_key: String,
    /// The requesting user, as reported by the client.
    pub who: String,
    /// The client's address.
    pub host: String,
    /// The leader's wall clock at the commit, microseconds since the epoch.
    pub at_us: i64,
    /// The statement text, with secrets masked.
    pub statement: String,
    /// Whether it sets values or rolls back another change.
    pub kind: Kind,
    /// The rollout phase.
    pub phase: Phase,
    /// Whether to reapply the value if it is changed outside Unum.
    pub enforce: bool,
}

/// A kind of change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// Sets new values.
    Set,
    /// Restores the values from before another change.
    Rollback {
        /// The change that is rolled back.
        of: ChangeId,
    },
}

/// A change's rollout phase. Completion is derived from its targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Only the canary nodes receive the change until it is resumed.
    Canary,
    /// All target nodes receive the change.
    Running,
    /// No further nodes receive the change.
    Cancelled,
}

/// One key of one node that a change sets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// The published value when the change was committed.
    pub old: Option<String>,
    /// The requested value.
    pub value: ConfigValue,
    /// The target's progress.
    pub state: TargetState,
    /// How often the node has tried.
    pub attempts: u32,
    /// The leader's wall clock at the last report or state change.
    pub reported_at_us: Option<i64>,
    /// The revision of the last report or state change.
    pub reported_at: Option<u64>,
    /// The previous desired value, restored if this target is cancelled or rejected.
    pub before: Option<Desired>,
    /// Whether its values are masked when they are shown.
    pub secret: bool,
}

impl Target {
    pub(crate) fn is_applied(&self) -> bool {
        self.state == TargetState::Decided(ConfigOutcome::Applied)
    }

    /// Whether the node is asked to set the value. It is asked for a failed one only `again`.
    pub(super) fn is_requested(&self, again: bool) -> bool {
        self.state == TargetState::Pending
            || (again && matches!(self.state, TargetState::Decided(ConfigOutcome::Failed(_))))
    }
}

/// The progress of one target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TargetState {
    /// Held back until the change is resumed after its canaries.
    Waiting,
    /// Waiting for the node to apply the value.
    Pending,
    /// The node reported this outcome.
    Decided(ConfigOutcome),
    /// Cancelled, with a reason that may be empty.
    Cancelled(String),
}

impl TargetState {
    /// Whether the target has no outcome yet.
    pub fn is_open(&self) -> bool {
        matches!(self, Self::Waiting | Self::Pending)
    }

    /// The name used in SQL.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Pending => "pending",
            Self::Decided(ConfigOutcome::Applied) => "applied",
            Self::Decided(ConfigOutcome::NeedsRestart) => "needs restart",
            Self::Decided(ConfigOutcome::Failed(_)) => "failed",
            Self::Decided(ConfigOutcome::Rejected(_)) => "rejected",
            Self::Cancelled(_) => "cancelled",
        }
    }

    /// The reason for a failure, rejection or cancellation.
    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Decided(ConfigOutcome::Failed(why) | ConfigOutcome::Rejected(why)) | Self::Cancelled(why) => {
                Some(why.as_str()).filter(|why| !why.is_empty())
            }
            _ => None,
        }
    }
}

/// The value that a setting should have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Desired {
    pub value: ConfigValue,
    /// The change that set it.
    pub change: ChangeId,
    /// The revision at which it became the desired value.
    pub revision: u64,
}

/// A past value of a setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigSpan {
    /// The value; none if the node did not publish the key.
    pub value: Option<String>,
    /// The revision at which it was replaced.
    pub until: u64,
    /// The leader's wall clock at that revision.
    pub until_us: i64,
    /// The change that replaced it, or `None` if it was changed outside Unum.
    pub ended_by: Option<ChangeId>,
}

/// The first push of a node's configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Since {
    pub revision: u64,
    /// The leader's wall clock.
    pub at_us: i64,
}
