//! The RPCs of the history export.

use std::time::Duration;

use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::wire;
use unum_proto::wire::history_export_client::HistoryExportClient;

use super::Endpoint;
use super::channel::Channel;
use super::download::Download;
use super::status::{late, to_attempt};
use crate::attempt::Attempt;

pub(crate) type ExportStream = Download<wire::ExportPiece>;

fn client(endpoint: &Endpoint) -> HistoryExportClient<Channel> {
    HistoryExportClient::new(endpoint.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

pub(crate) async fn list_blocks(endpoint: &Endpoint, time: Duration) -> Result<Vec<wire::ExportableBlock>, Attempt> {
    let reply = tokio::time::timeout(time, client(endpoint).list_blocks(wire::ListBlocksRequest {})).await;
    let reply = reply.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(reply.into_inner().blocks)
}

pub(crate) async fn export_block(endpoint: &Endpoint, block: u64, time: Duration) -> Result<ExportStream, Attempt> {
    let reply = tokio::time::timeout(time, client(endpoint).export_block(wire::ExportBlockRequest { block })).await;
    let reply = reply.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(Download::new(endpoint, "export", reply.into_inner(), |piece| (&piece.data, piece.crc32)))
}
