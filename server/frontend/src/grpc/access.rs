//! The `unum.v1.Access` service: login, enrollment tokens, and certificate enrollment and renewal.

use std::sync::Arc;
use std::time::Duration;

use tonic::{Request, Response, Status};
use unum_proto::model::{Invalid, NodeKey, Who};
use unum_proto::pki::enrollment::{CertificateRequest, EnrollmentScope, IssuedCertificate};
use unum_proto::wire;
use unum_service::auth::enrollment::EnrolmentService;
use unum_service::auth::login::LogInService;

use super::admin::address;
use super::authorization::{denied, principal};
use super::service::service;
use super::status::{from_invalid, from_log_in, from_propose};
use crate::tls::IssuedAt;

/// Maximum host names in the certificate of an enrolling replica.
const HOSTS_MAX: usize = 8;

#[derive(Debug)]
pub(super) struct AccessApi {
    /// Password authentication.
    pub log_ins: LogInService,
    /// Certificate enrollment and renewal.
    pub enrolments: Arc<EnrolmentService>,
}

fn reply(made: IssuedCertificate) -> Response<wire::EnrollReply> {
    let IssuedCertificate { certificates, replicas_authority: authority, clients_authority } = made;
    let clients_authority = clients_authority.unwrap_or_default();
    Response::new(wire::EnrollReply { certificates, authority, clients_authority })
}

/// Parses the scope of an enrollment token.
fn newcomers(node_type: &str, id: &str, replica: u64) -> Result<EnrollmentScope, Invalid> {
    match (node_type, id, replica) {
        ("*", "", 0) => Ok(EnrollmentScope::Nodes),
        (node_type, "", 0) => node_type.parse().map(EnrollmentScope::OfType),
        (node_type, id, 0) => NodeKey::parse(node_type, id).map(EnrollmentScope::Node),
        ("", "", replica) => Ok(EnrollmentScope::Replica(replica.into())),
        _ => Err(Invalid::new("a token cannot be for both nodes and a replica", "create separate tokens")),
    }
}

/// Parses the identity and contents of a certificate request.
fn requested(
    node: Option<wire::NodeKey>,
    replica: u64,
    public_key: Vec<u8>,
    hosts: Vec<String>,
) -> Result<CertificateRequest, Invalid> {
    let who = match (node, replica) {
        (Some(node), 0) => Who::Node(node.try_into()?),
        (None, 0) => return Err(Invalid::new("the enrollment request has no identity", "set node or replica")),
        (None, replica) => Who::Replica(replica.into()),
        (Some(_), _) => {
            return Err(Invalid::new("the enrollment request specifies both a node and a replica", "set one of them"));
        }
    };
    if hosts.len() > HOSTS_MAX || (!hosts.is_empty() && !matches!(who, Who::Replica(_))) {
        let what = format!("{who} requested {} host names", hosts.len());
        return Err(Invalid::new(what, format!("only replica certificates can have host names, at most {HOSTS_MAX}")));
    }
    Ok(CertificateRequest { who, public_key, hosts })
}

service! {
    impl wire::access_server::Access => AccessApi;
    fn log_in(wire::LogInRequest) -> wire::LogInReply;
    fn create_token(wire::CreateTokenRequest) -> wire::CreateTokenReply;
    fn enroll(wire::EnrollRequest) -> wire::EnrollReply;
    fn renew(wire::RenewRequest) -> wire::EnrollReply;
}

impl AccessApi {
    async fn log_in(&self, request: Request<wire::LogInRequest>) -> Result<Response<wire::LogInReply>, Status> {
        let address = address(&request);
        let wire::LogInRequest { user, password } = request.into_inner();
        let logged_in = self.log_ins.log_in(&user, password, &address).await;
        let (token, valid) = logged_in.map_err(from_log_in)?;
        Ok(Response::new(wire::LogInReply { token, valid_ms: valid.as_millis().try_into().unwrap_or(u64::MAX) }))
    }

    async fn create_token(
        &self,
        request: Request<wire::CreateTokenRequest>,
    ) -> Result<Response<wire::CreateTokenReply>, Status> {
        let who = principal(&request)?;
        let wire::CreateTokenRequest { node_type, id, ttl_ms, uses, replica } = request.into_inner();
        let whom = newcomers(&node_type, &id, replica).map_err(from_invalid)?;
        let token = self.enrolments.create_token(&who, whom, Duration::from_millis(ttl_ms), uses).await;
        Ok(Response::new(wire::CreateTokenReply { token: token.map_err(from_propose)?.to_string() }))
    }

    async fn enroll(&self, request: Request<wire::EnrollRequest>) -> Result<Response<wire::EnrollReply>, Status> {
        let address = address(&request);
        let wire::EnrollRequest { secret, node, public_key, replica, hosts } = request.into_inner();
        let request = requested(node, replica, public_key, hosts).map_err(from_invalid)?;
        self.enrolments.enroll(&secret, &request, &address).await.map(reply).map_err(from_propose)
    }

    async fn renew(&self, request: Request<wire::RenewRequest>) -> Result<Response<wire::EnrollReply>, Status> {
        let (who, made_at) = (principal(&request)?, request.extensions().get::<IssuedAt>().copied());
        let IssuedAt(made_at_us) =
            made_at.ok_or_else(|| denied("renewal requires authentication with a certificate"))?;
        let public_key = request.into_inner().public_key;
        self.enrolments.renew(&who, made_at_us, public_key).await.map(reply).map_err(from_propose)
    }
}
