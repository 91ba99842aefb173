//! Certificates that replicas make: for agents and replicas by a token, and for agents that have one already.

use std::time::Duration;

use unum_proto::pki::enrollment::{CertificateRequest, MadeCertificate, Newcomers};

use crate::retry::{self, Repeat, Time};
use crate::transport::{self, Asked, Endpoint};
use crate::{Client, Error};

impl Client {
    /// A token by which others get certificates: so often, within that time.
    ///
    /// # Errors
    /// [`Error::NotPermitted`] unless the caller may push as those nodes; for a replica it takes the role `admin`.
    pub async fn create_enrolment_token(&self, whom: &Newcomers, ttl: Duration, uses: u32) -> Result<String, Error> {
        let request = &transport::token_request(whom, ttl, uses);
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::token(&endpoint, request, time.share).await };
        // One that nobody has seen is good for nobody.
        retry::over_endpoints(self.endpoints(), self.timeout(), Repeat::Idempotent, attempt).await
    }

    /// The first certificate of a node or a replica, by the secret of a token. However often it is asked with the same key, the token is used once.
    ///
    /// # Errors
    /// [`Error::Refused`] when the token is not for that one, used up or too old.
    pub async fn enroll(&self, secret: [u8; 32], request: CertificateRequest) -> Result<MadeCertificate, Error> {
        self.certificate(&Asked::Enroll { secret, request }).await
    }

    /// Another certificate for the agent of a node that has one.
    ///
    /// # Errors
    /// [`Error::NotPermitted`] for anybody else.
    pub async fn renew(&self, public_key: &[u8]) -> Result<MadeCertificate, Error> {
        self.certificate(&Asked::Renew { public_key: public_key.to_vec() }).await
    }

    async fn certificate(&self, asked: &Asked) -> Result<MadeCertificate, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::certificate(&endpoint, asked, time.share).await };
        retry::over_endpoints(self.endpoints(), self.timeout(), Repeat::Idempotent, attempt).await
    }
}
