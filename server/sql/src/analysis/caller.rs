//! The state and privileges with which an analysis runs.

use std::sync::Arc;

use unum_catalog::State;
use unum_catalog::rules::{Rules, is_visible};
use unum_proto::stored::Finding;

use crate::QueryMemory;
use crate::syntax::names::DEFAULT_SCHEMA;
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
        Self { view: Arc::new(view), memory }
    }

    /// The catalog state that the calling statement reads, not filtered by privileges.
    pub fn state(&self) -> &State {
        &self.view.state
    }

    /// The rule's name, if the caller is a rule.
    pub fn rule(&self) -> Option<&str> {
        self.view.reader.rule.as_ref().map(|rule| rule.name.as_str())
    }

    /// The current rules and findings, regardless of privileges.
    pub fn rules(&self) -> &Rules {
        self.view.reader.rule.as_ref().map_or(self.view.state.rules(), |rule| &rule.findings)
    }

    /// Whether the caller has the privileges to see `finding`.
    pub fn may_see(&self, finding: &Finding) -> bool {
        is_visible(&finding.reads, self.view.rights())
    }
}
