//! Closes connections within about a second after their certificate is revoked or expires.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use unum_proto::model::Who;
use unum_proto::pki::tls::Validity;
use unum_raft::{Group, StateReader};

use super::connections::CloseHandle;

/// How often connections are checked for revoked certificates.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks the certificates of open connections to enforce revocation. Clones share the list.
#[derive(Debug, Clone, Default)]
pub struct Revocations {
    /// `None` before bootstrap, when nothing can be revoked. Each connection and request has a clone of this.
    state: Option<StateReader>,
    shown: Arc<Mutex<Vec<TrackedCertificate>>>,
}

/// A certificate presented on a connection.
#[derive(Debug)]
struct TrackedCertificate {
    who: Who,
    made_at_us: i64,
    validity: Option<Validity>,
    connection: CloseHandle,
}

impl Revocations {
    /// Enforces the revocations in the cluster's catalog.
    pub fn of(group: Group) -> Self {
        Self { state: Some(group.state_reader()), shown: Arc::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<TrackedCertificate>> {
        self.shown.lock()
    }

    /// Returns false if the certificate is revoked. Otherwise tracks its connection for later revocation.
    pub(super) fn check_and_track(
        &self,
        who: &Who,
        made_at_us: i64,
        validity: Option<Validity>,
        connection: CloseHandle,
    ) -> bool {
        let Some(state) = &self.state else { return true };
        if state.newest().is_revoked(who, made_at_us) {
            return false;
        }
        self.lock().push(TrackedCertificate { who: who.clone(), made_at_us, validity, connection });
        true
    }

    /// Ends connections whose certificates are revoked, for as long as it is polled.
    pub async fn run(self) {
        let Some(reader) = &self.state else { return };
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let state = reader.newest();
            self.lock().retain(|shown| {
                let is_revoked = state.is_revoked(&shown.who, shown.made_at_us);
                if is_revoked || shown.validity.is_some_and(Validity::has_expired) {
                    let why = if is_revoked { "was revoked" } else { "has expired" };
                    tracing::info!(who = %shown.who, "closing a connection: its certificate {why}");
                    shown.connection.end();
                    return false;
                }
                !shown.connection.has_ended()
            });
        }
    }
}
