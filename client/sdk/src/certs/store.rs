//! A directory of replica-issued certificates: enrollment by token, and automatic renewal for agents.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use unum_proto::model::Who;
use unum_proto::pki::enrollment::{CertificateRequest, EnrolmentToken, IssuedCertificate};
use unum_proto::pki::issuer::IssuerKind;
use unum_proto::pki::tls::{
    CERTIFICATE_FILE, CLIENTS_AUTHORITY_FILE, Certificates, KEY_FILE, REPLICAS_AUTHORITY_FILE, certificates_in,
    fingerprint, holds, identity_of,
};

use crate::certs::private_files::{make_dir, write};
use crate::{Client, Error};

/// Holds the private key while enrollment is in progress.
const NEW_KEY_FILE: &str = "new-key.pem";

/// How long before expiry a certificate is renewed.
const RENEWED_BEFORE: Duration = Duration::from_secs(10 * 86_400);

/// How often to check whether renewal is due.
const POLL_INTERVAL: Duration = Duration::from_secs(3600);

/// The timeout for checking that a replica still accepts the stored certificate.
const COUNTS_TIMEOUT: Duration = Duration::from_secs(2);

/// An agent or replica that enrolls with a token.
#[derive(Debug, Clone)]
pub struct Enrollee {
    /// The node or replica identity to request.
    pub who: Who,
    /// For a replica, the DNS names and IP addresses that third-party clients verify.
    pub hosts: Vec<String>,
    /// The directory in which to store the certificates and the private key.
    pub dir: PathBuf,
    /// The client addresses of the replicas, as `host:port`.
    pub endpoints: Vec<String>,
    /// The timeout of the enrollment request, including failover.
    pub timeout: Duration,
}

impl Enrollee {
    fn client(&self, certificates: Certificates) -> Result<Client, Error> {
        Client::builder(self.endpoints.clone()).timeout(self.timeout).certificates(Some(certificates)).build()
    }

    /// Obtains a certificate and stores it in `dir`, unless a valid one is already there. Repeated attempts count as
    /// one use of the token.
    ///
    /// # Errors
    /// [`Error::Refused`] if the token is rejected or `dir` cannot be written, and [`Error::Protocol`] if the returned
    /// CA does not match the token. Also fails if no replica responds in time.
    pub async fn enroll(&self, token: &EnrolmentToken) -> Result<(), Error> {
        let dir = &self.dir;
        if dir.join(CERTIFICATE_FILE).exists() && !self.is_refused().await {
            return Ok(());
        }
        let key = key_in(dir)?;
        let (who, public_key) = (self.who.clone(), key.public_key_raw().to_vec());
        let request = CertificateRequest { who, public_key, hosts: self.hosts.clone() };
        let made = self.client(Certificates::of_newcomer(token.authority)?)?.enroll(token.secret, request).await?;
        let authority = CertificateDer::from_pem_slice(made.replicas_authority.as_bytes());
        if !authority.is_ok_and(|authority| fingerprint(&authority) == token.authority) {
            return Err(Error::Protocol("the replica's CA does not match the enrollment token".into()));
        }
        keep(dir, made, &key)?;
        tracing::info!(who = %self.who, dir = %dir.display(), "enrolled");
        Ok(())
    }

    /// Whether the stored certificate is expired, unreadable or rejected by a replica. If no replica responds, it is
    /// assumed to be valid.
    async fn is_refused(&self) -> bool {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let shown = certificates_in(&self.dir.join(CERTIFICATE_FILE)).unwrap_or_default();
        if shown.iter().any(|certificate| holds(certificate).is_ok_and(|(_, until)| until < now)) {
            return true;
        }
        let Ok(certificates) = Certificates::read(&self.dir) else { return true };
        let Ok(client) = self.client(certificates) else { return false };
        matches!(client.with_timeout(COUNTS_TIMEOUT.min(self.timeout)).status().await, Err(Error::NotPermitted(_)))
    }
}

