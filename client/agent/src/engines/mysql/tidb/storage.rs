//! Keeps statements that need TiKV and PD off the polling connection while those are unavailable.
//!
//! Such a statement hangs for minutes and ignores `max_execution_time`, whereas TiDB's memory tables still respond. A
//! hang ends the polling connection, so each new one tests the storage first, on a connection of its own.

use std::time::Duration;

use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::catalog;
use super::status::GLOBAL_STATUS;
use crate::engines::mysql::connection::connect;
use crate::engines::mysql::session::rows;
use crate::source::{Missing, SourceSpec};

/// The tables that cannot be read without the storage. Some global variables are fetched from it on each access.
pub(super) fn tables() -> impl Iterator<Item = &'static str> {
    ["config", "index_usage", "maintenance_progress"].into_iter().chain(catalog::TABLES)
}

/// The timeout of a storage probe. It is long because each abandoned probe leaves a session on the server.
const PROBE_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(super) struct Storage {
    state: State,
    probe: Option<AbortOnDropHandle<bool>>,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Untested,
    Available,
    /// A probe has hung or failed.
    Down,
}

impl Storage {
    pub(super) fn is_available(&self) -> bool {
        self.state == State::Available
    }

    pub(super) fn is_down(&self) -> bool {
        self.state == State::Down
    }

    pub(super) fn connection_lost(&mut self) {
        if self.is_available() {
            self.state = State::Untested;
        }
    }

    /// Starts or collects a probe, unless the storage is known to be available.
    pub(super) async fn check(&mut self, spec: &SourceSpec) {
        let wait = match self.state {
            State::Available => return,
            // The runtime pauses a table whose read takes a quarter of the timeout and then fails.
            State::Untested => spec.timeout / 5,
            State::Down => Duration::ZERO,
        };
        self.state = State::Down;
        let probe = self.probe.get_or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(responds(spec.clone()))));
        if let Ok(result) = timeout(wait, probe).await {
            let state = if result.is_ok_and(|responded| responded) { State::Available } else { State::Down };
            *self = Self { state, probe: None };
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
    Missing::new(table, "TiDB is overloaded, or waiting for TiKV or PD", "check those servers")
}
