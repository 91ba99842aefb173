//! The `statements_summary` table.
//!
//! A poll normally calls `pg_stat_statements` once, without texts. That call returns the totals of all statements, and
//! the other counters of the published ones that have been active. Only a statement that joins these needs a second.

mod extension;
mod texts;

use std::collections::{BTreeSet, HashSet};
use std::time::Instant;

use tokio_postgres::Error;
use unum_proto::model::TableSnapshot;

pub(super) use self::extension::Extension;
use self::extension::{TOTALS_FIELDS, entries};
use self::texts::Texts;
use super::failures::Failures;
use super::gaps::Gap;
use super::session::Session;
use crate::readers::redact::Dialect;
use crate::readers::rows::{Named, text_ref};
use crate::readers::statements::{Statements, key, mark_collectors};
use crate::source::SourceSpec;

const TABLE: &str = "statements_summary";

#[derive(Debug, Default)]
pub(super) struct Summary {
    statements: Statements,
    texts: Texts,
}

impl Summary {
    /// Returns the table, and why texts are missing from it.
    pub(super) async fn read(
        &mut self,
        session: &Session,
        extension: &Extension,
        failures: &mut Failures,
        spec: &SourceSpec,
        collector_user: Option<&str>,
    ) -> Result<(TableSnapshot, Option<Gap>), Error> {
        let sql = extension.counters_and_totals(&self.statements.active_digests());
        let mut counters = session.rows(&sql).await?;
        let list = counters.iter().find_map(|row| text_ref(row, "totals")).unwrap_or_default();
        let totals: Vec<Named> = entries(list, &TOTALS_FIELDS).collect();
        let mut poll = self.statements.poll(&totals, spec.rows_max(), Instant::now());
        let gap = self.texts.update(session, extension, &mut poll, failures, spec.redact).await?;

        // A statement that waits for its text stays in the row of other statements, unless texts cannot be read.
        let is_ready = |key: &str| gap.is_some() || self.texts.get(key).is_some();
        let outdated: Vec<(&str, &str)> = poll.outdated().filter(|(key, _)| is_ready(key)).collect();
        let known: HashSet<String> = counters.iter().map(key).collect();
        let unknown: BTreeSet<&str> =
            outdated.iter().filter(|(key, _)| !known.contains(*key)).map(|(_, digest)| *digest).collect();
        if !unknown.is_empty() {
            counters.retain(|row| text_ref(row, "digest").is_none_or(|digest| !unknown.contains(digest)));
            counters.extend(session.rows(&extension.counters(&unknown)).await?);
        }
        let outdated: HashSet<&str> = outdated.into_iter().map(|(key, _)| key).collect();
        counters.retain_mut(|row| {
            let key = key(row);
            let is_outdated = outdated.contains(key.as_str());
            row.extend(self.texts.get(&key).filter(|_| is_outdated).into_iter().flatten().cloned());
            is_outdated
        });
        mark_collectors(&mut counters, |row| {
            collector_user.is_some() && text_ref(row, "sample_user") == collector_user
        });
        let table;
        // The texts are already redacted.
        (table, self.statements) = poll.finish(counters, Dialect::Postgres, false);
        Ok((table, gap))
    }
}
