//! The `Scenario` type.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::faults::Fault;
use crate::harness::cluster::Setup;
use crate::harness::host::{is_installed, is_root};
use crate::harness::sandbox;
use crate::run_report::Coverage;
use crate::workload::Workload;

/// A cluster setup, the faults to inject, and the coverage required to pass.
#[derive(Debug)]
pub struct Scenario {
    /// The scenario's name.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// The cluster, tools and workload of a scenario.
    pub rig: Rig,
    /// The faults to choose from. Concurrent faults come from different groups.
    pub steps: &'static [Step],
    /// The maximum number of concurrent faults.
    pub at_once: usize,
    /// The required coverage.
    pub must: &'static [Requirement],
}

/// A fault and its duration.
#[derive(Debug, Clone, Copy)]
pub struct Step {
    pub fault: Fault,
    /// How long the fault stays active.
    pub hold: Duration,
    /// Whether the fault causes quorum loss.
    pub no_majority: bool,
}

/// The cluster, tools and workload of a scenario.
#[derive(Debug, Clone, Copy)]
pub struct Rig {
    pub voters: u64,
    /// The number of non-voting replicas.
    pub learners: u64,
    /// Whether each replica has its own network namespace. Requires the sandbox.
    pub hosts: bool,
    /// Whether each replica has its own disk image.
    pub disks: bool,
    /// Whether the replicas' wall clocks can be shifted with libfaketime.
    pub clocks: bool,
    /// Programs that the faults need.
    pub tools: &'static [&'static str],
    /// The contents of the replicas' `--config` file.
    pub config: &'static str,
    /// The clients that generate load.
    pub workload: Workload,
}

/// An event that a run must exercise to be conclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    /// A read answered during a fault.
    ReadDuringFaults,
    /// A leadership change.
    ChangeLeader,
    /// A replica that caught up from a Raft snapshot.
    InstallSnapshots,
    /// A push that was rejected because its agent had started a newer epoch.
    RefuseOldEpochs,
    /// Both a successful and a rejected conditional configuration change.
    RaceChanges,
    /// Both a won and a lost compare-and-set on an operator table.
    RaceWrites,
    /// An acknowledged node removal.
    RemoveNodes,
    /// Duplicate pushes, sent concurrently or late.
    CopyPushes,
    /// A fault of this kind.
    InjectFault(&'static str),
}

impl Requirement {
    /// Describes this requirement if it was not met. `kinds` counts the injected faults.
    pub(super) fn missing(self, covered: &Coverage, kinds: &BTreeMap<String, u64>) -> Option<String> {
        let (there, without) = match self {
            Self::InjectFault(kind) => return (!kinds.contains_key(kind)).then(|| format!("there was no {kind}")),
            Self::ReadDuringFaults => (covered.reads_during_faults > 0, "no read was answered during a fault"),
            Self::ChangeLeader => (covered.lead_changes > 0, "the leader never changed"),
            Self::InstallSnapshots => (covered.snapshots_installed > 0, "no raft snapshot was installed"),
            Self::RefuseOldEpochs => (covered.old_epochs_refused > 0, "no push of an older epoch was refused"),
            Self::RaceChanges if covered.changed == 0 => (false, "no configuration change was committed"),
            Self::RaceChanges => (covered.not_changed > 0, "no configuration change lost a conflict"),
            Self::RaceWrites => (covered.swaps_won > 0 && covered.swaps_lost > 0, "no writes of a row raced"),
            Self::CopyPushes if covered.copies == 0 => (false, "no duplicate push was answered"),
            Self::CopyPushes => (covered.copies_refused > 0, "no duplicate push arrived after a newer push"),
            Self::RemoveNodes => (covered.removed > 0, "no node was removed"),
        };
        (!there).then(|| without.to_owned())
    }
}

impl Scenario {
    /// Why the scenario cannot run with authentication, if it cannot.
    pub fn unavailable_secured(&self) -> Option<String> {
        let lies = self.steps.iter().any(|step| matches!(step.fault, Fault::Byzantine));
        lies.then(|| "the byzantine member does not support TLS".to_owned())
    }

    /// Names the missing prerequisite, if any.
    pub fn unavailable(&self) -> Option<String> {
        let rig = &self.rig;
        if rig.hosts && !sandbox::is_inside() {
            return Some(sandbox::unavailable().unwrap_or_else(|| "the scenario requires a sandbox".into()));
        }
        // Attaching strace to a process that is not its child also needs root.
        if (rig.disks || rig.tools.contains(&"strace")) && !is_root() {
            return Some("requires root".into());
        }
        if rig.clocks
            && let Some(why) = Setup::clocks_unavailable()
        {
            return Some(why);
        }
        let missing = rig.tools.iter().find(|tool| !is_installed(tool))?;
        Some(format!("{missing} is not installed"))
    }
}
