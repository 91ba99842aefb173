//! The client's copy of a result: applies a replica's batches, and verifies its guarantees.

use std::panic::{AssertUnwindSafe, catch_unwind};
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

/// A row with its position before a change, if it had one.
type TracedRow = (Option<u32>, Vec<Value>);

#[derive(Debug, Default)]
pub(super) struct ResultCopy {
    columns: Vec<ResultColumn>,
    rows: Vec<Vec<Value>>,
    /// For each row, its position before the last change, or `None` if that change has added it.
    origins: Vec<Option<u32>>,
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
            let kept = self.remove(removed)?;
            self.insert(kept, added)?;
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

    /// Takes out all rows, and returns those that stay, with their positions.
    fn remove(&mut self, removed: Vec<u32>) -> Result<Vec<TracedRow>, &'static str> {
        let mut removed = removed.into_iter().peekable();
        let kept = (0..).zip(self.rows.drain(..)).filter(|(position, _)| removed.next_if_eq(position).is_none());
        let kept = kept.map(|(position, row)| (Some(position), row)).collect();
        removed.next().map_or(Ok(kept), |_| Err("removes a row that the result does not have"))
    }

    fn insert(&mut self, kept: Vec<TracedRow>, added: Vec<AddedRow>) -> Result<(), &'static str> {
        let mut rows = Vec::with_capacity(kept.len() + added.len());
        let mut kept = kept.into_iter();
        for AddedRow { index, values } in added {
            let gap = (index as usize).saturating_sub(rows.len());
            rows.extend(kept.by_ref().take(gap));
            if rows.len() != index as usize || values.len() != self.columns.len() {
                return Err("adds a row that does not fit the result");
            }
            rows.push((None, values.into_iter().map(Into::into).collect()));
        }
        (self.origins, self.rows) = rows.into_iter().chain(kept).unzip();
        Ok(())
    }

    pub(super) fn decode<T: DeserializeOwned>(&self) -> Result<Arc<[T]>, Error> {
        self.decode_some(&mut self.rows.iter()).map(Arc::from)
    }

    /// Like [`Self::decode`], but copies the rows that the last change has kept from the result `before` it.
    pub(super) fn decode_added<T: DeserializeOwned>(&self, before: &[T], copy: fn(&T) -> T) -> Result<Arc<[T]>, Error> {
        let mut added = self.rows.iter().zip(&self.origins).filter(|(_, origin)| origin.is_none()).map(|(row, _)| row);
        // The error must have the row's number in the whole result.
        let Ok(added) = self.decode_some(&mut added) else { return self.decode() };
        let mut added = added.into_iter();
        let rows = self.origins.iter().filter_map(|origin| match origin {
            Some(position) => before.get(*position as usize).map(copy),
            None => added.next(),
        });
        Ok(rows.collect())
    }

    fn decode_some<T: DeserializeOwned>(&self, rows: &mut dyn Iterator<Item = &Vec<Value>>) -> Result<Vec<T>, Error> {
        let rows = rows.map(|values| CopiedRow { columns: &self.columns, values });
        catch_unwind(AssertUnwindSafe(|| decode_rows(rows))).unwrap_or_else(|_| {
            Err(Error::Refused("cannot decode the result: the row type's `Deserialize` panicked".into()))
        })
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
    fn kept_rows_are_copied_and_only_added_ones_are_decoded() {
        #[derive(serde::Deserialize)]
        struct Number {
            n: i64,
        }
        let mut copy = three_rows();
        let before = copy.decode::<Number>().unwrap();
        copy.apply(batch(7, &[1], &[(0, 5), (2, 25), (4, 35)], 5)).unwrap();
        let rows = copy.decode_added(&before, |row| Number { n: -row.n }).unwrap();
        assert_eq!(Vec::from_iter(rows.iter().map(|row| row.n)), [5, -10, 25, -30, 35]);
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
