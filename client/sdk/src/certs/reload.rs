//! Certificates of whoever goes on for long: they are renewed meanwhile.

use unum_proto::pki::tls::Certificates;

/// Takes over certificates whenever their files have changed, as long as it is polled. New connections show them; those that are there go on.
pub async fn keep_up(certificates: Certificates) {
    loop {
        match certificates.changed().await {
            Ok(()) => tracing::info!("certificates reloaded; new connections will use them"),
            Err(error) => tracing::error!(%error, "cannot reload the certificates; keeping the current ones"),
        }
    }
}
