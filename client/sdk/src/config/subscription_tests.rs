//! A subscription against scripted replicas, because a real one cannot be made to lag on demand.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};
use unum_proto::model::NodeKey;
use unum_proto::wire::config_server::{Config, ConfigServer};
use unum_proto::wire::{ConfigDesired, ConfigDesiredValue, ConfigReportReply, ConfigReportRequest, ConfigWatchRequest};

use super::{ConfigOutcome, ConfigUpdate, InMemory, ReportDetails, Reset, Subscription};
use crate::backoff::Backoff;
use crate::transport::{Dialer, Endpoints};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Sends its messages on each stream, and then keeps the stream open.
struct Replica(Vec<ConfigDesired>);

#[tonic::async_trait]
impl Config for Replica {
    type WatchStream = BoxStream<'static, Result<ConfigDesired, Status>>;

    async fn watch(&self, _: Request<ConfigWatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        Ok(Response::new(stream::iter(self.0.clone()).map(Ok).chain(stream::pending()).boxed()))
    }

    async fn report(&self, _: Request<ConfigReportRequest>) -> Result<Response<ConfigReportReply>, Status> {
        Ok(Response::new(ConfigReportReply::default()))
    }
}

/// A message in which the key `level` is pending, with the change's ID as its value.
fn pending(change: u64) -> ConfigDesired {
    let value = ConfigDesiredValue { change, key: "level".into(), value: change.to_string(), ..Default::default() };
    ConfigDesired { revision: change, values: vec![value], ..Default::default() }
}

struct Program {
    endpoints: Endpoints,
    /// Each applied value, and `reset KEYS` for each reset.
    calls: UnboundedReceiver<String>,
    _subscription: Subscription,
}

impl Program {
    /// With `in_memory`, the program has pushed at that revision, and has changed the key `old`.
    async fn start(replicas: Vec<Vec<ConfigDesired>>, in_memory: Option<u64>) -> Self {
        let mut addresses = Vec::new();
        for messages in replicas {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            addresses.push(listener.local_addr().unwrap().to_string());
            let router = Server::builder().add_service(ConfigServer::new(Replica(messages)));
            tokio::spawn(router.serve_with_incoming(TcpIncoming::from(listener)));
        }
        let endpoints = Endpoints::parse(addresses, &Dialer::default()).unwrap();
        let (applied, calls) = unbounded_channel::<String>();
        let resets = applied.clone();
        let apply = move |updates: Vec<ConfigUpdate>| {
            let mut outcomes = Vec::new();
            for update in updates {
                applied.send(update.request.value).unwrap();
                outcomes.push((ConfigOutcome::Applied, ReportDetails::default()));
            }
            std::future::ready(outcomes)
        };
        let reset: Reset = Arc::new(move |keys: Vec<String>| {
            resets.send(format!("reset {}", keys.join(" "))).unwrap();
            std::future::ready(()).boxed()
        });
        let in_memory =
            in_memory.map(|revision| InMemory { reset, changed: ["old".to_owned()].into(), revision, whole: None });
        let node = NodeKey::parse("test", "a").unwrap();
        let subscription =
            Subscription::start(endpoints.clone(), node, TIMEOUT, &Backoff::up_to(TIMEOUT), apply, in_memory);
        Self { endpoints, calls, _subscription: subscription }
    }

    async fn expect(&mut self, calls: &[&str]) {
        for expected in calls {
            assert_eq!(tokio::time::timeout(TIMEOUT, self.calls.recv()).await.unwrap().as_deref(), Some(*expected));
        }
    }
}

#[tokio::test]
async fn subscription_leaves_a_silent_replica_when_its_publisher_fails_over() {
    let mut program = Program::start(vec![vec![pending(1)], vec![pending(2)]], None).await;
    program.expect(&["1"]).await;
    program.endpoints.advance_from(&program.endpoints.current());
    program.endpoints.confirm(&program.endpoints.current(), Duration::ZERO);
    program.expect(&["2"]).await;
}

#[tokio::test]
async fn lagging_replica_does_not_bring_back_an_earlier_value() {
    let mut program = Program::start(vec![[1, 2, 1, 3].map(pending).into()], None).await;
    program.expect(&["1", "2", "3"]).await;
}

#[tokio::test]
async fn settings_in_memory_skip_a_replica_behind_the_push_and_catch_up_on_a_reset() {
    let complete = |change: u64| vec![ConfigDesired { complete: true, ..pending(change) }];
    let mut program = Program::start(vec![complete(4), complete(5)], Some(5)).await;
    program.expect(&["reset old", "5"]).await;
}
