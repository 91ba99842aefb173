//! A publisher's attempts and connections against scripted replicas.

use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};
use unum_proto::model::FeatureLevel;
use unum_proto::model::{NodeDescription, NodeKey, PushOutcome};
use unum_proto::wire;
use unum_proto::wire::config_server::{Config, ConfigServer};
use unum_proto::wire::ingest_server::{Ingest, IngestServer};

use crate::config::ConfigOutcome;
use crate::{Client, Error, Publisher};

const TIMEOUT: Duration = Duration::from_secs(30);
const PUSHBACK: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Default)]
enum Mode {
    #[default]
    Healthy,
    Leaderless,
    Overloaded,
    DeniesSettings,
    Frozen,
}

#[derive(Clone, Default)]
struct Replica {
    mode: Arc<Mutex<Mode>>,
    /// When each registration or push arrived.
    attempts: Arc<Mutex<Vec<Instant>>>,
    pace_percent: Arc<AtomicU32>,
    watches: Arc<AtomicUsize>,
    accepted: Arc<AtomicUsize>,
    open: Arc<AtomicUsize>,
}

impl Replica {
    /// Serves behind a proxy that counts the connections, and returns its address.
    async fn start(self) -> String {
        let inner = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let outer = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (target, addr) = (inner.local_addr().unwrap(), outer.local_addr().unwrap());
        let router = Server::builder().add_service(IngestServer::new(self.clone()));
        let router = router.add_service(ConfigServer::new(self.clone()));
        tokio::spawn(router.serve_with_incoming(TcpIncoming::from(inner).with_nodelay(Some(true))));
        tokio::spawn(async move {
            while let Ok((client, _)) = outer.accept().await {
                self.accepted.fetch_add(1, Ordering::SeqCst);
                self.open.fetch_add(1, Ordering::SeqCst);
                tokio::spawn(forward(client, TcpStream::connect(target).await.unwrap(), Arc::clone(&self.open)));
            }
        });
        addr.to_string()
    }

    fn set(&self, mode: Mode) {
        *self.mode.lock().unwrap() = mode;
    }

    async fn admit(&self) -> Result<(), Status> {
        let mode = *self.mode.lock().unwrap();
        let mut refusal = Status::unavailable("not now");
        match mode {
            Mode::Healthy | Mode::DeniesSettings => return Ok(()),
            Mode::Leaderless => {}
            Mode::Overloaded => {
                let delay = PUSHBACK.as_millis().to_string().parse().unwrap();
                refusal.metadata_mut().insert("grpc-retry-pushback-ms", delay);
            }
            Mode::Frozen => std::future::pending::<()>().await,
        }
        Err(refusal)
    }

    async fn attempt(&self) -> Result<(), Status> {
        self.attempts.lock().unwrap().push(Instant::now());
        self.admit().await
    }

    fn take_attempts(&self) -> Vec<Instant> {
        std::mem::take(&mut *self.attempts.lock().unwrap())
    }
}

async fn forward(mut client: TcpStream, mut server: TcpStream, open: Arc<AtomicUsize>) {
    client.set_nodelay(true).unwrap();
    server.set_nodelay(true).unwrap();
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) = (client.split(), server.split());
    tokio::select! {
        _ = tokio::io::copy(&mut from_client, &mut to_server) => {}
        _ = tokio::io::copy(&mut from_server, &mut to_client) => {}
    }
    open.fetch_sub(1, Ordering::SeqCst);
}

#[tonic::async_trait]
impl Ingest for Replica {
    type PublishStream = BoxStream<'static, Result<wire::PushReply, Status>>;

    async fn publish(&self, request: Request<Streaming<wire::Push>>) -> Result<Response<Self::PublishStream>, Status> {
        let replica = self.clone();
        let reply = move |push: Result<wire::Push, Status>| {
            let replica = replica.clone();
            async move {
                let sequence = push?.sequence;
                replica.attempt().await?;
                let outcome =
                    PushOutcome::Accepted { revision: 1, duplicate: false, refused: Vec::new(), notes: Vec::new() };
                let pace_percent = replica.pace_percent.load(Ordering::SeqCst);
                let feature_level = FeatureLevel::NEWEST.get();
                Ok::<_, Status>(wire::PushReply {
                    pace_percent,
                    feature_level,
                    ..wire::PushReply::new(sequence, Ok(outcome))
                })
            }
        };
        Ok(Response::new(request.into_inner().then(reply).boxed()))
    }

