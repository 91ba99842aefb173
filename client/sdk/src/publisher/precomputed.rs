//! Pushes whose deltas the caller has computed. `unum bench fleet` uses them to avoid comparing whole tables.

use tokio::time::Instant;
use unum_proto::model::{DeltaPush, Push, TableDelta, TableName, UnchangedTable};

use super::bases::{Bases, DELTAS_BYTES_MAX};
use super::{Ack, Publisher};
use crate::Error;

impl Publisher {
    /// Frees the publisher's copies of all tables. For each of `tables`, returns the revision at which it was stored
    /// and whether it was uploaded in parts. Does nothing and returns `None` unless all of `tables` can be sent as
    /// deltas.
    #[doc(hidden)]
    pub fn take_bases<'a>(&mut self, tables: impl Iterator<Item = &'a TableName>) -> Option<Vec<(u64, bool)>> {
        let stored: Option<Vec<_>> = tables.map(|table| self.bases.stored(table)).collect();
        let stored = stored?;
        self.bases = Bases::default();
        Some(stored)
    }

    /// Pushes precomputed deltas for the tables passed to [`Publisher::take_bases`]. If this returns `None` or an
    /// error, push those tables in full.
    #[doc(hidden)]
    pub async fn push_deltas(
        &mut self,
        unchanged: Vec<UnchangedTable>,
        deltas: Vec<TableDelta>,
    ) -> Result<Option<Ack>, Error> {
        let fits = deltas.iter().map(TableDelta::bytes_at_most).sum::<usize>() <= DELTAS_BYTES_MAX;
        let Some(epoch) = self.epoch.filter(|_| fits) else { return Ok(None) };
        self.sequence += 1;
        let push = Push { whole: true, unchanged, ..Push::new(self.node.clone(), epoch, self.sequence, Vec::new())? };
        self.send_until(&DeltaPush::new(push, deltas)?, Instant::now() + self.timeout).await
    }
}
