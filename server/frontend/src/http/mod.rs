//! The HTTP frontend: health checks (`/livez` or `/healthz`, and `/readyz`), `/metrics`, the API under `/v1`, and the web
//! console at `/`.
//!
//! Probes use plaintext. When authentication is enabled, users connect over TLS on the same port.

mod api;
mod assets;
mod auth;
mod bodies;
mod cluster;
mod cookie;
mod event_encoding;
mod events;
mod fields;
mod follow;
mod header_timer;
mod host_names;
mod json_fields;
mod origin;
mod over_limit;
mod probes;
mod problem;
mod publisher;
mod push;
mod query;
mod report;
mod request;
mod response;
mod session;

use std::future::{Ready, ready};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Extension;
use axum::http::header::{CONTENT_SECURITY_POLICY, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, Uri};
use axum::response::Response;
use axum::routing::{any, get};
use axum::{Router, middleware};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use metrics_exporter_prometheus::PrometheusHandle;
use tokio::task::JoinSet;
use tokio_util::either::Either;
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;
use tower::Layer;
use unum_service::cluster::init::InitialMember;
use unum_service::ingest::ShedPushes;
use unum_service::ingest::upload::UploadService;
use unum_service::live::LiveQueries;

pub use self::api::QueryApi;
pub use self::auth::Trusted;
use self::auth::{Caller, SEND_CREDENTIALS, untrusted_host};
use self::bodies::Bodies;
use self::header_timer::HeaderTimer;
pub use self::host_names::HostNames;
use self::over_limit::{Cause, OverLimit};
pub use self::probes::Probes;
use self::problem::Problem;
use self::push::memory::Pool;
use super::connection_limits::HTTP_CONNECTIONS_MAX;
use super::connections::{Accepted, Bounds, Connection, MemberAddresses, SharedSlots};
use super::listener::Listener;
use super::local_users::LocalUsers;
use super::publishing::Publishing;
use super::revocations::Revocations;
use super::tls::secure;
use super::wrong_protocol::{self, Opening, Protocol};

/// The time allowed for a request's headers, from their first byte.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The buffer of a connection without one of the port's own slots. There can be thousands of such connections, so it
/// holds only the longest URL that hyper accepts, and 16 KiB of other headers.
const SMALL_BUFFER_BYTES: usize = 80 * 1024;

/// What the routes that publish and follow need.
#[derive(Debug)]
pub struct Publishers {
    pub uploads: UploadService,
    pub publishing: Publishing,
    pub live: LiveQueries,
    /// The gRPC port's connection slots, which a fleet borrows.
    pub client_slots: SharedSlots,
    pub shed: ShedPushes,
}

/// The routes, and the means to identify their callers.
#[derive(Debug)]
struct Server {
    routes: Router,
    /// The routes that a connection over the limit may use too.
    probes: Router,
    trusted: Trusted,
    revocations: Revocations,
    client_slots: SharedSlots,
    shed: ShedPushes,
}

/// Where a connection found room.
#[derive(Debug)]
enum Room {
    Own,
    Borrowed,
    OverLimit(Cause),
}

/// Serves the HTTP port until `stop`, then completes the requests in progress.
pub async fn serve(
    listener: Listener,
    (probes, queries): (Probes, QueryApi),
    publishers: Publishers,
    trusted: Trusted,
    revocations: Revocations,
    stop: CancellationToken,
) {
    let Publishers { uploads, publishing, live, client_slots, shed } = publishers;
    let pool = Arc::new(Pool::new(shed.clone()));
    let publishers = push::routes(queries.clone(), uploads, Arc::clone(&pool))
        .merge(follow::routes(queries.clone(), live, client_slots.clone()))
        .merge(publisher::routes(queries.clone(), publishing, pool, client_slots.clone(), stop.clone()));
    let api = query::routes(queries.clone())
        .merge(report::routes(queries.clone()))
        .layer(middleware::from_fn_with_state(queries.clone(), session::renew))
        .merge(session::routes(queries.clone()))
        .merge(publishers)
        .layer(middleware::from_fn(session::without_password_dialog))
        .layer(middleware::from_fn_with_state(queries.clone(), cluster::check));
    let (routes, probes) = (api.merge(assets::routes(queries)), probes::routes(probes).merge(liveness()));
    serve_routes(listener, Server { routes, probes, trusted, revocations, client_slots, shed }, stop).await;
}

