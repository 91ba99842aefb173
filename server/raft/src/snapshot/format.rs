//! The Raft snapshot format: the serialized state, for restarts and for replicas too far behind to use the log.
//!
//! A snapshot is built from an immutable state, so it blocks neither reads nor writes. The latest one is kept in an
//! anonymous file for sending, and in the store (`snapshot::store`). A received snapshot is fully decoded before it is
//! passed to Raft.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use unum_catalog::State;
use unum_common::scratch_file::ScratchFile;
use unum_proto::model::FeatureLevel;

use crate::types::{SnapshotMeta, TypeConfig};

/// The format version, stored in a snapshot's first byte. It increases with the feature level, so that an older binary
/// reports a clear error.
const fn version_of(level: FeatureLevel) -> u8 {
    2 + level.get() as u8
}

/// The zstd compression level. Snapshots are written rarely, so its CPU cost is acceptable.
const ZSTD_LEVEL: i32 = 3;

/// The size limit of a key or record. It exceeds the largest pushed table and the widest schema.
const PART_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A received snapshot may expand to the memory limit divided by this, which guards against decompression bombs.
const MEMORY_SHARE: u64 = 2;

/// A serialized state with its Raft metadata.
#[derive(Debug, Clone)]
pub struct RaftSnapshot {
    /// Log id and membership of the state.
    pub meta: SnapshotMeta,
    /// The serialized state. It is shared because openraft holds a clone of the snapshot during a transfer.
    pub content: Arc<Content>,
}

/// A serialized state in an anonymous file, which is deleted when its last handle is closed.
#[derive(Debug)]
pub struct Content {
    /// Identifies this file. The id is random, because two files can encode the same state with different bytes.
    id: u64,
    file: ScratchFile,
    bytes: u64,
    /// The state's estimated size in memory.
    state_bytes: u64,
    level: FeatureLevel,
    /// The decoded state, cached between validation and installation.
    read: Mutex<Option<State>>,
}

/// Precedes the records, each of which is a length-prefixed key and value.
#[derive(Serialize, Deserialize)]
struct Header {
    revision: u64,
    state_hash: u64,
}

fn invalid(why: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("raft snapshot: {why}"))
}

impl Content {
    /// Creates an empty anonymous file in `dir`.
    pub fn create(dir: &Path) -> io::Result<ScratchFile> {
        ScratchFile::create(dir).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot create a raft snapshot file in {}: {error}", dir.display()))
        })
    }

    /// Serializes `state` to an anonymous file in `dir`.
    pub fn of(state: &State, dir: &Path) -> io::Result<Self> {
        let file = BufWriter::new(Self::create(dir)?);
        let file = encode(state, file)?.into_inner().map_err(io::IntoInnerError::into_error)?;
        let (bytes, state_bytes) = (file.bytes()?, state.bytes());
        Ok(Self { id: rand::random(), bytes, state_bytes, level: state.level(), file, read: Mutex::default() })
    }

    /// Decodes a state from a reader, using a temporary file in `dir`.
    ///
    /// # Errors
    ///
    /// See [`Content::read`].
    pub fn state_from(from: &mut impl Read, revision: u64, dir: &Path) -> io::Result<State> {
        let mut file = Self::create(dir)?;
        io::copy(from, &mut file)?;
        Self::read(file, revision, u64::MAX)?.state()
    }

    /// Validates a snapshot received from a peer.
    ///
    /// # Errors
    ///
    /// As for [`Content::read`], with a size limit derived from this replica's memory.
    pub(crate) fn from_peer(file: ScratchFile, revision: u64, memory_limit_bytes: u64) -> io::Result<Self> {
        Self::read(file, revision, memory_limit_bytes / MEMORY_SHARE)
    }

    /// Decodes a snapshot file and verifies its revision and state hash.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::Unsupported`] for an unknown format version. Another kind if the file is damaged or expands to
    /// more than `bytes_max`.
    pub fn read(file: ScratchFile, revision: u64, bytes_max: u64) -> io::Result<Self> {
        let bytes = file.bytes()?;
        let mut content =
            Self { id: rand::random(), bytes, state_bytes: 0, level: FeatureLevel::V1, file, read: Mutex::default() };
        let state = content.decode(bytes_max)?;
        (content.state_bytes, content.level) = (state.bytes(), state.level());
        if state.revision != revision {
            return Err(invalid(format!("the state is at revision {}, expected {revision}", state.revision)));
        }
        *content.read.lock() = Some(state);
        Ok(content)
    }

    /// Takes the cached state, or decodes the file again.
    pub fn state(&self) -> io::Result<State> {
        let read = self.read.lock().take();
        read.map_or_else(|| self.decode(u64::MAX), Ok)
    }

    fn decode(&self, bytes_max: u64) -> io::Result<State> {
        decode(BufReader::new(OffsetReader { content: self, at: 0 }), bytes_max)
    }

    /// Identifies this file when a transfer resumes.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Bytes of the file.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The state's estimated size in memory.
    pub fn state_bytes(&self) -> u64 {
        self.state_bytes
    }

    /// The feature level of the state.
    pub fn level(&self) -> FeatureLevel {
        self.level
    }

    /// Reads `bytes` bytes at offset `at`, or fewer at the end of the file.
    pub fn read_at(&self, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut read = vec![0; bytes.min(usize::try_from(self.bytes.saturating_sub(at)).unwrap_or(usize::MAX))];
        self.file.read_exact_at(&mut read, at)?;
        Ok(read)
    }
}

