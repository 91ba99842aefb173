//! The interface through which a protocol encodes a batch once for all its followers.

use std::time::Duration;

use bytes::Bytes;
use unum_proto::model::{ResultFooter, ResultHeader};
use unum_sdk::multiset::Multiset;

use super::delta::Delta;
use super::{Error, ResumeToken};

/// The size at which an encoder should complete a piece.
pub const PIECE_BYTES: usize = 16 * 1024;

/// Each piece has its own allocation, so a stalled connection keeps only the few that it has buffered.
const PIECE_BYTES_MAX: usize = 4 * PIECE_BYTES;

/// The limit on an encoded batch. JSON repeats the column names in every row.
const BATCH_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Adds a follower's own fields to a shared piece.
type Complete = fn(&[u8], &BatchEnd) -> Vec<u8>;

#[derive(Debug)]
pub struct Encoding {
    /// Identifies the encoding in a version's cache.
    pub name: &'static str,
    /// Writes the complete pieces, and returns the start of the last one.
    pub encode: fn(&Content<'_>, &mut Pieces) -> Result<Vec<u8>, Error>,
    /// Completes the first piece for one follower, if the encoding begins with [`Pieces::push_opening`].
    pub open: Option<Complete>,
    /// Completes the last piece for one follower.
    pub finish: Complete,
}

/// How a batch relates to the result that the client holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Snapshot,
    Changes,
    Progress,
}

/// The part of a batch that is the same for all followers.
#[derive(Debug)]
pub struct Content<'a> {
    pub form: Form,
    pub delta: Delta,
    pub summary: &'a Summary,
}

/// What a run reports besides its rows.
#[derive(Debug)]
pub struct Summary {
    pub header: ResultHeader,
    pub footer: ResultFooter,
}

/// The part of a batch that differs between followers.
#[derive(Debug)]
pub struct BatchEnd {
    pub header: ResultHeader,
    pub row_count: u32,
    /// The result includes every write that was acknowledged longer ago.
    pub age: Duration,
    pub token: ResumeToken,
}

/// Consecutive parts of a response body.
#[derive(Debug, Default)]
pub struct Pieces {
    list: Vec<Bytes>,
    pub(super) bytes: usize,
}

impl Content<'_> {
    /// The changes without their order: each distinct row once, with the number of copies to add or remove.
    pub fn counted_rows(&self) -> Result<Multiset, Error> {
        let counts: Vec<i64> = self.delta.changes().map(|(count, _)| count).collect();
        Ok(Multiset::new(self.delta.rows.schema_ref(), std::slice::from_ref(&self.delta.rows), &counts)?)
    }
}

impl Pieces {
    /// Adds the start of the first piece.
    pub fn push_opening(&mut self, start: Vec<u8>) {
        self.bytes += start.len();
        self.list.push(start.into());
    }

    /// A piece as one follower gets it.
    pub(super) fn get(&self, position: usize, encoding: &Encoding, end: &BatchEnd) -> Option<Bytes> {
        let piece = self.list.get(position)?;
        match encoding.open {
            Some(open) if position == 0 => Some(open(piece, end).into()),
            _ => Some(piece.clone()),
        }
    }

    pub fn push(&mut self, piece: &[u8]) -> Result<(), Error> {
        self.bytes += piece.len();
        if self.bytes > BATCH_BYTES_MAX {
            let why = format!("an encoded batch is limited to {BATCH_BYTES_MAX} bytes; select fewer rows or columns");
            return Err(unum_sql::Error::TooLarge(why).into());
        }
        self.list.extend(piece.chunks(PIECE_BYTES_MAX).map(Bytes::copy_from_slice));
        Ok(())
    }
}
