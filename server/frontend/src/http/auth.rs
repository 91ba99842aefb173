//! Admission of HTTP requests: which hosts are served, and who sent a request.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::header::{AUTHORIZATION, HeaderValue};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use ipnet::IpNet;
use tonic::transport::server::TcpConnectInfo;
use unum_proto::model::{Principal, Who};

use super::api::QueryApi;
use super::origin::{self, Initiator};
use super::problem::Problem;
use crate::credentials::Claim;

/// Where a program puts its credentials.
pub(super) const SEND_CREDENTIALS: &str = "send the user and password in each request's Authorization header (HTTP Basic, \
    as with curl -u USER), or a client certificate over https:// (curl --cert FILE --key FILE)";

/// The hosts that may read metrics and detailed health checks without authenticating.
#[derive(Debug, Clone)]
pub enum Trusted {
    /// Every host, because authentication is disabled.
    All,
    /// The replica's own host and these networks.
    Of(Arc<[IpNet]>),
}

impl Trusted {
    /// With authentication, trusts only the replica's own host and `networks`.
    pub fn new(is_secured: bool, networks: &[IpNet]) -> Self {
        if is_secured { Self::Of(networks.into()) } else { Self::All }
    }

    fn contains(&self, remote: IpAddr) -> bool {
        match self {
            Self::All => true,
            Self::Of(networks) => networks.iter().any(|network| network.contains(&remote)),
        }
    }
}

/// The response to a host that is not [`Trusted`].
pub(super) fn untrusted_host() -> (StatusCode, &'static str) {
    (StatusCode::FORBIDDEN, "access is limited to this host and the hosts listed in --metrics-from\n")
}

/// The client of a connection.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    host: IpAddr,
    /// Whether the connection comes from the replica's own host.
    pub is_local: bool,
    /// Whether the client's host is [`Trusted`].
    pub is_trusted: bool,
    /// Why the connection's local user gets only the probes and metrics.
    pub refusal: Option<Arc<str>>,
    /// Whether the connection uses TLS.
    pub is_tls: bool,
    /// The identity in the client's certificate.
    certificate: Option<Principal>,
}

impl Caller {
    /// The client of a plaintext connection.
    pub(super) fn new(socket: &TcpConnectInfo, trusted: &Trusted) -> Self {
        let host = socket.remote_addr().map_or(IpAddr::from([0, 0, 0, 0]), |from| from.ip().to_canonical());
        let is_local = host.is_loopback() || socket.local_addr().is_some_and(|at| at.ip().to_canonical() == host);
        let is_trusted = is_local || trusted.contains(host);
        Self { host, is_local, is_trusted, refusal: None, is_tls: false, certificate: None }
    }

    /// The same client after a TLS handshake.
    #[must_use]
    pub(super) fn over_tls(self, certificate: Option<Principal>) -> Self {
        Self { is_tls: true, certificate, ..self }
    }

    /// The client's IP address.
    pub(super) fn host(&self) -> String {
        self.host.to_string()
    }
}

impl QueryApi {
    /// Checks a request's origin and credentials. Returns the principal and the user name for logs.
    pub(super) async fn admit(&self, caller: &Caller, head: &Parts) -> Result<(Principal, String), Problem> {
        let initiator = self.check_origin(caller, head)?;
        self.authenticate(caller, initiator, &head.headers).await
    }

    /// Like [`Self::admit`], but a program may also authenticate with a node's certificate.
    pub(super) async fn admit_publisher(&self, caller: &Caller, head: &Parts) -> Result<Principal, Problem> {
        let initiator = self.check_origin(caller, head)?;
        let uses_certificate = initiator == Initiator::Program && !head.headers.contains_key(AUTHORIZATION);
        match &caller.certificate {
            Some(node @ Principal::Known(Who::Node(_))) if uses_certificate => Ok(node.clone()),
            _ => Ok(self.authenticate(caller, initiator, &head.headers).await?.0),
        }
    }

    /// Makes the checks of [`Self::admit`] that do not depend on credentials.
    pub(super) fn check_origin(&self, caller: &Caller, head: &Parts) -> Result<Initiator, Problem> {
        let initiator = Initiator::of(head, caller.is_tls)?;
        self.check_connection(caller, head, initiator != Initiator::Program)?;
        Ok(initiator)
    }

