//! Mutual TLS (mTLS) over TLS 1.3.
//!
//! A certificate from the built-in CA is identified only by its single URI subject alternative name, an [`Identity`].
//! Its subject and the peer's host are ignored. One CA signs for replicas and another for nodes and users, so an
//! agent's certificate can never pass as a replica's.
//!
//! `verifier` enforces this, `certificate` parses certificates, `identity_map` maps those of an external CA to
//! identities, and `expiry` checks them. `directory` loads the files, `crypto` selects the provider, and `config`
//! configures rustls. `defects` explains unusable files. `signing` has what only a replica signs.

mod certificate;
mod config;
mod crypto;
mod defects;
mod directory;
mod expiry;
mod identity_map;
#[cfg(feature = "full")]
mod signing;
mod verifier;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{Error, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{Accept, TlsAcceptor, TlsConnector, client};

pub use self::certificate::{Validity, certificates_in, fingerprint, holds, hosts_of, identity_of};
use self::config::client_config;
#[cfg(any(feature = "aws-lc-rs", feature = "ring"))]
pub use self::crypto::{install_provider, provider};
pub use self::directory::{CERTIFICATE_FILE, CLIENTS_AUTHORITY_FILE, KEY_FILE, REPLICAS_AUTHORITY_FILE};
use self::directory::{Loaded, changed_at};
pub use self::identity_map::{IDENTITIES_FILE, IdentityMap, PresentedCertificate};
use self::verifier::{ServerVerifier, TrustStore};
use crate::model::{Identity, Invalid, ReplicaId, Who};
pub use crate::pki::issuer::BACKDATE;
use crate::pki::sealed_secret::OpeningKey;
use crate::thread;

const THREAD_NAME: &str = "unum-certs";

/// How often the certificate files are polled for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// How often an outbound connection rechecks the server's certificates for revocation.
const REVOKED_INTERVAL: Duration = Duration::from_secs(1);

/// The peers that a TLS listener admits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Callers {
    /// Other replicas.
    Replicas,
    /// Replicas, nodes and users. The client certificate is optional, to allow password authentication.
    All,
}

/// The TLS credentials and trusted CAs of a replica, node or user. Clones share them, including reloads.
#[derive(Debug, Clone)]
pub struct Certificates {
    dir: PathBuf,
    /// Whether the owner's certificate is loaded and presented to peers.
    presents_certificate: bool,
    held: Arc<Mutex<Loaded>>,
    /// The revocation check, installed once by [`Certificates::refuse`].
    revoked: Arc<OnceLock<Revoked>>,
}

/// A callback that reports whether a certificate is revoked.
struct Revoked(Box<dyn Fn(&PresentedCertificate) -> bool + Send + Sync>);

impl std::fmt::Debug for Revoked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Revoked")
    }
}

impl Certificates {
    /// Loads a certificate directory, as written by `unum cert issue`. For password authentication, the directory needs
    /// only `replicas-authority.pem`.
    ///
    /// # Errors
    /// If a required file is missing or invalid, the files do not match each other, or the program has no TLS provider.
    pub fn read(dir: &Path) -> Result<Self, Invalid> {
        Self::read_as(dir, true)
    }

    /// Loads only the trusted CA from a certificate directory, for password authentication. No client certificate is
    /// presented, because it would determine the client's identity.
    ///
    /// # Errors
    /// See [`Certificates::read`].
    pub fn read_ca(dir: &Path) -> Result<Self, Invalid> {
        Self::read_as(dir, false)
    }

    fn read_as(dir: &Path, presents_certificate: bool) -> Result<Self, Invalid> {
        let held = Arc::new(Mutex::new(Loaded::read(dir, presents_certificate)?));
        Ok(Self { dir: dir.to_owned(), presents_certificate, held, revoked: Arc::default() })
    }

    /// Returns the certificate's identity, or `None` if only a CA is loaded.
    pub fn own(&self) -> Option<Identity> {
        self.held().own.as_deref().cloned()
    }

    /// Returns the validity period of the owner's earliest-expiring certificate, considering both its chain and its
    /// signing certificates. The start and end are times since the Unix epoch. Returns `None` if only a CA is loaded.
    pub fn holds(&self) -> Option<(Duration, Duration)> {
        self.held().holds
    }

    /// Returns the reason why peers will reject the owner's certificate from an external CA, if one is known.
    #[doc(hidden)]
    pub fn defect(&self) -> Option<Invalid> {
        self.held().defect
    }

