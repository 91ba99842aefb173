//! The lowest file layer: a byte stream stored in frames of 64 KiB that are checksummed or encrypted.
//!
//! A file is a header followed by frames. Each frame ends with a CRC-32 or an AES-256-GCM tag, which also covers the
//! file's random salt, the frame's number and whether it is the last frame. Reordered, foreign and truncated frames
//! therefore fail verification. Files are written once, so a nonce is never reused.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use ring::aead::{Aad, LessSafeKey, NONCE_LEN, Nonce};
use ring::rand::SystemRandom;
use unum_storage::StoreKey;

use crate::{Error, Result};

/// Plaintext bytes in every frame but the last.
pub(crate) const FRAME_BYTES: usize = 64 * 1024;

/// The maximum number of frames between syncs (4 MiB). One sync of a whole large file would delay those of the Raft
/// log.
const UNSYNCED_FRAMES_MAX: u64 = 64;

const MAGIC: &[u8; 8] = b"UNUMHIST";
const FORMAT_VERSION: u8 = 1;
const SALT_BYTES: usize = 32;
const CRC_BYTES: usize = 4;
const KEY_PURPOSE: &[u8] = b"unum history file v1";

/// The magic number, the format version, the encryption flag, the salt and a CRC-32 of these.
const HEADER_BYTES: usize = MAGIC.len() + 2 + SALT_BYTES + CRC_BYTES;

/// The `errno` of a failed disk read.
const EIO: i32 = 5;

/// Protects and verifies the frames of one file.
#[derive(Debug)]
struct Codec {
    salt: [u8; SALT_BYTES],
    key: Option<LessSafeKey>,
}

impl Codec {
    fn new(salt: [u8; SALT_BYTES], key: Option<&StoreKey>) -> Self {
        Self { salt, key: key.map(|key| key.derive(KEY_PURPOSE, &salt)) }
    }

    fn header(&self) -> Vec<u8> {
        let mut header = [&MAGIC[..], &[FORMAT_VERSION, self.key.is_some().into()], &self.salt].concat();
        header.extend(crc32fast::hash(&header).to_le_bytes());
        header
    }

    fn from_header(path: &Path, header: &[u8; HEADER_BYTES], key: Option<&StoreKey>) -> Result<Self> {
        let (fields, crc) = header.split_at(HEADER_BYTES - CRC_BYTES);
        if !fields.starts_with(MAGIC) || crc32fast::hash(fields).to_le_bytes() != crc {
            return Err(Error::corrupt(path, "invalid header"));
        }
        let (version, is_encrypted) = (fields[MAGIC.len()], fields[MAGIC.len() + 1] != 0);
        let unsupported = |cause: String| Err(Error::Unsupported { path: path.to_owned(), cause });
        if version != FORMAT_VERSION {
            return unsupported(format!(
                "it has format version {version}, but this unumd supports {FORMAT_VERSION}; run the version that wrote it"
            ));
        }
        if is_encrypted != key.is_some() {
            return unsupported("its encryption differs from that of the data directory; remove the file".into());
        }
        let salt = fields.last_chunk().expect("the header ends with the salt");
        Ok(Self::new(*salt, key))
    }

    fn tag_bytes(&self) -> usize {
        self.key.as_ref().map_or(CRC_BYTES, |key| key.algorithm().tag_len())
    }

    fn crc(&self, nonce: [u8; NONCE_LEN], plaintext: &[u8]) -> [u8; CRC_BYTES] {
        let mut crc = crc32fast::Hasher::new();
        [&self.salt[..], &nonce, plaintext].into_iter().for_each(|bytes| crc.update(bytes));
        crc.finalize().to_le_bytes()
    }

    fn protect(&self, nonce: [u8; NONCE_LEN], frame: &mut Vec<u8>) -> Result<()> {
        let Some(key) = &self.key else {
            let crc = self.crc(nonce, frame);
            frame.extend(crc);
            return Ok(());
        };
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), frame).map_err(Error::encoding)
    }

    /// Returns the plaintext of an intact frame.
    fn verify<'a>(&self, nonce: [u8; NONCE_LEN], frame: &'a mut [u8]) -> Option<&'a [u8]> {
        let Some(key) = &self.key else {
            let (plaintext, crc) = frame.split_last_chunk::<CRC_BYTES>()?;
            return (self.crc(nonce, plaintext) == *crc).then_some(plaintext);
        };
        key.open_in_place(Nonce::assume_unique_for_key(nonce), Aad::empty(), frame).ok().map(|plaintext| &*plaintext)
    }
}

