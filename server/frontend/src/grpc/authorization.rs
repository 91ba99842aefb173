//! Per-method gRPC authorization by kind of caller, applied when authentication is enabled.
//!
//! Unlisted methods are denied. The services additionally check a user's grants.

use std::collections::BTreeSet;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::Either;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{Request, Response};
use tonic::Status;
use tonic::body::Body;
use tower::Service;
use unum_proto::model::{Principal, Who};
use unum_service::auth::login::LogInService;
use unum_service::auth::principal::Requester;

use crate::credentials::Claim;

/// Kinds of callers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Replica,
    Node,
    User,
}

const ALL: &[Kind] = &[Kind::Replica, Kind::Node, Kind::User];
const USERS: &[Kind] = &[Kind::User];

/// The client port's methods and the kinds of caller allowed for each. The services themselves check that a node acts
/// only as itself.
const METHODS: [(&str, &[Kind]); 43] = [
    ("/unum.v1.Access/CreateToken", USERS),
    ("/unum.v1.Access/Enroll", ALL),
    ("/unum.v1.Access/LogIn", USERS),
    ("/unum.v1.Access/Renew", &[Kind::Node]),
    ("/unum.v1.Admin/Backup", USERS),
    // Replicas call this to join.
    ("/unum.v1.Admin/Change", &[Kind::Replica, Kind::User]),
    ("/unum.v1.Admin/Status", ALL),
    ("/unum.v1.Collectors/Watch", ALL),
    ("/unum.v1.Config/Report", ALL),
    ("/unum.v1.Config/Watch", ALL),
    ("/unum.v1.Founding/Init", USERS),
    ("/unum.v1.HistoryExport/ExportBlock", USERS),
    ("/unum.v1.HistoryExport/ListBlocks", USERS),
    ("/unum.v1.Ingest/Presence", ALL),
    ("/unum.v1.Ingest/Publish", ALL),
    ("/unum.v1.Ingest/Register", ALL),
    ("/unum.v1.Ingest/Release", ALL),
    ("/unum.v1.LiveQuery/Follow", USERS),
    ("/unum.v1.Query/Execute", USERS),
    ("/unum.v1.Query/LookUp", USERS),
    ("/unum.v1.QueryWatch/Watch", USERS),
    ("/unum.v1.Sessions/ReportKill", ALL),
    ("/unum.v1.Sessions/WatchKills", ALL),
    ("/unum.v1.Settings/Read", ALL),
    ("/unum.v1.Tables/Describe", ALL),
    ("/unum.v1.Tables/FindTextColumns", ALL),
    ("/unum.v1.Upgrade/Finalize", USERS),
    ("/unum.v1.Upgrade/Status", USERS),
    ("/arrow.flight.protocol.FlightService/DoAction", USERS),
    ("/arrow.flight.protocol.FlightService/DoExchange", USERS),
    ("/arrow.flight.protocol.FlightService/DoGet", USERS),
    ("/arrow.flight.protocol.FlightService/DoPut", USERS),
    ("/arrow.flight.protocol.FlightService/GetFlightInfo", USERS),
    ("/arrow.flight.protocol.FlightService/GetSchema", USERS),
    ("/arrow.flight.protocol.FlightService/Handshake", USERS),
    ("/arrow.flight.protocol.FlightService/ListActions", USERS),
    ("/arrow.flight.protocol.FlightService/ListFlights", USERS),
    ("/arrow.flight.protocol.FlightService/PollFlightInfo", USERS),
    ("/grpc.health.v1.Health/Check", ALL),
    ("/grpc.health.v1.Health/List", ALL),
    ("/grpc.health.v1.Health/Watch", ALL),
    ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", USERS),
    ("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", USERS),
];

/// Methods that need no authentication.
const OPEN: [&str; 6] = [
    "/arrow.flight.protocol.FlightService/Handshake",
    "/unum.v1.Access/Enroll",
    "/unum.v1.Access/LogIn",
    "/grpc.health.v1.Health/Check",
    "/grpc.health.v1.Health/List",
    "/grpc.health.v1.Health/Watch",
];

/// The full names of the client port's services.
pub(super) fn services() -> BTreeSet<&'static str> {
    METHODS.iter().filter_map(|(path, _)| path.trim_start_matches('/').split_once('/')).map(|(name, _)| name).collect()
}

fn may_call(who: &Who, path: &str) -> bool {
    let kind = match who {
        Who::Replica(_) => Kind::Replica,
        Who::Node(_) => Kind::Node,
        Who::User(_) => Kind::User,
    };
    METHODS.iter().any(|(method, kinds)| *method == path && kinds.contains(&kind))
}

