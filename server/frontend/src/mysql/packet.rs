//! MySQL packet size limits and framing errors.

use std::io;

use unum_proto::model::limits::MESSAGE_BYTES_MAX;

/// Maximum size of a client packet, which holds a statement or its parameter values.
pub(super) const PACKET_BYTES_MAX: usize = MESSAGE_BYTES_MAX;

/// Maximum payload per packet. Longer payloads continue in the next packet.
pub(super) const PAYLOAD_BYTES_MAX: usize = 0x00ff_ffff;

/// Header size: payload length and sequence number.
pub(super) const HEAD_BYTES: usize = 4;

/// An error that ends the connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectionError {
    /// The socket closed or failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A packet exceeds the size limit.
    #[error("a packet of {0} bytes exceeds the limit of {PACKET_BYTES_MAX} (max_allowed_packet)")]
    TooLarge(usize),
    /// A wrong sequence number: the client uses another protocol or is out of sync.
    #[error("packets received out of order")]
    OutOfOrder,
    /// A packet could not be decoded.
    #[error("malformed packet: {0}")]
    Malformed(String),
}

/// Decodes a three-byte little-endian length.
pub(super) fn length(head: &[u8]) -> usize {
    usize::from(head[0]) | usize::from(head[1]) << 8 | usize::from(head[2]) << 16
}