/// Serves the HTTP port of a replica that is waiting for `unum init`, until `stop`.
pub async fn serve_founder(
    listener: Listener,
    founder: InitialMember,
    metrics: PrometheusHandle,
    trusted: Trusted,
    stop: CancellationToken,
) {
    let waiting = founder.waiting_message();
    let no_api = move || ready(Problem::wrong(waiting).with_status(StatusCode::SERVICE_UNAVAILABLE));
    let not_ready =
        move || async move { (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {}\n", founder.waiting_message())) };
    let render = async move |Extension(caller): Extension<Caller>| {
        if caller.is_trusted { Ok(probes::metrics_text(&metrics)) } else { Err(untrusted_host()) }
    };
    let routes = Router::new().route("/", get(not_ready.clone())).route("/v1/{*path}", any(no_api));
    let probes = Router::new().route("/readyz", get(not_ready)).route("/metrics", get(render)).merge(liveness());
    let (revocations, client_slots, shed) = Default::default();
    serve_routes(listener, Server { routes, probes, trusted, revocations, client_slots, shed }, stop).await;
}

async fn serve_routes(listener: Listener, mut server: Server, stop: CancellationToken) {
    server.routes = server
        .routes
        .merge(server.probes.clone())
        .fallback(no_route(StatusCode::NOT_FOUND))
        .method_not_allowed_fallback(no_route(StatusCode::METHOD_NOT_ALLOWED))
        .layer(middleware::from_fn_with_state(Bodies::new(server.shed.clone()), bodies::charge))
        .layer(middleware::map_response(add_security_headers));
    server.probes =
        over_limit::routes(server.probes, server.shed.clone()).layer(middleware::map_response(add_security_headers));
    let (certificates, local_users, server) = (listener.certificates(), listener.local_users(), Arc::new(server));
    let connections = listener.connections(Bounds::of(HTTP_CONNECTIONS_MAX), MemberAddresses::default());
    let connections = connections.borrowing_from(server.client_slots.clone());
    let serve = |connection: Connection, room: Room| {
        let (certificates, server, stop) = (certificates.clone(), Arc::clone(&server), stop.clone());
        async move {
            if let Err(error) = serve_one(connection, room, certificates.as_ref(), local_users, &server, stop).await {
                tracing::debug!(%error, "HTTP connection closed");
            }
        }
    };
    let (mut served, mut over_limit) = (JoinSet::new(), OverLimit::default());
    loop {
        tokio::select! {
            accepted = connections.accept() => match accepted {
                Accepted::Taken(connection) => {
                    let room = if connections.owns(&connection) { Room::Own } else { Room::Borrowed };
                    served.spawn(serve(connection, room));
                }
                Accepted::Turned(stream, why) => match Connection::over_limit(stream) {
                    Ok(connection) => {
                        over_limit.spawn(connection.address(), serve(connection, Room::OverLimit(Cause(why)))).await;
                    }
                    Err(error) => tracing::debug!(%error, "HTTP connection closed"),
                },
            },
            Some(_) = served.join_next() => {}
            () = stop.cancelled() => break,
        }
    }
    while served.join_next().await.is_some() {}
}

async fn serve_one(
    connection: Connection,
    room: Room,
    certificates: Option<&unum_proto::pki::tls::Certificates>,
    local_users: LocalUsers,
    server: &Server,
    stop: CancellationToken,
) -> std::io::Result<()> {
    let mut caller = Caller::new(&connection.connect_info(), &server.trusted);
    let slot = connection.slot_handle();
    let Some(opening) = stop.run_until_cancelled(Opening::of(&connection)).await else { return Ok(()) };
    if caller.is_local {
        let Some(admitted) = stop.run_until_cancelled(local_users.admit(&connection)).await else { return Ok(()) };
        caller.refusal = admitted.err().map(Arc::from);
    }
    let stream = match (opening?, certificates) {
        (Opening::Silent, _) => {
            wrong_protocol::log_silence(&caller.host());
            return Ok(());
        }
        (Opening::Tls, None) => {
            wrong_protocol::log_unexpected_tls(&caller.host());
            // Serve the connection as plain HTTP. The TLS handshake then gets a 400 response, which clients recognize.
            Either::Left(connection)
        }
        (Opening::Plain(protocol), _) if protocol != Protocol::Http1 => {
            protocol.reject(connection, "HTTP").await;
            return Ok(());
        }
        (Opening::Tls, Some(certificates)) => {
            let (stream, identity) = secure(connection, certificates, &server.revocations).await?;
            caller = caller.over_tls(identity);
            Either::Right(Box::new(stream))
        }
        _ => Either::Left(connection),
    };
    let mut builder = http1::Builder::new();
    let timer = HeaderTimer::default();
    builder.timer(timer.clone()).header_read_timeout(REQUEST_TIMEOUT);
    let stream = InspectReader::new(stream, move |_: &[u8]| timer.note_read());
    if !matches!(room, Room::Own) {
        builder.max_buf_size(SMALL_BUFFER_BYTES);
    }
    let routes = match room {
        Room::Own | Room::Borrowed => server.routes.clone(),
        Room::OverLimit(cause) => {
            builder.keep_alive(false);
            server.probes.clone().layer(Extension(cause))
        }
    };
    let service = TowerToHyperService::new(Extension(slot).layer(Extension(caller).layer(routes)));
    let mut serving = pin!(builder.serve_connection(TokioIo::new(stream), service));
    tokio::select! {
        served = serving.as_mut() => served,
        () = stop.cancelled() => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    }
    .map_err(std::io::Error::other)
}

/// Keeps browsers from running, framing or embedding a response. The console's files bring their own policy.
async fn add_security_headers(mut response: Response) -> Response {
    const RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");
    let (headers, value) = (response.headers_mut(), HeaderValue::from_static);
    headers.insert(X_CONTENT_TYPE_OPTIONS, value("nosniff"));
    headers.insert(RESOURCE_POLICY, value("same-origin"));
    headers.entry(CONTENT_SECURITY_POLICY).or_insert(value("default-src 'none'; frame-ancestors 'none'"));
    response
}

/// The handler for unknown paths and methods.
fn no_route(status: StatusCode) -> impl Fn(Method, Uri) -> Ready<Problem> + Clone + Send + Sync + 'static {
    move |method, uri| {
        let remedy = match status {
            _ if uri.path().ends_with("/login") => SEND_CREDENTIALS,
            StatusCode::METHOD_NOT_ALLOWED => {
                "use a method from the Allow header, such as POST for /v1/query, /v1/push and /v1/report"
            }
            _ => {
                "use POST /v1/query or /v1/watch with SQL as the body, POST /v1/push?node_type=app&id=ID&table=NAME \
                 with rows as the body, or GET /healthz, /readyz, /metrics or / (the console); a reverse proxy \
                 must strip its path prefix"
            }
        };
        let why = format!("no route for {method} {}; {remedy}; see /v1/openapi.json", uri.path());
        ready(Problem::wrong(why).with_status(status))
    }
}

/// Probes that succeed whenever the process responds.
fn liveness() -> Router {
    Router::new().route("/healthz", get(|| async { "ok\n" })).route("/livez", get(|| async { "ok\n" }))
}
