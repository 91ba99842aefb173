//! MySQL protocol compression. Compressed packets wrap the stream of ordinary packets and may split it at any byte.

use std::io::{self, Write};

use bytes::{Buf, BufMut, BytesMut};
use flate2::Compression;
use flate2::write::{ZlibDecoder, ZlibEncoder};

use super::packet::{ConnectionError, HEAD_BYTES, PACKET_BYTES_MAX, PAYLOAD_BYTES_MAX, length};

/// Header size: compressed length, sequence number and uncompressed length.
const COMPRESSED_HEAD_BYTES: usize = 7;

/// Minimum payload size for compression, in bytes. Shorter payloads are not worth compressing.
const COMPRESSED_FROM: usize = 50;

/// A fast zstd level, since compression adds to query latency.
const FAST: i32 = 1;

/// The negotiated compression algorithm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Method {
    /// Supported by all clients.
    Zlib,
    /// Optional in official MySQL clients since 8.0.18.
    Zstd,
}

/// The compression state of a connection.
#[derive(Debug)]
pub(super) struct Compressed {
    method: Method,
    number: u8,
    input: BytesMut,
}

impl Compressed {
    pub(super) fn new(method: Method) -> Self {
        Self { method, number: 0, input: BytesMut::new() }
    }

    /// Resets the sequence number for a new command.
    pub(super) fn begin(&mut self) {
        self.number = 0;
    }

    /// Received bytes that are not yet decompressed.
    pub(super) fn input(&mut self) -> &mut BytesMut {
        &mut self.input
    }

    /// The number of buffered input bytes.
    pub(super) fn waiting(&self) -> usize {
        self.input.len()
    }

    /// Decompresses the next packet into `plain`. Returns false if it is incomplete.
    pub(super) fn unwrap_one(&mut self, plain: &mut BytesMut) -> Result<bool, ConnectionError> {
        if self.input.len() < COMPRESSED_HEAD_BYTES {
            return Ok(false);
        }
        let (length, plain_length) = (length(&self.input), length(&self.input[HEAD_BYTES..]));
        let larger = length.max(plain_length);
        if larger > PACKET_BYTES_MAX + HEAD_BYTES {
            return Err(ConnectionError::TooLarge(larger));
        }
        if self.input.len() < COMPRESSED_HEAD_BYTES + length {
            return Ok(false);
        }
        if self.input[3] != self.number {
            return Err(ConnectionError::OutOfOrder);
        }
        self.number = self.number.wrapping_add(1);
        self.input.advance(COMPRESSED_HEAD_BYTES);
        let body = self.input.split_to(length);
        match plain_length {
            0 => plain.extend_from_slice(&body),
            _ => plain.extend_from_slice(&self.method.unpacked(&body, plain_length)?),
        }
        Ok(true)
    }

    /// Drains `plain` into compressed packets.
    pub(super) fn wrapped(&mut self, plain: &mut BytesMut) -> Result<BytesMut, ConnectionError> {
        let mut wrapped = BytesMut::new();
        while !plain.is_empty() {
            let part = plain.split_to(plain.len().min(PAYLOAD_BYTES_MAX));
            let packed = match part.len() {
                ..COMPRESSED_FROM => None,
                _ => Some(self.method.packed(&part)?).filter(|packed| packed.len() < part.len()),
            };
            let (body, plain_length) = match &packed {
                Some(packed) => (packed.as_slice(), part.len()),
                None => (&part[..], 0),
            };
            wrapped.put_uint_le(body.len() as u64, 3);
            wrapped.put_u8(self.number);
            wrapped.put_uint_le(plain_length as u64, 3);
            wrapped.put_slice(body);
            self.number = self.number.wrapping_add(1);
        }
        Ok(wrapped)
    }
}

impl Method {
    fn packed(self, plain: &[u8]) -> io::Result<Vec<u8>> {
        match self {
            Self::Zlib => {
                let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
                encoder.write_all(plain)?;
                encoder.finish()
            }
            Self::Zstd => zstd::bulk::compress(plain, FAST),
        }
    }

    /// Decompresses a payload and checks its declared length.
    fn unpacked(self, body: &[u8], length: usize) -> Result<Vec<u8>, ConnectionError> {
        let malformed = |why: String| ConnectionError::Malformed(format!("decompression failed: {why}"));
        let plain = match self {
            Self::Zlib => inflated(body, length),
            Self::Zstd => zstd::bulk::decompress(body, length),
        };
        match plain.map_err(|error| malformed(error.to_string()))? {
            plain if plain.len() == length => Ok(plain),
            _ => Err(malformed("the data is shorter than its declared length".to_owned())),
        }
    }
}

fn inflated(body: &[u8], length: usize) -> io::Result<Vec<u8>> {
    /// A decompression buffer that rejects output beyond the declared length.
    struct Bounded {
        plain: Vec<u8>,
        length: usize,
    }

    impl Write for Bounded {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.plain.len() + bytes.len() > self.length {
                return Err(io::Error::other("the data is longer than its declared length"));
            }
            self.plain.extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    let mut decoder = ZlibDecoder::new(Bounded { plain: Vec::with_capacity(length), length });
    decoder.write_all(body)?;
    Ok(decoder.finish()?.plain)
}
