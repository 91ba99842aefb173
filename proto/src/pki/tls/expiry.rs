//! Certificate expiry checks and self-renewal of replica certificates.

use std::path::Path;
use std::sync::PoisonError;
use std::time::Duration;

use x509_cert::der::{DateTime, Decode};

use super::Certificates;
use super::certificate::{Validity, hosts_of, now};
use super::identity_map::IdentityMap;
use crate::model::Invalid;
use crate::pki::enrollment::CertificateRequest;
use crate::pki::issuer::{IssuerKind, Signer};

const DAY: Duration = Duration::from_secs(86_400);

/// Validity of a renewed replica certificate.
const RENEWED_DAYS: u32 = 365;

/// A replica renews this long before expiry, well before the `certificate_ends` alarm.
const RENEW_BEFORE_DAYS: u32 = 60;

impl Certificates {
    /// The validity period of the owner's certificate chain, if there is one.
    pub fn validity(&self) -> Option<Validity> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner).validity
    }

    /// Checks the owner's certificate chain against this host's clock.
    ///
    /// # Errors
    /// When it has expired or is not valid yet.
    pub fn check_validity(&self) -> Result<(), Invalid> {
        let (problem, time) = match self.validity() {
            Some(validity) if validity.has_expired() => ("expired at", validity.not_after),
            Some(validity) if now() < validity.not_before => ("is not valid before", validity.not_before),
            _ => return Ok(()),
        };
        let time = DateTime::from_unix_duration(time).map_or_else(|e| e.to_string(), |time| time.to_string());
        let remedy = "check the clock, then run `unum cert issue` or enroll with a new token";
        Err(Invalid::new(format!("the certificate {problem} {time}"), remedy))
    }

    /// Whether the cluster uses the built-in CA, but this replica has no valid key for signing agent certificates.
    pub fn cannot_sign(&self) -> bool {
        let issuers = self.held().issuers;
        matches!(*self.naming(), IdentityMap::Own)
            && !issuers.iter().any(|issuer| issuer.signs_for == IssuerKind::Clients && issuer.until > now())
    }

    /// The directory that the certificates were loaded from.
    pub fn dir(&self) -> &Path {
        &self.dir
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
}
