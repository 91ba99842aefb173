//! A response stream of checksummed pieces, for backups and exports.

use std::time::Duration;

use tonic::Streaming;

use super::Endpoint;
use crate::Error;

/// Returns a piece's data and its CRC-32.
type Checksummed<T> = fn(&T) -> (&[u8], u32);

#[derive(Debug)]
pub(crate) struct Download<T> {
    addr: String,
    /// The name of the download in error messages.
    subject: &'static str,
    pieces: Streaming<T>,
    checksummed: Checksummed<T>,
}

impl<T> Download<T> {
    pub(super) fn new(
        endpoint: &Endpoint,
        subject: &'static str,
        pieces: Streaming<T>,
        checksummed: Checksummed<T>,
    ) -> Self {
        Self { addr: endpoint.addr.clone(), subject, pieces, checksummed }
    }

    /// Returns the next piece, or `None` after the last.
    pub(crate) async fn next(&mut self, timeout: Duration) -> Result<Option<T>, Error> {
        let broken =
            |why: &str| Error::Protocol(format!("{}: {} transfer interrupted: {why}", self.addr, self.subject));
        let piece = tokio::time::timeout(timeout, self.pieces.message()).await;
        let piece = piece.map_err(|_| broken(&format!("no data received for {} ms", timeout.as_millis())))?;
        let piece = piece.map_err(|status| broken(status.message()))?;
        match piece.as_ref().map(self.checksummed) {
            Some((data, crc32)) if crc32fast::hash(data) != crc32 => {
                Err(broken("checksum mismatch in a received block"))
            }
            _ => Ok(piece),
        }
    }
}
