//! Recognizes the collectors' queries in the statistics of a server that does not record who ran a statement.

use std::collections::{HashMap, HashSet};

use unum_proto::wire::Collector;

use crate::readers::digest::normalized;
use crate::readers::redact::Dialect;

/// The number of texts that are remembered, of the collectors and of the server each.
const TEXTS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct Queries {
    /// Includes those of dropped collectors, whose statistics remain.
    shapes: HashSet<String>,
    /// The answers so far. Normalizing is slow.
    verdicts: HashMap<String, bool>,
}

impl Queries {
    pub(crate) fn add(&mut self, collectors: &[Collector], dialect: Dialect) {
        if self.shapes.len() > TEXTS_MAX {
            self.shapes.clear();
        }
        self.shapes.extend(collectors.iter().map(|collector| normalized(&collector.query, dialect)));
        self.verdicts.clear();
    }

    pub(crate) fn contains(&mut self, digest_text: &str, dialect: Dialect) -> bool {
        if self.shapes.is_empty() {
            return false;
        }
        if self.verdicts.len() > TEXTS_MAX {
            self.verdicts.clear();
        }
        let judge = || self.shapes.contains(&normalized(digest_text, dialect));
        *self.verdicts.entry(digest_text.to_owned()).or_insert_with(judge)
    }
}
