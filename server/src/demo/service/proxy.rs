//! The proxy of the `service` scenario: it follows its backends, sends them requests, and publishes those that it uses.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, timeout};
use unum_node::{Follower, Node};

use super::PUSH_INTERVAL;
use super::backend::RESPONSE;
use crate::demo::START_TIMEOUT;

pub(super) const REQUESTS_PER_S: u32 = 100;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

const BACKENDS: &str = "SELECT node_id AS backend, address FROM cluster_checks \
    WHERE is_passing AND status = 'up' AND node_id NOT IN (SELECT backend FROM drained) ORDER BY 1";

const ROUTES: &str = "SELECT node_id FROM last_known.routes WHERE backend = ?";

#[derive(Clone, Serialize, Deserialize)]
struct Route {
    backend: String,
    address: String,
}

/// The requests since the tally was last taken.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) failed: u64,
    pub(super) served_by: BTreeMap<String, u64>,
}

/// The routes for new requests. Each request keeps its own alive.
type Routes = Vec<Arc<Route>>;

pub(super) struct Proxy {
    node: Node,
    routes: watch::Receiver<Routes>,
    tally: Arc<Mutex<Tally>>,
    tasks: JoinSet<()>,
}

impl Proxy {
    pub(super) fn start(endpoints: &[String]) -> anyhow::Result<Self> {
        let listed = Arc::<Mutex<Vec<Weak<Route>>>>::default();
        let published = Arc::clone(&listed);
        let in_use = move || {
            let mut listed = published.lock();
            listed.retain(|route| route.strong_count() > 0);
            Vec::from_iter(listed.iter().filter_map(Weak::upgrade).map(Arc::unwrap_or_clone))
        };
        let node =
            Node::builder(endpoints, "proxy", "proxy_1").interval(PUSH_INTERVAL).table("routes", in_use).start()?;

        let (sender, routes) = watch::channel(Routes::new());
        let mut tasks = JoinSet::new();
        tasks.spawn(follow(node.follow(BACKENDS), listed, sender));
        Ok(Self { node, routes, tally: Arc::default(), tasks })
    }

    pub(super) fn start_traffic(&mut self) {
        self.tasks.spawn(send_forever(self.routes.clone(), Arc::clone(&self.tally)));
    }

    pub(super) fn take_tally(&self) -> Tally {
        std::mem::take(&mut self.tally.lock())
    }

    pub(super) fn served_by(&self, backend: &str) -> u64 {
        self.tally.lock().served_by.get(backend).copied().unwrap_or_default()
    }

    /// Waits until new requests can go to the backend, or until they cannot.
    pub(super) async fn wait_for_route(&mut self, backend: &str, is_wanted: bool) -> anyhow::Result<()> {
        let is_settled = |routes: &Routes| routes.iter().any(|route| route.backend == backend) == is_wanted;
        let settled = timeout(START_TIMEOUT, self.routes.wait_for(is_settled)).await;
        drop(settled.with_context(|| format!("the proxy's route to {backend} did not change"))??);
        // A drain trusts the published routes.
        self.node.push_now().await?;
        Ok(())
    }

    /// Waits until no proxy lists a backend that was drained at `revision`, as `unum wait` does.
    pub(super) async fn wait_until_unused(&self, backend: &str, revision: u64) -> anyhow::Result<()> {
        let routes = self.node.follow_with::<IgnoredAny>(ROUTES, [backend.into()]);
        routes.wait_until_empty(revision, START_TIMEOUT).await?;
        Ok(())
    }

    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        self.tasks.shutdown().await;
        Ok(tokio::task::spawn_blocking(move || self.node.stop()).await?)
    }
}

async fn follow(backends: Follower<Route>, listed: Arc<Mutex<Vec<Weak<Route>>>>, routes: watch::Sender<Routes>) {
    let mut applied = None;
    loop {
        let next = match &applied {
            Some(applied) => backends.wait_for_change(applied, START_TIMEOUT),
            None => backends.wait_for_result(START_TIMEOUT),
        };
        match next.await {
            Ok(result) => {
                let new = Vec::from_iter(result.rows.iter().cloned().map(Arc::new));
                listed.lock().extend(new.iter().map(Arc::downgrade));
                routes.send_replace(new);
                applied = Some(result);
            }
            // The user may have dropped a table. Until there is a new result, the proxy keeps its routes.
            Err(error) => {
                tracing::debug!(%error, "the proxy has no new backends");
                tokio::time::sleep(PUSH_INTERVAL).await;
            }
        }
    }
}

/// Sends requests to the backends in turn. It retries none, so that every failure is counted.
async fn send_forever(routes: watch::Receiver<Routes>, tally: Arc<Mutex<Tally>>) {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / REQUESTS_PER_S);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut requests = JoinSet::new();
    for turn in 0_usize.. {
        ticks.tick().await;
        while requests.try_join_next().is_some() {}

        let routes = routes.borrow();
        let route = turn.checked_rem(routes.len()).map(|position| Arc::clone(&routes[position]));
        let tally = Arc::clone(&tally);
        requests.spawn(async move {
            match route {
                Some(route) if is_served(&route).await => {
                    *tally.lock().served_by.entry(route.backend.clone()).or_default() += 1;
                }
                _ => tally.lock().failed += 1,
            }
        });
    }
}

async fn is_served(route: &Route) -> bool {
    let mut response = Vec::new();
    let request = async { TcpStream::connect(&route.address).await?.read_to_end(&mut response).await };
    matches!(timeout(REQUEST_TIMEOUT, request).await, Ok(Ok(_))) && response == RESPONSE
}
