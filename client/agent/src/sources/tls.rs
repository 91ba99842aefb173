//! TLS client configuration shared by all sources (rustls with ring).

use std::path::PathBuf;

use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use unum_proto::pki::tls::{certificates_in, provider};

use super::spec::Tls;

/// Whom a source's connections trust, and as whom they come.
pub(super) fn client_config(tls: &Tls) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    match &tls.ca {
        Some(path) => {
            for certificate in certificates_in(path)? {
                roots.add(certificate).map_err(|e| format!("{}: {e}", path.display()))?;
            }
        }
        None => roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
    }
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|e| e.to_string())?.with_root_certificates(roots);
    match (&tls.cert, &tls.key) {
        (Some(cert), Some(key)) => {
            let read = PrivateKeyDer::from_pem_file(key).map_err(|e| format!("{}: {e}", key.display()))?;
            builder.with_client_auth_cert(certificates_in(cert)?, read).map_err(|e| format!("{}: {e}", cert.display()))
        }
        (None, None) => Ok(builder.with_no_client_auth()),
        _ => Err("tls.cert and tls.key must be set together".into()),
    }
}

/// The files that it names, for libraries that read them themselves.
pub(super) fn files(tls: &Tls) -> (Option<PathBuf>, Option<(PathBuf, PathBuf)>) {
    (tls.ca.clone(), tls.cert.clone().zip(tls.key.clone()))
}