    /// Loads the private key that decrypts sealed configuration secrets. Creates it in the certificate directory if
    /// necessary.
    ///
    /// # Errors
    /// If there is no certificate directory, or the key cannot be read or created.
    pub async fn opening_key(&self) -> Result<OpeningKey, Invalid> {
        if self.dir.as_os_str().is_empty() {
            return Err(Invalid::new("no certificate directory to store the sealing key in", "enroll first"));
        }
        let dir = self.dir.clone();
        let Ok(read) = thread::spawn(THREAD_NAME, move || OpeningKey::in_dir(&dir)) else {
            // After an error, the caller would use a temporary key, which cannot decrypt the stored secrets.
            return OpeningKey::in_dir(&self.dir);
        };
        read.await.unwrap_or_else(|e| Err(Invalid::new(e.to_string(), "check the files in the certificate directory")))
    }

    /// Creates a configuration for enrollment, which has no client certificate and trusts the replica CA with this
    /// fingerprint.
    ///
    /// # Errors
    /// If the program has no TLS provider, or the TLS configuration cannot be built, which indicates a bug.
    pub fn of_newcomer(authority: [u8; 32]) -> Result<Self, Invalid> {
        let (naming, trusted) = (Arc::new(IdentityMap::Own), TrustStore::Fingerprint(authority));
        let verifier = Arc::new(ServerVerifier { naming, authority: None, trusted, provider: crypto::select()? });
        let wrong = |e: Error| Invalid::new(e.to_string(), "this is a bug");
        let client = client_config(&verifier, None).map_err(wrong)?;
        let held = Loaded {
            own: None,
            client: Arc::new(client),
            servers: None,
            signs: None,
            issuers: Arc::default(),
            replicas_authority: Arc::default(),
            clients_authority: None,
            verifier,
            as_of: Default::default(),
            holds: None,
            validity: None,
            defect: None,
        };
        let (held, revoked) = (Arc::new(Mutex::new(held)), Arc::default());
        Ok(Self { dir: PathBuf::new(), presents_certificate: false, held, revoked })
    }

    /// Returns the fingerprint of the replica CA's certificate.
    ///
    /// # Errors
    /// If no CA certificate is loaded, as after [`Certificates::of_newcomer`].
    pub fn authority_fingerprint(&self) -> Result<[u8; 32], Invalid> {
        let authority = CertificateDer::from_pem_slice(self.held().replicas_authority.as_bytes());
        authority.map(|authority| fingerprint(&authority)).map_err(|e| {
            Invalid::new(
                format!("{REPLICAS_AUTHORITY_FILE}: {e}"),
                "load the certificates from a certificate directory",
            )
        })
    }

    /// Reloads the certificate directory. Existing connections are unaffected.
    ///
    /// # Errors
    /// If the files are incomplete or invalid, or their identity has changed. The current certificates then stay in
    /// use.
    pub fn read_again(&self) -> Result<(), Invalid> {
        let (new, own) = (Loaded::read(&self.dir, self.presents_certificate)?, self.held().own);
        if !new.verifier.naming.are_same(new.own.as_deref(), own.as_deref()) {
            let described = |own: Option<Arc<Identity>>| own.map_or("no identity".to_owned(), |own| own.to_string());
            let what = format!(
                "the identity of the certificate in {} changed from {} to {}",
                self.dir.display(),
                described(own),
                described(new.own)
            );
            return Err(Invalid::new(what, "restart to use the new identity"));
        }
        *self.held.lock().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(())
    }

