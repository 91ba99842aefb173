//! The client for listing and reading another replica's history files.

use std::time::Duration;

use tonic::transport::Channel;
use unum_proto::wire;
use unum_proto::wire::history_transfer_client::HistoryTransferClient;
use unum_proto::wire::totals_transfer_client::TotalsTransferClient;

use super::channels::{Destination, Purpose};
use super::peer_client::{PeerClient, PeerError, with_timeout};

const LIST_TIMEOUT: Duration = Duration::from_secs(2);
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// A replica's history files for the requested blocks.
#[derive(Debug, Clone)]
pub struct Inventory {
    /// The replica has applied all samples up to this one, and has finished writing or skipped them.
    pub settled_through: u64,
    /// Its intact files.
    pub files: Vec<HistoryFile>,
}

/// A history file on a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryFile {
    /// Whether `id` is a sealed block or a single sample.
    pub is_block: bool,
    /// The block or sample.
    pub id: u64,
    /// The samples that it contains.
    pub samples: Vec<u64>,
    /// The ID of the base sample if the file is a delta, otherwise `None`.
    pub base: Option<u64>,
    /// Its decrypted size.
    pub bytes: u64,
    /// Identifies its content.
    pub digest: u64,
}

/// A replica's file with one table's counter increases between two samples.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TotalsFile {
    /// Identifies the file until the replica restarts.
    pub id: u64,
    pub table: String,
    pub first_sample: u64,
    pub last_sample: u64,
    /// Its decrypted size.
    pub bytes: u64,
}

impl PeerClient {
    fn history_channel(&self, to: Destination<'_>, purpose: Purpose) -> Result<(Channel, String), PeerError> {
        self.channels.channel(to, purpose).map_err(|e| PeerError::NotReached(format!("{}: {e}", to.addr)))
    }

    fn history_client(
        &self,
        to: Destination<'_>,
        purpose: Purpose,
    ) -> Result<(HistoryTransferClient<Channel>, String), PeerError> {
        self.history_channel(to, purpose).map(|(channel, addr)| (HistoryTransferClient::new(channel), addr))
    }

    /// Lists a member's files with totals of expired samples.
    pub async fn list_totals(&self, to: Destination<'_>) -> Result<Vec<TotalsFile>, PeerError> {
        let (cluster_id, from) = (self.cluster_id.get(), self.me.into());
        let request = wire::ListTotalsRequest { cluster_id, from, to: to.replica.into() };
        let (channel, addr) = self.history_channel(to, Purpose::Leader)?;
        let reply = with_timeout(&addr, LIST_TIMEOUT, TotalsTransferClient::new(channel).list(request)).await?;
        Ok(reply.files.into_iter().map(Into::into).collect())
    }

    /// Reads the next part of such a file. It is empty at the end.
    pub async fn read_totals(&self, to: Destination<'_>, file: &TotalsFile, offset: u64) -> Result<Vec<u8>, PeerError> {
        let (cluster_id, from, file) = (self.cluster_id.get(), self.me.into(), Some(file.clone().into()));
        let request = wire::ReadTotalsRequest { cluster_id, from, to: to.replica.into(), file, offset };
        let (channel, addr) = self.history_channel(to, Purpose::Snapshot)?;
        Ok(with_timeout(&addr, READ_TIMEOUT, TotalsTransferClient::new(channel).read(request)).await?.data)
    }

    /// Lists a member's files of these blocks.
    pub async fn list_history(&self, to: Destination<'_>, blocks: Vec<u64>) -> Result<Inventory, PeerError> {
        let (cluster_id, from) = (self.cluster_id.get(), self.me.into());
        let request = wire::ListHistoryRequest { cluster_id, from, to: to.replica.into(), blocks };
        let (mut client, addr) = self.history_client(to, Purpose::Leader)?;
        let reply = with_timeout(&addr, LIST_TIMEOUT, client.list(request)).await?;
        Ok(Inventory {
            settled_through: reply.settled_through,
            files: reply.files.into_iter().map(Into::into).collect(),
        })
    }

    /// Whether a member's disk has no space for another block.
    pub async fn is_low_on_history_space(&self, to: Destination<'_>) -> Result<bool, PeerError> {
        let (cluster_id, from) = (self.cluster_id.get(), self.me.into());
        let request = wire::ListHistoryRequest { cluster_id, from, to: to.replica.into(), blocks: Vec::new() };
        let (mut client, addr) = self.history_client(to, Purpose::Leader)?;
        Ok(with_timeout(&addr, LIST_TIMEOUT, client.list(request)).await?.is_low_on_space)
    }

    /// Reads the next part of a member's file. It is empty at the end.
    pub async fn read_history(
        &self,
        to: Destination<'_>,
        file: &HistoryFile,
        offset: u64,
    ) -> Result<Vec<u8>, PeerError> {
        let (cluster_id, from, file) = (self.cluster_id.get(), self.me.into(), Some(file.clone().into()));
        let request = wire::ReadHistoryRequest { cluster_id, from, to: to.replica.into(), file, offset };
        let (mut client, addr) = self.history_client(to, Purpose::Snapshot)?;
        Ok(with_timeout(&addr, READ_TIMEOUT, client.read(request)).await?.data)
    }
}

impl From<HistoryFile> for wire::HistoryFile {
    fn from(HistoryFile { is_block, id, samples, base, bytes, digest }: HistoryFile) -> Self {
        Self { is_block, id, samples, base, bytes, digest }
    }
}

impl From<wire::HistoryFile> for HistoryFile {
    fn from(wire::HistoryFile { is_block, id, samples, base, bytes, digest }: wire::HistoryFile) -> Self {
        Self { is_block, id, samples, base, bytes, digest }
    }
}

impl From<TotalsFile> for wire::TotalsFile {
    fn from(TotalsFile { id, table, first_sample, last_sample, bytes }: TotalsFile) -> Self {
        Self { id, table, first_sample, last_sample, bytes }
    }
}

impl From<wire::TotalsFile> for TotalsFile {
    fn from(wire::TotalsFile { id, table, first_sample, last_sample, bytes }: wire::TotalsFile) -> Self {
        Self { id, table, first_sample, last_sample, bytes }
    }
}
