//! Client calls for enrollment tokens, agent and replica enrollment, and agent certificate renewal.

use std::time::Duration;

use unum_proto::pki::enrollment::{CertificateRequest, EnrollmentScope, IssuedCertificate};

use crate::attempt::Time;
use crate::retry::{self, Repeat};
use crate::transport::{self, Endpoint, SigningRequest};
use crate::{Client, Error};

impl Client {
    /// Creates a token that allows up to `uses` enrollments and expires after `ttl`.
    ///
    /// # Errors
    /// [`Error::NotPermitted`] unless the caller may push as the nodes in `whom`. A replica token requires the `admin`
    /// role.
    pub async fn create_enrolment_token(
        &self,
        whom: &EnrollmentScope,
        ttl: Duration,
        uses: u32,
    ) -> Result<String, Error> {
        let request = &transport::token_request(whom, ttl, uses);
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::token(&endpoint, request, time.share).await };
        // Retrying is safe: a token whose reply was lost is unknown to everyone, so it cannot be used.
        retry::over_endpoints(&self.endpoints, self.timeout(), Repeat::Idempotent, attempt).await
    }

    /// Exchanges a token's secret for the first certificate of a node or replica. Repeated requests with the same
    /// public key count as one use of the token.
    ///
    /// # Errors
    /// [`Error::Refused`] if the token does not cover the requested identity, has no uses left or has expired.
    pub async fn enroll(&self, secret: [u8; 32], request: CertificateRequest) -> Result<IssuedCertificate, Error> {
        self.certificate(&SigningRequest::Enroll { secret, request }).await
    }

    /// Requests a new certificate for the calling agent. `public_key` is an uncompressed P-256 point.
    ///
    /// # Errors
    /// [`Error::NotPermitted`] unless the caller authenticates with a node certificate.
    pub async fn renew(&self, public_key: &[u8]) -> Result<IssuedCertificate, Error> {
        self.certificate(&SigningRequest::Renew { public_key: public_key.to_vec() }).await
    }

    async fn certificate(&self, asked: &SigningRequest) -> Result<IssuedCertificate, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::certificate(&endpoint, asked, time.share).await };
        retry::over_endpoints(&self.endpoints, self.timeout(), Repeat::Idempotent, attempt).await
    }
}
