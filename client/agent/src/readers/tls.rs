//! TLS client configuration shared by all sources (rustls with ring).

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use unum_proto::pki::tls::{certificates_in, provider};
use x509_cert::der::{Decode, Encode};
use x509_cert::ext::pkix::SubjectAltName;

use crate::source::Tls;

/// What is verified of a server's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verify {
    /// The connection is only encrypted.
    Nothing,
    /// The issuer and the validity period.
    Issuer,
    /// Verifies the chain, and the host name against the subject alternative names.
    Full,
    /// Like `Full`, but a certificate without alternative names is matched by its common name, as libpq does.
    FullOrCommonName,
}

/// The trusted certificates and the client certificate of a source.
pub(crate) fn client_config(tls: &Tls, verify: Verify) -> Result<ClientConfig, String> {
    reject_inline_pem(tls)?;
    let pinned = tls.ca.as_deref().map(certificates_in).transpose()?.unwrap_or_default();
    let mut roots = RootCertStore::empty();
    match &tls.ca {
        Some(path) => {
            for certificate in &pinned {
                roots.add(certificate.clone()).map_err(|e| format!("{}: {e}", path.display()))?;
            }
        }
        None => roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
    }
    let verifier = Verifier { verify, roots, pinned, algorithms: provider().signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|e| e.to_string())?.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    match (&tls.cert, &tls.key) {
        (Some(cert), Some(key)) => {
            let pem = unum_proto::text::read_file(key).map_err(|e| format!("{}: {e}", key.display()))?;
            let read = PrivateKeyDer::from_pem_slice(pem.as_bytes())
                .map_err(|e| format!("{}: {e}; set tls.key to an unencrypted PEM private key", key.display()))?;
            builder
                .with_client_auth_cert(certificates_in(cert)?, read)
                .map_err(|e| format!("{}: {e}; set tls.key to this certificate's key", cert.display()))
        }
        (None, None) => Ok(builder.with_no_client_auth()),
        _ => Err("tls.cert and tls.key must be set together; add the missing one, or if the file is the server's certificate or CA, set tls.ca instead".into()),
    }
}

/// Fails if a path is PEM text, since the error from opening it could show a private key.
pub(crate) fn reject_inline_pem(tls: &Tls) -> Result<(), String> {
    // The second marker is the start of the first in base64, as in a Kubernetes secret.
    let is_pem =
        |path: &PathBuf| ["-----BEGIN", "LS0tLS1CRUdJ"].iter().any(|mark| path.to_string_lossy().contains(mark));
    for (name, path) in [("ca", &tls.ca), ("cert", &tls.cert), ("key", &tls.key)] {
        if path.as_ref().is_some_and(is_pem) {
            return Err(format!(
                "tls.{name} takes a path, not a file's contents; save the PEM text to a file that only the agent's user \
                 can read, and specify its path"
            ));
        }
    }
    Ok(())
}

/// Fails if a certificate or key file is unusable. Unlike a driver's error, this one names the file.
pub(crate) fn check_files(tls: &Tls) -> Result<(), String> {
    client_config(tls, Verify::Full).map(drop)
}

/// The PEM text of a client's certificate and key.
type ClientPem = (Vec<u8>, Vec<u8>);

/// Reads the trusted certificates and the client's PEM files, for a driver that configures TLS itself.
pub(crate) fn read_pem_files(tls: &Tls) -> Result<(Option<Vec<u8>>, Option<ClientPem>), String> {
    reject_inline_pem(tls)?;
    let read = |path: &PathBuf| match unum_proto::text::read_file(path) {
        Ok(text) => Ok(text.into_bytes()),
        Err(error) => Err(format!("{}: {}", path.display(), unum_proto::io_error::explain_at(path, &error))),
    };
    let client = match (&tls.cert, &tls.key) {
        (Some(cert), Some(key)) => Some((read(cert)?, read(key)?)),
        _ => None,
    };
    Ok((tls.ca.as_ref().map(read).transpose()?, client))
}

/// Removes a parameter that the driver does not know from a URL, and returns its last value.
pub(crate) fn take_parameter(url: &mut String, name: &str) -> Option<String> {
    let (base, query) = url.rsplit_once('?')?;
    let prefix = format!("{name}=");
    let (taken, kept): (Vec<_>, Vec<_>) = query.split('&').partition(|pair| pair.starts_with(&prefix));
    let value = percent_encoding::percent_decode_str(&taken.last()?[prefix.len()..]).decode_utf8_lossy().into_owned();
    *url = if kept.is_empty() { base.to_owned() } else { format!("{base}?{}", kept.join("&")) };
    Some(value)
}

#[derive(Debug)]
struct Verifier {
    verify: Verify,
    roots: RootCertStore,
    /// The configured CA certificates. A server may present one of them as its own.
    pinned: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.verify == Verify::Nothing {
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        let fields = || {
            x509_cert::Certificate::from_der(certificate)
                .map(|whole| whole.tbs_certificate)
                .map_err(|_| CertificateError::BadEncoding)
        };
        if self.pinned.contains(certificate) {
            let validity = fields()?.validity;
            let [from, until] = [validity.not_before, validity.not_after].map(|time| time.to_unix_duration().as_secs());
            if !(from..=until).contains(&now.as_secs()) {
                return Err(CertificateError::Expired.into());
            }
        } else {
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all)?;
        }
        match self.verify {
            Verify::Issuer => {}
            Verify::FullOrCommonName if has_only_common_name(&fields()?, host) => {}
            _ => verify_server_name(&parsed, host)?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // rustls cannot parse an X.509 v1 certificate, which is common among self-signed ones. Only its key matters here.
        if self.verify == Verify::Nothing
            && let Ok(whole) = x509_cert::Certificate::from_der(certificate)
            && let Ok(key) = whole.tbs_certificate.subject_public_key_info.to_der()
        {
            let key = SubjectPublicKeyInfoDer::from(key);
            return verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms);
        }
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn has_only_common_name(certificate: &x509_cert::TbsCertificate, host: &ServerName<'_>) -> bool {
    let expected = format!("CN={}", host.to_str());
    matches!(certificate.get::<SubjectAltName>(), Ok(None))
        && certificate.subject.0.iter().any(|part| part.to_string().eq_ignore_ascii_case(&expected))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inline_key_is_not_echoed() {
        for key in ["-----BEGIN hush", "LS0tLS1CRUdJhush"] {
            let why = check_files(&Tls { ca: None, cert: Some("a.pem".into()), key: Some(key.into()) }).unwrap_err();
            assert!(why.starts_with("tls.key takes a path") && !why.contains("hush"), "{why}");
        }
    }
}