/// Loads or creates the key for enrollment. It is saved before the request is sent, so that a retry after a crash
/// presents the same key and does not consume another use of the token.
fn key_in(dir: &Path) -> Result<KeyPair, Error> {
    let kept = std::fs::read_to_string(dir.join(NEW_KEY_FILE)).ok().and_then(|pem| KeyPair::from_pem(&pem).ok());
    if let Some(kept) = kept {
        return Ok(kept);
    }
    let key = new_key()?;
    make_dir(dir).and_then(|()| write(dir, &[(NEW_KEY_FILE, key.serialize_pem())])).map_err(Error::Refused)?;
    Ok(key)
}

fn new_key() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
        .map_err(|e| Error::Refused(format!("cannot generate a private key: {e}")))
}

fn keep(dir: &Path, made: IssuedCertificate, key: &KeyPair) -> Result<(), Error> {
    let IssuedCertificate { certificates, replicas_authority, clients_authority } = made;
    if clients_authority.is_some() {
        // Remove the replica's old signing credentials: peers would not trust certificates issued with them.
        for file in [IssuerKind::Replicas, IssuerKind::Clients].into_iter().flat_map(IssuerKind::issuer_files) {
            let _ = std::fs::remove_file(dir.join(file));
        }
    }
    let mut files = vec![(REPLICAS_AUTHORITY_FILE, replicas_authority)];
    files.extend(clients_authority.map(|authority| (CLIENTS_AUTHORITY_FILE, authority)));
    // A change to the certificate file triggers a reload, so write it last.
    files.extend([(KEY_FILE, key.serialize_pem()), (CERTIFICATE_FILE, certificates)]);
    make_dir(dir).and_then(|()| write(dir, &files)).map_err(Error::Refused)?;
    // The enrollment key is now stored in `KEY_FILE`.
    let _ = std::fs::remove_file(dir.join(NEW_KEY_FILE));
    Ok(())
}

/// Whether renewal is due: ten days or a third of the validity period remain, whichever is less.
fn is_due((from, until): (Duration, Duration), now: Duration) -> bool {
    now > until.saturating_sub((until.saturating_sub(from) / 3).min(RENEWED_BEFORE))
}

/// Renews the node certificate in `dir` before it expires. Runs until the future is dropped.
///
/// Checks hourly, and renews when ten days or a third of the validity period remain, whichever is less. Failures are
/// logged and retried. Certificates from an external CA are not renewed. Run [`keep_up`](crate::keep_up) as well, so
/// that the client loads the new files.
pub async fn keep_renewed(dir: &Path, client: &Client) {
    loop {
        match renew(dir, client).await {
            Ok(true) => tracing::info!("certificate renewed"),
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "certificate renewal failed; retrying later"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Renews the certificate if it is due, and returns whether it did.
async fn renew(dir: &Path, client: &Client) -> Result<bool, Error> {
    let shown = certificates_in(&dir.join(CERTIFICATE_FILE)).map_err(Error::Refused)?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    // Check the whole chain, because the signing replica's certificate may expire first.
    let is_due = shown.iter().map(holds).any(|held| held.is_ok_and(|held| is_due(held, now)));
    // Certificates from an external CA must be renewed by that CA.
    let is_nodes = identity_of(&shown[0]).is_ok_and(|identity| matches!(identity.who, Who::Node(_)));
    if !is_nodes || !is_due {
        return Ok(false);
    }
    let key = new_key()?;
    keep(dir, client.renew(key.public_key_raw()).await?, &key)?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_of_thirty_days_is_renewed_on_day_twenty() {
        let day = |day: u64| Duration::from_secs(day * 86_400);
        assert!(!is_due((day(100), day(130)), day(120)));
        assert!(is_due((day(100), day(130)), day(121)));
        assert!(is_due((day(100), day(130)), day(131)));
        // A renewed certificate keeps the original issue time.
        assert!(!is_due((day(100), day(151)), day(141)) && is_due((day(100), day(151)), day(142)));
    }
}
