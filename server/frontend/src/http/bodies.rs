//! The memory of request bodies, which clients share fairly.
//!
//! A request is charged before its body is read, until its response begins. When the memory runs out, a request
//! displaces an unfinished upload of the client that holds the most.

use std::collections::{BTreeMap, HashMap};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{Extension, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use hyper::body::{Frame, SizeHint};
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use unum_common::fair_share::share;
use unum_common::log_throttle::LogThrottle;
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_service::auth::login::network_of;
use unum_service::ingest::ShedPushes;

use super::auth::Caller;
use super::problem::Problem;
use super::push;
use super::request::drain;

const BYTES_MAX: usize = 128 * 1024 * 1024;

/// A body of this size is covered by the limit on connections, so heartbeats, leases and probes are never refused here.
pub(super) const FREE_BYTES: usize = 16 * 1024;

#[derive(Debug)]
pub(super) struct Bodies {
    ledger: Mutex<Ledger>,
    shed: ShedPushes,
}

#[derive(Debug, Default)]
struct Ledger {
    bytes: usize,
    clients: HashMap<String, Client>,
    next_serial: u64,
}

#[derive(Debug, Default)]
struct Client {
    bytes: usize,
    /// The oldest comes first.
    requests: BTreeMap<u64, Held>,
}

#[derive(Debug)]
struct Held {
    bytes: usize,
    /// Ends the upload. `None` once the body is complete, because the request may then have effects.
    displace: Option<CancellationToken>,
}

/// One request's memory, which is released on drop.
#[derive(Debug)]
struct Charge {
    key: Key,
    displaced: CancellationToken,
}

#[derive(Debug, Clone)]
struct Key {
    bodies: Arc<Bodies>,
    client: String,
    serial: u64,
}

impl Bodies {
    pub(super) fn new(shed: ShedPushes) -> Arc<Self> {
        Arc::new(Self { ledger: Mutex::default(), shed })
    }

    fn charge(self: &Arc<Self>, client: String, bytes: usize) -> Option<Charge> {
        let mut ledger = self.ledger.lock();
        let own = ledger.clients.get(&client).map_or(0, |own| own.bytes) + bytes;
        if own > share(BYTES_MAX) {
            return None;
        }
        while ledger.bytes + bytes > BYTES_MAX {
            ledger.displace_above(own)?;
        }
        let (serial, displaced) = (ledger.next_serial, CancellationToken::new());
        ledger.next_serial += 1;
        ledger.bytes += bytes;
        let account = ledger.clients.entry(client.clone()).or_default();
        account.bytes += bytes;
        account.requests.insert(serial, Held { bytes, displace: Some(displaced.clone()) });
        Some(Charge { key: Key { bodies: Arc::clone(self), client, serial }, displaced })
    }

    fn refuse(&self, caller: &Caller) -> Response {
        static LOG: LogThrottle = LogThrottle::new();
        self.shed.count();
        if let Some(before) = LOG.now() {
            tracing::warn!(
                from = caller.host(),
                before,
                "HTTP request rejected: its address has too many bodies in progress"
            );
        }
        Problem::too_many(
            "this replica is busy with other HTTP requests, and this address has used its share of the memory for \
             their bodies; retry later, or use another replica",
        )
        .into_response()
    }
}

impl Ledger {
    /// Ends the oldest upload of the client that holds the most, if that is more than `bytes`.
    fn displace_above(&mut self, bytes: usize) -> Option<()> {
        let uploads = self.clients.iter().filter(|(_, client)| client.bytes > bytes).filter_map(|(name, client)| {
            let (serial, _) = client.requests.iter().find(|(_, held)| held.displace.is_some())?;
            Some((client.bytes, name, *serial))
        });
        let (client, serial) = uploads.max().map(|(_, name, serial)| (name.clone(), serial))?;
        self.release(&client, serial)?.displace?.cancel();
        Some(())
    }

    fn release(&mut self, client: &str, serial: u64) -> Option<Held> {
        let account = self.clients.get_mut(client)?;
        let held = account.requests.remove(&serial)?;
        account.bytes -= held.bytes;
        self.bytes -= held.bytes;
        if account.requests.is_empty() {
            self.clients.remove(client);
        }
        Some(held)
    }
}

impl Key {
    /// Protects the request from being displaced. Returns false if it is too late for that.
    fn complete(&self) -> bool {
        let mut ledger = self.bodies.ledger.lock();
        let held = ledger.clients.get_mut(&self.client).and_then(|client| client.requests.get_mut(&self.serial));
        held.map(|held| held.displace = None).is_some()
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.key.bodies.ledger.lock().release(&self.key.client, self.key.serial);
    }
}

/// Middleware that charges a request for its body.
pub(super) async fn charge(
    State(bodies): State<Arc<Bodies>>,
    Extension(caller): Extension<Caller>,
    request: Request,
    next: Next,
) -> Response {
    let declared = request.body().size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok());
    let bytes = match request.uri().path() {
        // Its options can cost as much as a small body, and a large body has a limit of its own.
        push::PATH => push::memory::SMALL_BODY_BYTES_MAX,
        _ => declared.unwrap_or(usize::MAX).min(MESSAGE_BYTES_MAX),
    };
    if bytes <= FREE_BYTES {
        return next.run(request).await;
    }
    let Some(charge) = bodies.charge(network_of(&caller.host()), bytes) else {
        drain(request.into_body()).await;
        return bodies.refuse(&caller);
    };
    let displaced = Box::pin(charge.displaced.clone().cancelled_owned());
    let response = next.run(request.map(|body| Body::new(Upload { body, key: charge.key.clone(), displaced }))).await;
    // A route that ignores its body is not affected.
    if charge.displaced.is_cancelled() && response.status().is_client_error() {
        bodies.refuse(&caller)
    } else {
        response
    }
}

/// A body that fails if its request is displaced.
struct Upload {
    body: Body,
    key: Key,
    displaced: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl HttpBody for Upload {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.displaced.as_mut().poll(context).is_pending() {
            let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
            if frame.is_some() || self.key.complete() {
                return Poll::Ready(frame);
            }
        }
        Poll::Ready(Some(Err(axum::Error::new("another client needs the memory"))))
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1024 * 1024;

    fn fill(bodies: &Arc<Bodies>, client: &str) -> Vec<Charge> {
        std::iter::from_fn(|| bodies.charge(client.to_owned(), MIB)).collect()
    }

    fn kept(charges: &[Charge]) -> usize {
        charges.iter().filter(|charge| !charge.displaced.is_cancelled()).count()
    }

    #[test]
    fn clients_that_want_everything_end_with_equal_shares() {
        let bodies = Bodies::new(ShedPushes::default());
        let first = fill(&bodies, "a");
        assert_eq!(kept(&first), 96);
        let all = [first, fill(&bodies, "b"), fill(&bodies, "c"), fill(&bodies, "d")];
        assert_eq!(all.each_ref().map(|charges| kept(charges)), [32; 4]);
        assert!(all[0][0].displaced.is_cancelled() && !all[0][0].key.complete(), "the oldest upload goes first");
        drop(all);
        let ledger = bodies.ledger.lock();
        assert_eq!((ledger.bytes, ledger.clients.len()), (0, 0));
    }

    #[test]
    fn complete_request_is_not_displaced() {
        let bodies = Bodies::new(ShedPushes::default());
        let first = fill(&bodies, "a");
        assert!(first.iter().all(|charge| charge.key.complete()));
        assert_eq!((kept(&fill(&bodies, "b")), kept(&first)), (32, 96));
    }
}
