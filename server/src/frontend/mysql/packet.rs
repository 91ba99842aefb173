//! MySQL packet size limits and framing errors.

use std::io;

use unum_proto::model::limits::MESSAGE_BYTES_MAX;

/// Bytes of a packet that a client may send: a statement, or the values of one.
pub(super) const PACKET_BYTES_MAX: usize = MESSAGE_BYTES_MAX;

/// The most in one packet: a longer one goes on in the next.
pub(super) const PAYLOAD_BYTES_MAX: usize = 0x00ff_ffff;

/// Bytes before each packet: how long it is, and its number.
pub(super) const HEAD_BYTES: usize = 4;

/// Why nothing more is said on a connection.
#[derive(Debug, thiserror::Error)]
pub enum Broken {
    /// It has ended, or failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// More than a packet may have.
    #[error("a packet of {0} bytes exceeds the limit of {PACKET_BYTES_MAX} (max_allowed_packet)")]
    TooLarge(usize),
    /// The other side speaks another protocol, or has lost its place.
    #[error("packets received out of order")]
    OutOfOrder,
    /// What is in it is not what it says.
    #[error("malformed packet: {0}")]
    Malformed(String),
}

/// The first three bytes, as a number.
pub(super) fn length(head: &[u8]) -> usize {
    usize::from(head[0]) | usize::from(head[1]) << 8 | usize::from(head[2]) << 16
}
