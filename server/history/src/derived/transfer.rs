//! Copies derived files between stores. As with samples, a transfer carries the plaintext.

use std::fmt;
use std::path::PathBuf;

use super::directory::{create, temporary_name};
use super::file::{DerivedFile, Header};
use super::writer::StagedDerived;
use crate::file::{COPY_BYTES_MAX, Cleanup, TEMPORARY_EXTENSION, pieces, sync_directory};
use crate::frames::FrameWriter;
use crate::{Error, Result, Store};

impl DerivedFile {
    /// Identifies the file in this process.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The size of the plaintext.
    pub fn bytes(&self) -> u64 {
        self.frames.bytes
    }

    /// Reads up to `max_bytes` of the plaintext, and at most 1 MiB. The result is empty at the end.
    ///
    /// # Errors
    /// If the file cannot be read. A corrupt one is discarded.
    pub fn read_part(&self, offset: u64, max_bytes: usize) -> Result<Vec<u8>> {
        let start = offset.min(self.bytes());
        self.read(start..self.bytes().min(start + COPY_BYTES_MAX.min(max_bytes as u64)))
    }

    /// Reads every byte.
    ///
    /// # Errors
    /// Those of [`Self::read_part`].
    pub fn verify(&self) -> Result<()> {
        pieces(0..self.bytes()).try_for_each(|range| self.read(range).map(drop))
    }
}

impl Store {
    /// Starts to receive a derived file whose plaintext has the given size.
    ///
    /// # Errors
    /// If the temporary file cannot be created.
    pub fn receive_derived(&self, bytes: u64) -> Result<DerivedDownload> {
        let directory = create(self.directory())?;
        let cleanup = Cleanup(directory.join(format!("received-{}.{TEMPORARY_EXTENSION}", self.new_generation())));
        let frames = FrameWriter::create(&cleanup.0, self.key())?;
        Ok(DerivedDownload { store: self.clone(), directory, frames, bytes, cleanup })
    }
}

/// A derived file that is being received. Dropping this value deletes the temporary file.
pub struct DerivedDownload {
    store: Store,
    directory: PathBuf,
    frames: FrameWriter,
    bytes: u64,
    cleanup: Cleanup,
}

impl fmt::Debug for DerivedDownload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DerivedDownload({} of {} bytes)", self.frames.position(), self.bytes)
    }
}

impl DerivedDownload {
    /// Appends plaintext.
    ///
    /// # Errors
    /// If it exceeds the announced size, or cannot be written.
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        if bytes.len() as u64 > self.bytes - self.frames.position() {
            return Err(Error::Invalid(format!("received more than the {} bytes of a file of totals", self.bytes)));
        }
        self.frames.write(bytes)
    }

    /// Checks the file and, if `accept` agrees, stores it durably.
    ///
    /// # Errors
    /// If the file is incomplete, corrupt or not accepted, or cannot be written.
    pub fn install(self, accept: impl FnOnce(&Header) -> bool) -> Result<()> {
        let Self { store, directory, frames, bytes, cleanup } = self;
        if frames.position() != bytes {
            let received = frames.position();
            return Err(Error::Invalid(format!("received {received} of the {bytes} bytes of a file of totals")));
        }
        frames.finish()?;
        let mut file = DerivedFile::open(&cleanup.0, store.key())?;
        file.index()?;
        if !accept(file.header()) {
            let table = &file.header().table;
            return Err(Error::Invalid(format!("the received totals of {table} do not match the sample index")));
        }
        file.frames.path = directory.join(temporary_name(file.header(), store.new_generation()));
        store.add_derived(StagedDerived { file, cleanup })?;
        sync_directory(&directory)
    }
}
