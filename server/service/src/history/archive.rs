//! History files in backups.
//!
//! The data of such a backup is [`HISTORY_MAGIC`] followed by parts: first the catalog, then each file, decrypted. A part
//! starts with its length as a little-endian `u64`. The backup's own checksums detect damage and truncation.
//!
//! From feature level 5 on, the files with totals of expired samples come last. Their lengths have the highest bit set.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read};
use std::sync::Arc;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::history::History;
use unum_history::derived::DerivedFile;
use unum_history::{PinnedUnit, Store};
use unum_sdk::backup::HISTORY_MAGIC;
use unum_sql::increases::{irreplaceable_files, is_valid};

use super::HistoryService;
use super::transfer::{Files, describe};
use super::upkeep::matches_index;

/// The number of bytes copied at a time.
const PIECE_BYTES: usize = 256 * 1024;

/// Marks the length of a file with totals.
const TOTALS_BIT: u64 = 1 << 63;

#[derive(Debug, Clone)]
enum File {
    Samples(PinnedUnit),
    Totals(Arc<DerivedFile>),
}

/// The files of a backup in progress. They stay on disk until they have been read.
#[derive(Debug)]
pub(crate) struct Archive {
    files: VecDeque<File>,
    /// The read position in the first file.
    offset: u64,
}

impl HistoryService {
    /// Pins the files of all samples and totals of a state.
    ///
    /// # Errors
    /// When this replica lacks some of them.
    pub(crate) async fn archive(&self, state: &State, deadline: Instant) -> Result<Archive, String> {
        self.wait_for_writes(state.revision, deadline).await;
        let history = state.history().clone();
        let has_totals = !history.summarized_blocks().is_empty();
        if has_totals && self.lacks_totals().await {
            return Err("this replica has yet to copy the totals of expired samples".into());
        }
        let totals = if has_totals { irreplaceable_files(&self.store, &history) } else { Vec::new() };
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
            0 => {
                let files = files.into_iter().map(File::Samples).chain(totals.into_iter().map(File::Totals));
                Ok(Archive { files: files.collect(), offset: 0 })
            }
            missing => Err(format!("this replica lacks the files of {missing} samples")),
        }
    }
}

impl Archive {
    /// The archive header that precedes a catalog of this size.
    pub(crate) fn prefix(catalog_bytes: u64) -> Vec<u8> {
        [*HISTORY_MAGIC, catalog_bytes.to_le_bytes()].concat()
    }

    /// The next bytes after the catalog; none at the end.
    ///
    /// # Errors
    /// When a file cannot be read or is corrupt.
    pub(crate) async fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let Some(file) = self.files.front().cloned() else { return Ok(None) };
        let offset = self.offset;
        let (bytes, mark) = match &file {
            File::Samples(file) => (file.info().bytes, 0),
            File::Totals(file) => (file.bytes(), TOTALS_BIT),
        };
        let read = move || match file {
            File::Samples(file) => file.read(offset, PIECE_BYTES),
            File::Totals(file) => file.read_part(offset, PIECE_BYTES),
        };
        let data = tokio::task::spawn_blocking(read).await;
        let data = data.map_err(io::Error::other)?.map_err(io::Error::other)?;
        self.offset += data.len() as u64;
        if self.offset >= bytes {
            self.files.pop_front();
            self.offset = 0;
        }
        Ok(Some(if offset == 0 { [&(bytes | mark).to_le_bytes()[..], &data].concat() } else { data }))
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
    while let Some(length) = next_length(data)? {
        let bytes = length & !TOTALS_BIT;
        let installed = if length & TOTALS_BIT == 0 {
            let mut download = store.receive(bytes).map_err(io::Error::other)?;
            copy_part(data.by_ref().take(bytes), |piece| download.write(piece))?;
            download.install(|info| matches_index(info, history)).map(drop)
        } else {
            let mut download = store.receive_derived(bytes).map_err(io::Error::other)?;
            copy_part(data.by_ref().take(bytes), |piece| download.write(piece))?;
            download.install(|header| is_valid(store, history, header))
        };
        installed.map_err(io::Error::other)?;
    }
    Ok(())
}

fn copy_part(mut part: impl Read, mut write: impl FnMut(&[u8]) -> Result<(), unum_history::Error>) -> io::Result<()> {
    let mut piece = Vec::new();
    while part.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece)? > 0 {
        write(&piece).map_err(io::Error::other)?;
        piece.clear();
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
    for file in irreplaceable_files(from, history).iter().filter(|file| is_valid(to, history, file.header())) {
        let mut download = to.receive_derived(file.bytes())?;
        let mut offsets = (0..file.bytes()).step_by(PIECE_BYTES);
        let copied = offsets.try_for_each(|offset| download.write(&file.read_part(offset, PIECE_BYTES)?));
        match copied.and_then(|()| download.install(|_| true)) {
            // Queries warn of the totals that are missing.
            Ok(()) | Err(unum_history::Error::Corrupt { .. }) => {}
            Err(error) => return Err(error),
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
