//! Online backup of this replica's catalog.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::access::{ActiveRoles, Denied, Privilege};
use unum_proto::model::Principal;
use unum_raft::{BarrierError, Content, Group};
use unum_sdk::backup::Header;

use crate::auth::principal::{AuthorizationError, granted};
use crate::history::HistoryService;
use crate::history::archive::Archive;

/// Maximum concurrent backups. Each needs a temporary file.
const CONCURRENT_BACKUPS_MAX: usize = 2;

/// How long the read barrier may take.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// Bytes that are sent at a time.
const PIECE_BYTES: usize = 256 * 1024;

/// Why a backup failed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The replica cannot confirm that its state is current.
    #[error("{0}; use `unum backup save --stale` to back up this replica's local state")]
    Barrier(BarrierError),
    /// Too many backups are running.
    #[error("{CONCURRENT_BACKUPS_MAX} backups are already running on this replica; retry later or try another replica")]
    Busy,
    /// The requester lacks permission.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The history is incomplete on this replica.
    #[error("cannot back up the history: {0}; retry later, try another replica, or pass --no-history")]
    History(String),
    /// The temporary file could not be written.
    #[error("the backup cannot be written to the replica's own disk: {0}; check that disk, or use another replica")]
    Disk(#[from] std::io::Error),
}

/// Makes backups of one replica's catalog.
#[derive(Debug, Clone)]
pub struct BackupService {
    group: Group,
    /// The directory for anonymous temporary files.
    scratch: PathBuf,
    places: Arc<Semaphore>,
    history: HistoryService,
    is_encrypted_at_rest: bool,
}

impl BackupService {
    /// Creates a service that keeps its temporary files in `scratch`.
    pub fn new(group: Group, scratch: PathBuf, history: HistoryService, is_encrypted_at_rest: bool) -> Self {
        Self { group, scratch, places: Arc::new(Semaphore::new(CONCURRENT_BACKUPS_MAX)), history, is_encrypted_at_rest }
    }

    /// Backs up the catalog at one revision, which includes all acknowledged writes unless `stale` is set. Permission
    /// to back up gives access to all data.
    pub async fn take(&self, stale: bool, with_history: bool, by: &Principal) -> Result<Backup, BackupError> {
        let may =
            |state: &State| state.rights(by, &ActiveRoles::All)?.authorize(&Privilege::Backup, "back up the catalog");
        granted(&self.group, by, may).await.map_err(|ungranted| match ungranted {
            AuthorizationError::Denied(denied) => denied.into(),
            AuthorizationError::Unknown(why) => BackupError::Barrier(why),
        })?;
        let place = Arc::clone(&self.places).try_acquire_owned().map_err(|_| BackupError::Busy)?;
        let state = match stale {
            true => self.group.state_reader().newest(),
            false => {
                let state = self.group.read_barrier(Instant::now() + BARRIER_TIMEOUT).await;
                state.map_err(BackupError::Barrier)?
            }
        };
        let archive = match with_history && state.history().latest().is_some() {
            true => {
                let archive = self.history.archive(&state, Instant::now() + BARRIER_TIMEOUT).await;
                Some(archive.map_err(BackupError::History)?)
            }
            false => None,
        };
        let header = Header {
            cluster: self.group.cluster_id().to_string(),
            revision: state.revision,
            state_hash: format!("{:016x}", state.hash()),
            taken_at: chrono::Utc::now().to_rfc3339_opts(chrono::SecondsFormat::Secs, true),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            nodes: state.nodes.len() as u64,
            tables: state.tables.len() as u64,
            is_secured: *by != Principal::Anybody,
            is_encrypted_at_rest: self.is_encrypted_at_rest,
        };
        let source = Source::State(state, self.scratch.clone());
        Ok(Backup { header, source, archive, place: Arc::new(place) })
    }
}

/// The source of a backup's bytes.
#[derive(Debug)]
enum Source {
    /// A state that has not been serialized yet.
    State(Arc<State>, PathBuf),
    /// A file, and how much of it was sent.
    File(Arc<Content>, u64),
}

/// A backup being streamed.
#[derive(Debug)]
pub struct Backup {
    header: Header,
    source: Source,
    /// The history files, which follow the catalog.
    archive: Option<Archive>,
    /// The concurrency slot. Background work holds it even after the client disconnects.
    place: Arc<OwnedSemaphorePermit>,
}

impl Backup {
    /// The metadata that identifies the backup.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the next chunk, or `None` at the end. The first call waits until the backup is written to a file.
    ///
    /// # Errors
    /// If that file cannot be written or read.
    pub async fn next(&mut self) -> std::io::Result<Option<Vec<u8>>> {
        if let Source::State(state, scratch) = &self.source {
            let (state, scratch, place) = (Arc::clone(state), scratch.clone(), Arc::clone(&self.place));
            let written = tokio::task::spawn_blocking(move || {
                let written = Content::of(&state, &scratch);
                drop(place);
                written
            });
            let content = written.await.map_err(std::io::Error::other).flatten()?;
            let prefix = self.archive.as_ref().map(|_| Archive::prefix(content.bytes()));
            self.source = Source::File(Arc::new(content), 0);
            if prefix.is_some() {
                return Ok(prefix);
            }
        }
        let Source::File(content, at) = &mut self.source else { return Ok(None) };
        let (read, from) = (Arc::clone(content), *at);
        let piece = tokio::task::spawn_blocking(move || read.read_at(from, PIECE_BYTES)).await;
        let piece = piece.map_err(std::io::Error::other).flatten()?;
        *at += piece.len() as u64;
        match &mut self.archive {
            Some(archive) if piece.is_empty() => archive.next().await,
            _ => Ok((!piece.is_empty()).then_some(piece)),
        }
    }
}
