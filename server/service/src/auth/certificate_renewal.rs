//! Automatic renewal of this replica's certificate, with its own signing key. It needs no quorum.

use std::time::Duration;

use unum_proto::pki::tls::{CERTIFICATE_FILE, Certificates};
use unum_sdk::certs::private_files;

const CHECK_INTERVAL: Duration = Duration::from_secs(600);

/// Periodically renews the replica's certificate when it is due. If renewal keeps failing, the `certificate_ends` alarm
/// is eventually raised.
pub async fn run(certificates: Certificates) {
    loop {
        let certificates = certificates.clone();
        match tokio::task::spawn_blocking(move || renew(&certificates)).await.map_err(|e| e.to_string()).flatten() {
            Ok(true) => tracing::info!("certificate renewed"),
            Ok(false) => {}
            Err(error) => tracing::warn!(error, "certificate renewal failed; retrying later"),
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

fn renew(certificates: &Certificates) -> Result<bool, String> {
    // An operator may just have replaced the files.
    certificates.read_again().map_err(|e| e.to_string())?;
    let Some(renewed) = certificates.renewed().map_err(|e| e.to_string())? else { return Ok(false) };
    private_files::write(certificates.dir(), &[(CERTIFICATE_FILE, renewed)])?;
    certificates.read_again().map(|()| true).map_err(|e| e.to_string())
}