/// A reader with its own offset, so that several can share the file.
struct OffsetReader<'a> {
    content: &'a Content,
    at: u64,
}

impl Read for OffsetReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.content.file.read_at(buffer, self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

/// Serializes `state` and returns the writer.
pub(crate) fn encode<W: Write>(state: &State, mut to: W) -> io::Result<W> {
    to.write_all(&[version_of(state.level())])?;
    let mut encoder = zstd::stream::write::Encoder::new(to, ZSTD_LEVEL)?;
    let header = Header { revision: state.revision, state_hash: state.hash() };
    encoder.write_all(&postcard::to_stdvec(&header).map_err(io::Error::other)?)?;
    // Write whole records: feeding the compressor single bytes, or flushing it often, is many times slower.
    let mut pair = Vec::new();
    for (key, record) in state.encoded_records() {
        pair.clear();
        for part in [key, record] {
            pair = postcard::to_extend(&part.len(), pair).map_err(io::Error::other)?;
            pair.extend(part);
        }
        encoder.write_all(&pair)?;
    }
    encoder.finish()
}

/// Decodes the output of [`encode`] one record at a time, up to `bytes_max` decompressed bytes.
pub(crate) fn decode(mut from: impl BufRead, bytes_max: u64) -> io::Result<State> {
    let mut version = [0];
    from.read_exact(&mut version).map_err(|_| invalid("the file is empty"))?;
    let (oldest, newest) = (version_of(FeatureLevel::V1), version_of(FeatureLevel::NEWEST));
    if !(oldest..=newest).contains(&version[0]) {
        let why =
            format!("a raft snapshot has format version {}, but this unumd supports {oldest} to {newest}", version[0]);
        return Err(io::Error::new(io::ErrorKind::Unsupported, why));
    }
    let plain = zstd::stream::read::Decoder::with_buffer(from)?;
    let mut plain = Parts { plain: BufReader::new(plain), left: bytes_max, bytes_max };
    let (revision, state_hash) = (plain.number()?, plain.number()?);
    let mut failed = None;
    let records = std::iter::from_fn(|| {
        plain.record().unwrap_or_else(|error| {
            failed = Some(error);
            None
        })
    });
    let restored = State::decode(revision, records);
    if let Some(error) = failed {
        return Err(error);
    }
    let state = restored.map_err(invalid)?;
    if state.level() > FeatureLevel::NEWEST || version != [version_of(state.level())] {
        return Err(invalid(format!("format version {} does not match feature level {}", version[0], state.level())));
    }
    match state.hash() == state_hash {
        true => Ok(state),
        false => Err(invalid(format!(
            "the state at revision {revision} has the hash {:016x}, expected {state_hash:016x}",
            state.hash()
        ))),
    }
}

/// A size-limited reader of postcard varints and byte strings.
struct Parts<R> {
    plain: BufReader<R>,
    left: u64,
    bytes_max: u64,
}

impl<R: Read> Parts<R> {
    fn take(&mut self, bytes: u64) -> io::Result<()> {
        self.left = self.left.checked_sub(bytes).ok_or_else(|| {
            invalid(format!("size exceeds {} bytes, the limit derived from this replica's memory", self.bytes_max))
        })?;
        Ok(())
    }

    fn number(&mut self) -> io::Result<u64> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let mut byte = [0];
            self.take(1)?;
            self.plain.read_exact(&mut byte)?;
            number |= u64::from(byte[0] & 0x7f) << shift;
            if byte[0] < 0x80 {
                return Ok(number);
            }
        }
        Err(invalid("unterminated varint"))
    }

    fn part(&mut self) -> io::Result<Vec<u8>> {
        let bytes = self.number()?;
        if bytes > PART_BYTES_MAX as u64 {
            return Err(invalid(format!("a record of {bytes} bytes; the limit is {PART_BYTES_MAX}")));
        }
        self.take(bytes)?;
        // Do not preallocate: the declared length is untrusted.
        let mut part = Vec::new();
        (&mut self.plain).take(bytes).read_to_end(&mut part)?;
        match part.len() as u64 == bytes {
            true => Ok(part),
            false => Err(invalid("truncated record")),
        }
    }

    /// The next record; none at the end.
    fn record(&mut self) -> io::Result<Option<(Vec<u8>, Vec<u8>)>> {
        if self.plain.fill_buf()?.is_empty() {
            return Ok(None);
        }
        Ok(Some((self.part()?, self.part()?)))
    }
}

