//! The interface through which a protocol encodes a batch once for all its followers.

use std::time::Duration;

use bytes::Bytes;
use unum_proto::model::{ResultFooter, ResultHeader};

use super::delta::Delta;
use crate::service::watch::{Error, ResumeToken};

/// The size at which an encoder should complete a piece.
pub(crate) const PIECE_BYTES: usize = 16 * 1024;

/// Each piece has its own allocation, so a stalled connection keeps only the few that it has buffered.
const PIECE_BYTES_MAX: usize = 4 * PIECE_BYTES;

/// The limit on an encoded batch. JSON repeats the column names in every row.
const BATCH_BYTES_MAX: usize = 32 * 1024 * 1024;

#[derive(Debug)]
pub(crate) struct Encoding {
    /// Identifies the encoding in a version's cache.
    pub(crate) name: &'static str,
    /// Writes the complete pieces, and returns the start of the last one.
    pub(crate) encode: fn(&Content<'_>, &mut Pieces) -> Result<Vec<u8>, Error>,
    /// Completes the last piece for one follower.
    pub(crate) finish: fn(&[u8], &BatchEnd) -> Vec<u8>,
}

/// How a batch relates to the result that the client holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Snapshot,
    Changes,
    Progress,
}

/// The part of a batch that is the same for all followers.
#[derive(Debug)]
pub(crate) struct Content<'a> {
    pub(crate) form: Form,
    pub(crate) delta: Delta,
    pub(crate) summary: &'a Summary,
}

/// What a run reports besides its rows.
#[derive(Debug)]
pub(crate) struct Summary {
    pub(crate) header: ResultHeader,
    pub(crate) footer: ResultFooter,
}

/// The part of a batch that differs between followers.
#[derive(Debug)]
pub(crate) struct BatchEnd {
    pub(crate) header: ResultHeader,
    pub(crate) row_count: u32,
    /// The result includes every write that was acknowledged longer ago.
    pub(crate) age: Duration,
    pub(crate) token: ResumeToken,
}

/// Consecutive parts of a response body.
#[derive(Debug, Default)]
pub(crate) struct Pieces {
    pub(super) list: Vec<Bytes>,
    pub(super) bytes: usize,
}

impl Pieces {
    pub(crate) fn push(&mut self, piece: &[u8]) -> Result<(), Error> {
        self.bytes += piece.len();
        if self.bytes > BATCH_BYTES_MAX {
            let why = format!("an encoded batch is limited to {BATCH_BYTES_MAX} bytes; select fewer rows or columns");
            return Err(unum_sql::Error::TooLarge(why).into());
        }
        self.list.extend(piece.chunks(PIECE_BYTES_MAX).map(Bytes::copy_from_slice));
        Ok(())
    }
}
