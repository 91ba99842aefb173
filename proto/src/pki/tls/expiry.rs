//! Certificate expiry checks.

use std::path::Path;
use std::sync::PoisonError;

use x509_cert::der::DateTime;

use super::Certificates;
use super::certificate::{Validity, now};
use super::identity_map::IdentityMap;
use crate::model::Invalid;
use crate::pki::issuer::IssuerKind;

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
}
