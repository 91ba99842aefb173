//! The layout, name and lifetime of a history file, which stores one sample or one sealed block.
//!
//! The plaintext is the sections, the manifest, the manifest's length (`u32`) and a digest (XXH3-64 of all preceding
//! bytes). A file is written under a temporary name and never modified. Its final name has a generation number, so a
//! replacement never overwrites a file that is being read.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use unum_storage::StoreKey;
use xxhash_rust::xxh3::Xxh3;

use crate::frames::{FRAME_BYTES, FrameReader, FrameWriter};
use crate::manifest::Manifest;
use crate::{Error, Result, SampleRef, Unit};

/// The maximum size of a manifest: enough for the maximum number of tables, each with a new schema in every sample of a
/// block.
const MANIFEST_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The maximum size of one read when a file is copied or verified.
pub(crate) const COPY_BYTES_MAX: u64 = 16 * FRAME_BYTES as u64;

const LENGTH_BYTES: u64 = 4;
const DIGEST_BYTES: u64 = 8;

pub(crate) const TEMPORARY_EXTENSION: &str = "tmp";

/// Describes the file of a sample or sealed block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnitInfo {
    pub unit: Unit,
    /// Its samples, ascending by ID.
    pub samples: Vec<SampleRef>,
    /// The sample that is needed to read this one, if it is a delta.
    pub base: Option<SampleRef>,
    /// The size of the plaintext, which is what a transfer sends.
    pub bytes: u64,
    /// A hash of the plaintext. Replicas can have different digests for the same sample or block.
    pub digest: u64,
    /// The size of the file.
    pub disk_bytes: u64,
    /// Whether a read has found corruption since the store was opened.
    pub is_corrupt: bool,
}

/// Parses a committed file's name into its [`Unit`] (a sample or block) and its generation number.
pub(crate) fn parse_name(name: &str) -> Option<(Unit, u64)> {
    let (stem, extension) = name.split_once('.')?;
    let (number, generation) = stem.split_once('-')?;
    let unit = match extension {
        "sample" => Unit::Sample(number.parse().ok()?),
        "block" => Unit::Block(number.parse().ok()?),
        _ => return None,
    };
    Some((unit, generation.parse().ok()?))
}

fn file_name(unit: Unit, generation: u64) -> String {
    match unit {
        Unit::Sample(id) => format!("{id:010}-{generation}.sample"),
        Unit::Block(block) => format!("{block:010}-{generation}.block"),
    }
}

pub(crate) fn sync_directory(directory: &Path) -> Result<()> {
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(Error::io(directory))
}

/// Deletes a file. A failure is only logged, because the next startup checks again whether the file is needed.
pub(crate) fn remove(path: &Path) {
    if let Err(error) = fs::remove_file(path)
        && error.kind() != ErrorKind::NotFound
    {
        tracing::warn!(path = %path.display(), %error, "cannot delete history file");
    }
}

/// Splits a range into pieces of at most [`COPY_BYTES_MAX`].
pub(crate) fn pieces(range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let end = range.end;
    range.step_by(COPY_BYTES_MAX as usize).map(move |start| start..end.min(start + COPY_BYTES_MAX))
}

/// An immutable file with a valid manifest. An obsolete file is deleted when its last reader drops it.
#[derive(Debug)]
pub(crate) struct UnitFile {
    pub(crate) manifest: Manifest,
    /// The file's generation number, which is unique within the store.
    pub(crate) generation: u64,
    pub(crate) digest: u64,
    frames: FrameReader,
    is_corrupt: AtomicBool,
    is_obsolete: AtomicBool,
}

impl UnitFile {
    pub(crate) fn open(path: &Path, generation: u64, key: Option<&StoreKey>) -> Result<Self> {
        let frames = FrameReader::open(path, key)?;
        let corrupt = |cause: &str| Error::corrupt(path, cause);
        let end = frames.bytes.checked_sub(LENGTH_BYTES + DIGEST_BYTES).ok_or_else(|| corrupt("no manifest"))?;
        let trailer = frames.read(end..frames.bytes)?;
        let length = u64::from(u32::from_le_bytes(*trailer.first_chunk().expect("the trailer has a fixed size")));
        let digest = u64::from_le_bytes(*trailer.last_chunk().expect("the trailer has a fixed size"));
        if length > end.min(MANIFEST_BYTES_MAX) {
            return Err(corrupt("invalid manifest length"));
        }
        let manifest = Manifest::decode(&frames.read(end - length..end)?)
            .map_err(|error| corrupt(&format!("invalid manifest: {error}")))?;
        manifest.validate(end - length).map_err(corrupt)?;
        Ok(Self { manifest, generation, digest, frames, is_corrupt: false.into(), is_obsolete: false.into() })
    }

