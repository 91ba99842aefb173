//! Anonymous, encrypted temporary files.
//!
//! The key exists only in this process, so the contents cannot be recovered from the disk later. This applies even if
//! the data directory is not encrypted.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use chacha20::cipher::{KeyIvInit, StreamCipher, StreamCipherSeek};
use chacha20::{ChaCha20, Key, Nonce};

/// Bytes that are encrypted at a time.
const PART_BYTES: usize = 64 * 1024;

/// An encrypted temporary file. Its `Write` implementation writes sequentially from the start.
#[derive(Debug)]
pub struct ScratchFile {
    file: File,
    key: Arc<[u8; 32]>,
    end: u64,
}

impl ScratchFile {
    /// Creates an empty file on the file system of `dir`.
    ///
    /// # Errors
    ///
    /// If no file can be created in `dir`.
    pub fn create(dir: &Path) -> io::Result<Self> {
        Ok(Self { file: tempfile::tempfile_in(dir)?, key: Arc::new(rand::random()), end: 0 })
    }

    /// Opens another handle to the file, with its own write position.
    ///
    /// # Errors
    ///
    /// If the open file limit is reached.
    pub fn try_clone(&self) -> io::Result<Self> {
        Ok(Self { file: self.file.try_clone()?, key: Arc::clone(&self.key), end: self.end })
    }

    /// The file's length.
    ///
    /// # Errors
    ///
    /// If its metadata cannot be read.
    pub fn bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Truncates the file to `bytes`.
    ///
    /// # Errors
    ///
    /// On an I/O error.
    pub fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.file.set_len(bytes)
    }

    /// Encrypts or decrypts `bytes` with the keystream at offset `at`. Callers must not write different data to the
    /// same offset, because that would reuse the keystream.
    fn apply(&self, bytes: &mut [u8], at: u64) -> io::Result<()> {
        let mut cipher = ChaCha20::new(&Key::from(*self.key), &Nonce::default());
        cipher.try_seek(at).and_then(|()| cipher.try_apply_keystream(bytes)).map_err(io::Error::other)
    }

    /// Writes all of `bytes` at offset `at`.
    ///
    /// # Errors
    ///
    /// On an I/O error, such as a full disk.
    pub fn write_all_at(&self, bytes: &[u8], mut at: u64) -> io::Result<()> {
        for part in bytes.chunks(PART_BYTES) {
            let mut part = part.to_vec();
            self.apply(&mut part, at)?;
            self.file.write_all_at(&part, at)?;
            at += part.len() as u64;
        }
        Ok(())
    }

    /// Reads at offset `at` and returns the number of bytes read.
    ///
    /// # Errors
    ///
    /// On an I/O error.
    pub fn read_at(&self, bytes: &mut [u8], at: u64) -> io::Result<usize> {
        let read = self.file.read_at(bytes, at)?;
        self.apply(&mut bytes[..read], at)?;
        Ok(read)
    }

    /// Fills `bytes` from offset `at`.
    ///
    /// # Errors
    ///
    /// If the file ends first, or on an I/O error.
    pub fn read_exact_at(&self, bytes: &mut [u8], at: u64) -> io::Result<()> {
        self.file.read_exact_at(bytes, at)?;
        self.apply(bytes, at)
    }
}

impl Write for ScratchFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all_at(bytes, self.end)?;
        self.end += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_round_trips_and_is_encrypted_on_disk() {
        let dir = tempfile::tempdir().unwrap();
        let text = "canary ".repeat(30_000).into_bytes();
        let mut file = ScratchFile::create(dir.path()).unwrap();
        for part in text.chunks(70_001) {
            file.write_all(part).unwrap();
        }
        assert_eq!(file.bytes().unwrap(), text.len() as u64);
        let other = file.try_clone().unwrap();
        other.write_all_at(b"CANARY", 140_000).unwrap();
        for (at, bytes) in [(0, 9), (1, 64), (65_535, 2), (139_999, 8)] {
            let mut read = vec![0; bytes];
            file.read_exact_at(&mut read, at).unwrap();
            let mut written = text.clone();
            written[140_000..140_006].copy_from_slice(b"CANARY");
            assert_eq!(read, written[at as usize..][..bytes], "at {at}");
        }
        let mut raw = vec![0; text.len()];
        file.file.read_exact_at(&mut raw, 0).unwrap();
        assert!(memchr::memmem::find(&raw, b"canary").is_none());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "the file is unlinked");
    }
}
