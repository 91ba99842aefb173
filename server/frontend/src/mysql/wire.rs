//! MySQL packet framing, with or without compression.
//!
//! A packet has a length, a sequence number and a payload. Payloads over 2^24 - 2 bytes span several packets. With
//! compression, the packet stream is wrapped in compressed packets that have the same size limit.

use std::io;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use unum_proto::model::Principal;
use unum_proto::pki::tls::Certificates;

use super::compression::{Compressed, Method};
pub(super) use super::packet::{ConnectionError, PACKET_BYTES_MAX};
use super::packet::{HEAD_BYTES, PAYLOAD_BYTES_MAX, length};
use crate::connections::Connection;
use crate::revocations::Revocations;
use crate::tls;
use crate::tls::Stream;

/// Packet size limit before authentication.
const GREETING_BYTES_MAX: usize = 64 * 1024;

/// Timeout for discarding an oversized packet.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);

/// The minimum buffer space for one read.
const READ_BYTES: usize = 16 * 1024;

/// The amount of buffered output that triggers a flush.
const WRITE_BYTES: usize = 64 * 1024;

/// MySQL packet framing over a connection.
pub(crate) struct Wire {
    stream: Stream,
    /// The next sequence number, shared by both directions.
    number: u8,
    input: BytesMut,
    /// Packets waiting for a flush.
    output: BytesMut,
    /// The unsent remainder of the current flush, which precedes `output`.
    leaving: BytesMut,
    /// The current size limit for incoming packets.
    packet_max: usize,
    /// Set once compression is enabled.
    compressed: Option<Compressed>,
}

impl std::fmt::Debug for Wire {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Wire").field("number", &self.number).finish_non_exhaustive()
    }
}

impl Wire {
    /// Wraps a newly accepted connection.
    pub(crate) fn new(connection: Connection) -> Self {
        let stream = Stream::Left(connection);
        let (input, output, leaving) = (BytesMut::new(), BytesMut::new(), BytesMut::new());
        Self { stream, number: 0, input, output, leaving, packet_max: GREETING_BYTES_MAX, compressed: None }
    }

    /// Reads a handshake packet without reading ahead, since TLS may start right after it.
    pub(crate) async fn read_greeting(&mut self) -> Result<Vec<u8>, ConnectionError> {
        let mut head = [0; HEAD_BYTES];
        self.stream.read_exact(&mut head).await?;
        if head[3] != self.number {
            // The client cannot read a MySQL error. Log only once, because anyone can connect.
            static WARNED: std::sync::Once = std::sync::Once::new();
            WARNED.call_once(|| {
                tracing::warn!(
                    "a client such as psql or curl used another protocol on the MySQL port; use mysql, `unum sql` \
                     or the HTTP port"
                )
            });
        }
        let length = length(&head);
        if length > GREETING_BYTES_MAX {
            return Err(ConnectionError::TooLarge(length));
        }
        self.take_number(head[3])?;
        let mut packet = vec![0; length];
        self.stream.read_exact(&mut packet).await?;
        Ok(packet)
    }

    /// Upgrades to TLS. Also returns the identity in the client's certificate, if any.
    pub(crate) async fn secured(
        self,
        certificates: &Certificates,
        revocations: &Revocations,
    ) -> Result<(Self, Option<Principal>), ConnectionError> {
        let Stream::Left(connection) = self.stream else {
            return Err(ConnectionError::Malformed("the connection already uses TLS".to_owned()));
        };
        let (stream, shown) = tls::secure(connection, certificates, revocations).await?;
        Ok((Self { stream: Stream::Right(Box::new(stream)), ..self }, shown))
    }

    /// Whether the connection uses TLS.
    pub(crate) fn is_secured(&self) -> bool {
        matches!(self.stream, Stream::Right(_))
    }

    /// Raises the packet size limit after authentication.
    pub(crate) fn admit(&mut self) {
        self.packet_max = PACKET_BYTES_MAX;
    }

    /// Enables compression in both directions.
    pub(crate) fn compress(&mut self, method: Method) {
        self.compressed = Some(Compressed::new(method));
    }

    /// Resets the sequence number for a new command.
    pub(crate) fn begin(&mut self) {
        self.number = 0;
        if let Some(compressed) = &mut self.compressed {
            compressed.begin();
        }
    }

    /// Reads the next packet, or `None` if the client closed the connection. Cancel safe.
    pub(crate) async fn read(&mut self) -> Result<Option<BytesMut>, ConnectionError> {
        loop {
            if let Some(packet) = self.take_packet()? {
                return Ok(Some(packet));
            }
            // Decompress one packet at a time, on demand: it may expand a thousandfold.
            if let Some(compressed) = &mut self.compressed
                && compressed.unwrap_one(&mut self.input)?
            {
                continue;
            }
            if self.fill().await? == 0 {
                return match self.waiting() {
                    0 => Ok(None),
                    _ => Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
                };
            }
        }
    }