fn nonce(frame: u64, is_last: bool) -> [u8; NONCE_LEN] {
    let mut nonce = [0; NONCE_LEN];
    nonce[..8].copy_from_slice(&frame.to_le_bytes());
    nonce[8] = is_last.into();
    nonce
}

/// Writes a new file sequentially.
#[derive(Debug)]
pub(crate) struct FrameWriter {
    path: PathBuf,
    file: File,
    codec: Codec,
    frames: u64,
    /// The current frame. A full one is written only when more data follows, because it may be the last.
    buffer: Vec<u8>,
}

impl FrameWriter {
    pub(crate) fn create(path: &Path, key: Option<&StoreKey>) -> Result<Self> {
        let salt = ring::rand::generate::<[u8; SALT_BYTES]>(&SystemRandom::new())
            .map_err(|_| Error::io(path)(io::Error::other("the system random number generator failed")))?;
        let codec = Codec::new(salt.expose(), key);
        let mut file =
            OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map_err(Error::io(path))?;
        file.write_all(&codec.header()).map_err(Error::io(path))?;
        Ok(Self { path: path.to_owned(), file, codec, frames: 0, buffer: Vec::new() })
    }

    /// The number of plaintext bytes written.
    pub(crate) fn position(&self) -> u64 {
        self.frames * FRAME_BYTES as u64 + self.buffer.len() as u64
    }

    pub(crate) fn write(&mut self, mut bytes: &[u8]) -> Result<()> {
        while !bytes.is_empty() {
            if self.buffer.len() == FRAME_BYTES {
                self.write_frame(false)?;
            }
            let (head, rest) = bytes.split_at(bytes.len().min(FRAME_BYTES - self.buffer.len()));
            self.buffer.extend_from_slice(head);
            bytes = rest;
        }
        Ok(())
    }

    /// Writes the last frame and syncs the file.
    pub(crate) fn finish(mut self) -> Result<()> {
        self.write_frame(true)?;
        self.file.sync_all().map_err(Error::io(&self.path))
    }

    /// Writes the last frame of a file that may be lost in a crash.
    pub(crate) fn finish_without_sync(mut self) -> Result<()> {
        self.write_frame(true)
    }

    fn write_frame(&mut self, is_last: bool) -> Result<()> {
        let mut frame = std::mem::replace(&mut self.buffer, Vec::with_capacity(FRAME_BYTES + self.codec.tag_bytes()));
        let nonce = nonce(self.frames, is_last);
        // Advance first: a retry after a failed write must not reuse the nonce.
        self.frames += 1;
        self.codec.protect(nonce, &mut frame)?;
        self.file.write_all(&frame).map_err(Error::io(&self.path))?;
        if self.frames.is_multiple_of(UNSYNCED_FRAMES_MAX) {
            self.file.sync_data().map_err(Error::io(&self.path))?;
        }
        Ok(())
    }
}

/// Reads verified ranges of a file. It holds no descriptor between reads, because a store can have thousands of files.
#[derive(Debug)]
pub(crate) struct FrameReader {
    pub(crate) path: PathBuf,
    codec: Codec,
    frames: u64,
    /// The plaintext size.
    pub(crate) bytes: u64,
    pub(crate) disk_bytes: u64,
}

impl FrameReader {
    pub(crate) fn open(path: &Path, key: Option<&StoreKey>) -> Result<Self> {
        let mut header = [0; HEADER_BYTES];
        read_exact(path, 0, &mut header)?;
        let codec = Codec::from_header(path, &header, key)?;
        let disk_bytes = path.metadata().map_err(Error::io(path))?.len();
        let (body, tag) = (disk_bytes.saturating_sub(HEADER_BYTES as u64), codec.tag_bytes() as u64);
        let frames = body.div_ceil(FRAME_BYTES as u64 + tag);
        if frames == 0 || body - (frames - 1) * (FRAME_BYTES as u64 + tag) <= tag {
            return Err(Error::corrupt(path, "the file is truncated"));
        }
        Ok(Self { path: path.to_owned(), codec, frames, bytes: body - frames * tag, disk_bytes })
    }

