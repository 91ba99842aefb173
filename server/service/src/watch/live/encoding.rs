//! The interface through which a protocol encodes a batch once for all its followers.

use std::time::Duration;

use bytes::Bytes;
use unum_proto::model::{ResultFooter, ResultHeader};

use super::delta::Delta;
use crate::watch::{Error, ResumeToken};

/// The size at which an encoder should complete a piece.
pub const PIECE_BYTES: usize = 16 * 1024;

/// Each piece has its own allocation, so a stalled connection keeps only the few that it has buffered.
const PIECE_BYTES_MAX: usize = 4 * PIECE_BYTES;

/// The limit on an encoded batch. JSON repeats the column names in every row.
const BATCH_BYTES_MAX: usize = 32 * 1024 * 1024;

#[derive(Debug)]
pub struct Encoding {
    /// Identifies the encoding in a version's cache.
    pub name: &'static str,
    /// Writes the complete pieces, and returns the start of the last one.
    pub encode: fn(&Content<'_>, &mut Pieces) -> Result<Vec<u8>, Error>,
    /// Completes the last piece for one follower.
    pub finish: fn(&[u8], &BatchEnd) -> Vec<u8>,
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
    pub(super) list: Vec<Bytes>,
    pub(super) bytes: usize,
}

impl Pieces {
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
