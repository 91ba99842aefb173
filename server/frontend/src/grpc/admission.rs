//! Middleware for the calls of nodes: sheds writes under overload, before authentication and decoding, and holds
//! refusals during a retry storm. `ingest` does the same for each push of a stream.

use std::task::{Context, Poll};

use futures::future::{BoxFuture, Either};
use hyper::header::HeaderName;
use hyper::{Request, Response};
use tokio::time::Instant;
use tonic::body::Body;
use tonic::{Code, Status};
use tower::Service;

use crate::overload::{self, Overload};

/// The metadata with the retry delay, as gRPC's own retry policies read it.
const PUSHBACK_MS: HeaderName = HeaderName::from_static("grpc-retry-pushback-ms");

/// The methods of nodes. Those that may be shed have a label for the metric. A stream costs less to open once than to
/// refuse repeatedly, a release is not retried for long, and an operator waits for a kill.
const METHODS: [(&str, Option<&str>); 11] = [
    ("/unum.v1.Collectors/Watch", None),
    ("/unum.v1.Config/Report", Some("report")),
    ("/unum.v1.Config/Watch", None),
    ("/unum.v1.Ingest/Publish", None),
    ("/unum.v1.Ingest/Register", Some("register")),
    ("/unum.v1.Ingest/Release", None),
    ("/unum.v1.Sessions/ReportKill", None),
    ("/unum.v1.Sessions/WatchKills", None),
    ("/unum.v1.Settings/Read", None),
    ("/unum.v1.Tables/Describe", None),
    ("/unum.v1.Tables/FindTextColumns", None),
];

#[derive(Debug, Clone)]
pub(super) struct Admission<S> {
    pub service: S,
    pub overload: Overload,
}

impl<S> Service<Request<Body>> for Admission<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, BoxFuture<'static, Result<Response<Body>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some((_, label)) = METHODS.into_iter().find(|(path, _)| *path == request.uri().path()) else {
            return Either::Left(self.service.call(request));
        };
        let (arrived, overload) = (Instant::now(), self.overload.clone());
        if label.is_some_and(|label| overload.sheds(label)) {
            let refusal: Response<Body> = Status::unavailable(overload::MESSAGE).into_http();
            return Either::Right(Box::pin(async move { Ok(held(refusal, arrived).await) }));
        }
        let response = self.service.call(request);
        Either::Right(Box::pin(async move {
            if label.is_some() {
                // hyper notices a cancelled call only while it is pending. Give it that chance before the write starts.
                tokio::task::yield_now().await;
            }
            let response = response.await?;
            let must_hold = is_retried(&response) && overload.is_retry_storm();
            Ok(if must_hold { held(response, arrived).await } else { response })
        }))
    }
}

/// Whether the call had no effect, and clients will repeat it.
fn is_retried(response: &Response<Body>) -> bool {
    Status::from_header_map(response.headers())
        .is_some_and(|status| matches!(status.code(), Code::Unavailable | Code::FailedPrecondition))
}

async fn held(mut refusal: Response<Body>, arrived: Instant) -> Response<Body> {
    let retry_after_ms = overload::hold(arrived).await;
    refusal.headers_mut().insert(PUSHBACK_MS, retry_after_ms.into());
    refusal
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use futures::FutureExt;
    use futures::future::join_all;

    use super::*;

    type Reply = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    /// Starts a call to a handler that counts its runs.
    fn call(overload: &Overload, path: &str, runs: &Arc<AtomicUsize>) -> Reply {
        let runs = Arc::clone(runs);
        let service = tower::service_fn(move |_: Request<Body>| {
            let runs = Arc::clone(&runs);
            async move {
                runs.fetch_add(1, Ordering::Relaxed);
                Ok::<_, Infallible>(Response::new(Body::empty()))
            }
        });
        let request = Request::post(path).body(Body::empty()).unwrap();
        Box::pin(Admission { service, overload: overload.clone() }.call(request))
    }

    #[tokio::test]
    async fn overload_refuses_registrations_with_a_delay_but_no_queries_or_streams() {
        let (overload, runs) = (Overload::with_backlog(Duration::from_secs(200)), Arc::<AtomicUsize>::default());
        let calls = |path: &str| (0..20).map(|_| call(&overload, path, &runs)).collect::<Vec<_>>();
        let [queries, streams, registrations] =
            ["/unum.v1.Query/Execute", "/unum.v1.Config/Watch", "/unum.v1.Ingest/Register"].map(calls);
        join_all(queries.into_iter().chain(streams)).await;
        assert_eq!(runs.swap(0, Ordering::Relaxed), 40);

        let responses = join_all(registrations).await.into_iter().map(Result::unwrap);
        let refusals: Vec<_> = responses.filter_map(|response| Status::from_header_map(response.headers())).collect();
        assert!(!refusals.is_empty());
        assert_eq!(refusals.len() + runs.load(Ordering::Relaxed), 20);
        for refusal in refusals {
            let delay_ms = refusal.metadata().get("grpc-retry-pushback-ms").unwrap().to_str().unwrap();
            assert_eq!(refusal.code(), Code::Unavailable);
            assert!((1_000..=2_000).contains(&delay_ms.parse::<u32>().unwrap()), "{delay_ms}");
        }
    }

    #[tokio::test]
    async fn write_that_is_cancelled_after_its_first_poll_does_not_run() {
        let runs = Arc::<AtomicUsize>::default();
        assert!(call(&Overload::new(), "/unum.v1.Config/Report", &runs).now_or_never().is_none());
        assert_eq!(runs.load(Ordering::Relaxed), 0);
    }
}
