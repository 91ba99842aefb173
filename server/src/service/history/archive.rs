//! History files in backups.
//!
//! The data of such a backup is [`HISTORY_MAGIC`] followed by parts: first the catalog, then each file, decrypted. A part
//! starts with its length as a little-endian `u64`. The backup's own checksums detect damage and truncation.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read};

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::history::History;
use unum_history::{PinnedUnit, Store};
use unum_sdk::backup::HISTORY_MAGIC;

use super::HistoryService;
use super::transfer::{Files, describe};
use super::upkeep::matches_index;

/// The number of bytes copied at a time.
const PIECE_BYTES: usize = 256 * 1024;

/// The files of a backup in progress. They stay on disk until they have been read.
#[derive(Debug)]
pub struct Archive {
    files: VecDeque<PinnedUnit>,
    /// The read position in the first file.
    offset: u64,
}

impl HistoryService {
    /// Pins the files of all samples of a state.
    ///
    /// # Errors
    /// When this replica lacks some of them.
    pub async fn archive(&self, state: &State, deadline: Instant) -> Result<Archive, String> {
        self.wait_for_writes(state.revision, deadline).await;
        let history = state.history().clone();
        let purged = history.clone();
        let purge = move |store: &Store| purged.purges().try_for_each(|(table, through)| store.purge(table, through));
        self.blocking(purge).await.map_err(|error| error.to_string())?;
        let mut files = self.store.pin();
        files.retain(|file| !file.info().is_corrupt && matches_index(&file.info(), &history));
        if self.group.state_reader().newest().history().purges().ne(history.purges()) {
            return Err("a table was purged meanwhile".into());
        }
        let described: Vec<_> = files.iter().map(|file| describe(&file.info())).collect();
        let present = Files::of(&described);
        match history.samples().filter(|sample| !sample.is_lost && !present.can_rebuild(sample.id)).count() {
            0 => Ok(Archive { files: files.into(), offset: 0 }),
            missing => Err(format!("this replica lacks the files of {missing} samples")),
        }
    }
}

impl Archive {
    /// The archive header that precedes a catalog of this size.
    pub fn prefix(catalog_bytes: u64) -> Vec<u8> {
        [*HISTORY_MAGIC, catalog_bytes.to_le_bytes()].concat()
    }

    /// The next bytes after the catalog; none at the end.
    ///
    /// # Errors
    /// When a file cannot be read or is corrupt.
    pub async fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let Some(file) = self.files.front().cloned() else { return Ok(None) };
        let (offset, bytes) = (self.offset, file.info().bytes);
        let data = tokio::task::spawn_blocking(move || file.read(offset, PIECE_BYTES)).await;
        let data = data.map_err(io::Error::other)?.map_err(io::Error::other)?;
        self.offset += data.len() as u64;
        if self.offset >= bytes {
            self.files.pop_front();
            self.offset = 0;
        }
        Ok(Some(if offset == 0 { [&bytes.to_le_bytes()[..], &data].concat() } else { data }))
    }
}

/// Returns the catalog of a backup's data. Once that has been read, `data` is at the history files, if there are any.
///
/// # Errors
/// When `data` cannot be read.
pub fn catalog_of(data: &mut impl Read) -> io::Result<impl Read> {
    let mut start = Vec::new();
    data.by_ref().take(HISTORY_MAGIC.len() as u64).read_to_end(&mut start)?;
    if start != HISTORY_MAGIC {
        return Ok(io::Cursor::new(start).chain(data.take(u64::MAX)));
    }
    let bytes = next_length(data)?.ok_or(ErrorKind::UnexpectedEof)?;
    Ok(io::Cursor::new(Vec::new()).chain(data.take(bytes)))
}

/// Stores the files that follow the catalog in a backup.
///
/// # Errors
/// When a file is damaged, does not match the index or cannot be written.
pub fn restore(data: &mut impl Read, store: &Store, history: &History) -> io::Result<()> {
    while let Some(bytes) = next_length(data)? {
        let mut download = store.receive(bytes).map_err(io::Error::other)?;
        let (mut file, mut piece) = (data.by_ref().take(bytes), Vec::new());
        while file.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece)? > 0 {
            download.write(&piece).map_err(io::Error::other)?;
            piece.clear();
        }
        download.install(|info| matches_index(info, history)).map_err(io::Error::other)?;
    }
    Ok(())
}

/// Copies the files that match the index to another store. Corrupt ones are left out.
///
/// # Errors
/// When a file cannot be read or written for another reason.
pub fn copy(from: &Store, to: &Store, history: &History) -> Result<(), unum_history::Error> {
    let copy_file = |file: &PinnedUnit| {
        let bytes = file.info().bytes;
        let mut download = to.receive(bytes)?;
        (0..bytes).step_by(PIECE_BYTES).try_for_each(|offset| download.write(&file.read(offset, PIECE_BYTES)?))?;
        download.install(|_| true)
    };
    for file in from.pin().iter().filter(|file| matches_index(&file.info(), history)) {
        match copy_file(file) {
            Err(error) if !file.info().is_corrupt => return Err(error),
            // Skip the file. The caller detects missing samples by counting those that were copied.
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}

fn next_length(data: &mut impl Read) -> io::Result<Option<u64>> {
    let mut length = [0; 8];
    if data.read(&mut length[..1])? == 0 {
        return Ok(None);
    }
    data.read_exact(&mut length[1..])?;
    Ok(Some(u64::from_le_bytes(length)))
}
