//! Reads one log file from a position that can be recognized again, also in a copy of the file.

use std::fs::{File, Metadata};
use std::io::{Error, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::Chunk;

/// The usual size of a backlog, and the step by which it is extended.
pub(super) const BACKLOG_BYTES: u64 = 1024 * 1024;
pub(super) const BACKLOG_BYTES_MAX: u64 = 32 * BACKLOG_BYTES;

/// The number of bytes before the read position that are compared to detect truncation. The file size is not enough,
/// because a truncated file may have regrown to any length.
const FINGERPRINT_BYTES: u64 = 1024;

/// A device and an inode.
pub(super) type FileId = (u64, u64);

pub(super) fn id_of(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) file: FileId,
    pub(super) offset: u64,
    fingerprint: u64,
    /// Whether the file ended here when it was read.
    is_at_end: bool,
}

/// FNV-1a. Fingerprints are stored, so the function must not change with the standard library.
fn fingerprint(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// An open file, which may have been rotated away from its path.
#[derive(Debug)]
pub(super) struct OpenFile {
    file: File,
    pub(super) path: PathBuf,
    pub(super) position: Position,
    /// Where the backlog ends, until that has been read.
    backlog_end: Option<Position>,
    /// The values for the next [`Chunk`].
    is_same_file: bool,
    skipped_bytes: u64,
}

impl OpenFile {
    /// Opens a file for reading from its start.
    pub(super) fn open(path: PathBuf) -> Result<Self, Error> {
        // Reading a pipe or a device could block forever, or take another reader's input.
        if !std::fs::metadata(&path)?.is_file() {
            return Err(Error::other("not a regular file; specify a file, not a pipe or device"));
        }
        let file = File::open(&path)?;
        let position =
            Position { file: id_of(&file.metadata()?), offset: 0, fingerprint: fingerprint(&[]), is_at_end: true };
        Ok(Self { file, path, position, backlog_end: None, is_same_file: false, skipped_bytes: 0 })
    }

    pub(super) fn metadata(&self) -> Result<Metadata, Error> {
        self.file.metadata()
    }

    fn read_at(&self, offset: u64, bytes_max: u64) -> Result<Vec<u8>, Error> {
        let (mut file, mut bytes) = (&self.file, Vec::new());
        file.seek(SeekFrom::Start(offset))?;
        file.take(bytes_max).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn position_at(&self, offset: u64) -> Result<Position, Error> {
        let length = offset.min(FINGERPRINT_BYTES);
        Ok(Position { offset, fingerprint: fingerprint(&self.read_at(offset - length, length)?), ..self.position })
    }

    pub(super) fn end(&self) -> Result<Position, Error> {
        Ok(Position { is_at_end: true, ..self.position_at(self.metadata()?.len())? })
    }

    /// Whether this file has the bytes that preceded `position`.
    pub(super) fn holds(&self, position: Position) -> Result<bool, Error> {
        Ok(self.position_at(position.offset)?.fingerprint == position.fingerprint)
    }

    /// Continues at a position that this file [holds](Self::holds).
    pub(super) fn continue_at(&mut self, position: Position, is_same_file: bool) {
        (self.position, self.is_same_file) = (Position { file: self.position.file, ..position }, is_same_file);
    }

    /// Starts again after the file was truncated.
    pub(super) fn rewind(&mut self) -> Result<(), Error> {
        (self.position, self.backlog_end) = (self.position_at(0)?, None);
        (self.is_same_file, self.skipped_bytes) = (false, 0);
        Ok(())
    }

    /// Marks the bytes before `end` as the backlog.
    pub(super) fn set_backlog_end(&mut self, end: Position) {
        self.backlog_end = Some(end);
    }

    /// Skips to the last MiB before `end`, or to an earlier one if the given number of entries needs it.
    pub(super) fn skip_to_before(&mut self, end: u64, entries: Option<&(String, usize)>) -> Result<(), Error> {
        let (mut start, mut found) = (end, 0);
        while start > self.position.offset && end - start < BACKLOG_BYTES_MAX {
            let length = BACKLOG_BYTES.min(start - self.position.offset);
            start -= length;
            let Some((marker, count)) = entries else { break };
            found += String::from_utf8_lossy(&self.read_at(start, length)?).matches(marker.as_str()).count();
            // The first entry may be incomplete.
            if found > *count {
                break;
            }
        }
        self.skipped_bytes += start.saturating_sub(self.position.offset);
        self.position = self.position_at(start)?;
        Ok(())
    }

    pub(super) fn read(&mut self, bytes_max: u64) -> Result<Chunk, Error> {
        let offset = self.position.offset;
        let wanted = self.backlog_end.map_or(bytes_max, |end| bytes_max.min(end.offset.saturating_sub(offset)));
        let bytes = self.read_at(offset, wanted)?;
        let (length, is_backlog) = (bytes.len() as u64, self.backlog_end.is_some());
        // If the file has just been truncated, its copy is found by the old fingerprint.
        if length > 0 {
            self.position = self.position_at(offset + length)?;
        }
        self.position.is_at_end = match self.backlog_end.take_if(|end| length < wanted || offset + length >= end.offset)
        {
            Some(end) => end.is_at_end,
            None => length < wanted,
        };
        Ok(Chunk {
            bytes,
            is_same_file: std::mem::replace(&mut self.is_same_file, true),
            skipped_bytes: std::mem::take(&mut self.skipped_bytes),
            is_backlog,
            is_at_end: self.position.is_at_end,
        })
    }
}