    async fn register(&self, _: Request<wire::RegisterRequest>) -> Result<Response<wire::RegisterReply>, Status> {
        self.attempt().await?;
        Ok(Response::new(wire::RegisterReply {
            feature_level: FeatureLevel::NEWEST.get(),
            ..wire::RegisterReply::new(Ok(1))
        }))
    }

    async fn release(&self, _: Request<wire::ReleaseRequest>) -> Result<Response<wire::ReleaseReply>, Status> {
        Ok(Response::new(wire::ReleaseReply::default()))
    }

    type PresenceStream = BoxStream<'static, Result<wire::PresenceReply, Status>>;

    async fn presence(
        &self,
        _: Request<Streaming<wire::PresenceRequest>>,
    ) -> Result<Response<Self::PresenceStream>, Status> {
        Err(Status::unimplemented("as in release 0.5.0"))
    }
}

#[tonic::async_trait]
impl Config for Replica {
    type WatchStream = BoxStream<'static, Result<wire::ConfigDesired, Status>>;

    async fn watch(&self, _: Request<wire::ConfigWatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        self.watches.fetch_add(1, Ordering::SeqCst);
        let mode = *self.mode.lock().unwrap();
        if matches!(mode, Mode::DeniesSettings) {
            return Err(Status::permission_denied("no privilege"));
        }
        self.admit().await?;
        Ok(Response::new(stream::pending().boxed()))
    }

    async fn report(&self, _: Request<wire::ConfigReportRequest>) -> Result<Response<wire::ConfigReportReply>, Status> {
        Ok(Response::new(wire::ConfigReportReply::default()))
    }
}

async fn cluster(size: usize, timeout: Duration) -> (Vec<Replica>, Client) {
    let replicas: Vec<Replica> = (0..size).map(|_| Replica::default()).collect();
    let addresses = futures::future::join_all(replicas.iter().cloned().map(Replica::start)).await;
    (replicas, Client::builder(addresses).timeout(timeout).build().unwrap())
}

fn publisher(client: &Client, id: &str) -> Publisher {
    client.publisher(NodeDescription::new(NodeKey::parse("test", id).unwrap()))
}

fn total(replicas: &[Replica], counter: fn(&Replica) -> &AtomicUsize) -> usize {
    replicas.iter().map(|replica| counter(replica).load(Ordering::SeqCst)).sum()
}

async fn until(condition: impl Fn() -> bool) {
    let wait = async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, wait).await.expect("the condition holds in time");
}

#[tokio::test]
async fn publishers_and_subscriptions_of_a_client_share_one_connection() {
    let (replicas, client) = cluster(3, TIMEOUT).await;
    let mut nodes = Vec::new();
    for number in 0..8 {
        let mut publisher = publisher(&client, &format!("n{number}"));
        publisher.push(Vec::new()).await.unwrap();
        nodes.push((publisher.on_config(|_| async { ConfigOutcome::Applied }), publisher));
    }
    until(|| total(&replicas, |replica| &replica.watches) == nodes.len()).await;
    assert_eq!(total(&replicas, |replica| &replica.accepted), 1);
}

#[tokio::test]
async fn slow_replicas_keep_no_connection_after_the_failover() {
    let (replicas, client) = cluster(5, Duration::from_secs(6)).await;
    let mut publisher = publisher(&client, "a");
    let _subscription = publisher.on_config(|_| async { ConfigOutcome::Applied });
    publisher.push(Vec::new()).await.unwrap();
    until(|| total(&replicas, |replica| &replica.watches) == 1).await;
    let first = replicas.iter().position(|replica| !replica.take_attempts().is_empty()).unwrap();
    replicas[first].set(Mode::Frozen);
    replicas[(first + 1) % 5].set(Mode::Frozen);

    publisher.push(Vec::new()).await.unwrap();
    let healthy = &replicas[(first + 2) % 5];
    until(|| healthy.watches.load(Ordering::SeqCst) == 1 && total(&replicas, |replica| &replica.open) == 1).await;
    assert_eq!(total(&replicas, |replica| &replica.accepted), 3);
}

#[tokio::test]
async fn paced_publisher_stops_reconnecting_when_all_replicas_are_slow() {
    let (replicas, client) = cluster(3, Duration::from_secs(2)).await;
    replicas.iter().for_each(|replica| replica.pace_percent.store(150, Ordering::SeqCst));
    let mut publisher = publisher(&client, "a");
    publisher.push(Vec::new()).await.unwrap();
    replicas.iter().for_each(|replica| replica.set(Mode::Frozen));
    for _ in 0..2 {
        publisher.push(Vec::new()).await.unwrap_err();
    }
    assert_eq!(total(&replicas, |replica| &replica.accepted), 2);
}