    /// Waits until the files change, polling every 30 seconds, and reloads them.
    ///
    /// # Errors
    /// See [`Certificates::read_again`].
    pub async fn changed(&self) -> Result<(), Invalid> {
        let mut seen = self.held().as_of;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            // File system calls can hang, so keep them off the async runtime's threads.
            let dir = self.dir.clone();
            let now = thread::run(THREAD_NAME, move || changed_at(&dir)).await.unwrap_or(seen);
            if now != std::mem::replace(&mut seen, now) {
                let this = self.clone();
                let read = thread::run(THREAD_NAME, move || this.read_again()).await;
                return read.unwrap_or_else(|e| {
                    Err(Invalid::new(e.to_string(), "check the files in the certificate directory"))
                });
            }
        }
    }

    /// Returns the mapping from certificates to identities.
    pub fn naming(&self) -> Arc<IdentityMap> {
        Arc::clone(&self.held().verifier.naming)
    }

    /// Performs the client side of a TLS handshake with replica `to`, or with any replica if `to` is `None`.
    ///
    /// # Errors
    /// If the handshake fails, a certificate in the server's chain is revoked, or the server is a different replica.
    pub async fn connect<S>(&self, to: Option<ReplicaId>, socket: S) -> io::Result<client::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        // The server name is a placeholder: the verifier identifies the server by its certificate.
        let name = ServerName::try_from("unum").map_err(io::Error::other)?;
        let client = self.held().client;
        let stream = TlsConnector::from(client).connect(name, socket).await.map_err(|error| {
            let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
            match inner {
                Some(Error::InvalidMessage(_)) => io::Error::other(
                    "the server does not use TLS on this port; check the address, or connect without \
                     certificates if authentication is disabled (in the `unum` command, --endpoints without --certs or \
                     --profile)",
                ),
                _ => error,
            }
        })?;
        let presented = self.naming().named(stream.get_ref().1.peer_certificates().unwrap_or_default());
        self.refuse_revoked(&presented)?;
        match (to, presented.first()) {
            (Some(to), Some(PresentedCertificate { who: Who::Replica(other), .. })) if *other != to => {
                Err(io::Error::other(format!("expected replica {to} at this address, but found replica {other}")))
            }
            _ => Ok(stream),
        }
    }

    /// Returns the identities in the certificate chain that replica `to` presents on `socket`: its own, then its
    /// signer's.
    ///
    /// # Errors
    /// See [`Certificates::connect`].
    pub async fn chain_of<S>(&self, to: ReplicaId, socket: S) -> io::Result<Vec<PresentedCertificate>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        Ok(self.server_identities(&self.connect(Some(to), socket).await?).presented)
    }

    fn refuse_revoked(&self, presented: &[PresentedCertificate]) -> io::Result<()> {
        let is_revoked = |presented: &&PresentedCertificate| {
            self.revoked.get().is_some_and(|Revoked(is_listed)| is_listed(presented))
        };
        match presented.iter().find(is_revoked) {
            Some(PresentedCertificate { who, .. }) => Err(io::Error::other(format!(
                "the server's certificate chain contains a certificate of {who} that was revoked"
            ))),
            None => Ok(()),
        }
    }

    /// Captures the server's identities for later revocation checks.
    pub(crate) fn server_identities<S>(&self, stream: &client::TlsStream<S>) -> PeerTrust {
        let presented = self.naming().named(stream.get_ref().1.peer_certificates().unwrap_or_default());
        PeerTrust { certificates: self.clone(), presented, checked_at: Instant::now() }
    }

    /// Installs the revocation check for server certificates. Only the first call has an effect.
    pub fn refuse(&self, is_revoked: impl Fn(&PresentedCertificate) -> bool + Send + Sync + 'static) {
        let _ = self.revoked.set(Revoked(Box::new(is_revoked)));
    }

    /// Starts the server side of a TLS handshake that admits `callers`. Returns `None` unless these are a replica's
    /// certificates.
    pub fn accept<S>(&self, callers: Callers, socket: S) -> Option<Accept<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (of_replicas, of_all) = self.held().servers?;
        let config = if callers == Callers::Replicas { of_replicas } else { of_all };
        Some(TlsAcceptor::from(config).accept(socket))
    }

    /// Like [`Certificates::accept`] with [`Callers::All`], but without ALPN.
    pub fn accept_without_protocol<S>(&self, socket: S) -> Option<Accept<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (_, of_all) = self.held().servers?;
        let mut config = ServerConfig::clone(&of_all);
        config.alpn_protocols.clear();
        Some(TlsAcceptor::from(Arc::new(config)).accept(socket))
    }

    fn held(&self) -> Loaded {
        // Poisoning can be ignored, because no code panics while holding the lock.
        self.held.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The server's identities on an open connection, kept because they may be revoked after the handshake.
#[derive(Debug)]
pub(crate) struct PeerTrust {
    certificates: Certificates,
    presented: Vec<PresentedCertificate>,
    checked_at: Instant,
}

impl PeerTrust {
    /// Fails if a certificate of the server is revoked. Checks at most once per [`REVOKED_INTERVAL`].
    pub(crate) fn check(&mut self) -> io::Result<()> {
        if self.checked_at.elapsed() < REVOKED_INTERVAL {
            return Ok(());
        }
        self.checked_at = Instant::now();
        self.certificates.refuse_revoked(&self.presented)
    }
}
