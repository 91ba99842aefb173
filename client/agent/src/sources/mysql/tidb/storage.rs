//! Keeps statements that need TiKV and PD off the polling connection while those are unavailable.
//!
//! Such a statement hangs for minutes and ignores `max_execution_time`, whereas TiDB's memory tables still respond. A
//! hang ends the polling connection, so each new one tests the storage first, on a connection of its own.

use std::time::Duration;

use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::status::GLOBAL_STATUS;
use crate::sources::mysql::session::{connect, rows};
use crate::sources::source::Missing;
use crate::sources::spec::SourceSpec;

/// The tables that cannot be read without the storage. Some global variables are fetched from it on each access.
pub(super) const TABLES: [&str; 6] =
    ["config", "table_sizes", "database_sizes", "sequence_usage", "index_usage", "maintenance_progress"];

/// The timeout of a storage probe. It is long because each abandoned probe leaves a session on the server.
const PROBE_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(super) struct Storage {
    is_available: bool,
    /// Whether a poll has already waited for this outage to end.
    has_waited: bool,
    probe: Option<AbortOnDropHandle<bool>>,
}

impl Storage {
    pub(super) fn is_available(&self) -> bool {
        self.is_available
    }

    /// Whether a probe has hung or failed. Before the first probe, the storage is neither available nor down.
    pub(super) fn is_down(&self) -> bool {
        self.has_waited
    }

    pub(super) fn connection_lost(&mut self) {
        self.is_available = false;
    }

    /// Starts or collects a probe, unless the storage is known to be available.
    pub(super) async fn check(&mut self, spec: &SourceSpec) {
        if self.is_available {
            return;
        }
        let probe = self.probe.get_or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(responds(spec.clone()))));
        // Wait only a fifth of the timeout, because the runtime pauses a table whose read takes a quarter of the
        // timeout and then fails.
        let wait = if std::mem::replace(&mut self.has_waited, true) { Duration::ZERO } else { spec.timeout / 5 };
        if let Ok(result) = timeout(wait, probe).await {
            let is_available = result.is_ok_and(|responded| responded);
            *self = Self { is_available, has_waited: !is_available, probe: None };
        }
    }
}

/// Probes TiDB's storage. Returns false only if the probe hangs or its query is slow to fail. Other failures, such as
/// too many connections, say nothing about the storage, and each table then reports its own error.
async fn responds(spec: SourceSpec) -> bool {
    let probe = async {
        let Ok(mut conn) = connect(&spec).await else { return true };
        let began = tokio::time::Instant::now();
        rows(&mut conn, GLOBAL_STATUS).await.is_ok() || began.elapsed() < spec.timeout / 4
    };
    timeout(PROBE_TIMEOUT, probe).await.unwrap_or(false)
}

pub(super) fn missing(table: &'static str) -> Missing {
    Missing::new(table, "TiDB is waiting for TiKV or PD", "check those servers")
}
