//! Resolves table names to history tables.

use std::sync::Arc;

use unum_catalog::State;
use unum_proto::model::SqlSession;

use super::reader::Reader;
use super::view::{Source, View};
use crate::history::{HistoryTable, Past};

impl View {
    /// The same reader's view of `state`, for a statement that reads past data.
    pub(crate) fn with_past(&self, state: Arc<State>, past: Past) -> Self {
        let mut reader = Reader::new(self.rights().clone());
        reader.past = past;
        self.with(state, reader)
    }

    /// The same reader's view for a rule: default session settings and, at a sample, a fixed `NOW()`.
    pub(crate) fn for_rule(mut self, schema: &str, now_us: Option<i64>) -> Self {
        self.session = SqlSession { schema: schema.to_owned(), ..SqlSession::default() };
        self.reader.now_us = now_us;
        self
    }

    /// The result of one of the statement's history function calls, by its generated name.
    pub(super) fn history_call(&self, name: &str) -> Option<&Arc<HistoryTable>> {
        self.reader.past.calls.iter().find(|(generated, _)| generated == name).map(|(_, table)| table)
    }

    /// A table of schema `history`.
    pub(super) fn history_table(&self, name: &str) -> Option<Arc<HistoryTable>> {
        self.history_call(name).cloned().or_else(|| HistoryTable::named(self, name).map(Arc::new))
    }

    /// The history table that has the rows of `source`, if they come from samples.
    pub(super) fn sampled(&self, source: &Source<'_>) -> Option<Arc<HistoryTable>> {
        let (table, node) = match source {
            Source::History(table) => return Some(Arc::clone(table)),
            Source::Cluster(table) => (table, None),
            Source::Local(table) => (table, Some(&self.own)),
            Source::System(_) | Source::View(_) => return None,
        };
        Some(Arc::new(HistoryTable::at_sample(table, self.reader.past.as_of?, node.cloned())))
    }
}