    /// Checks the client's address, the use of TLS and the requested host name.
    pub(super) fn check_connection(&self, caller: &Caller, head: &Parts, is_browser: bool) -> Result<(), Problem> {
        if self.local_only && !caller.is_local {
            return Err(Problem::forbidden(format!(
                "the request from {} is rejected because authentication is disabled; connect from the replica's host, \
                 or start unumd with --certs DIR from `unum setup`",
                caller.host,
            )));
        }
        if let Some(why) = &caller.refusal {
            return Err(Problem::forbidden(why.to_string()));
        }
        if self.lacks_tls(caller) {
            return Err(Problem::forbidden("this cluster requires TLS; connect with https://"));
        }
        // Check the host name to prevent DNS rebinding. This matters even with authentication: the attacker's page has
        // no credentials, but could guess passwords. With TLS, the browser has already verified the name.
        let host = origin::host(head);
        let remedy = match self.log_ins.is_needed() {
            false => "while authentication is disabled; use",
            true if is_browser && !caller.is_tls => "over plain HTTP; use https://,",
            true => return Ok(()),
        };
        if self.hosts.contains(host) {
            return Ok(());
        }
        Err(Problem::forbidden(format!(
            "host {host:?} is rejected to prevent DNS rebinding {remedy} an IP address or the replica's host name, or \
             add this name to unumd's --http-hosts"
        )))
    }

    /// Whether credentials are required and would cross the network in plaintext.
    pub(super) fn lacks_tls(&self, caller: &Caller) -> bool {
        self.log_ins.is_needed() && !caller.is_tls && !caller.host.is_loopback()
    }

    /// Identifies the caller. For non-browser clients, a 401 error also explains how to send credentials.
    async fn authenticate(
        &self,
        caller: &Caller,
        initiator: Initiator,
        headers: &HeaderMap,
    ) -> Result<(Principal, String), Problem> {
        self.identify(caller, initiator, headers).await.map_err(|problem| {
            let remedy = if self.log_ins.is_needed() {
                SEND_CREDENTIALS
            } else {
                "send no Authorization header, and let a proxy with its own login remove it"
            };
            let applies = initiator == Initiator::Program && problem.is_unauthenticated();
            problem.with_remedy(applies.then_some(remedy))
        })
    }

    /// Uses a valid session cookie, the `Authorization` header or the client certificate, in this order.
    ///
    /// The console sends no `Authorization` header itself. In its requests, that may be the login of a proxy.
    async fn identify(
        &self,
        caller: &Caller,
        initiator: Initiator,
        headers: &HeaderMap,
    ) -> Result<(Principal, String), Problem> {
        let claim = Claim::of(headers.get(AUTHORIZATION).map(HeaderValue::as_bytes));
        if !self.log_ins.is_needed() {
            return match claim {
                Ok(Claim::Nothing) => Ok((Principal::Anybody, String::new())),
                Ok(Claim::Password(user, password)) if password.is_empty() => Ok((Principal::Anybody, user)),
                _ if initiator == Initiator::Console => Ok((Principal::Anybody, String::new())),
                // Reject credentials, or the client would assume that they had been verified.
                _ => Err(Problem::authentication_failed(
                    "authentication is disabled on this cluster; omit the password or token",
                )),
            };
        }
        // Browsers attach cookies by themselves, so these count only in the console's own requests.
        let session = (initiator == Initiator::Console).then(|| self.session(caller, headers)).flatten();
        let principal = match session.transpose() {
            Ok(Some(session)) => session.principal(),
            invalid => match claim.map_err(|error| Problem::authentication_failed(error.to_string()))? {
                Claim::Password(user, password) => self.log_ins.log_in_again(&user, password, &caller.host()).await?,
                Claim::Token(token) => self.log_ins.verify_token(&token).map_err(Problem::authentication_failed)?,
                Claim::Nothing => certificate_user(caller, initiator, invalid.err())?,
            },
        };
        let name = principal.user().map_or_else(String::new, ToString::to_string);
        Ok((principal, name))
    }
}

/// The user in the client's certificate, which does not count for a typed URL. `session_error` is the reason why the
/// request's cookie was rejected.
fn certificate_user(
    caller: &Caller,
    initiator: Initiator,
    session_error: Option<String>,
) -> Result<Principal, Problem> {
    let certificate = caller.certificate.as_ref().filter(|_| initiator != Initiator::Navigation);
    match (session_error, certificate) {
        (_, Some(user @ Principal::Known(Who::User(_)))) => Ok(user.clone()),
        (Some(why), _) => Err(Problem::authentication_failed(why)),
        (None, Some(other)) => Err(Problem::forbidden(format!("{other} may not run queries; authenticate as a user"))),
        (None, None) if initiator == Initiator::Program => {
            Err(Problem::authentication_failed("authentication required"))
        }
        (None, None) => Err(Problem::authentication_failed("authentication required: log in with a user and password")),
    }
}