/// Middleware that authorizes each call by method.
#[derive(Debug, Clone)]
pub(super) struct Authorization<S> {
    service: S,
    /// Shared, because the middleware is cloned for each connection and request.
    log_ins: Arc<LogInService>,
}

impl<S> Authorization<S> {
    /// Wraps `service`. `log_ins` verifies the tokens of clients without a certificate.
    pub(super) fn new(service: S, log_ins: Arc<LogInService>) -> Self {
        Self { service, log_ins }
    }

    /// Authorizes a request and attaches its principal.
    fn check(&self, request: &mut Request<Body>) -> Result<(), Status> {
        if request.extensions().get::<Principal>().is_none()
            && let Ok(Claim::Token(token)) = Claim::of(request.headers().get(AUTHORIZATION).map(HeaderValue::as_bytes))
        {
            let user = self.log_ins.verify_token(&token).map_err(Status::unauthenticated)?;
            request.extensions_mut().insert(user);
        }
        let path = request.uri().path();
        match request.extensions().get::<Principal>() {
            Some(Principal::Anybody) => Ok(()),
            Some(Principal::LoggedIn { user, .. }) if may_call(&Who::User(user.clone()), path) => Ok(()),
            Some(Principal::Known(who)) if may_call(who, path) => Ok(()),
            Some(who) => Err(Status::permission_denied(format!(
                "{who} may not call {}; connect as a user, with --profile or --user",
                path.trim_start_matches('/')
            ))),
            None if OPEN.contains(&path) => Ok(()),
            None => Err(Status::unauthenticated(
                "authentication required: the client certificate is missing or was revoked; pass --certs DIR with a \
                 valid certificate, or log in with --user NAME; for an agent, pass --enroll with a new token",
            )),
        }
    }
}

impl<S: Service<Request<Body>, Response = Response<Body>>> Service<Request<Body>> for Authorization<S> {
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<Ready<Result<Response<Body>, S::Error>>, S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        match self.check(&mut request) {
            Ok(()) => Either::Right(self.service.call(request)),
            Err(why) => Either::Left(ready(Ok(why.into_http()))),
        }
    }
}

/// Who sent a request.
pub(super) fn principal<T>(request: &tonic::Request<T>) -> Result<Principal, Status> {
    let shown = request.extensions().get::<Principal>().cloned();
    shown.ok_or_else(|| Status::permission_denied("the request is not authenticated"))
}

/// The request's principal and remote address.
pub(crate) fn requester<T>(request: &tonic::Request<T>) -> Result<Requester, Status> {
    let host = request.remote_addr().map_or_else(String::new, |addr| addr.to_string());
    Ok(Requester { who: principal(request)?, host, connection: None, keeps_session: true })
}

/// Creates a `PERMISSION_DENIED` status.
pub(super) fn denied(why: impl std::fmt::Display) -> Status {
    Status::permission_denied(why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the `.proto` files, so that a new method fails the test until it has a rule.
    #[test]
    fn every_grpc_method_has_an_authorization_rule() {
        let dir = "../../proto/proto/unum/v1";
        let mut methods = Vec::new();
        for file in std::fs::read_dir(dir).unwrap() {
            let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
            let mut service = "";
            for line in text.lines() {
                let words: Vec<&str> = line.split([' ', '(']).filter(|word| !word.is_empty()).collect();
                match words[..] {
                    ["service", name, ..] => service = name,
                    ["rpc", name, ..] => methods.push(format!("/unum.v1.{service}/{name}")),
                    _ => {}
                }
            }
        }
        // These are served only on the peer port.
        let of_peers =
            ["/unum.v1.Replica/", "/unum.v1.HistoryTransfer/", "/unum.v1.TotalsTransfer/", "/unum.v1.Founding/Found"];
        methods.retain(|method| !of_peers.iter().any(|prefix| method.starts_with(prefix)));
        let known = |method: &String| METHODS.iter().any(|(known, _)| known == method);
        assert!(methods.len() >= 11, "{methods:?}");
        assert_eq!(methods.into_iter().filter(|method| !known(method)).collect::<Vec<_>>(), Vec::<String>::new());
        let agent = Who::Node(unum_proto::model::NodeKey::parse("a", "b").unwrap());
        assert!(may_call(&agent, "/unum.v1.Ingest/Publish") && !may_call(&agent, "/unum.v1.Query/Execute"));
        assert!(!may_call(&Who::User("a".parse().unwrap()), "/unum.v1.Replica/Vote"));
    }
}