/// openraft's snapshot type.
pub(crate) type Shipped = openraft::alias::SnapshotOf<TypeConfig, RaftSnapshot>;

impl RaftSnapshot {
    /// Converts to openraft's snapshot type.
    pub fn ship(self) -> Shipped {
        Shipped { meta: self.meta.clone(), snapshot: self }
    }
}

#[cfg(test)]
mod tests {
    use unum_catalog::change::CatalogChange;
    use unum_catalog::{Command, StampedPush};
    use unum_proto::model::{DataType, NodeDescription, NodeKey, Push, TableSchema, TableSnapshot};

    use super::*;

    fn state() -> State {
        let schema = TableSchema::of("metrics", &[("value", DataType::Int64, "")]).unwrap();
        let table = TableSnapshot::new(schema.into(), vec![vec![1i64.into()]], 0);
        let node = NodeDescription::new(NodeKey::parse("test", "n1").unwrap());
        let push = StampedPush::new(Push::new(node, 1, 1, vec![table]).unwrap());
        let mut state = State::default();
        state.apply(1, Command::Pushes { received_at_us: 0, pushes: vec![push] });
        let change = CatalogChange::DropTable { table: "t".parse().unwrap(), if_exists: true };
        state.apply(2, Command::Change { at_us: 0, change_key: "k".into(), change });
        state
    }

    const BYTES_MAX: u64 = 1 << 20;

    fn written(state: &State) -> Vec<u8> {
        encode(state, Vec::new()).unwrap()
    }

    fn read(bytes: &[u8]) -> io::Result<State> {
        decode(bytes, BYTES_MAX)
    }

    #[test]
    fn snapshot_round_trips() {
        let (state, read) = (state(), read(&written(&state())).unwrap());
        assert_eq!((read.revision, read.hash()), (state.revision, state.hash()));
        assert!(read.encoded_records().eq(state.encoded_records()));
    }

    #[test]
    fn truncated_snapshot_is_rejected() {
        let whole = written(&state());
        for length in 0..whole.len() {
            assert!(read(&whole[..length]).is_err(), "{length} of {} bytes", whole.len());
        }
        // A well-formed stream that lacks the last record.
        let plain = zstd::stream::decode_all(&whole[1..]).unwrap();
        let state = state();
        let (key, record) = state.encoded_records().last().unwrap();
        let last = key.len() + record.len() + 2;
        let short = zstd::stream::encode_all(&plain[..plain.len() - last], ZSTD_LEVEL).unwrap();
        let error = read(&[&[version_of(FeatureLevel::V1)][..], &short].concat()).unwrap_err().to_string();
        assert!(error.contains("has the hash"), "{error}");
    }

    /// A small input can declare, or decompress to, a huge size.
    #[test]
    fn oversized_snapshot_is_rejected_while_decoding() {
        let compressed = |plain: &[u8]| {
            [&[version_of(FeatureLevel::V1)][..], &zstd::stream::encode_all(plain, ZSTD_LEVEL).unwrap()].concat()
        };
        let (number, zeros) = ([0xff, 0xff, 0xff, 0xff, 0x0f], vec![0; 2 * BYTES_MAX as usize]);
        let record = [&[1, 1][..], &number].concat();
        for (plain, part) in [
            (record, "a record of 4294967295 bytes"),
            ([&[1, 1, 0x80, 0x80, 0xc0, 0x00][..], &zeros].concat(), "exceeds 1048576 bytes"),
            (vec![0xff; 40], "unterminated varint"),
        ] {
            let error = read(&compressed(&plain)).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn received_snapshot_keeps_its_state_and_bytes() {
        let (dir, state) = (tempfile::tempdir().unwrap(), state());
        let sent = Content::of(&state, dir.path()).unwrap();
        let mut file = Content::create(dir.path()).unwrap();
        file.write_all(&sent.read_at(0, usize::MAX).unwrap()).unwrap();
        assert!(
            Content::from_peer(file.try_clone().unwrap(), 7, 1 << 30).unwrap_err().to_string().contains("expected 7")
        );
        let received = Content::from_peer(file, state.revision, 1 << 30).unwrap();
        assert_eq!((received.state().unwrap().hash(), received.state().unwrap().hash()), (state.hash(), state.hash()));
        assert_eq!(received.read_at(3, 9).unwrap(), sent.read_at(3, 9).unwrap());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "the files have no names");
    }
}
