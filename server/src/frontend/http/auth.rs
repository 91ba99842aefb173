//! HTTP authentication, trusted hosts and rejection of requests from web pages.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::header::{AUTHORIZATION, HOST, HeaderName, HeaderValue, ORIGIN};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode};
use ipnet::IpNet;
use tonic::transport::server::TcpConnectInfo;
use unum_proto::model::{Principal, Who};

use super::problem::Problem;
use crate::frontend::credentials::Claim;
use crate::service::auth::login::LogInService;

/// Hosts that may see more than whether the replica is alive and ready, without showing who they are.
#[derive(Debug, Clone)]
pub enum Trusted {
    /// Every one: nobody shows who he is in this cluster.
    All,
    /// This one, and those of some networks.
    Of(Arc<[IpNet]>),
}

impl Trusted {
    /// Where callers show who they are, only this host and those networks.
    pub fn new(is_secured: bool, networks: &[IpNet]) -> Self {
        if is_secured { Self::Of(networks.into()) } else { Self::All }
    }

    /// Whether another host is trusted.
    fn has(&self, from: IpAddr) -> bool {
        match self {
            Self::All => true,
            Self::Of(networks) => networks.iter().any(|network| network.contains(&from)),
        }
    }
}

/// What a host hears that is not trusted.
pub fn not_for_all() -> (StatusCode, &'static str) {
    (StatusCode::FORBIDDEN, "access is limited to this host and the hosts listed in --metrics-from\n")
}

/// Who is at the other end of a connection.
#[derive(Debug, Clone)]
pub struct Caller {
    /// His address.
    host: IpAddr,
    /// Whether the connection comes from the replica's own host.
    pub is_local: bool,
    /// Whether his host is one of the trusted ones.
    pub is_trusted: bool,
    /// Whether nobody else reads what he says.
    is_private: bool,
    /// By his certificate.
    shown: Option<Principal>,
}

impl Caller {
    /// Somebody there.
    pub fn at(socket: &TcpConnectInfo, trusted: &Trusted) -> Self {
        let host = socket.remote_addr().map_or(IpAddr::from([0, 0, 0, 0]), |from| from.ip().to_canonical());
        let is_local = host.is_loopback() || socket.local_addr().is_some_and(|at| at.ip().to_canonical() == host);
        Self { host, is_local, is_trusted: is_local || trusted.has(host), is_private: host.is_loopback(), shown: None }
    }

    /// The same, encrypted; who he is by his certificate, if he has one.
    #[must_use]
    pub fn over_tls(self, shown: Option<Principal>) -> Self {
        Self { is_private: true, shown, ..self }
    }

    /// His address.
    pub fn host(&self) -> String {
        self.host.to_string()
    }

    /// Who sent a request, and the name that it is shown under.
    ///
    /// # Errors
    /// When he has not shown it, where he has to.
    pub async fn who(&self, headers: &HeaderMap, log_ins: &LogInService) -> Result<(Principal, String), Problem> {
        let claim = Claim::of(headers.get(AUTHORIZATION).map(HeaderValue::as_bytes));
        let claim = claim.map_err(|error| Problem::not_known(error.to_string()))?;
        if !log_ins.is_needed() {
            return match claim {
                Claim::Nothing => Ok((Principal::Anybody, String::new())),
                Claim::Password(user, password) if password.is_empty() => Ok((Principal::Anybody, user)),
                // Nobody may believe that it was looked at.
                Claim::Password(..) | Claim::Token(_) => {
                    Err(Problem::not_known("authentication is disabled on this cluster; omit the password or token"))
                }
            };
        }
        if !self.is_private {
            return Err(Problem::forbidden("this cluster requires TLS; connect with https://"));
        }
        let who = match claim {
            Claim::Password(user, password) => log_ins.log_in_again(&user, password, &self.host()).await?,
            Claim::Token(token) => log_ins.whose(&token).map_err(Problem::not_known)?,
            Claim::Nothing => match &self.shown {
                Some(who @ Principal::Known(Who::User(_))) => who.clone(),
                Some(other) => {
                    return Err(Problem::forbidden(format!("{other} may not run queries; authenticate as a user")));
                }
                None => {
                    return Err(Problem::not_known(
                        "authentication required: send a user and password, a bearer token, or a client certificate",
                    ));
                }
            },
        };
        let name = who.user().map_or_else(String::new, ToString::to_string);
        Ok((who, name))
    }
}

/// Refuses what a browser sends for a page: whoever opens a page would ask, and change, what only he reaches. Where nobody shows who he is
/// (`is_open`), a page could even have a name of its own lead here.
///
/// # Errors
/// When it is so.
pub fn is_no_page(head: &Parts, is_open: bool) -> Result<(), Problem> {
    const SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
    let is_typed = head.headers.get(SITE).is_none_or(|site| site == "none");
    if head.headers.contains_key(ORIGIN) || !is_typed {
        return Err(Problem::forbidden("requests from browser pages are rejected; call the API from a backend"));
    }
    let host = head.headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = host.or_else(|| head.uri.authority().map(Authority::as_str)).unwrap_or_default();
    match is_open && !is_of_this_network(host) {
        true => Err(Problem::forbidden(format!(
            "host {host:?} is rejected to prevent DNS rebinding while authentication is disabled; use an IP address, \
             a host name without dots, or a private domain (.local, .internal)"
        ))),
        false => Ok(()),
    }
}

/// Whether no stranger can have a name server say where that is.
fn is_of_this_network(host: &str) -> bool {
    const NEVER_PUBLIC: [&str; 7] = ["local", "localhost", "internal", "lan", "home", "corp", "test"];
    const HOME: &str = "home.arpa";
    let name = host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(host, |(name, _)| name);
    let name = name.trim_end_matches('.');
    let is_address = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let last = name.rsplit_once('.').map(|(_, last)| last);
    // Other names under arpa belong to whoever has the addresses.
    let is_at_home =
        name.to_ascii_lowercase().strip_suffix(HOME).is_some_and(|name| name.is_empty() || name.ends_with('.'));
    is_address
        || is_at_home
        || last.is_none_or(|last| NEVER_PUBLIC.iter().any(|known| known.eq_ignore_ascii_case(last)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_a_stranger_can_have_are_not_of_this_network() {
        for own in [
            "10.0.0.1:7401",
            "[::1]:7401",
            "localhost:7401",
            "db-1",
            "unum-0.unum.default.svc.cluster.local:7401",
            "db.home.arpa",
            "",
        ] {
            assert!(is_of_this_network(own), "{own}");
        }
        for other in [
            "example.com:7401",
            "rebound.example.com",
            "10.0.0.1.example.com:80",
            "1.2.3",
            "example.com.:7401",
            "a.8.b.d.0.1.0.0.2.ip6.arpa",
            "athome.arpa",
        ] {
            assert!(!is_of_this_network(other), "{other}");
        }
    }
}
