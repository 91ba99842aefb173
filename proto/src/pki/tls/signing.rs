//! What a replica signs: certificates for nodes and replicas, the renewal of its own, and tokens.

use std::time::Duration;

use rustls::Error;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use x509_cert::der::Decode;

use super::Certificates;
use super::certificate::{hosts_of, now};
use super::directory::Chain;
use super::identity_map::IdentityMap;
use super::verifier::refused;
use crate::model::{Invalid, Who};
use crate::pki::enrollment::{CertificateRequest, IssuedCertificate};
use crate::pki::issuer::{IssuerKind, Signer};

const DAY: Duration = Duration::from_secs(86_400);

/// Validity of a renewed replica certificate.
const RENEWED_DAYS: u32 = 365;

/// A replica renews this long before expiry, well before the `certificate_ends` alarm.
const RENEW_BEFORE_DAYS: u32 = 60;

impl Certificates {
    /// Issues a node or replica certificate. Returns `None` unless the owner is a replica with an unexpired signing
    /// certificate.
    ///
    /// For a renewal, `made_at_us` is the issue time of the replaced certificate, in microseconds since the Unix epoch.
    ///
    /// # Errors
    /// If the request is for a user or has an invalid public key, or signing fails.
    pub fn issue(
        &self,
        request: &CertificateRequest,
        made_at_us: Option<i64>,
    ) -> Result<Option<IssuedCertificate>, Invalid> {
        let signs_for = match &request.who {
            Who::Replica(_) => IssuerKind::Replicas,
            Who::Node(_) => IssuerKind::Clients,
            Who::User(_) => {
                return Err(Invalid::new("replicas cannot issue user certificates", "use `unum cert issue`"));
            }
        };
        let held = self.held();
        let now = now();
        let issuer = held.issuers.iter().find(|issuer| issuer.signs_for == signs_for && issuer.until > now);
        let (Some(own), Some(issuer)) = (held.own, issuer) else { return Ok(None) };
        let certificate = Signer { replica: &own, key: &issuer.key, until: issuer.until }.sign(request, made_at_us)?;
        let clients_authority = held.clients_authority.filter(|_| signs_for == IssuerKind::Replicas);
        Ok(Some(IssuedCertificate {
            certificates: format!("{certificate}{}", issuer.certificate),
            replicas_authority: held.replicas_authority.as_ref().to_owned(),
            clients_authority: clients_authority.map(|authority| authority.as_ref().to_owned()),
        }))
    }

    /// Returns new contents for a replica's certificate file, if renewal is due and its signing certificate allows a
    /// later expiry.
    ///
    /// The key is unchanged, so that one atomic rename completes the renewal. The issue time is also unchanged, because
    /// revocations refer to it.
    ///
    /// # Errors
    /// If the current certificate or the signing key is unusable.
    pub fn renewed(&self) -> Result<Option<String>, Invalid> {
        let held = self.held();
        let issuer = held.issuers.iter().find(|issuer| issuer.signs_for == IssuerKind::Replicas);
        let (IdentityMap::Own, Some(own), Some((chain, _)), Some(issuer), Some(validity)) =
            (&*held.verifier.naming, &held.own, &held.signs, issuer, held.validity)
        else {
            return Ok(None);
        };
        let margin = (validity.not_after.saturating_sub(validity.not_before) / 3).min(RENEW_BEFORE_DAYS * DAY);
        let until = issuer.until.min(now() + RENEWED_DAYS * DAY);
        if now() + margin < validity.not_after || until < validity.not_after + DAY {
            return Ok(None);
        }
        let parsed = x509_cert::Certificate::from_der(&chain[0]);
        let parsed = parsed.map_err(|e| Invalid::new(e.to_string(), "issue a new certificate"))?.tbs_certificate;
        let public_key = parsed.subject_public_key_info.subject_public_key.raw_bytes().to_vec();
        let request = CertificateRequest { who: own.who.clone(), public_key, hosts: hosts_of(&chain[0])? };
        let issued_at_us = IdentityMap::Own.shown(&chain[..1])?[0].made_at_us;
        let certificate = Signer { replica: own, key: &issuer.key, until }.sign(&request, Some(issued_at_us))?;
        Ok(Some(certificate + &issuer.certificate))
    }

    /// Signs `message` with the replica's key, and returns the certificate chain and the signature.
    pub(crate) fn sign(&self, message: &[u8]) -> Option<(Chain, Vec<u8>)> {
        let held = self.held();
        let (chain, key) = held.signs?;
        let signer =
            key.choose_scheme(&held.verifier.provider.signature_verification_algorithms.supported_schemes())?;
        Some((chain, signer.sign(message).ok()?))
    }

    /// Verifies that a replica of this cluster signed `message`. `signers` are the intermediate CAs of `certificate`.
    ///
    /// # Errors
    /// If the certificate chain or the signature is invalid.
    pub(crate) fn check(
        &self,
        certificate: &CertificateDer<'_>,
        signers: &[CertificateDer<'_>],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), Error> {
        let (verifier, name) = (self.held().verifier, ServerName::try_from("unum"));
        let name = name.map_err(|e| Error::General(e.to_string()))?;
        verifier.verify_server_cert(certificate, signers, &name, &[], UnixTime::now())?;
        let signer = webpki::EndEntityCert::try_from(certificate).map_err(|e| Error::General(e.to_string()))?;
        let is_signed = |algorithm: &&dyn SignatureVerificationAlgorithm| {
            signer.verify_signature(*algorithm, message, signature).is_ok()
        };
        match verifier.provider.signature_verification_algorithms.all.iter().any(is_signed) {
            true => Ok(()),
            false => Err(refused("signature verification failed".to_owned())),
        }
    }
}
