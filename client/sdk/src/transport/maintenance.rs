//! RPCs for bootstrap, upgrades and backups.

use std::time::Duration;

use tonic::Status;
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::model::{FeatureLevel, UpgradeStatus};
use unum_proto::wire;
use unum_proto::wire::founding_client::FoundingClient;
use unum_proto::wire::upgrade_client::UpgradeClient;

use super::Endpoint;
use super::admin::client;
use super::download::Download;
use super::status::{late, to_attempt};
use crate::Error;
use crate::attempt::Attempt;
use crate::backup::Header;

/// Asks the replica to bootstrap its cluster and returns a summary.
pub(crate) async fn init(endpoint: &Endpoint, time: Duration) -> Result<String, Attempt> {
    let mut client = FoundingClient::new(endpoint.channel.unpinned());
    let reply = tokio::time::timeout(time, client.init(wire::InitRequest {})).await;
    let reply = reply.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(reply.into_inner().done)
}

/// The cluster's feature level and the versions of its members.
pub(crate) async fn upgrade_status(endpoint: &Endpoint, time: Duration) -> Result<UpgradeStatus, Attempt> {
    let mut client = UpgradeClient::new(endpoint.channel.clone());
    let reply = tokio::time::timeout(time, client.status(wire::UpgradeStatusRequest {})).await;
    let reply = reply.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(reply.into_inner().into())
}

/// Raises the cluster's feature level and returns it.
pub(crate) async fn finalize_upgrade(
    endpoint: &Endpoint,
    user: String,
    time: Duration,
) -> Result<FeatureLevel, Attempt> {
    let mut client = UpgradeClient::new(endpoint.channel.clone());
    let reply = tokio::time::timeout(time, client.finalize(wire::FinalizeRequest { user })).await;
    let reply = reply.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(FeatureLevel::new(reply.into_inner().feature_level))
}

/// A backup that is being downloaded.
#[derive(Debug)]
pub(crate) struct BackupStream {
    pub(crate) header: Header,
    pub(crate) pieces: Download<wire::BackupPiece>,
}

/// Starts a backup and returns once its header has arrived.
pub(crate) async fn backup(
    endpoint: &Endpoint,
    stale: bool,
    history: bool,
    time: Duration,
) -> Result<BackupStream, Attempt> {
    let mut client = client(endpoint).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let begin = async {
        let mut pieces = client.backup(wire::BackupRequest { stale, history }).await?.into_inner();
        let first = pieces.message().await?;
        Ok((first.map(|first| first.header).unwrap_or_default(), pieces))
    };
    let begun = tokio::time::timeout(time, begin).await.map_err(|_| late(endpoint, time))?;
    let (header, pieces) = begun.map_err(|status: Status| to_attempt(endpoint, &status))?;
    let header = serde_json::from_str(&header)
        .map_err(|e| Attempt::Final(Error::Protocol(format!("{}: invalid backup header: {e}", endpoint.addr))))?;
    Ok(BackupStream { header, pieces: Download::new(endpoint, "backup", pieces, |piece| (&piece.data, piece.crc32)) })
}
