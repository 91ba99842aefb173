//! Loads and validates the files of a certificate directory.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::SigningKey;
use rustls::{ClientConfig, Error, RootCertStore, ServerConfig};

use super::certificate::{Validity, holds, read_certificates, read_private_key};
use super::config::{client_config, server_config};
use super::identity_map::{IDENTITIES_FILE, IdentityMap};
use super::verifier::{ServerVerifier, TrustStore};
use super::{crypto, defects};
use crate::model::{Identity, Invalid, Who};
use crate::pki::issuer::IssuerKind;

/// The file with the owner's certificate chain, in a certificate directory.
pub const CERTIFICATE_FILE: &str = "certificate.pem";

/// The file with the private key, which only its owner may read.
pub const KEY_FILE: &str = "key.pem";

/// The file with the CA certificate for verifying replicas.
pub const REPLICAS_AUTHORITY_FILE: &str = "replicas-authority.pem";

/// The file with the CA certificate for verifying nodes and users. Only replicas need it.
pub const CLIENTS_AUTHORITY_FILE: &str = "clients-authority.pem";

const ADD_IDENTITIES: &str = "add identities.toml (docs/operate/SECURITY.md#use-an-external-ca)";

/// A certificate followed by its intermediate CA certificates.
pub(super) type Chain = Arc<[CertificateDer<'static>]>;

#[derive(Debug, Clone)]
#[cfg_attr(not(feature = "full"), allow(dead_code, reason = "only `signing` reads a replica's keys"))]
pub(super) struct Loaded {
    /// The owner's identity, or `None` for a client without a certificate, such as one that uses a password.
    pub own: Option<Arc<Identity>>,
    pub client: Arc<ClientConfig>,
    /// Replicas only: the server configurations for `Callers::Replicas` and `Callers::All`.
    pub servers: Option<(Arc<ServerConfig>, Arc<ServerConfig>)>,
    /// Replicas only: the certificate chain and private key for signing tokens.
    pub signs: Option<(Chain, Arc<dyn SigningKey>)>,
    /// Replicas only: the credentials for issuing certificates, if any.
    pub issuers: Arc<[Issuer]>,
    /// The replica CA's certificate (PEM), which is returned with every issued certificate.
    pub replicas_authority: Arc<str>,
    /// Replicas only: the client CA's certificate (PEM).
    pub clients_authority: Option<Arc<str>>,
    pub verifier: Arc<ServerVerifier>,
    /// The modification times of the files when they were loaded.
    pub as_of: [Option<SystemTime>; 4],
    /// The validity period of the owner's earliest-expiring certificate, as time since the Unix epoch.
    pub holds: Option<(Duration, Duration)>,
    /// The validity period of the owner's certificate chain.
    pub validity: Option<Validity>,
    /// Why peers will reject the owner's certificate.
    pub defect: Option<Invalid>,
}

impl Loaded {
    pub(super) fn read(dir: &Path, presents_certificate: bool) -> Result<Self, Invalid> {
        let provider = crypto::select()?;
        let to_error = |why: String| Invalid::new(why, "create a certificate directory with `unum cert issue`");
        let existing = |name: &str| match dir.join(name) {
            _ if dir.is_file() => Err(to_error(format!("{} is a file, not a directory", dir.display()))),
            path if matches!(path.try_exists(), Ok(false)) => Err(Invalid::new(
                format!("{} does not exist", path.display()),
                format!(
                    "use the whole --out directory of `unum cert issue` (for a replica from `unum setup`, \
                     replica-N/certs). With an external CA, name the files {CERTIFICATE_FILE}, {KEY_FILE}, \
                     {REPLICAS_AUTHORITY_FILE} and {CLIENTS_AUTHORITY_FILE}, and {ADD_IDENTITIES}"
                ),
            )),
            path => Ok(path),
        };
        let path = dir.join(CERTIFICATE_FILE);
        // Record the times before reading, so that the next poll detects a concurrent change.
        let as_of = changed_at(dir);
        // If either the certificate or the key exists, require both, so that a lost file is reported.
        let is_shown = presents_certificate && (path.exists() || dir.join(KEY_FILE).exists());
        let chain = if is_shown { read_certificates(&existing(CERTIFICATE_FILE)?)? } else { Vec::new() };
        let key = || read_private_key(&existing(KEY_FILE)?);
        let authority = |name: &str| -> Result<Arc<RootCertStore>, Invalid> {
            let path = existing(name)?;
            let mut roots = RootCertStore::empty();
            for certificate in read_certificates(&path)? {
                roots.add(certificate).map_err(|e| to_error(format!("{}: {e}", path.display())))?;
            }
            Ok(Arc::new(roots))
        };
        let wrong = |e: Error| defects::of_key_pair(&path, &e);
        let replicas = authority(REPLICAS_AUTHORITY_FILE)?;
        let replicas_authority = read_certificates(&dir.join(REPLICAS_AUTHORITY_FILE))?;
        let naming = Arc::new(IdentityMap::in_dir(dir, &replicas_authority[0])?);
        let own = chain.first().map(|own| naming.identity_of(own)).transpose().map_err(|error| match *naming {
            _ if defects::is_reversed(&chain) => Invalid::new(
                format!("{} starts with a CA certificate", path.display()),
                "put the owner's certificate first, followed by the intermediate CAs",
            ),
            IdentityMap::Own => {
                Invalid::new(error.what, format!("{}, or with an external CA, {ADD_IDENTITIES}", error.remedy))
            }
            IdentityMap::Rules(..) => error,
        })?;
        let text = |name: &str| -> Result<Arc<str>, Invalid> {
            let path = dir.join(name);
            crate::text::read_file(&path).map(Arc::from).map_err(|e| to_error(format!("{}: {e}", path.display())))
        };
        let (mut servers, mut signs, mut issuers, mut clients_authority) = (None, None, Vec::new(), None);
        if let Some(Identity { authority: id, who: Who::Replica(_) }) = &own {
            let clients = authority(CLIENTS_AUTHORITY_FILE)?;
            clients_authority = Some(text(CLIENTS_AUTHORITY_FILE)?);
            // Send the CA certificate too, because an enrolling client knows only its fingerprint.
            let mut presented = chain.clone();
            presented.extend(replicas_authority.into_iter().take(1));
            let of = |others| (Arc::clone(&naming), *id, &replicas, others);
            let server = |others| server_config(&provider, of(others), presented.clone(), key()?).map_err(wrong);
            servers = Some((server(None)?, server(Some(&clients))?));
            signs = Some((chain.clone().into(), provider.key_provider.load_private_key(key()?).map_err(wrong)?));
            for signs_for in [IssuerKind::Replicas, IssuerKind::Clients] {
                issuers.extend(Issuer::read(dir, signs_for).map_err(to_error)?);
            }
        }
        let validity = naming.validity(&chain)?;
        let held = chain.iter().map(holds).collect::<Result<Vec<_>, _>>()?;
        let all = held.into_iter().chain(issuers.iter().map(|issuer| (issuer.from, issuer.until)));
        let holds = all.min_by_key(|(_, until)| *until);
        let authority = own.as_ref().map(|own| own.authority);
        let verifier = ServerVerifier { naming, authority, trusted: TrustStore::Roots(replicas), provider };
        let defect = match *verifier.naming {
            IdentityMap::Own => None,
            IdentityMap::Rules(..) => defects::of_chain(&path, &chain, servers.is_some().then_some(&verifier)),
        };
        let verifier = Arc::new(verifier);
        let presented = if own.is_some() { Some((chain, key()?)) } else { None };
        let client = client_config(&verifier, presented).map_err(wrong)?;
        Ok(Self {
            own: own.map(Arc::new),
            client: Arc::new(client),
            servers,
            signs,
            issuers: issuers.into(),
            replicas_authority: text(REPLICAS_AUTHORITY_FILE)?,
            clients_authority,
            verifier,
            as_of,
            holds,
            validity,
            defect,
        })
    }
}

/// A replica's signing certificate and its private key, both PEM-encoded.
#[cfg_attr(not(feature = "full"), allow(dead_code, reason = "only `signing` reads a replica's keys"))]
pub(super) struct Issuer {
    pub signs_for: IssuerKind,
    pub certificate: String,
    pub key: String,
    /// The validity period, as time since the Unix epoch.
    from: Duration,
    pub until: Duration,
}

/// Omits the private key.
impl std::fmt::Debug for Issuer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Issuer").field("signs_for", &self.signs_for).finish_non_exhaustive()
    }
}

impl Issuer {
    /// Loads the certificate and key from `dir`. Returns `None` unless both files are readable.
    fn read(dir: &Path, signs_for: IssuerKind) -> Result<Option<Self>, String> {
        let [file, key_file] = signs_for.issuer_files();
        let read = |name: &str| crate::text::read_file(dir.join(name)).ok();
        let (Some(certificate), Some(key)) = (read(file), read(key_file)) else { return Ok(None) };
        let to_error = |why: String| format!("{}: {why}", dir.join(file).display());
        let parsed = CertificateDer::from_pem_slice(certificate.as_bytes()).map_err(|e| to_error(e.to_string()))?;
        let (from, until) = holds(&parsed).map_err(|e| to_error(e.to_string()))?;
        Ok(Some(Self { signs_for, certificate, key, from, until }))
    }
}

/// Returns the modification times of the files whose changes trigger a reload.
pub(super) fn changed_at(dir: &Path) -> [Option<SystemTime>; 4] {
    let files = [CERTIFICATE_FILE, IDENTITIES_FILE, REPLICAS_AUTHORITY_FILE, CLIENTS_AUTHORITY_FILE];
    files.map(|file| std::fs::metadata(dir.join(file)).and_then(|file| file.modified()).ok())
}