    /// Reads a range of the plaintext. The caller limits its size.
    pub(crate) fn read(&self, range: Range<u64>) -> Result<Vec<u8>> {
        if range.start > range.end || range.end > self.bytes {
            return Err(Error::corrupt(&self.path, format!("range {range:?} is outside the file")));
        }
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let stride = FRAME_BYTES + self.codec.tag_bytes();
        let offset_of = |frame: u64| (HEADER_BYTES as u64 + frame * stride as u64).min(self.disk_bytes);
        let frames = range.start / FRAME_BYTES as u64..range.end.div_ceil(FRAME_BYTES as u64);
        let mut stored = vec![0; (offset_of(frames.end) - offset_of(frames.start)) as usize];
        read_exact(&self.path, offset_of(frames.start), &mut stored)?;

        let mut result = Vec::with_capacity((range.end - range.start) as usize);
        for (number, frame) in frames.zip(stored.chunks_mut(stride)) {
            let plaintext = self.codec.verify(nonce(number, number + 1 == self.frames), frame);
            let plaintext =
                plaintext.ok_or_else(|| Error::corrupt(&self.path, format!("frame {number} failed verification")))?;
            let start = number * FRAME_BYTES as u64;
            let end = (range.end - start).min(plaintext.len() as u64);
            result.extend_from_slice(&plaintext[range.start.saturating_sub(start) as usize..end as usize]);
        }
        Ok(result)
    }
}

/// Reports lost data as corruption, so that the file is fetched again. Other errors may be temporary.
fn read_exact(path: &Path, offset: u64, buffer: &mut [u8]) -> Result<()> {
    File::open(path).and_then(|file| file.read_exact_at(buffer, offset)).map_err(|error| match error.kind() {
        ErrorKind::NotFound => Error::corrupt(path, "the file has disappeared"),
        ErrorKind::UnexpectedEof => Error::corrupt(path, "the file is truncated"),
        _ if error.raw_os_error() == Some(EIO) => Error::corrupt(path, error),
        _ => Error::io(path)(error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(path: &Path, key: Option<&StoreKey>, bytes: usize) -> Vec<u8> {
        let plaintext: Vec<u8> = (0..bytes).map(|at| (at % 251) as u8).collect();
        let mut writer = FrameWriter::create(path, key).unwrap();
        plaintext.chunks(50_000).for_each(|part| writer.write(part).unwrap());
        assert_eq!(writer.position(), bytes as u64);
        writer.finish().unwrap();
        plaintext
    }

    #[test]
    fn ranges_are_read_across_frame_boundaries() {
        for key in [None, Some(StoreKey::drawn())] {
            let directory = tempfile::tempdir().unwrap();
            for bytes in [1, FRAME_BYTES - 1, FRAME_BYTES, FRAME_BYTES + 1, 3 * FRAME_BYTES] {
                let path = directory.path().join(bytes.to_string());
                let plaintext = write(&path, key.as_ref(), bytes);
                let reader = FrameReader::open(&path, key.as_ref()).unwrap();
                assert_eq!(reader.bytes, bytes as u64);
                for range in [0..bytes, bytes - 1..bytes, bytes / 3..bytes - bytes / 3, bytes..bytes] {
                    assert_eq!(reader.read(range.start as u64..range.end as u64).unwrap(), plaintext[range]);
                }
                assert!(reader.read(0..bytes as u64 + 1).is_err());
            }
        }
    }

    #[test]
    fn truncated_reordered_and_foreign_frames_are_rejected() {
        for key in [None, Some(StoreKey::drawn())] {
            let directory = tempfile::tempdir().unwrap();
            let paths = ["own", "foreign"].map(|name| directory.path().join(name));
            let [own, foreign] = paths.each_ref().map(|path| {
                write(path, key.as_ref(), 3 * FRAME_BYTES);
                std::fs::read(path).unwrap()
            });
            let (header, body) = own.split_at(HEADER_BYTES);
            let frames: Vec<_> = body.chunks(body.len() / 3).collect();
            let read = |parts: &[&[u8]]| {
                std::fs::write(&paths[0], parts.concat()).unwrap();
                FrameReader::open(&paths[0], key.as_ref()).and_then(|reader| reader.read(0..reader.bytes))
            };
            assert!(read(&[header, body]).is_ok());
            let cases: [&[&[u8]]; 6] = [
                &[header],
                &[&header[..10]],
                &[header, frames[0], frames[1]],
                &[header, body, b"x"],
                &[header, frames[1], frames[0], frames[2]],
                &[header, &foreign[HEADER_BYTES..]],
            ];
            for (case, parts) in cases.into_iter().enumerate() {
                assert!(matches!(read(parts), Err(Error::Corrupt { .. })), "case {case}");
            }
        }
    }
}
