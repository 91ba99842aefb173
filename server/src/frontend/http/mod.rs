//! The HTTP frontend: health checks (`/livez` or `/healthz`, and `/readyz`), `/metrics`, and SQL at `/v1/query`.
//!
//! Probes use plaintext. When authentication is enabled, users connect over TLS on the same port.

mod auth;
mod probes;
mod problem;
mod query;
mod request;
mod response;

use std::future::{Ready, ready};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Extension;
use axum::http::{Method, StatusCode, Uri};
use axum::routing::get;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use metrics_exporter_prometheus::PrometheusHandle;
use tokio::task::JoinSet;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;
use unum_common::process;

pub use self::auth::Trusted;
use self::auth::{Caller, not_for_all};
pub use self::probes::Probes;
use self::problem::Problem;
pub use self::query::QueryApi;
use super::connections::{Bounds, Came, Connection, MemberAddresses};
use super::listener::Listener;
use super::revocations::Revocations;
use super::tls::secure;
use crate::service::cluster::init::Founder;

/// Connections: some that probe, scrape and ask.
const CONNECTIONS: Bounds = Bounds::of(256);

/// How long a request may take to come, and a connection to ask for the next one.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// What is served to whom.
#[derive(Debug)]
struct Door {
    routes: Router,
    trusted: Trusted,
    revocations: Revocations,
}

/// Serves the HTTP port until `stop`; then finishes what was asked.
pub async fn serve(
    listener: Listener,
    (probes, queries): (Probes, QueryApi),
    trusted: Trusted,
    revocations: Revocations,
    stop: CancellationToken,
) {
    let routes = probes::routes(probes).merge(query::routes(queries)).merge(alive());
    serve_routes(listener, Door { routes, trusted, revocations }, stop).await;
}

/// Serves the HTTP port of a replica that waits for its group, until `stop`.
pub async fn serve_founder(
    listener: Listener,
    founder: Founder,
    metrics: PrometheusHandle,
    trusted: Trusted,
    stop: CancellationToken,
) {
    let not_ready =
        move || async move { (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {}\n", founder.told())) };
    let render = async move |Extension(caller): Extension<Caller>| {
        process::record();
        if caller.is_trusted { Ok(metrics.render()) } else { Err(not_for_all()) }
    };
    let routes = Router::new().route("/readyz", get(not_ready)).route("/metrics", get(render)).merge(alive());
    serve_routes(listener, Door { routes, trusted, revocations: Revocations::default() }, stop).await;
}

async fn serve_routes(listener: Listener, mut door: Door, stop: CancellationToken) {
    door.routes = door
        .routes
        .fallback(nothing_here(StatusCode::NOT_FOUND))
        .method_not_allowed_fallback(nothing_here(StatusCode::METHOD_NOT_ALLOWED));
    let (certificates, door) = (listener.certificates(), Arc::new(door));
    let connections = listener.connections(CONNECTIONS, MemberAddresses::default());
    let mut served = JoinSet::new();
    loop {
        tokio::select! {
            came = connections.accept() => {
                // Who is turned away hears nothing: there is no protocol yet.
                if let Came::Taken(connection) = came {
                    let (certificates, door, stop) = (certificates.clone(), Arc::clone(&door), stop.clone());
                    served.spawn(async move {
                        if let Err(error) = serve_one(connection, certificates.as_ref(), &door, stop).await {
                            tracing::debug!(%error, "HTTP connection closed");
                        }
                    });
                }
            }
            Some(_) = served.join_next() => {}
            () = stop.cancelled() => break,
        }
    }
    while served.join_next().await.is_some() {}
}

async fn serve_one(
    connection: Connection,
    certificates: Option<&unum_proto::pki::tls::Certificates>,
    door: &Door,
    stop: CancellationToken,
) -> std::io::Result<()> {
    let mut caller = Caller::at(&connection.connect_info(), &door.trusted);
    let stream = match certificates {
        Some(certificates) if connection.begins_with_tls().await? => {
            let (stream, shown) = secure(connection, certificates, &door.revocations).await?;
            caller = caller.over_tls(shown);
            Either::Right(Box::new(stream))
        }
        _ => Either::Left(connection),
    };
    let service = TowerToHyperService::new(door.routes.clone().layer(Extension(caller)));
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(REQUEST_TIMEOUT);
    let mut serving = pin!(server.serve_connection(TokioIo::new(stream), service));
    tokio::select! {
        served = serving.as_mut() => served,
        () = stop.cancelled() => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    }
    .map_err(std::io::Error::other)
}

/// What whoever asks for something else hears.
fn nothing_here(status: StatusCode) -> impl Fn(Method, Uri) -> Ready<Problem> + Clone + Send + Sync + 'static {
    move |method, uri| {
        let why = format!(
            "no route for {method} {}; send SQL to POST /v1/query, which /v1/openapi.json describes",
            uri.path()
        );
        ready(Problem::wrong(why).with_status(status))
    }
}

/// The process answers: that is all.
fn alive() -> Router {
    Router::new().route("/healthz", get(|| async { "ok\n" })).route("/livez", get(|| async { "ok\n" }))
}
