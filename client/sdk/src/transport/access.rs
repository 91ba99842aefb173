//! RPCs for enrollment tokens, enrollment and certificate renewal.

use std::time::Duration;

use unum_proto::model::Who;
use unum_proto::pki::enrollment::{CertificateRequest, EnrollmentScope, IssuedCertificate};
use unum_proto::wire;
use unum_proto::wire::access_client::AccessClient;

use super::Endpoint;
use super::status::{late, to_attempt};
use crate::attempt::Attempt;

/// A request for a certificate.
#[derive(Debug, Clone)]
pub(crate) enum SigningRequest {
    /// Exchanges an enrollment token's secret for a first certificate.
    Enroll {
        /// The secret part of the token.
        secret: [u8; 32],
        request: CertificateRequest,
    },
    /// Renews the caller's certificate.
    Renew {
        /// An uncompressed P-256 point.
        public_key: Vec<u8>,
    },
}

/// Requests a certificate and the CA certificates to trust.
pub(crate) async fn certificate(
    endpoint: &Endpoint,
    asked: &SigningRequest,
    time: Duration,
) -> Result<IssuedCertificate, Attempt> {
    let mut client = AccessClient::new(endpoint.channel.clone());
    let made = async {
        match asked {
            SigningRequest::Enroll { secret, request } => client.enroll(enroll_request(secret, request)).await,
            SigningRequest::Renew { public_key } => {
                client.renew(wire::RenewRequest { public_key: public_key.clone() }).await
            }
        }
    };
    let reply = tokio::time::timeout(time, made).await.map_err(|_| late(endpoint, time))?;
    let wire::EnrollReply { certificates, authority, clients_authority } =
        reply.map_err(|status| to_attempt(endpoint, &status))?.into_inner();
    let clients_authority = (!clients_authority.is_empty()).then_some(clients_authority);
    Ok(IssuedCertificate { certificates, replicas_authority: authority, clients_authority })
}

fn enroll_request(secret: &[u8], request: &CertificateRequest) -> wire::EnrollRequest {
    let CertificateRequest { who, public_key, hosts } = request.clone();
    let (mut node, mut replica) = (None, 0);
    match who {
        Who::Node(key) => node = Some((&key).into()),
        Who::Replica(id) => replica = id.into(),
        // Users cannot enroll. The replica rejects the request because it has no identity.
        Who::User(_) => {}
    }
    wire::EnrollRequest { secret: secret.to_vec(), node, public_key, replica, hosts }
}

/// Creates an enrollment token.
pub(crate) async fn token(
    endpoint: &Endpoint,
    request: &wire::CreateTokenRequest,
    time: Duration,
) -> Result<String, Attempt> {
    let mut client = AccessClient::new(endpoint.channel.clone());
    let reply = tokio::time::timeout(time, client.create_token(request.clone())).await;
    let reply = reply.map_err(|_| late(endpoint, time))?.map_err(|status| to_attempt(endpoint, &status))?;
    Ok(reply.into_inner().token)
}

/// Encodes the scope, lifetime and use limit of an enrollment token.
pub(crate) fn token_request(whom: &EnrollmentScope, ttl: Duration, uses: u32) -> wire::CreateTokenRequest {
    let ttl_ms = ttl.as_millis().try_into().unwrap_or(u64::MAX);
    let (node_type, id, replica) = match whom {
        EnrollmentScope::Nodes => ("*".to_owned(), String::new(), 0),
        EnrollmentScope::OfType(node_type) => (node_type.to_string(), String::new(), 0),
        EnrollmentScope::Node(node) => (node.node_type.to_string(), node.id.to_string(), 0),
        EnrollmentScope::Replica(replica) => (String::new(), String::new(), u64::from(*replica)),
    };
    wire::CreateTokenRequest { node_type, id, ttl_ms, uses, replica }
}
