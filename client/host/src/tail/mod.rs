//! Log file tailing across rotation and restarts.
//!
//! A helper subprocess holds the file open because its mount may hang. After rotation, the old file or its copy is read
//! to its end, then the new file from its start.

mod files;
mod follower;
mod open_file;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::files::Files;
pub(crate) use self::follower::Follower;
use self::open_file::Position;
use crate::Program;
use crate::subprocess::{Helper, as_bytes};

/// Timeout for the helper process.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The size limit of a [`Batch`].
pub const BATCH_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Follows a file across rotation, like `tail -F`, or the newest file of a directory.
#[derive(Debug)]
pub struct Followed {
    request: Request,
    helper: Helper<Follower>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Request {
    files: Files,
    /// A text that occurs once per entry, and the number of entries that the backlog should have.
    backlog_entries: Option<(String, usize)>,
    /// Where a new helper process continues.
    bookmark: Option<Bookmark>,
    /// Whether the caller has not received any bytes yet, and so wants a backlog.
    is_first: bool,
}

/// How far a log has been read. It contains none of the log's text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bookmark {
    current: Position,
    /// Where earlier files ended, newest first, in case the writer returns to one.
    earlier: Vec<Position>,
}

/// The result of one read.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Batch {
    /// The new bytes, in order.
    pub chunks: Vec<Chunk>,
    /// Whether a limit ended the read before the end of the log.
    pub has_more: bool,
    /// Whether the position from which the read should have continued no longer exists.
    pub is_position_lost: bool,
}

/// Consecutive bytes of one file. They may end within a line or character.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Chunk {
    /// The bytes.
    #[serde(with = "as_bytes")]
    pub bytes: Vec<u8>,
    /// Whether this chunk is from the same file as the previous chunk.
    pub is_same_file: bool,
    /// The number of bytes skipped before this chunk. If non-zero, the chunk may start mid-line.
    pub skipped_bytes: u64,
    /// Whether this chunk precedes the bookmark, or was written before its file was followed.
    pub is_backlog: bool,
    /// Whether this chunk reached the end of the file when it was first read.
    pub is_at_end: bool,
}

impl Followed {
    /// Follows `files` in a helper process, from `bookmark` or else from their end. The MiB before that is returned
    /// first, as the backlog.
    pub fn new(program: &Program, files: Files, bookmark: Option<Bookmark>) -> Self {
        let request = Request { files, backlog_entries: None, bookmark, is_first: true };
        Self { request, helper: Helper::new(program) }
    }

    /// Extends the backlog, up to 32 MiB, until it has `count` whole entries. `marker` occurs once in each entry.
    pub fn with_backlog_entries(mut self, marker: &str, count: usize) -> Self {
        self.request.backlog_entries = Some((marker.to_owned(), count));
        self
    }

    /// The path of the file or directory.
    pub fn path(&self) -> &Path {
        &self.request.files.path
    }

    /// Continues with `files` once the current file is finished.
    pub fn redirect(&mut self, files: Files) {
        self.request.files = files;
    }

    /// The position after the last batch.
    pub fn bookmark(&self) -> Option<&Bookmark> {
        self.request.bookmark.as_ref()
    }

    /// Returns the bytes appended since the last call. A failed or cancelled call loses nothing.
    pub async fn read(&mut self) -> Result<Batch, String> {
        let answer = self.helper.ask(&self.request, RESPONSE_TIMEOUT).await.map_err(|silence| silence.to_string());
        let (batch, bookmark) =
            answer.and_then(|answer| answer).map_err(|why| format!("{}: {why}", self.path().display()))?;
        (self.request.bookmark, self.request.is_first) = (Some(bookmark), false);
        Ok(batch)
    }
}
