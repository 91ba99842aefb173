//! The helper process: decides which file is read next, and from where.

use std::fs::Metadata;
use std::io::{Error, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use unum_proto::io_error;

use super::files::{self, Files, Listed};
use super::open_file::{OpenFile, Position, id_of};
use super::{BATCH_BYTES_MAX, Batch, Bookmark, Request};
use crate::subprocess::Kind;

/// The maximum number of unread bytes in a file. Beyond it, the reader skips ahead, because recent entries matter most.
pub(super) const BEHIND_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The maximum number of files that one request reads or searches, and whose positions are remembered.
const FILES_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Follower {
    current: Option<OpenFile>,
    /// See [`Bookmark`].
    earlier: Vec<Position>,
    /// The files of the previous request.
    files: Option<Files>,
    /// Whether the next file belongs to another series, and so may have old content.
    is_redirected: bool,
}

impl Kind for Follower {
    const NAME: &'static str = "follow";
    type Question = Request;
    type Answer = Result<(Batch, Bookmark), String>;

    fn start() -> Self {
        Self::default()
    }

    fn answer(&mut self, request: Request) -> Self::Answer {
        self.is_redirected |= self.files.replace(request.files.clone()).is_some_and(|files| files != request.files);
        let mut batch = Batch::default();
        let mut current = match self.current.take() {
            Some(current) => current,
            None => self.open_first(&request, &mut batch).map_err(|error| explain(&request.files.path, &error))?,
        };
        let result = self.read(&mut current, &request, &mut batch);
        let bookmark = Bookmark { current: current.position, earlier: self.earlier.clone() };
        self.current = Some(current);
        match result {
            Err(error) if batch.chunks.iter().all(|chunk| chunk.bytes.is_empty() && chunk.is_same_file) => {
                Err(explain(&request.files.path, &error))
            }
            // Return the chunks read so far. If an error persists, the next request reports it.
            _ => Ok((batch, bookmark)),
        }
    }
}

/// Adds a remedy to the error. The file belongs to the program that writes it, which must not lose access.
pub(super) fn explain(path: &Path, error: &Error) -> String {
    if error.kind() != ErrorKind::PermissionDenied {
        return io_error::explain_at(path, error);
    }
    // The deepest visible ancestor is the one that denies access.
    let visible = path.ancestors().find(|ancestor| ancestor.symlink_metadata().is_ok()).unwrap_or(path);
    format!(
        "{error}; keep the owner of {}, and give only the agent's user read access, through a group or an ACL. Move \
         a log out of a data directory instead of opening that directory",
        visible.display()
    )
}

impl Follower {
    fn read(&mut self, current: &mut OpenFile, request: &Request, batch: &mut Batch) -> Result<(), Error> {
        let mut budget = BATCH_BYTES_MAX;
        while budget > 0 && batch.chunks.len() < FILES_MAX {
            if !current.holds(current.position)? {
                // logrotate's `copytruncate` leaves the unread lines in a copy.
                match find(files::namesakes(&current.path), current.position) {
                    Some(mut copy) => {
                        copy.continue_at(current.position, true);
                        *current = copy;
                    }
                    None => current.rewind()?,
                }
            }
            // Check for a successor before reading: once the successor has content, the current file is complete.
            let successor = successor(current, &request.files)?;
            let length = current.metadata()?.len();
            if length.saturating_sub(current.position.offset) > BEHIND_BYTES_MAX {
                current.skip_to_before(length, request.backlog_entries.as_ref())?;
            }
            let chunk = current.read(budget)?;
            budget -= chunk.bytes.len() as u64;
            let is_finished = chunk.is_at_end && !chunk.is_backlog;
            batch.chunks.push(chunk);
            match successor {
                _ if !is_finished => {}
                Some(path) => self.switch(current, path)?,
                None => return Ok(()),
            }
        }
        batch.has_more = true;
        Ok(())
    }

    fn switch(&mut self, current: &mut OpenFile, path: PathBuf) -> Result<(), Error> {
        let mut next = OpenFile::open(path)?;
        match self.earlier.iter().copied().find(|position| position.file == next.position.file) {
            Some(position) if next.holds(position)? => next.continue_at(position, false),
            _ if self.is_redirected => next.set_backlog_end(next.end()?),
            _ => {}
        }
        self.is_redirected = false;
        self.earlier.retain(|position| position.file != next.position.file);
        let left = std::mem::replace(current, next);
        // The inode of a deleted file can be reused.
        if left.metadata()?.nlink() > 0 {
            self.earlier.insert(0, left.position);
            self.earlier.truncate(FILES_MAX);
        }
        Ok(())
    }

    fn open_first(&mut self, request: &Request, batch: &mut Batch) -> Result<OpenFile, Error> {
        let reopened = request.bookmark.as_ref().map(|bookmark| reopen(&request.files, bookmark.current));
        let (mut first, end) = match request.bookmark.as_ref().zip(reopened.transpose()?.flatten()) {
            Some((bookmark, mut file)) => {
                self.earlier.clone_from(&bookmark.earlier);
                if !request.is_first {
                    file.continue_at(bookmark.current, true);
                    return Ok(file);
                }
                (file, bookmark.current)
            }
            None => {
                batch.is_position_lost = request.bookmark.is_some();
                let newest = self.open_newest(&request.files)?;
                let end = newest.end()?;
                (newest, end)
            }
        };
        first.skip_to_before(end.offset, request.backlog_entries.as_ref())?;
        first.set_backlog_end(end);
        Ok(first)
    }

    fn open_newest(&mut self, files: &Files) -> Result<OpenFile, Error> {
        if !files.path.is_dir() {
            return OpenFile::open(files.path.clone());
        }
        let mut listed = files.listing()?.into_iter().rev();
        let none = || Error::other(format!("the directory has no file that matches {}", files.names));
        let newest = OpenFile::open(listed.next().ok_or_else(none)?.path)?;
        // An unreadable old file matters only if the writer returns to it, which is reported then.
        self.earlier = listed.take(FILES_MAX).filter_map(|file| OpenFile::open(file.path).ok()?.end().ok()).collect();
        Ok(newest)
    }
}

/// Opens the file that now holds a bookmark's position.
fn reopen(files: &Files, position: Position) -> Result<Option<OpenFile>, Error> {
    if files.path.is_dir() {
        return Ok(find(files.listing()?, position));
    }
    let unrotated = OpenFile::open(files.path.clone()).ok().filter(|file| is_at(file, position));
    Ok(unrotated.or_else(|| find(files::namesakes(&files.path), position)))
}

/// Opens the candidate that holds `position`: the file in which it was taken, or else the newest copy.
fn find(mut candidates: Vec<Listed>, position: Position) -> Option<OpenFile> {
    candidates.sort_by_key(|file| id_of(&file.metadata) == position.file);
    // An unreadable candidate may belong to another log.
    let mut opened = candidates.into_iter().rev().take(FILES_MAX).filter_map(|file| OpenFile::open(file.path).ok());
    opened.find(|file| is_at(file, position))
}

/// Every file holds the offset 0, so that position is recognized only in its own file.
fn is_at(file: &OpenFile, position: Position) -> bool {
    (position.offset > 0 || file.position.file == position.file) && file.holds(position).unwrap_or(false)
}

/// The log file that the writer has switched to, if any. A rotated file counts as active until its replacement has
/// content.
fn successor(current: &OpenFile, files: &Files) -> Result<Option<PathBuf>, Error> {
    let is_next = |metadata: &Metadata| id_of(metadata) != current.position.file && metadata.len() > 0;
    let modified = current.metadata()?.modified()?;
    match std::fs::metadata(&files.path) {
        Ok(metadata) if metadata.is_dir() => {
            let is_later = |file: &Listed| (file.modified, &file.path) >= (modified, &current.path);
            Ok(files
                .listing()?
                .into_iter()
                .find(|file| is_later(file) && is_next(&file.metadata))
                .map(|file| file.path))
        }
        Ok(metadata) if id_of(&metadata) == current.position.file => Ok(None),
        Ok(metadata) => {
            // The log may have been rotated again since the current file.
            let mut rotated = files::rotated(&files.path).into_iter();
            let between = rotated.find(|file| file.modified > modified && is_next(&file.metadata));
            Ok(between.map(|file| file.path).or_else(|| is_next(&metadata).then(|| files.path.clone())))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
