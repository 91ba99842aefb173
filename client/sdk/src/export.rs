//! Export of the history as Parquet files, one block of samples at a time. Requires the `BACKUP` privilege.
//!
//! List the blocks with [`Client::history_blocks`], skip those whose marker you have stored, and store the pieces of
//! the others from [`Client::export_history`].

use std::time::Duration;

use crate::attempt::Time;
use crate::retry::{self, Repeat};
use crate::transport::{self, Endpoint};
use crate::{Client, Error};

/// How long a replica may take to encode one row group.
const PIECE_TIMEOUT: Duration = Duration::from_secs(300);

/// Up to 60 consecutive samples.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Block {
    /// Blocks are numbered from 0.
    pub number: u64,
    /// The path of the completion marker: an empty file that is exported last, and only once the block has all its
    /// samples.
    pub marker: String,
}

/// The next bytes of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Piece {
    /// The file, relative to the root of the export. A different path starts the next file.
    pub path: String,
    /// The bytes to append to the file. Empty for a block's completion marker.
    pub data: Vec<u8>,
}

/// The files of one block, in transfer.
#[derive(Debug)]
pub struct Export(transport::ExportStream);

impl Export {
    /// Returns the next piece, or `None` after the last.
    ///
    /// # Errors
    /// [`Error::Protocol`] if the transfer is interrupted. Discard the current file, and export the block again.
    pub async fn next(&mut self) -> Result<Option<Piece>, Error> {
        Ok(self.0.next(PIECE_TIMEOUT).await?.map(|piece| Piece { path: piece.path, data: piece.data }))
    }
}

impl Client {
    /// Lists the retained blocks of the history, oldest first.
    ///
    /// # Errors
    /// Fails without the `BACKUP` privilege, or if no replica answers in time.
    pub async fn history_blocks(&self) -> Result<Vec<Block>, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::list_blocks(&endpoint, time.share).await };
        let blocks = retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await?;
        Ok(blocks.into_iter().map(|block| Block { number: block.block, marker: block.marker }).collect())
    }

    /// Starts the export of a block. Its files replace those of an earlier export.
    ///
    /// # Errors
    /// As for [`Client::history_blocks`], or if the block has expired or no replica has all its samples.
    pub async fn export_history(&self, block: u64) -> Result<Export, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::export_block(&endpoint, block, time.share).await };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await.map(Export)
    }
}
