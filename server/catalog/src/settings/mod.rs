//! Node configuration changes: desired values, per-node progress and the history of each key.
//!
//! A change is one command that lists the settings of all target nodes and is validated and applied atomically. Nodes
//! fetch it and report their outcome; each step is stored as a record.
//!
//! - `records`: the stored records and their keys. `store` keeps and indexes them.
//! - `rows`: the configuration that a node published.
//! - `values`: the values that a node should run with. Start reading here.
//! - `change`: the targets of a change, and resuming and cancelling it. `start` and `rollback` create changes.
//! - `outcome`: what a process made of a value.
//! - `rollout`: the stages of a guarded rollout.
//! - `confirm`: the values that nodes revert if they lose contact during a stage.
//! - `restore`: the values that the rollback of a rollout restores.
//! - `volatile`: the values that a database gets again after a restart.
//! - `undo`: the records and the enforcement that a rollback restores.
//! - `converge`: progress according to the nodes' reports and pushes.
//! - `details`: canonical values, warnings and overrides that nodes report.
//! - `forget`: removing a desired value.
//! - `hold`: keeping a restored backup from reconfiguring nodes.
//! - `inherit`: cluster-wide settings for new replicas.
//! - `type_values`: values that apply to a whole node type.
//! - `declarations`: the settings of a service that has no nodes.
//! - `exits`: the processes that end during a rollout.
//! - `removal`: what a node's removal deletes. `retention` deletes finished changes.
//! - `purge`: erasing past values.
//! - `sealed`: secrets that only the target node can decrypt. `service_keys` lets later nodes inherit them.
//! - `usage`: the size of the desired values.
//!
//! This module is independent of SQL. The caller resolves a statement's target nodes, and the command carries the
//! configuration version at which they were resolved.

pub(crate) mod change;
mod confirm;
mod converge;
pub(crate) mod declarations;
pub(crate) mod details;
mod exits;
mod forget;
mod hold;
mod inherit;
mod outcome;
mod purge;
pub(crate) mod records;
mod removal;
mod restore;
mod retention;
mod rollback;
pub mod rollout;
pub(crate) mod rows;
mod sealed;
mod service_keys;
mod start;
pub(crate) mod store;
#[cfg(test)]
mod tests;
pub(crate) mod type_values;
mod undo;
mod usage;
mod values;
mod volatile;

pub use change::{Assignment, ConfigDone, ConfigIntent, ConfigProposal, ConfigRefusal, ConfigStep};
pub(crate) use exits::Exit;
pub use records::{
    ConfigChange, ConfigRecord, ConfigRecordKey, ConfigSpan, Desired, Kind, Phase, Setting, Since, Target, TargetState,
};
pub(crate) use removal::Removal;
pub use rows::{ConfigRow, config_row, config_rows};
pub use rows::{SettingFacts, pending_edits, setting_facts};
pub use sealed::Sealer;
pub use store::Config;
use store::part_of;
pub use type_values::TypeKey;

/// The maximum number of retained changes, unless more are in progress or have desired values.
pub const CHANGES_MAX: usize = 1_000;

/// The maximum number of targets in one change, below feature level 4.
pub const TARGETS_MAX: usize = 20_000;

/// The maximum number of targets in one change from feature level 4 on: two settings of every node.
pub(crate) const LEVEL_4_TARGETS_MAX: usize = 200_000;

/// The maximum number of past values kept per node and key.
pub const SPANS_PER_KEY_MAX: usize = 32;
