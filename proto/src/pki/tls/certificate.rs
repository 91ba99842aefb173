//! X.509 certificate parsing: identity, host names, validity period and fingerprint.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::{self, PemObject};
use sha2::{Digest, Sha256};
use x509_cert::der::Decode;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::io_error;
use crate::model::{Identity, Invalid};
use crate::text;

/// Reads all certificates from a PEM file.
///
/// # Errors
/// If the file cannot be read or contains no certificate.
pub fn certificates_in(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    read_certificates(path).map_err(|invalid| invalid.to_string())
}

pub(super) fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Invalid> {
    let to_error = |error| pem_error(path, "certificate", error);
    let pem = text::read_file(path).map_err(pem::Error::Io).map_err(to_error)?;
    let all = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>().map_err(to_error)?;
    if all.is_empty() { Err(to_error(pem::Error::NoItemsFound)) } else { Ok(all) }
}

pub(super) fn read_private_key(path: &Path) -> Result<PrivateKeyDer<'static>, Invalid> {
    let to_error = |error| pem_error(path, "private key", error);
    let pem = text::read_file(path).map_err(pem::Error::Io).map_err(to_error)?;
    PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(to_error)
}

/// Explains why the PEM file at `path` yielded no `item`.
fn pem_error(path: &Path, item: &str, error: pem::Error) -> Invalid {
    let (cause, remedy) = match error {
        pem::Error::Io(error) if error.kind() == std::io::ErrorKind::InvalidData => {
            ("the file is binary, or its text is not UTF-8".to_owned(), None)
        }
        pem::Error::Io(error) => (error.to_string(), io_error::path_remedy(path, &error)),
        pem::Error::NoItemsFound => (format!("no {item} found"), None),
        // Omit the parser's message, because it can quote a line of a private key.
        _ => ("malformed PEM".to_owned(), None),
    };
    let use_pem = || format!("use a complete, unencrypted PEM file that has a BEGIN {} line", item.to_uppercase());
    Invalid::new(format!("{}: {cause}", path.display()), remedy.map_or_else(use_pem, str::to_owned))
}

/// Returns the identity in a certificate from the built-in CA.
///
/// # Errors
/// If the certificate cannot be parsed or does not contain exactly one valid identity.
pub fn identity_of(certificate: &CertificateDer<'_>) -> Result<Identity, Invalid> {
    let remedy = "use a certificate from `unum cert issue`";
    let read = webpki::EndEntityCert::try_from(certificate);
    let read = read.map_err(|e| Invalid::new(format!("the certificate cannot be read: {e}"), remedy))?;
    let mut names = read.valid_uri_names();
    match (names.next(), names.next()) {
        (Some(name), None) => name.parse(),
        (None, _) => Err(Invalid::new("the certificate contains no Unum identity", remedy)),
        (Some(_), Some(_)) => Err(Invalid::new("the certificate contains more than one Unum identity", remedy)),
    }
}

/// Returns the DNS names and IP addresses among a certificate's subject alternative names.
///
/// # Errors
/// If the certificate cannot be parsed.
pub fn hosts_of(certificate: &CertificateDer<'_>) -> Result<Vec<String>, Invalid> {
    let to_error = |e: x509_cert::der::Error| {
        Invalid::new(format!("the certificate cannot be read: {e}"), "issue a new certificate")
    };
    let read = x509_cert::Certificate::from_der(certificate).map_err(to_error)?;
    let names = read.tbs_certificate.get::<SubjectAltName>().map_err(to_error)?;
    let host = |name: GeneralName| match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(bytes) => {
            let bytes = bytes.as_bytes();
            let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            four.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok().map(|address| address.to_string())
        }
        _ => None,
    };
    Ok(names.map_or_else(Vec::new, |(_, names)| names.0.into_iter().filter_map(host).collect()))
}

/// Returns the start and end of a certificate's validity period, as time since the Unix epoch.
///
/// # Errors
/// If the certificate cannot be parsed.
pub fn holds(certificate: &CertificateDer<'_>) -> Result<(Duration, Duration), Invalid> {
    let read = x509_cert::Certificate::from_der(certificate);
    let read =
        read.map_err(|e| Invalid::new(format!("the certificate cannot be read: {e}"), "issue a new certificate"))?;
    let validity = read.tbs_certificate.validity;
    Ok((validity.not_before.to_unix_duration(), validity.not_after.to_unix_duration()))
}

/// Returns the SHA-256 hash of a DER-encoded certificate.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> [u8; 32] {
    Sha256::digest(certificate).into()
}

/// The period in which every certificate of a chain is valid, as time since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Validity {
    /// Start of the period.
    pub not_before: Duration,
    /// End of the period.
    pub not_after: Duration,
}

/// Time since the Unix epoch.
pub(super) fn now() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

impl Validity {
    /// Returns `None` for an empty chain.
    ///
    /// # Errors
    /// When a certificate cannot be parsed.
    pub(super) fn of_chain(chain: &[CertificateDer<'_>]) -> Result<Option<Self>, Invalid> {
        let periods = chain.iter().map(holds).collect::<Result<Vec<_>, _>>()?;
        let common = periods.into_iter().reduce(|a, b| (a.0.max(b.0), a.1.min(b.1)));
        Ok(common.map(|(not_before, not_after)| Self { not_before, not_after }))
    }

    /// Whether the period is over, by this host's clock.
    pub fn has_expired(self) -> bool {
        now() > self.not_after
    }
}
