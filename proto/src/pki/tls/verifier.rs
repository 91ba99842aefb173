//! TLS certificate verifiers, which authenticate the peer and check that its identity is allowed on the connection.

use std::io;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore, SignatureScheme,
};

use super::certificate::fingerprint;
use super::identity_map::IdentityMap;
use crate::model::{AuthorityId, Who};

/// Returns a certificate's identity, checking that it belongs to `authority` if one is given.
fn checked_identity(
    naming: &IdentityMap,
    certificate: &CertificateDer<'_>,
    authority: Option<AuthorityId>,
) -> Result<Who, Error> {
    let identity = naming.identity_of(certificate).map_err(|invalid| refused(invalid.to_string()))?;
    match authority.filter(|authority| *authority != identity.authority) {
        None => Ok(identity.who),
        Some(own) => Err(refused(format!("CA mismatch: {identity} belongs to another cluster (expected CA {own})"))),
    }
}

pub(super) fn refused(why: String) -> Error {
    Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(io::Error::other(why)))))
}

/// Verifies client certificates on inbound connections.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) naming: Arc<IdentityMap>,
    pub(super) authority: AuthorityId,
    /// The verifier for the replica CA.
    pub(super) replicas: Arc<dyn ClientCertVerifier>,
    /// The verifier for the client CA, or `None` if the listener admits only replicas.
    pub(super) others: Option<Arc<dyn ClientCertVerifier>>,
}

impl ClientCertVerifier for ClientVerifier {
    /// A listener that admits clients does not require a certificate, because they may use a password.
    fn client_auth_mandatory(&self) -> bool {
        self.others.is_none()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let who = checked_identity(&self.naming, end_entity, Some(self.authority))?;
        if !intermediates.is_empty() && !self.naming.may_be_signed_for(&who) {
            return Err(refused(format!("the certificate of {who} must be signed directly by the CA")));
        }
        let signed = match (&who, &self.others) {
            (Who::Replica(_), _) => &self.replicas,
            (_, Some(others)) => others,
            (_, None) => {
                return Err(refused(format!(
                    "{who} is not a replica; the peer port accepts only replica certificates"
                )));
            }
        };
        signed.verify_client_cert(end_entity, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.replicas.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.replicas.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.replicas.supported_verify_schemes()
    }
}

/// The CAs trusted to certify replicas.
#[derive(Debug)]
pub(super) enum TrustStore {
    /// Locally stored CA certificates.
    Roots(Arc<RootCertStore>),
    /// The certificate in the server's chain that has this fingerprint. Used during enrollment.
    Fingerprint([u8; 32]),
}

impl TrustStore {
    fn roots(&self, presented: &[CertificateDer<'_>]) -> Result<Arc<RootCertStore>, Error> {
        let known = match self {
            Self::Roots(roots) => return Ok(Arc::clone(roots)),
            Self::Fingerprint(known) => known,
        };
        let found = presented.iter().find(|certificate| fingerprint(certificate) == *known);
        let found = found.ok_or_else(|| refused("the token belongs to another cluster".to_owned()))?;
        let mut roots = RootCertStore::empty();
        roots.add(found.clone().into_owned())?;
        Ok(Arc::new(roots))
    }
}

/// Verifies that the server of an outbound connection is a replica of this cluster.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) naming: Arc<IdentityMap>,
    /// The expected CA ID. `None` for a client without a certificate, which identifies the cluster by the CA's key
    /// alone.
    pub(super) authority: Option<AuthorityId>,
    pub(super) trusted: TrustStore,
    pub(super) provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let who = checked_identity(&self.naming, end_entity, self.authority)?;
        if !matches!(who, Who::Replica(_)) {
            return Err(refused(format!("the server presented the certificate of {who}, which is not a replica")));
        }
        let certificate = ParsedCertificate::try_from(end_entity)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        let roots = self.trusted.roots(intermediates)?;
        verify_server_cert_signed_by_trust_anchor(&certificate, &roots, intermediates, now, algorithms)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
