//! Copies sample and block files between stores, for backfill and backups.
//!
//! A transfer carries the plaintext. The sender verifies its frames, and the receiver checks the digest and protects the
//! data with its own key.

use std::fmt;
use std::sync::Arc;

use crate::file::{COPY_BYTES_MAX, FileWriter, UnitFile};
use crate::index::Index;
use crate::units::Units;
use crate::{Error, Result, Store, Unit, UnitInfo};

/// A handle that keeps the file of a sample or block from being deleted.
#[derive(Debug, Clone)]
pub struct PinnedUnit(Arc<UnitFile>);

impl PinnedUnit {
    /// Describes the pinned file.
    pub fn info(&self) -> UnitInfo {
        self.0.info()
    }

    /// Reads up to `max_bytes` of the plaintext, and at most 1 MiB. The result is empty at the end.
    ///
    /// # Errors
    /// If the file cannot be read or is corrupt.
    pub fn read(&self, offset: u64, max_bytes: usize) -> Result<Vec<u8>> {
        let start = offset.min(self.0.bytes());
        self.0.read(start..self.0.bytes().min(start + COPY_BYTES_MAX.min(max_bytes as u64)))
    }
}

impl Store {
    /// Pins all current sample and block files, in the order of [`Self::list`].
    pub fn pin(&self) -> Vec<PinnedUnit> {
        self.files().into_iter().map(PinnedUnit).collect()
    }

    /// Like [`PinnedUnit::read`], for the file that has the given [`UnitInfo::digest`].
    ///
    /// # Errors
    /// [`Error::Missing`] if that file has been replaced or removed, and those of [`PinnedUnit::read`].
    pub fn read_unit(&self, unit: Unit, digest: u64, offset: u64, max_bytes: usize) -> Result<Vec<u8>> {
        let sample = match unit {
            Unit::Sample(id) => id,
            Unit::Block(block) => block.saturating_mul(unum_catalog::history::BLOCK_SAMPLES).saturating_add(1),
        };
        let file = self.file(unit).filter(|file| file.digest == digest).ok_or(Error::Missing { sample })?;
        PinnedUnit(file).read(offset, max_bytes)
    }

    /// Starts to receive a unit whose plaintext has the given size.
    ///
    /// # Errors
    /// If the temporary file cannot be created.
    pub fn receive(&self, bytes: u64) -> Result<Download> {
        Ok(Download { store: self.clone(), file: self.create_file()?, bytes })
    }
}

/// A sample or block file that is being received. Dropping this value deletes the temporary file.
pub struct Download {
    store: Store,
    file: FileWriter,
    bytes: u64,
}

impl fmt::Debug for Download {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Download({} of {} bytes)", self.file.position(), self.bytes)
    }
}

impl Download {
    /// Appends plaintext.
    ///
    /// # Errors
    /// If it exceeds the announced size, or cannot be written.
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        if bytes.len() as u64 > self.bytes - self.file.position() {
            return Err(Error::Invalid(format!("received more than the {} bytes of a history file", self.bytes)));
        }
        self.file.write(bytes)
    }

    /// Verifies the unit and, if `accept` agrees, stores it durably. It replaces the existing file of the unit, unless
    /// the store can already read all of its samples from that file.
    ///
    /// # Errors
    /// If the unit is incomplete, corrupt or not accepted, or cannot be written. The store is then unchanged.
    pub fn install(self, accept: impl FnOnce(&UnitInfo) -> bool) -> Result<UnitInfo> {
        let Self { store, file, bytes } = self;
        if file.position() != bytes {
            return Err(Error::Invalid(format!("received {} of the {bytes} bytes of a history file", file.position())));
        }
        let staged = file.close()?;
        staged.file.verify()?;
        for section in &staged.file.manifest.sections {
            Index::read(&staged.file, section)?;
        }
        let info = staged.file.info();
        if !accept(&info) {
            return Err(Error::Invalid(format!("the received history {} does not match the sample index", info.unit)));
        }
        store.commit_if(staged, |units| !is_redundant(units, &info))?;
        Ok(info)
    }
}

/// Whether the store can already read every sample in `received`. This check keeps a delta from replacing a full
/// sample, because the delta's base may be absent.
fn is_redundant(units: &Units, received: &UnitInfo) -> bool {
    match received.unit {
        Unit::Sample(_) => units.has(received.samples[0]),
        Unit::Block(_) => units
            .get(received.unit)
            .is_some_and(|file| !file.is_corrupt() && received.samples.iter().all(|one| file.manifest.contains(*one))),
    }
}
