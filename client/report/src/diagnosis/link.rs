//! Builds and grades the links of a causal chain.

use super::text::abridged;
use crate::Timestamp;
use crate::model::{Grade, Link};

impl Link {
    pub(super) fn new(node: &str, text: String, sql: String) -> Self {
        Self { node: node.into(), text, statement: None, time: None, sql, grade: Grade::Measured, share: None }
    }

    /// Adds the statement that the text is about.
    pub(super) fn about<'a>(mut self, statement: impl Into<Option<&'a str>>) -> Self {
        self.statement = statement.into().filter(|text| !text.is_empty()).map(abridged);
        self
    }

    pub(super) fn at(self, time: Option<Timestamp>) -> Self {
        Self { time, ..self }
    }

    pub(super) fn observed(self) -> Self {
        Self { grade: Grade::Observed, ..self }
    }

    pub(super) fn measured(self) -> Self {
        self.measured_if(true)
    }

    pub(super) fn coincident(self) -> Self {
        self.measured_if(false)
    }

    /// Grades the link as measured if more than its timing connects it to the symptom, and otherwise as coincident.
    pub(super) fn measured_if(self, is_connected: bool) -> Self {
        Self { grade: if is_connected { Grade::Measured } else { Grade::Coincident }, ..self }
    }

    /// Records the fraction of the symptom that the link explains.
    pub(super) fn sharing(self, share: impl Into<Option<f64>>) -> Self {
        Self { share: share.into().map(|share| share.clamp(0.0, 1.0)), ..self }
    }

    /// Words a coincident link as a possibility.
    pub(super) fn worded(self) -> Self {
        match self.grade {
            Grade::Coincident => Self { text: format!("Possibly related: {}", self.text), ..self },
            Grade::Measured | Grade::Observed => self,
        }
    }
}
