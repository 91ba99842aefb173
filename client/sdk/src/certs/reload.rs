//! Certificate reloading, so that long-running processes pick up renewed certificates.

use unum_proto::pki::tls::Certificates;

/// Reloads the certificates whenever their files change. Runs until the future is dropped.
///
/// Only new connections use the reloaded certificates. A failed reload is logged and keeps the current ones.
pub async fn keep_up(certificates: Certificates) {
    loop {
        match certificates.changed().await {
            Ok(()) => tracing::info!("certificates reloaded; new connections will use them"),
            Err(error) => tracing::error!(%error, "cannot reload the certificates; keeping the current ones"),
        }
    }
}
