//! Chaos scenarios: named combinations of a cluster setup, a fault schedule and the coverage required to pass.
//!
//! `all` defines them, `run` executes one, and `planted` lists the deliberate bugs that they must detect.

pub mod all;
pub mod planted;
pub(crate) mod run;
mod scenario;

pub use all::ALL;
pub use run::Options;
pub use scenario::{Requirement, Rig, Scenario, Step};
