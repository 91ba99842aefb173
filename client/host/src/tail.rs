//! Log file tailing across rotation.
//!
//! A helper subprocess holds the file open because its mount may hang. After rotation, the old file is read to its end,
//! then the new file from its start.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::Program;
use crate::subprocess::{Helper, Kind};

/// Timeout for the helper process.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Read limit per request. The rest is returned by later requests.
const BYTES_MAX: u64 = 4 * 1024 * 1024;

/// How much of an existing file's tail is read initially.
const BEFORE_BYTES: u64 = 1024 * 1024;

/// Follows a file across rotation, like `tail -F`.
#[derive(Debug)]
pub struct Followed {
    path: PathBuf,
    helper: Helper<Follower>,
}

impl Followed {
    /// Follows the file at `path` in a helper process.
    pub fn new(program: &Program, path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), helper: Helper::new(program) }
    }

    /// The path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the bytes appended since the last call. They may end within a line or character.
    pub async fn news(&mut self) -> Result<Vec<u8>, String> {
        let answer = self.helper.ask(&self.path, ANSWER_LIMIT).await.map_err(|silence| silence.to_string());
        answer.and_then(|answer| answer).map_err(|why| format!("{}: {why}", self.path.display()))
    }
}

/// The helper's open file, which may have been rotated away from its path.
#[derive(Debug)]
pub(crate) struct Follower(Option<File>);

impl Kind for Follower {
    const NAME: &'static str = "follow";
    type Question = PathBuf;
    type Answer = Result<Vec<u8>, String>;

    fn start() -> Self {
        Self(None)
    }

    fn answer(&mut self, path: PathBuf) -> Self::Answer {
        self.read(&path).map_err(|e| e.to_string())
    }
}

impl Follower {
    fn read(&mut self, path: &Path) -> std::io::Result<Vec<u8>> {
        let mut news = Vec::new();
        if self.0.is_none() {
            let mut file = File::open(path)?;
            let length = file.metadata()?.len();
            file.seek(SeekFrom::Start(length.saturating_sub(BEFORE_BYTES)))?;
            self.0 = Some(file);
        }
        let Some(file) = &mut self.0 else { return Ok(news) };
        if file.stream_position()? > file.metadata()?.len() {
            // The file was truncated in place.
            file.seek(SeekFrom::Start(0))?;
        }
        file.by_ref().take(BYTES_MAX).read_to_end(&mut news)?;
        let own = file.metadata()?;
        // A rotated file may still be written to until its replacement exists.
        let is_moved = std::fs::metadata(path).is_ok_and(|now| (now.dev(), now.ino()) != (own.dev(), own.ino()));
        if is_moved && (news.len() as u64) < BYTES_MAX {
            let mut next = File::open(path)?;
            next.by_ref().take(BYTES_MAX - news.len() as u64).read_to_end(&mut news)?;
            self.0 = Some(next);
        }
        Ok(news)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn nothing_is_lost_or_read_twice_through_rotation() {
        let dir = tempfile::tempdir().unwrap();
        let (path, mut follower) = (dir.path().join("log"), Follower::start());
        let mut read = || follower.answer(path.clone()).map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(read().is_err());
        let open = || File::options().append(true).create(true).open(&path).unwrap();
        let mut first = open();
        first.write_all(b"a").unwrap();
        assert_eq!(read().unwrap(), "a");
        first.write_all(b"b").unwrap();
        std::fs::rename(&path, dir.path().join("log.1")).unwrap();
        first.write_all(b"c").unwrap();
        assert_eq!(read().unwrap(), "bc");
        first.write_all(b"d").unwrap();
        open().write_all(b"e").unwrap();
        assert_eq!(read().unwrap(), "de");
        assert_eq!(read().unwrap(), "");
        // Simulate logrotate's `copytruncate`.
        open().set_len(0).unwrap();
        open().write_all(b"").unwrap();
        assert_eq!(read().unwrap(), "");
        open().write_all(b"f").unwrap();
        assert_eq!(read().unwrap(), "f");
    }
}