#[tokio::test]
async fn overloaded_replica_gets_its_delay_and_is_left_at_the_third_refusal() {
    let (replicas, client) = cluster(2, TIMEOUT).await;
    let mut publisher = publisher(&client, "a");
    publisher.push(Vec::new()).await.unwrap();
    let first = replicas.iter().position(|replica| !replica.take_attempts().is_empty()).unwrap();
    replicas[first].set(Mode::Overloaded);

    publisher.push(Vec::new()).await.unwrap();
    let mut attempts = replicas[first].take_attempts();
    assert_eq!(attempts.len(), 3);
    attempts.extend(replicas[1 - first].take_attempts());
    assert!(attempts.windows(2).all(|pair| pair[1] - pair[0] >= PUSHBACK), "{attempts:?}");
    assert_eq!(replicas[first].accepted.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn push_without_time_for_the_delay_leaves_an_overloaded_replica_at_once() {
    let (replicas, client) = cluster(2, TIMEOUT).await;
    publisher(&client, "a").push(Vec::new()).await.unwrap();
    let first = replicas.iter().position(|replica| !replica.take_attempts().is_empty()).unwrap();
    replicas[first].set(Mode::Overloaded);

    publisher(&client.with_timeout(Duration::from_secs(1)), "b").register().await.unwrap();
    assert_eq!(replicas[first].take_attempts().len(), 1);
}

#[tokio::test]
async fn pace_follows_the_latest_reply_unless_the_node_ignores_it_or_must_confirm_a_change() {
    let (replicas, client) = cluster(1, TIMEOUT).await;
    let [mut paced, mut ignoring, mut confirming] = ["a", "b", "c"].map(|id| publisher(&client, id));
    ignoring = ignoring.ignoring_pace();
    // Half of this time is six intervals of the default TTL.
    confirming.confirm_within.send_replace(Some(Duration::from_secs(60)));
    for (percent, expected, confirming_max) in [(0, 1.0..=1.0, 1.0), (1_500, 8.0..=15.0, 5.0), (100, 1.0..=1.0, 1.0)] {
        replicas[0].pace_percent.store(percent, Ordering::SeqCst);
        for publisher in [&mut paced, &mut ignoring, &mut confirming] {
            publisher.push(Vec::new()).await.unwrap();
        }
        assert!(expected.contains(&paced.pace()), "{percent}%: {}", paced.pace());
        assert_eq!([ignoring.pace(), confirming.pace()], [1.0, confirming_max]);
    }
}

#[tokio::test]
async fn denied_subscription_does_not_move_the_pushes() {
    let (replicas, client) = cluster(3, TIMEOUT).await;
    replicas.iter().for_each(|replica| replica.set(Mode::DeniesSettings));
    let mut publisher = publisher(&client, "a");
    publisher.push(Vec::new()).await.unwrap();
    let _subscription = publisher.on_config(|_| async { ConfigOutcome::Applied });
    until(|| total(&replicas, |replica| &replica.watches) >= 3).await;
    publisher.push(Vec::new()).await.unwrap();
    assert_eq!(total(&replicas, |replica| &replica.accepted), 1);
}

#[tokio::test]
async fn loop_of_pushes_and_its_subscription_back_off_and_recover_together() {
    let (replicas, client) = cluster(1, Duration::from_secs(1)).await;
    let (replica, mut publisher) = (&replicas[0], publisher(&client, "a"));
    replica.set(Mode::Leaderless);
    let _subscription = publisher.on_config(|_| async { ConfigOutcome::Applied });
    for _ in 0..3 {
        replica.take_attempts();
        assert!(matches!(publisher.push(Vec::new()).await, Err(Error::Deadline { .. })));
    }
    // After two seconds of failures, a pause lasts at least one. Quick retries would make seven attempts.
    assert_eq!(replica.take_attempts().len(), 1);
    // Without backoff, it would be reopened every 200 ms.
    let watches = replica.watches.load(Ordering::SeqCst);
    assert!(watches <= 11, "{watches}");

    replica.set(Mode::Healthy);
    // A busy machine can miss the short deadline.
    timeout(TIMEOUT, async { while publisher.push(Vec::new()).await.is_err() {} }).await.unwrap();
    assert_eq!(publisher.retry_at(), None);
    until(|| replica.watches.load(Ordering::SeqCst) > watches).await;
}
