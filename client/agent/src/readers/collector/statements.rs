//! Recognizes the collectors' queries in the statistics of a server that does not record who ran a statement.

use std::collections::HashMap;

use unum_proto::wire::Collector;

use crate::readers::digest::normalized;
use crate::readers::redact::Dialect;

/// The number of texts that are remembered, of the collectors and of the server each.
const TEXTS_MAX: usize = 10_000;

/// A run prepares its query and then executes it. A server may count both.
const EXECUTIONS_PER_RUN: u64 = 2;

#[derive(Debug, Default)]
pub(crate) struct Queries {
    /// By database and normalized text. Includes those of dropped collectors, whose statistics remain.
    queries: HashMap<(String, String), Query>,
    /// The normalized form of the server's texts, which is slow to compute.
    shapes: HashMap<String, String>,
}

#[derive(Debug, Default)]
struct Query {
    /// The most executions that the runs so far can have caused.
    own: u64,
    /// The server's count at the first reading. An earlier agent may have caused it.
    earlier: Option<u64>,
    /// Whether another client has run the same statement since.
    is_shared: bool,
}

impl Queries {
    pub(crate) fn count_run(&mut self, collector: &Collector, dialect: Dialect) {
        if self.queries.len() > TEXTS_MAX {
            self.queries.clear();
        }
        let key = (collector.database.clone(), normalized(&collector.query, dialect));
        self.queries.entry(key).or_default().own += EXECUTIONS_PER_RUN;
    }

    /// Whether only collectors run a statement, of which the server has counted `executions`.
    pub(crate) fn is_own(&mut self, database: &str, digest_text: &str, executions: u64, dialect: Dialect) -> bool {
        if self.queries.is_empty() {
            return false;
        }
        if self.shapes.len() > TEXTS_MAX {
            self.shapes.clear();
        }
        let shape = self.shapes.entry(digest_text.to_owned()).or_insert_with(|| normalized(digest_text, dialect));
        let Some(query) = self.queries.get_mut(&(database.to_owned(), shape.clone())) else { return false };
        let earlier = *query.earlier.get_or_insert(executions);
        query.is_shared |= executions > earlier + query.own;
        !query.is_shared
    }
}
