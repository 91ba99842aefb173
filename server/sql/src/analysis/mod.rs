//! The table functions `diagnose()` and `current_incidents()`.
//!
//! The analysis itself is outside this crate, behind [`Live::analyzer`](crate::Live::analyzer). It runs when the
//! function is scanned. Its queries are part of the calling statement: they share its state, privileges, memory limit
//! and deadline.

mod call;
mod caller;
mod nested;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use unum_catalog::rules::Rules;
use unum_proto::model::Row;
use unum_proto::stored::{IncidentDetails, RuleRow, RuleStatus};

pub(crate) use self::call::{CURRENT_INCIDENTS, Call, exists};
pub use self::caller::Caller;
use crate::Error;
use crate::tables::read_context::SystemTable;

/// Finds incidents in history.
pub trait Analyzer: Send + Sync {
    /// The columns of the result.
    fn result(&self) -> &'static SystemTable;

    /// The tables that the analyzer may read, named as in privileges.
    fn tables(&self) -> &'static [&'static str];

    /// Further tables that it may read, but whose readers need not be the only ones to see its findings.
    fn optional_tables(&self) -> &'static [&'static str];

    /// Runs an analysis.
    fn analyze<'a>(&'a self, subject: &'a Subject, caller: &'a Caller) -> BoxFuture<'a, Result<Analysis, Error>>;
}

/// What to analyze. Times are in microseconds since the epoch.
#[derive(Debug)]
pub enum Subject {
    /// Any period.
    Period {
        /// Its start and end.
        range_us: (i64, i64),
        /// Node types and nodes; empty for all.
        nodes: Vec<String>,
        /// The period to compare with, instead of the preceding one.
        reference_us: Option<(i64, i64)>,
    },
    /// The period and node of the finding with this ID.
    Finding(u64),
    /// The latest samples.
    Current,
}

/// The result of an analysis.
#[derive(Debug)]
pub struct Analysis {
    /// Rows with the columns of [`Analyzer::result`].
    pub rows: Vec<Row>,
    /// What the rows do not cover.
    pub gaps: Gaps,
}

/// The parts of an analysis that were inconclusive. A rule must not treat the missing result rows as evidence of
/// health.
#[derive(Debug, Clone, Default)]
pub struct Gaps {
    /// The status and message to report for a rule that uses this result. `None` if the result is complete.
    pub problem: Option<(RuleStatus, String)>,
    /// Open findings whose nodes have no current data.
    pub stale_findings: Vec<u64>,
}

/// The state shared by the analysis calls in one rule evaluation.
#[derive(Debug)]
pub(crate) struct RuleContext {
    name: String,
    /// The current findings. Those in the sample may lack the results of the previous evaluation.
    findings: Rules,
    gaps: Mutex<Gaps>,
    /// By node, as `type/id`, and kind.
    incidents: Mutex<BTreeMap<(String, String), IncidentDetails>>,
}

impl RuleContext {
    pub(crate) fn new(name: &str, findings: &Rules) -> Arc<Self> {
        Arc::new(Self {
            name: name.to_owned(),
            findings: findings.clone(),
            gaps: Mutex::default(),
            incidents: Mutex::default(),
        })
    }

    /// The gaps of all analyses so far.
    pub(crate) fn gaps(&self) -> Gaps {
        self.gaps.lock().clone()
    }

    /// The details of the incident that a row of the rule stands for.
    pub(crate) fn incident(&self, row: &RuleRow) -> Option<IncidentDetails> {
        let incidents = self.incidents.lock();
        incidents.get(&(format!("{}/{}", row.node_type, row.node_id), row.item.clone())).cloned()
    }

    fn add(&self, gaps: Gaps) {
        let mut all = self.gaps.lock();
        all.problem = all.problem.take().or(gaps.problem);
        all.stale_findings.extend(gaps.stale_findings);
    }
}