    pub(crate) fn info(&self) -> UnitInfo {
        UnitInfo {
            unit: self.manifest.unit,
            samples: self.manifest.samples.clone(),
            base: self.manifest.base,
            bytes: self.frames.bytes,
            digest: self.digest,
            disk_bytes: self.frames.disk_bytes,
            is_corrupt: self.is_corrupt(),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.frames.path
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.frames.bytes
    }

    pub(crate) fn disk_bytes(&self) -> u64 {
        self.frames.disk_bytes
    }

    pub(crate) fn is_corrupt(&self) -> bool {
        self.is_corrupt.load(Ordering::Relaxed)
    }

    /// Marks the file as corrupt and returns the error.
    pub(crate) fn corrupt(&self, cause: impl ToString) -> Error {
        let cause = cause.to_string();
        if !self.is_corrupt.swap(true, Ordering::Relaxed) {
            tracing::warn!(path = %self.frames.path.display(), cause, "history file is corrupt");
        }
        Error::corrupt(&self.frames.path, cause)
    }

    pub(crate) fn mark_obsolete(&self) {
        self.is_obsolete.store(true, Ordering::Relaxed);
    }

    /// Reads a range of the plaintext. The caller limits its size.
    pub(crate) fn read(&self, range: Range<u64>) -> Result<Vec<u8>> {
        self.frames.read(range).map_err(|error| match error {
            Error::Corrupt { cause, .. } => self.corrupt(cause),
            other => other,
        })
    }

    /// Reads every frame and checks the digest.
    pub(crate) fn verify(&self) -> Result<()> {
        let (mut hash, end) = (Xxh3::new(), self.bytes() - DIGEST_BYTES);
        for range in pieces(0..end) {
            hash.update(&self.read(range)?);
        }
        match hash.digest().to_le_bytes()[..] == self.read(end..self.bytes())? {
            true => Ok(()),
            false => Err(self.corrupt("the digest does not match")),
        }
    }
}

impl Drop for UnitFile {
    fn drop(&mut self) {
        if *self.is_obsolete.get_mut() {
            remove(&self.frames.path);
        }
    }
}

/// Deletes a temporary file unless it has been renamed.
#[derive(Debug)]
pub(crate) struct Cleanup(pub(crate) PathBuf);

impl Drop for Cleanup {
    fn drop(&mut self) {
        remove(&self.0);
    }
}

/// A temporary file that is being written.
pub(crate) struct FileWriter {
    frames: FrameWriter,
    hash: Xxh3,
    key: Option<StoreKey>,
    generation: u64,
    cleanup: Cleanup,
}

impl FileWriter {
    pub(crate) fn create(directory: &Path, generation: u64, key: Option<&StoreKey>) -> Result<Self> {
        let cleanup = Cleanup(directory.join(format!("{generation}.{TEMPORARY_EXTENSION}")));
        let frames = FrameWriter::create(&cleanup.0, key)?;
        Ok(Self { frames, hash: Xxh3::new(), key: key.cloned(), generation, cleanup })
    }

    pub(crate) fn position(&self) -> u64 {
        self.frames.position()
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.hash.update(bytes);
        self.frames.write(bytes)
    }

    /// Appends the manifest and the trailer, and syncs the file.
    pub(crate) fn finish(mut self, manifest: &Manifest) -> Result<StagedFile> {
        manifest.validate(self.position()).map_err(Error::encoding)?;
        let encoded = manifest.encode().map_err(Error::encoding)?;
        self.write(&encoded)?;
        self.write(&u32::try_from(encoded.len()).map_err(Error::encoding)?.to_le_bytes())?;
        let digest = self.hash.digest();
        self.write(&digest.to_le_bytes())?;
        self.close()
    }

    /// Syncs a file whose plaintext is complete, and reads its manifest.
    pub(crate) fn close(self) -> Result<StagedFile> {
        self.frames.finish()?;
        let file = UnitFile::open(&self.cleanup.0, self.generation, self.key.as_ref())?;
        Ok(StagedFile { file, cleanup: self.cleanup })
    }
}

/// A complete and synced file under its temporary name.
#[derive(Debug)]
pub(crate) struct StagedFile {
    pub(crate) file: UnitFile,
    cleanup: Cleanup,
}

impl StagedFile {
    /// Gives the file its final name, durably.
    pub(crate) fn commit(self, directory: &Path) -> Result<UnitFile> {
        let Self { mut file, cleanup } = self;
        let path = directory.join(file_name(file.manifest.unit, file.generation));
        fs::rename(&cleanup.0, &path).map_err(Error::io(&path))?;
        file.frames.path = path;
        sync_directory(directory).inspect_err(|_| file.mark_obsolete())?;
        Ok(file)
    }
}
