//! Rules and their findings.
//!
//! A rule is a stored SELECT. The leader runs it on each history sample and commits the rows, so SQL never runs in
//! `apply`. A finding follows one row from its first appearance to its resolution.
//!
//! - `statements`: creating, dropping and disabling rules, and acknowledging findings.
//! - `teams`: the rules of one node type, and who may change a rule.
//! - `evaluation`: how a rule's result moves its findings from pending to firing to resolved.
//! - `delta`: a result that lists only what differs from the open findings.
//! - `incidents`: the changing severity and culprit of an incident, and the findings that it explains.
//! - `delivery`: what each alert destination has received.
//! - `record`: rules and findings as records of Raft snapshots and backups.
//!
//! All of this, including the limits, is part of the data format.

mod delivery;
mod delta;
mod evaluation;
mod incidents;
mod record;
mod statements;
mod teams;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use unum_proto::stored::{Delivery, Finding, Rule, RuleCounters, RuleRow, Severity};

pub use self::incidents::{Explanations, INCIDENT_RULE, incident_details};
pub use self::record::{RuleKey, RuleRecord};
pub use self::teams::permit;
use crate::State;
use crate::access::{Rights, TableVisibility};
use crate::encoding::state_hash::Part;

/// Maximum number of rules in a catalog.
pub const RULES_MAX: usize = 200;

/// The maximum number of rows in one rule evaluation, below feature level 6.
const ROWS_MAX: usize = 1_000;

/// The same from level 6 on. It exceeds the default quota of nodes.
const FLEET_ROWS_MAX: usize = 25_000;

/// From level 6 on, a rule exceeds [`OPEN_PER_RULE_MAX`] only while all rules together have fewer open findings.
const FLEET_OPEN_MAX: usize = 200_000;

/// Replaces [`RESOLVED_MAX`] from level 6 on.
const FLEET_RESOLVED_MAX: usize = 2 * FLEET_ROWS_MAX;

/// The maximum length of each value in a rule's result row.
pub const VALUE_BYTES_MAX: usize = 256;

/// The maximum length of a hint or an error message.
pub const TEXT_BYTES_MAX: usize = 1024;

/// The maximum number of open findings across all rules at feature level 2. Further rows are left out, and their rule
/// is marked as truncated.
pub const OPEN_MAX: usize = 10_000;

/// The maximum open findings per rule from level 3 on: those of one evaluation, plus those of the previous one.
const OPEN_PER_RULE_MAX: usize = 2 * ROWS_MAX;

/// The maximum number of resolved findings. Beyond this, the earliest is deleted. From level 3 on, it is taken from the
/// rule with the most resolved findings.
pub const RESOLVED_MAX: usize = 10_000;

/// A placeholder in a rule's table list for any table whose rows depend on the querying user, such as `mysql.user`.
pub const ANY_TABLE: &str = "*";

/// Whether a user may see a rule or finding that reads these tables: that requires all of their rows and columns.
pub fn is_visible(reads: &[String], rights: &Rights) -> bool {
    rights.privileges().is_none()
        || reads.iter().all(|table| table != ANY_TABLE && rights.seen(table) == TableVisibility::All)
}

/// A severity as SQL and Alertmanager show it.
pub fn severity_name(severity: Severity) -> &'static str {
    match severity {
        Severity::Info => "info",
        Severity::Warning => "warning",
        Severity::Critical => "critical",
    }
}

/// A finding's state as SQL shows it.
pub fn state_name(finding: &Finding) -> &'static str {
    match finding {
        Finding { resolution: 1.., .. } => "resolved",
        Finding { is_unknown: true, .. } => "unknown",
        Finding { fired_at_us: Some(_), .. } => "firing",
        Finding { .. } => "pending",
    }
}

/// The values that identify a row among those of its rule.
pub fn identity(row: &RuleRow) -> (&str, &str, &str) {
    (&row.node_type, &row.node_id, &row.item)
}

/// All rules and findings. Cloning is cheap.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    /// The hash and size of all records.
    part: Part,
    rules: OrdMap<String, Arc<Rule>>,
    findings: OrdMap<u64, Arc<Finding>>,
    /// Absent until first changed.
    counters: Option<RuleCounters>,
    /// An index of the open findings, by rule and ID.
    open: OrdSet<(String, u64)>,
    /// The IDs of resolved findings, keyed by resolution sequence number.
    resolved: OrdMap<u64, u64>,
    /// The resolution sequence numbers of each rule's resolved findings. A rule without any has no entry.
    resolved_by_rule: OrdMap<String, OrdSet<u64>>,
    /// The delivery progress of each alert destination.
    deliveries: OrdMap<u64, Arc<Delivery>>,
}

impl State {
    /// The rules and findings. There are none below feature level 2.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// The maximum number of rows in one evaluation of a rule.
    pub fn rule_rows_max(&self) -> usize {
        if self.apply_rules().holds_fleets_of_findings() { FLEET_ROWS_MAX } else { ROWS_MAX }
    }
}

impl Rules {
    /// The rule with this lowercase name.
    pub fn rule(&self, name: &str) -> Option<&Rule> {
        self.rules.get(name).map(AsRef::as_ref)
    }

    /// All rules, by name.
    pub fn all(&self) -> impl Iterator<Item = (&str, &Rule)> {
        self.rules.iter().map(|(name, rule)| (name.as_str(), rule.as_ref()))
    }

    /// The finding with this ID.
    pub fn finding(&self, id: u64) -> Option<&Finding> {
        self.findings.get(&id).map(AsRef::as_ref)
    }

    /// The finding with this ID, for keeping it without a copy.
    pub fn shared_finding(&self, id: u64) -> Option<Arc<Finding>> {
        self.findings.get(&id).cloned()
    }

    /// Whether no finding was written between two versions. Takes constant time.
    pub fn shares_findings_with(&self, other: &Self) -> bool {
        self.findings.ptr_eq(&other.findings)
    }

    /// All findings, by ID.
    pub fn findings(&self) -> impl Iterator<Item = (u64, &Finding)> {
        self.findings.iter().map(|(id, finding)| (*id, finding.as_ref()))
    }

    /// The findings that are not resolved, by rule and ID.
    pub fn open(&self) -> impl Iterator<Item = (u64, &Finding)> {
        self.with_ids(self.open.iter().map(|(_, id)| *id))
    }

    /// The findings of one rule that are not resolved, by ID.
    pub fn open_of(&self, rule: &str) -> impl Iterator<Item = (u64, &Finding)> + use<'_> {
        self.with_ids(self.open.range((rule.to_owned(), 0)..=(rule.to_owned(), u64::MAX)).map(|(_, id)| *id))
    }

    /// The retained findings with a resolution sequence number above `resolution`, in the order of resolution.
    pub fn resolved_after(&self, resolution: u64) -> impl Iterator<Item = (u64, &Finding)> {
        self.with_ids(self.resolved.range(resolution.saturating_add(1)..).map(|(_, id)| *id))
    }

    /// The counters for finding IDs, resolution sequence numbers and notification progress.
    pub fn counters(&self) -> RuleCounters {
        self.counters.unwrap_or_default()
    }

    fn with_ids(&self, ids: impl Iterator<Item = u64>) -> impl Iterator<Item = (u64, &Finding)> {
        ids.filter_map(|id| Some((id, self.finding(id)?)))
    }
}