    /// The number of buffered input bytes.
    fn waiting(&self) -> usize {
        self.input.len() + self.compressed.as_ref().map_or(0, Compressed::waiting)
    }

    /// Waits for the client to disconnect, buffering up to one packet's worth of input.
    pub(crate) async fn disconnected(&mut self) -> io::Error {
        loop {
            if self.waiting() >= PACKET_BYTES_MAX {
                return std::future::pending().await;
            }
            match self.fill().await {
                Ok(0) => return io::ErrorKind::UnexpectedEof.into(),
                Ok(_) => {}
                Err(error) => return error,
            }
        }
    }

    async fn fill(&mut self) -> io::Result<usize> {
        let input = self.compressed.as_mut().map_or(&mut self.input, Compressed::input);
        input.reserve(READ_BYTES);
        self.stream.read_buf(input).await
    }

    fn take_packet(&mut self) -> Result<Option<BytesMut>, ConnectionError> {
        if self.input.len() < HEAD_BYTES {
            return Ok(None);
        }
        let length = length(&self.input);
        if length > self.packet_max {
            return Err(ConnectionError::TooLarge(length));
        }
        if self.input.len() < HEAD_BYTES + length {
            return Ok(None);
        }
        let number = self.input[3];
        self.input.advance(HEAD_BYTES);
        let packet = self.input.split_to(length);
        match self.compressed {
            // With compression, only the outer packets' sequence numbers are checked.
            Some(_) => self.number = number.wrapping_add(1),
            None => self.take_number(number)?,
        }
        Ok(Some(packet))
    }

    fn take_number(&mut self, number: u8) -> Result<(), ConnectionError> {
        if number != self.number {
            return Err(ConnectionError::OutOfOrder);
        }
        self.number = number.wrapping_add(1);
        Ok(())
    }

    /// Briefly discards an oversized packet, since clients do not read the error while sending. Does nothing with
    /// compression, where the packet's end is unknown.
    pub(crate) async fn discard_oversized(&mut self) {
        if self.compressed.is_none() {
            // A client that sends for longer may miss the error.
            let _ = tokio::time::timeout(DISCARD_TIMEOUT, self.discard_parts()).await;
        }
    }

    async fn discard_parts(&mut self) -> io::Result<()> {
        loop {
            while self.input.len() < HEAD_BYTES {
                self.more().await?;
            }
            let length = length(&self.input);
            self.number = self.input[3].wrapping_add(1);
            self.input.advance(HEAD_BYTES);
            let mut left = length;
            loop {
                let there = self.input.len().min(left);
                self.input.advance(there);
                left -= there;
                if left == 0 {
                    break;
                }
                self.more().await?;
            }
            // A maximum-size packet is always followed by another, which may be empty.
            if length < PAYLOAD_BYTES_MAX {
                return Ok(());
            }
        }
    }

    async fn more(&mut self) -> io::Result<()> {
        match self.fill().await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Buffers a packet for the next flush.
    pub(crate) fn put(&mut self, mut packet: &[u8]) {
        loop {
            let (part, rest) = packet.split_at(packet.len().min(PAYLOAD_BYTES_MAX));
            let [low, middle, high, ..] = part.len().to_le_bytes();
            self.output.extend_from_slice(&[low, middle, high, self.number]);
            self.output.extend_from_slice(part);
            self.number = self.number.wrapping_add(1);
            packet = rest;
            // A maximum-size packet is always followed by another, which may be empty.
            if part.len() < PAYLOAD_BYTES_MAX {
                return;
            }
        }
    }

    /// Whether enough output is buffered to flush.
    pub(crate) fn is_full(&self) -> bool {
        self.output.len() >= WRITE_BYTES
    }

    /// Sends buffered output. If cancelled, the next call resumes where it stopped.
    pub(crate) async fn flush(&mut self) -> Result<(), ConnectionError> {
        loop {
            while !self.leaving.is_empty() {
                if self.stream.write_buf(&mut self.leaving).await? == 0 {
                    return Err(io::Error::from(io::ErrorKind::WriteZero).into());
                }
            }
            // Release the sent part of the allocation, so that `output` can reuse it.
            self.leaving = BytesMut::new();
            if self.output.is_empty() {
                return Ok(self.stream.flush().await?);
            }
            self.leaving = match &mut self.compressed {
                None => self.output.split(),
                Some(compressed) => compressed.wrapped(&mut self.output)?,
            };
        }
    }

    /// Shuts down the write side and closes the connection.
    pub(crate) async fn close(mut self) {
        // Errors do not matter on a closing connection.
        let _ = self.stream.shutdown().await;
    }
}
