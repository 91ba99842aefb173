//! Diagnoses certificates and keys, mainly those from an external CA.

use std::path::Path;

use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, Error};
use x509_cert::der::Decode;
use x509_cert::der::oid::db::rfc5280::{ID_KP_CLIENT_AUTH, ID_KP_SERVER_AUTH};
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage};

use super::verifier::ServerVerifier;
use crate::model::Invalid;

fn is_ca(certificate: &CertificateDer<'_>) -> bool {
    x509_cert::Certificate::from_der(certificate)
        .is_ok_and(|parsed| matches!(parsed.tbs_certificate.get(), Ok(Some((_, BasicConstraints { ca: true, .. })))))
}

/// Whether a chain starts with a CA instead of the owner's certificate.
pub(super) fn is_reversed(chain: &[CertificateDer<'_>]) -> bool {
    chain.first().is_some_and(is_ca) && !chain.iter().all(is_ca)
}

/// Explains why rustls rejected the certificate at `path` or its key.
pub(super) fn of_key_pair(path: &Path, error: &Error) -> Invalid {
    match error {
        Error::InconsistentKeys(_) => Invalid::new(
            format!("key.pem and the first certificate in {} do not match", path.display()),
            "use the key that the certificate was issued for, or issue both again",
        ),
        _ => Invalid::new(
            format!("{} or its key is unsupported: {error}", path.display()),
            "use an X.509 v3 certificate with an RSA (2048 to 4096 bits), P-256, P-384 or Ed25519 key",
        ),
    }
}

/// The reason why peers will reject a chain that loads, other than its validity period. Only a replica's signatures are
/// verified, because a client need not have its own CA's certificate.
pub(super) fn of_chain(path: &Path, chain: &[CertificateDer<'_>], replica: Option<&ServerVerifier>) -> Option<Invalid> {
    let (own, intermediates) = chain.split_first()?;
    let usages = x509_cert::Certificate::from_der(own).ok()?.tbs_certificate.get::<ExtendedKeyUsage>().ok()?;
    let lacks = |usage| usages.as_ref().is_some_and(|(_, usages)| !usages.0.contains(&usage));
    let (cause, remedy) = if is_ca(own) {
        ("is a CA certificate", "use a CA to sign a separate certificate with basicConstraints=CA:FALSE")
    } else if lacks(ID_KP_CLIENT_AUTH) || (replica.is_some() && lacks(ID_KP_SERVER_AUTH)) {
        ("lacks an extended key usage", "reissue it with clientAuth, and for a replica also serverAuth")
    } else {
        let name = ServerName::try_from("unum").ok()?;
        match replica?.verify_server_cert(own, intermediates, &name, &[], UnixTime::now()).err()? {
            Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => (
                "does not lead to a CA in replicas-authority.pem",
                "append the intermediate CAs to it, each from a new line, and put their root in replicas-authority.pem",
            ),
            Error::InvalidCertificate(CertificateError::UnsupportedSignatureAlgorithmContext { .. }) => {
                ("has an unsupported signature algorithm", "have it signed with SHA-256")
            }
            _ => return None,
        }
    };
    Some(Invalid::new(format!("{} {cause}, so peers will reject it", path.display()), remedy))
}
