//! The backup file format: a sequence of checksummed blocks whose data is opaque to clients.
//!
//! A file starts with the magic bytes `unumbak1`. Each block consists of its data length, the running CRC-32 of all
//! data up to and including this block (both little-endian `u32`), and the data. The first block is the [`Header`] as
//! JSON. The last block is empty, so that truncation can be detected.

use std::io::{self, ErrorKind, Read, Write};

use serde::{Deserialize, Serialize};

const MAGIC: &[u8; 8] = b"unumbak1";

/// The first bytes of the data of a backup that includes history files.
pub const HISTORY_MAGIC: &[u8; 8] = b"unumhis1";

const BLOCK_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The metadata of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The cluster ID, as shown by `unum status`.
    pub cluster: String,
    /// The catalog revision that the backup contains.
    pub revision: u64,
    /// The state hash at that revision, as shown by `unum status`.
    pub state_hash: String,
    /// The time of the backup by the replica's clock, in RFC 3339 format.
    pub taken_at: String,
    /// The Unum version that wrote the backup.
    pub version: String,
    /// The number of nodes in the catalog.
    pub nodes: u64,
    /// The number of tables in the catalog.
    pub tables: u64,
    /// Whether the cluster required authentication. If so, a restored cluster requires it by default.
    #[serde(default)]
    pub is_secured: bool,
    /// Whether the replica's data directory was encrypted. If so, a restore requires a key. The backup is not encrypted.
    #[serde(default)]
    pub is_encrypted_at_rest: bool,
}

/// Extends the running CRC-32 `before` with `data`.
fn checksum(before: u32, data: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(before);
    hasher.update(data);
    hasher.finalize()
}

fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(
        ErrorKind::InvalidData,
        format!("invalid backup: {}; use an intact file written by `unum backup save`", why.into()),
    )
}

/// Only an early end of file means truncation. Other I/O errors keep their cause.
fn truncated(error: io::Error, why: &str) -> io::Error {
    if error.kind() == ErrorKind::UnexpectedEof { invalid(why) } else { error }
}

/// Writes a backup, block by block.
#[derive(Debug)]
pub struct Writer<W> {
    to: W,
    checksum: u32,
}

impl<W: Write> Writer<W> {
    /// Writes the magic bytes and the header.
    ///
    /// # Errors
    /// If writing fails.
    pub fn begin(mut to: W, header: &Header) -> io::Result<Self> {
        to.write_all(MAGIC)?;
        let mut writer = Self { to, checksum: 0 };
        writer.block(&serde_json::to_vec(header)?)?;
        Ok(writer)
    }

    /// Writes one block. `data` must not be empty, which marks the end, or exceed the reader's limit of 16 MiB.
    ///
    /// # Errors
    /// If writing fails.
    pub fn block(&mut self, data: &[u8]) -> io::Result<()> {
        let length = u32::try_from(data.len()).map_err(io::Error::other)?;
        self.checksum = checksum(self.checksum, data);
        self.to.write_all(&length.to_le_bytes())?;
        self.to.write_all(&self.checksum.to_le_bytes())?;
        self.to.write_all(data)
    }

    /// Writes the end marker, then flushes and returns the underlying writer.
    ///
    /// # Errors
    /// If writing or flushing fails.
    pub fn end(mut self) -> io::Result<W> {
        self.block(&[])?;
        self.to.flush()?;
        Ok(self.to)
    }
}

/// Reads the data of a backup as one byte stream, verifying each block's checksum.
#[derive(Debug)]
pub struct Reader<R> {
    from: R,
    header: Header,
    block: io::Cursor<Vec<u8>>,
    blocks: u64,
    checksum: u32,
    ended: bool,
}

impl<R: Read> Reader<R> {
    /// Opens a backup and reads its header.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidData`] if the input is compressed, is not a backup, or has a truncated or corrupt header.
    /// Other I/O errors are passed through.
    pub fn begin(mut from: R) -> io::Result<Self> {
        let mut magic = [0; MAGIC.len()];
        from.read_exact(&mut magic).map_err(|e| truncated(e, "the file is empty or too short"))?;
        if let Some((kind, command)) = crate::compression::detect(&magic) {
            let why = format!("invalid backup: the file is {kind}-compressed; decompress it first with `{command}`");
            return Err(io::Error::new(ErrorKind::InvalidData, why));
        }
        if magic != *MAGIC {
            return Err(invalid("the file is not a Unum backup"));
        }
        let mut checksum = 0;
        let header = next(&mut from, 0, &mut checksum)?;
        let header = serde_json::from_slice(&header).map_err(|e| invalid(format!("cannot parse the header: {e}")))?;
        Ok(Self { from, header, block: io::Cursor::default(), blocks: 0, checksum, ended: false })
    }

    /// Returns the backup's metadata.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Reads the next block; false at the end.
    fn next(&mut self) -> io::Result<bool> {
        if self.ended {
            return Ok(false);
        }
        self.blocks += 1;
        let block = next(&mut self.from, self.blocks, &mut self.checksum)?;
        self.ended = block.is_empty();
        self.block = io::Cursor::new(block);
        Ok(!self.ended)
    }
}

fn next(from: &mut impl Read, number: u64, before: &mut u32) -> io::Result<Vec<u8>> {
    let cut = |e| truncated(e, &format!("the file is truncated in block {number}"));
    let mut head = [0; 8];
    from.read_exact(&mut head).map_err(cut)?;
    let [a, b, c, d, crc32 @ ..] = head;
    let length = u32::from_le_bytes([a, b, c, d]) as usize;
    if length > BLOCK_BYTES_MAX {
        return Err(invalid(format!("block {number} has {length} bytes (the limit is {BLOCK_BYTES_MAX})")));
    }
    let mut data = vec![0; length];
    from.read_exact(&mut data).map_err(cut)?;
    *before = checksum(*before, &data);
    match *before == u32::from_le_bytes(crc32) {
        true => Ok(data),
        false => Err(invalid(format!("block {number} is damaged (checksum mismatch)"))),
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.block.read(buffer)?;
            if read > 0 || buffer.is_empty() || !self.next()? {
                return Ok(read);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header() -> Header {
        Header {
            cluster: "c".into(),
            revision: 7,
            state_hash: "h".into(),
            taken_at: "t".into(),
            version: "v".into(),
            nodes: 1,
            tables: 2,
            is_secured: true,
            is_encrypted_at_rest: false,
        }
    }

    fn read(bytes: &[u8]) -> io::Result<(Header, Vec<u8>)> {
        let mut reader = Reader::begin(bytes)?;
        let mut data = Vec::new();
        reader.read_to_end(&mut data)?;
        Ok((reader.header().clone(), data))
    }

    #[test]
    fn truncated_or_corrupt_backups_are_rejected() {
        let mut writer = Writer::begin(Vec::new(), &header()).unwrap();
        writer.block(b"ab").unwrap();
        writer.block(b"cdef").unwrap();
        let whole = writer.end().unwrap();
        assert_eq!(read(&whole).unwrap(), (header(), b"abcdef".to_vec()));
        for length in 0..whole.len() {
            read(&whole[..length]).unwrap_err();
        }
        for position in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[position] ^= 0x10;
            let told = read(&damaged).unwrap_err().to_string();
            assert!(told.contains("invalid backup"), "{position}: {told}");
        }
        // Remove the "ab" block: the running checksum of the next block must then fail.
        let block = 8 + 2;
        let at = whole.len() - 8 - (8 + 4) - block;
        let fewer = [&whole[..at], &whole[at + block..]].concat();
        assert!(read(&fewer).unwrap_err().to_string().contains("block 1 is damaged"));
    }
}
