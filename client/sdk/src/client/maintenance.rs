//! Bootstrap, upgrades and backups.

use std::io::Write;
use std::time::Duration;

use unum_proto::io_error;
use unum_proto::model::{FeatureLevel, UpgradeStatus};

use super::Client;
use crate::attempt::{Attempt, Time};
use crate::backup::{Header, Writer};
use crate::retry::Repeat;
use crate::transport::{self, Endpoint};
use crate::{Error, retry};

/// The minimum time for a bootstrap attempt, which must contact the other members and persist the initial state.
const INIT_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// The timeout for each piece of a backup. The replica writes out the whole catalog before it sends the first one.
const BACKUP_PIECE_TIMEOUT: Duration = Duration::from_secs(300);

/// What [`Client::backup`] saves.
#[derive(Debug, Clone, Copy, Default)]
pub struct BackupOptions {
    stale: bool,
    omits_history: bool,
}

impl BackupOptions {
    /// Whether the replica backs up its local state, which needs no quorum but may lack recently acknowledged writes.
    #[must_use]
    pub fn stale(self, stale: bool) -> Self {
        Self { stale, ..self }
    }

    /// Whether to include the files of all history samples, which is the default. A replica that lacks some of them does
    /// not start the backup.
    #[must_use]
    pub fn history(self, history: bool) -> Self {
        Self { omits_history: !history, ..self }
    }
}

impl Client {
    /// Bootstraps a new cluster and returns a description of the result. The endpoints must be initial members. Waits
    /// until a quorum of the initial members is running.
    ///
    /// # Errors
    /// - [`Error::Refused`] if the cluster is already bootstrapped or the members disagree on the initial membership.
    /// - [`Error::Deadline`] if too few members start in time.
    /// - [`Error::OutcomeUnknown`] if the bootstrap may have succeeded. Check with [`Client::status`].
    pub async fn init(&self) -> Result<String, Error> {
        if self.timeout <= INIT_TIMEOUT_MIN {
            let last = format!("a bootstrap needs a timeout above {INIT_TIMEOUT_MIN:?}; raise or omit --timeout");
            return Err(Error::Unreachable { endpoints: self.endpoints.addresses(), last });
        }
        let attempt = |endpoint: Endpoint, time: Time| async move {
            // An attempt that times out could bootstrap the cluster without the caller learning of it.
            if time.rest < INIT_TIMEOUT_MIN {
                return Err(Attempt::TooLate);
            }
            transport::init(&endpoint, time.rest).await
        };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Once, attempt).await
    }

    /// Returns the cluster's feature level and the version that each member runs.
    ///
    /// # Errors
    /// [`Error::Deadline`] without a quorum.
    pub async fn upgrade_status(&self) -> Result<UpgradeStatus, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::upgrade_status(&endpoint, time.share).await };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await
    }

    /// Completes a rolling upgrade and returns the new feature level. Replicas cannot be rolled back afterwards.
    ///
    /// # Errors
    /// [`Error::Refused`] if a member is unreachable or not upgraded. After [`Error::OutcomeUnknown`], call it again.
    pub async fn finalize_upgrade(&self) -> Result<FeatureLevel, Error> {
        let attempt = |endpoint: Endpoint, time: Time| async move {
            transport::finalize_upgrade(&endpoint, self.user.clone(), time.share).await
        };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Idempotent, attempt).await
    }

    /// Writes a backup of the catalog at one revision to `to`, and returns its header and the writer.
    ///
    /// # Errors
    /// Fails if no replica starts the backup in time, with [`Error::Protocol`] if the transfer is interrupted, and with
    /// [`Error::Refused`] if writing fails. Partial output is not a valid backup.
    pub async fn backup<W: Write>(&self, options: BackupOptions, to: W) -> Result<(Header, W), Error> {
        let BackupOptions { stale, omits_history } = options;
        let attempt = |endpoint: Endpoint, time: Time| async move {
            transport::backup(&endpoint, stale, !omits_history, time.share).await
        };
        let mut backup = retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await?;
        let failed = |error: std::io::Error| {
            Error::Refused(format!("the backup cannot be written: {}", io_error::explain(&error)))
        };
        let mut writer = Writer::begin(to, &backup.header).map_err(failed)?;
        while let Some(piece) = backup.pieces.next(self.timeout.max(BACKUP_PIECE_TIMEOUT)).await? {
            writer.block(&piece.data).map_err(failed)?;
        }
        Ok((backup.header, writer.end().map_err(failed)?))
    }
}
