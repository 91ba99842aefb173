//! Serves blocks of the history as plain Parquet files. The client stores them, so replicas hold no cloud credentials.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::history::{FEATURE, block_of};
use unum_catalog::rbac::{ActiveRoles, Denied, Privilege};
use unum_proto::model::{FeatureLevel, Principal};
use unum_raft::BarrierError;

use super::HistoryService;

/// Blocks that a replica exports at one time.
pub(super) const EXPORTS_MAX: usize = 2;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// A client that reads nothing for this long loses its slot.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

const PIECE_BYTES: usize = 256 * 1024;

/// A failed export.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExportError {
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

impl HistoryService {
    /// The retained blocks, each with the path of its marker.
    pub(crate) async fn exportable_blocks(&self, by: &Principal) -> Result<Vec<(u64, String)>, ExportError> {
        let (state, cluster) = (self.exportable_state(by).await?, self.group.cluster_id().to_string());
        let blocks = state.history().blocks().into_iter();
        Ok(blocks.map(|block| (block, unum_history::export_marker(&cluster, block))).collect())
    }

    /// Starts the export of a block. The files are complete once the receiver has yielded `Ok(None)`.
    pub(crate) async fn export(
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
        let (store, cluster, runtime) = (self.store.clone(), self.group.cluster_id().to_string(), Handle::current());
        tokio::task::spawn_blocking(move || {
            let send = |piece| {
                let sent = runtime.block_on(sender.send_timeout(piece, STALL_TIMEOUT));
                sent.map_err(|error| unum_history::Error::Invalid(format!("the client stopped reading: {error}")))
            };
            let exported = store.export(&cluster, &history, block, &mut |path, data| {
                let mut parts = data.chunks(PIECE_BYTES).chain(data.is_empty().then_some(&data[..]));
                parts.try_for_each(|part| send(Ok(Some((path.to_owned(), part.to_vec())))))
            });
            drop(slot);
            if let Err(error) = &exported {
                tracing::warn!(%error, block, "cannot export a history block");
            }
            // If this fails, the stream has no end mark, and its reader reports that.
            let _ = send(exported.map(|()| None).map_err(|error| ExportError::Refused(error.to_string())));
        });
        Ok(receiver)
    }

    async fn exportable_state(&self, by: &Principal) -> Result<Arc<State>, ExportError> {
        let state = self.group.read_barrier(Instant::now() + BARRIER_TIMEOUT).await?;
        state.rights(by, &ActiveRoles::All)?.need(&Privilege::Backup, "export the history")?;
        state.level().require(FeatureLevel::V2, FEATURE).map_err(|gated| ExportError::Refused(gated.to_string()))?;
        Ok(state)
    }
}
