//! The high-water mark: a small record outside sled of the minimum that the store must contain.
//!
//! sled treats the first corrupt batch as the end of its log, so one bad sector silently discards all later writes.
//! Comparing the store with this mark on open detects the loss.
//!
//! The file has two slots that are written alternately, so a torn write leaves the previous mark intact. A mark is
//! written after the data that it covers is synced. Syncing the mark costs a second device flush, so unless the caller
//! requires durability, it happens at most once per `SYNC_INTERVAL`. After a power loss the mark may lag by that much,
//! but it is never ahead.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::Error;

/// The file's name in the data directory.
pub(super) const FILE: &str = "high-water";

/// How long a mark may stay unsynced before the next write syncs it.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// One sector per slot, so that a torn write damages only one.
const SLOT_BYTES: usize = 512;

const MAGIC: [u8; 4] = *b"unhw";

/// The size of the slot header that precedes the payload: magic, CRC-32 of the rest, generation (8 bytes) and payload
/// length (2 bytes).
const HEADER_BYTES: usize = 18;

#[derive(Debug)]
pub(crate) struct HighWaterFile(Mutex<Open>);

#[derive(Debug)]
struct Open {
    file: File,
    generation: u64,
    payload: Option<Vec<u8>>,
    dirty_since: Option<Instant>,
}

impl HighWaterFile {
    /// Opens or creates the file.
    pub(crate) fn open(path: &Path) -> Result<Self, Error> {
        let io = |e: std::io::Error| Error::Io(format!("{}: {e}", path.display()));
        let mut file = File::options().create(true).truncate(false).read(true).write(true).open(path).map_err(io)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(io)?;
        let newest = newest(&bytes);
        if newest.is_none() && !bytes.is_empty() {
            return Err(Error::Corrupt(format!("{} contains no valid high-water mark", path.display())));
        }
        let (generation, payload) = newest.map_or((0, None), |(generation, payload)| (generation, Some(payload)));
        Ok(Self(Mutex::new(Open { file, generation, payload, dirty_since: None })))
    }

    /// The mark, if one was ever written.
    pub(crate) fn read(&self) -> Option<Vec<u8>> {
        self.lock().payload.clone()
    }

    /// Overwrites the older slot, and syncs immediately if `durable`.
    pub(crate) fn write(&self, payload: &[u8], durable: bool) -> Result<(), Error> {
        let mut open = self.lock();
        open.generation += 1;
        let slot = (open.generation % 2) as usize * SLOT_BYTES;
        let bytes = encode(open.generation, payload);
        open.file.write_all_at(&bytes, slot as u64).map_err(failed)?;
        open.payload = Some(payload.to_vec());
        let dirty_since = *open.dirty_since.get_or_insert_with(Instant::now);
        if durable || dirty_since.elapsed() >= SYNC_INTERVAL {
            open.sync()?;
        }
        Ok(())
    }

    /// Blocks until the latest mark is durable.
    pub(crate) fn sync(&self) -> Result<(), Error> {
        self.lock().sync()
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, Open> {
        self.0.lock()
    }
}

impl Open {
    fn sync(&mut self) -> Result<(), Error> {
        if self.dirty_since.take().is_some() {
            self.file.sync_data().map_err(failed)?;
        }
        Ok(())
    }
}

/// Reads a data directory's mark without modifying anything; none if it has no readable mark.
pub fn peek(data_dir: &Path) -> Option<Vec<u8>> {
    newest(&std::fs::read(data_dir.join(FILE)).ok()?).map(|(_, payload)| payload)
}

fn newest(slots: &[u8]) -> Option<(u64, Vec<u8>)> {
    slots.chunks(SLOT_BYTES).filter_map(parse).max_by_key(|(generation, _)| *generation)
}

fn failed(error: std::io::Error) -> Error {
    Error::Io(format!("the high-water mark: {error}"))
}

fn encode(generation: u64, payload: &[u8]) -> [u8; SLOT_BYTES] {
    assert!(payload.len() <= SLOT_BYTES - HEADER_BYTES, "a high-water mark of {} bytes", payload.len());
    let mut slot = [0; SLOT_BYTES];
    slot[8..16].copy_from_slice(&generation.to_le_bytes());
    slot[16..18].copy_from_slice(&(payload.len() as u16).to_le_bytes());
    slot[HEADER_BYTES..][..payload.len()].copy_from_slice(payload);
    slot[..4].copy_from_slice(&MAGIC);
    let crc = crc32fast::hash(&slot[8..]);
    slot[4..8].copy_from_slice(&crc.to_le_bytes());
    slot
}

fn parse(slot: &[u8]) -> Option<(u64, Vec<u8>)> {
    let slot: &[u8; SLOT_BYTES] = slot.try_into().ok()?;
    let crc = u32::from_le_bytes([slot[4], slot[5], slot[6], slot[7]]);
    if slot[..4] != MAGIC || crc != crc32fast::hash(&slot[8..]) {
        return None;
    }
    let (generation, rest) = slot[8..].split_first_chunk::<8>()?;
    let (length, payload) = rest.split_first_chunk::<2>()?;
    Some((u64::from_le_bytes(*generation), payload.get(..usize::from(u16::from_le_bytes(*length)))?.to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn torn_high_water_mark_falls_back_to_the_previous_mark() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("high-water");
        assert_eq!(HighWaterFile::open(&path).unwrap().read(), None);
        for mark in [b"first".as_slice(), b"second", b"third"] {
            HighWaterFile::open(&path).unwrap().write(mark, true).unwrap();
            assert_eq!(HighWaterFile::open(&path).unwrap().read().unwrap(), mark);
        }
        // Corrupt generation 3, which is in the second slot.
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[SLOT_BYTES + 100] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert_eq!(HighWaterFile::open(&path).unwrap().read().unwrap(), b"second");
        bytes[100] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert!(matches!(HighWaterFile::open(&path), Err(Error::Corrupt(_))));
    }
}
