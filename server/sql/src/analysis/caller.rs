//! The state and privileges with which an analysis runs.

use std::sync::Arc;

use unum_catalog::State;
use unum_catalog::rules::{INCIDENT_RULE, Rules, is_visible};
use unum_catalog::tables::columnar::Rows;
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::stored::{Finding, IncidentDetails, Severity};

use crate::QueryMemory;
use crate::history::samples;
use crate::tables::past::Past;
use crate::tables::read_context::ReadContext;

/// The statement that called an analysis function.
#[derive(Debug)]
pub struct Caller {
    pub(super) view: Arc<ReadContext>,
    pub(super) memory: Arc<QueryMemory>,
}

impl Caller {
    pub(super) fn new(view: &ReadContext, memory: Arc<QueryMemory>) -> Self {
        let view = view.with_past(Arc::clone(&view.state), Past::default()).for_rule(DEFAULT_SCHEMA, None);
        Self { view: Arc::new(view.reading(Rows::LastKnown)), memory }
    }

    /// The catalog state that the calling statement reads, not filtered by privileges.
    pub fn state(&self) -> &State {
        &self.view.state
    }

    /// The rule's name, if the caller is a rule.
    pub fn rule(&self) -> Option<&str> {
        self.view.reader.rule.as_ref().map(|rule| rule.name.as_str())
    }

    /// The time at which an analysis should end, and the reason, if the later samples are still being written.
    pub fn readable_until(&self) -> Option<(i64, String)> {
        samples::before_delayed(&self.view).map(|last| (last.at_us, samples::delay_message(last)))
    }

    /// The current rules and findings, regardless of privileges.
    pub fn rules(&self) -> &Rules {
        self.view.reader.rule.as_ref().map_or(self.view.state.rules(), |rule| &rule.findings)
    }

    /// Whether the caller is a rule whose findings take their severity from their incidents.
    ///
    /// The details travel beside the rule's columns, so the rule of an upgraded cluster needs no new text, and no column
    /// of a user's rule gains a meaning.
    pub fn pages_by_impact(&self) -> bool {
        let definition = self.rules().rule(INCIDENT_RULE).and_then(|rule| rule.definition.as_ref());
        self.rule() == Some(INCIDENT_RULE)
            && definition.is_some_and(|definition| definition.severity() == Severity::Warning)
    }

    /// Attaches details to the calling rule's row with this node (`type/id`) and item. As with rows, the first counts.
    pub fn describe_incident(&self, node: &str, item: &str, details: IncidentDetails) {
        if let Some(rule) = &self.view.reader.rule {
            rule.incidents.lock().entry((node.to_owned(), item.to_owned())).or_insert(details);
        }
    }

    /// Whether the caller has the privileges to see `finding`.
    pub fn may_see(&self, finding: &Finding) -> bool {
        is_visible(&finding.reads, self.view.rights())
    }
}
