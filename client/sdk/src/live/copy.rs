//! The client's copy of a result: applies a replica's batches, and verifies its guarantees.

use std::panic::catch_unwind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use unum_proto::model::{Diagnostic, Value};
use unum_proto::wire::{AddedRow, FollowReply, ResultColumn};

use super::LiveResult;
use crate::Error;
use crate::mapping::cell::Datum;
use crate::mapping::decode::{ResultRow, decode_rows};

/// The maximum number of rows in a result. A replica's own limit is much lower.
const ROWS_MAX: usize = 1_000_000;

#[derive(Debug, Default)]
pub(super) struct ResultCopy {
    columns: Vec<ResultColumn>,
    rows: Vec<Vec<Value>>,
    revision: u64,
    pub(super) resume_token: String,
}

/// What a batch says besides its rows.
#[derive(Debug)]
pub(super) struct Applied {
    pub(super) changes_rows: bool,
    pub(super) revision: u64,
    confirmed_at: Instant,
    nodes_up: u32,
    nodes_total: u32,
    diagnostics: Arc<[Diagnostic]>,
}

impl Applied {
    pub(super) fn with<T>(self, rows: Arc<[T]>) -> LiveResult<T> {
        let Self { revision, confirmed_at, nodes_up, nodes_total, diagnostics, .. } = self;
        LiveResult { rows, revision, confirmed_at, error: None, nodes_up, nodes_total, diagnostics }
    }
}

impl ResultCopy {
    /// After an error, the copy needs a new snapshot.
    pub(super) fn apply(&mut self, reply: FollowReply) -> Result<Applied, Error> {
        self.try_apply(reply).map_err(|why| {
            *self = Self { revision: self.revision, ..Self::default() };
            Error::Protocol(format!("a batch of a live query {why}"))
        })
    }

    fn try_apply(
        &mut self,
        FollowReply { columns, removed, added, diagnostics, batch }: FollowReply,
    ) -> Result<Applied, &'static str> {
        let batch = batch.ok_or("does not end")?;
        let header = batch.header.ok_or("has no header")?;
        if header.revision < self.revision {
            return Err("has an earlier revision than the previous one");
        }
        let changes_rows = !(columns.is_empty() && removed.is_empty() && added.is_empty());
        if !columns.is_empty() {
            self.columns = columns;
            self.rows.clear();
        }
        if self.columns.is_empty() {
            return Err("precedes the first snapshot");
        }
        if changes_rows {
            self.remove(removed)?;
            self.insert(added)?;
        }
        if self.rows.len() != batch.row_count as usize || self.rows.len() > ROWS_MAX {
            return Err("has a wrong number of rows");
        }
        self.revision = header.revision;
        self.resume_token = batch.resume_token;
        let age = Duration::from_millis(batch.age_ms.into());
        Ok(Applied {
            changes_rows,
            revision: header.revision,
            confirmed_at: Instant::now().checked_sub(age).ok_or("is older than this host's clock")?,
            nodes_up: header.nodes_up,
            nodes_total: header.nodes_total,
            diagnostics: diagnostics.into_iter().map(Into::into).collect(),
        })
    }

    fn remove(&mut self, removed: Vec<u32>) -> Result<(), &'static str> {
        let mut removed = removed.into_iter().peekable();
        let kept = (0..).zip(self.rows.drain(..)).filter(|(position, _)| removed.next_if_eq(position).is_none());
        self.rows = kept.map(|(_, row)| row).collect();
        removed.next().map_or(Ok(()), |_| Err("removes a row that the result does not have"))
    }

    fn insert(&mut self, added: Vec<AddedRow>) -> Result<(), &'static str> {
        let mut kept = std::mem::take(&mut self.rows).into_iter();
        for AddedRow { index, values } in added {
            let gap = (index as usize).saturating_sub(self.rows.len());
            self.rows.extend(kept.by_ref().take(gap));
            if self.rows.len() != index as usize || values.len() != self.columns.len() {
                return Err("adds a row that does not fit the result");
            }
            self.rows.push(values.into_iter().map(Into::into).collect());
        }
        self.rows.extend(kept);
        Ok(())
    }

    pub(super) fn decode<T: DeserializeOwned>(&self) -> Result<Arc<[T]>, Error> {
        let rows = self.rows.iter().map(|values| CopiedRow { columns: &self.columns, values });
        match catch_unwind(|| decode_rows(rows)) {
            Ok(rows) => rows.map(Arc::from),
            Err(_) => Err(Error::Refused("cannot decode the result: the row type's `Deserialize` panicked".into())),
        }
    }
}

struct CopiedRow<'a> {
    columns: &'a [ResultColumn],
    values: &'a [Value],
}

impl ResultRow for CopiedRow<'_> {
    fn width(&self) -> usize {
        self.columns.len()
    }

    fn name(&self, position: usize) -> &str {
        &self.columns[position].name
    }

    fn datum(&self, position: usize) -> Datum<'_> {
        match &self.values[position] {
            Value::Text(text) if self.columns[position].is_numeric => Datum::Number(Some(text.clone())),
            value => Datum::Plain(value.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::wire::{FollowBatch, QueryHeader};

    use super::*;

    fn batch(revision: u64, removed: &[u32], added: &[(u32, i64)], row_count: u32) -> FollowReply {
        let row = |&(index, n): &(u32, i64)| AddedRow { index, values: vec![(&Value::Int64(n)).into()] };
        let header = Some(QueryHeader { revision, ..QueryHeader::default() });
        let batch = Some(FollowBatch { header, row_count, resume_token: "t".into(), ..FollowBatch::default() });
        FollowReply { removed: removed.to_vec(), added: added.iter().map(row).collect(), batch, ..Default::default() }
    }

    fn three_rows() -> ResultCopy {
        let mut copy = ResultCopy::default();
        let columns = vec![ResultColumn { name: "n".into(), ..ResultColumn::default() }];
        copy.apply(FollowReply { columns, ..batch(5, &[], &[(0, 10), (1, 20), (2, 30)], 3) }).unwrap();
        copy
    }

    #[test]
    fn changes_keep_the_order() {
        let mut copy = three_rows();
        assert!(!copy.apply(batch(6, &[], &[], 3)).unwrap().changes_rows);
        assert!(copy.apply(batch(7, &[1], &[(0, 5), (2, 25), (4, 35)], 5)).unwrap().changes_rows);
        assert_eq!(copy.rows.concat(), [5, 10, 25, 30, 35].map(Value::Int64));
    }

    #[test]
    fn malformed_batch_is_rejected_and_requires_a_new_snapshot() {
        for (reply, expected) in [
            (batch(4, &[], &[], 3), "earlier revision"),
            (batch(6, &[3], &[], 3), "removes a row"),
            (batch(6, &[1, 0], &[], 1), "removes a row"),
            (batch(6, &[], &[(4, 1)], 4), "does not fit"),
            (batch(6, &[], &[(1, 1), (1, 2)], 5), "does not fit"),
            (batch(6, &[0], &[], 3), "number of rows"),
        ] {
            let mut copy = three_rows();
            assert!(copy.apply(reply).unwrap_err().to_string().contains(expected), "{expected}");
            assert_eq!(copy.resume_token, "");
            assert!(copy.apply(batch(9, &[], &[], 0)).unwrap_err().to_string().contains("first snapshot"));
        }
    }
}
