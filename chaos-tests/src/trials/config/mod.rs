//! Configuration changes on real servers with pooled clients. The servers themselves say what their settings are.
//!
//! - `faults` and `starts`: tables of changes that once caused harm. `steps` runs their rows.
//! - `sweep`: changes and rolls back every setting for which `second_values` finds a value.
//! - `crashes`: kills a process at each step of the agent's state machine.
//! - `harmless`: rollouts that must complete.
//! - `fleet` starts the processes. `settings` reads a server's state through a `session`, and `verdicts` reads Unum's.

pub(super) mod crashes;
pub(super) mod faults;
mod fleet;
pub(super) mod harmless;
mod second_values;
mod settings;
pub(super) mod starts;
mod steps;
pub(super) mod sweep;
mod verdicts;
