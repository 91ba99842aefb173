//! Serves blocks of the history as plain Parquet files. The client stores them, so replicas hold no cloud credentials.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::access::{ActiveRoles, Denied, Privilege};
use unum_catalog::history::{History, block_of};
use unum_proto::model::Principal;
use unum_raft::BarrierError;

use super::{Error, HistoryService};

/// The maximum number of blocks that a replica exports concurrently.
pub(super) const EXPORTS_MAX: usize = 2;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an export waits for its client to read before it aborts and frees its slot.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

const PIECE_BYTES: usize = 256 * 1024;

/// A failed export.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error(transparent)]
    Barrier(#[from] BarrierError),
    #[error(transparent)]
    Denied(#[from] Denied),
    /// No replica can serve the request.
    #[error("{0}")]
    Refused(String),
    /// Another replica or a later attempt may succeed.
    #[error("{0}; retry later or try another replica")]
    Unavailable(String),
}

/// The next bytes of the file at a path.
pub(crate) type Piece = (String, Vec<u8>);

type Sender = mpsc::Sender<Result<Option<Piece>, ExportError>>;

impl HistoryService {
    /// The retained blocks, each with the path of its marker.
    pub async fn exportable_blocks(&self, by: &Principal) -> Result<Vec<(u64, String)>, ExportError> {
        let (state, cluster) = (self.exportable_state(by).await?, self.group.cluster_id().to_string());
        let blocks = state.history().blocks().into_iter();
        Ok(blocks.map(|block| (block, unum_history::export_marker(&cluster, block))).collect())
    }

    /// Starts the export of a block. The files are complete once the receiver has yielded `Ok(None)`.
    pub async fn export(
        &self,
        block: u64,
        by: &Principal,
    ) -> Result<mpsc::Receiver<Result<Option<Piece>, ExportError>>, ExportError> {
        let state = self.exportable_state(by).await?;
        let busy = |_| ExportError::Unavailable(format!("this replica is already running {EXPORTS_MAX} exports"));
        let slot = Arc::clone(&self.export_slots).try_acquire_owned().map_err(busy)?;
        self.wait_for_writes(state.revision, Instant::now() + BARRIER_TIMEOUT).await;
        let history = state.history().clone();
        if !history.blocks().contains(&block) {
            return Err(ExportError::Refused(format!("history block {block} has expired; run the export again")));
        }
        if self.missing(&history).iter().any(|sample| block_of(sample.id) == block) {
            return Err(ExportError::Unavailable(format!("this replica lacks samples of history block {block}")));
        }
        let (sender, receiver) = mpsc::channel(2);
        let service = self.clone();
        tokio::spawn(async move {
            let exported = service.export_to(sender.clone(), history, block).await;
            drop(slot);
            if let Err(error) = &exported {
                tracing::warn!(%error, block, "cannot export a history block");
            }
            let end = exported.map(|()| None).map_err(|error| ExportError::Refused(error.to_string()));
            // If this fails, the stream has no end mark, and its reader reports that.
            let _ = sender.send_timeout(end, STALL_TIMEOUT).await;
        });
        Ok(receiver)
    }

    /// Streams a block's export to `sender` from the background queue. Other background jobs can run while the export
    /// waits for the client to read a row group.
    async fn export_to(&self, sender: Sender, history: History, block: u64) -> Result<(), Error> {
        let (store, cluster, background) =
            (self.store.clone(), self.group.cluster_id().to_string(), self.group.background());
        let exported = background.run(move |turn| {
            store.export(&cluster, &history, block, &mut |path, data| {
                turn.wait_for(send(sender.clone(), path.to_owned(), data))
            })
        });
        Ok(exported.await??)
    }

    async fn exportable_state(&self, by: &Principal) -> Result<Arc<State>, ExportError> {
        let state = self.group.read_barrier(Instant::now() + BARRIER_TIMEOUT).await?;
        state.rights(by, &ActiveRoles::All)?.authorize(&Privilege::Backup, "export the history")?;
        Ok(state)
    }
}

async fn send(sender: Sender, path: String, data: Vec<u8>) -> Result<(), unum_history::Error> {
    for part in data.chunks(PIECE_BYTES).chain(data.is_empty().then_some(&data[..])) {
        let sent = sender.send_timeout(Ok(Some((path.clone(), part.to_vec()))), STALL_TIMEOUT).await;
        sent.map_err(|error| unum_history::Error::Invalid(format!("the client stopped reading: {error}")))?;
    }
    Ok(())
}
