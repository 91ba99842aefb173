//! Settings that live in a program's memory, through the SDK's subscription.

use std::sync::Arc;

use anyhow::Result;
use parking_lot::Mutex;
use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT, until};
use unum_chaos_tests::harness::query::{last_change, reaches};
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigRequest, ConfigType, Subscription, config_table};
use unum_client::{Client, Publisher};
use unum_proto::wire;
use unum_proto::wire::config_client::ConfigClient;

const DEFAULT: &str = "info";

/// A program with one setting, `level`.
struct Worker {
    publisher: Publisher,
    level: Arc<Mutex<String>>,
    subscription: Subscription,
}

impl Worker {
    /// Starts a worker that accepts every value except `rejected`.
    async fn start(client: &Client, id: &str, rejected: &'static str) -> Result<Self> {
        let mut publisher = publisher(client, id);
        publisher.push(vec![config_table([ConfigEntry::new("level", DEFAULT, ConfigType::Text)])?]).await?;
        let level = Arc::new(Mutex::new(DEFAULT.to_owned()));
        let (to_set, to_reset) = (Arc::clone(&level), Arc::clone(&level));
        let apply = move |request: ConfigRequest| {
            if request.value == rejected {
                return ConfigOutcome::Rejected("unsupported".into());
            }
            *to_set.lock() = request.value;
            ConfigOutcome::Applied
        };
        let subscription = publisher.on_config_in_memory(
            Vec::new(),
            move |requests| std::future::ready(requests.into_iter().map(&apply).collect::<Vec<_>>()),
            move |_keys| {
                *to_reset.lock() = DEFAULT.into();
                std::future::ready(())
            },
        );
        Ok(Self { publisher, level, subscription })
    }

    async fn reaches(&self, level: &str) -> Result<()> {
        until(&format!("the level is {level}"), async || (*self.level.lock() == level).then_some(())).await
    }

    async fn remove(mut self) -> Result<()> {
        drop(self.subscription);
        assert!(self.publisher.remove_node().await?);
        Ok(())
    }
}

async fn set(client: &Client, level: &str) -> Result<u64> {
    client.query(&format!("SET CONFIG test level = '{level}' WAIT 30s")).await?;
    last_change(client).await
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_and_new_workers_get_the_current_value_and_follow_a_rollback_and_a_reset() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let crashed = Worker::start(&client, "a", "").await?;
    set(&client, "warn").await?;
    let change = set(&client, "debug").await?;
    drop(crashed);
    let restarted = Worker::start(&client, "a", "").await?;
    restarted.reaches("debug").await?;
    // The next worker does not inherit this, although the type has no other node.
    client.query("SET CONFIG 'test/a' level = 'trace' WAIT 30s").await?;
    restarted.remove().await?;

    let new = Worker::start(&client, "b", "").await?;
    new.reaches("debug").await?;
    let stricter = Worker::start(&client, "c", "debug").await?;
    stricter.reaches("warn").await?;
    let states = format!("SELECT state FROM config_change_nodes WHERE change_id = {change} ORDER BY node_id");
    reaches(&client, &states, &["applied", "applied", "rejected"]).await?;

    client.query(&format!("ROLLBACK CHANGE {change} WAIT 30s")).await?;
    assert_eq!(*new.level.lock(), "warn");
    client.query("RESET CONFIG test level").await?;
    new.reaches(DEFAULT).await?;
    stricter.reaches(DEFAULT).await
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_warns_that_a_program_with_a_plain_handler_keeps_its_value() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut program = publisher(&client, "a");
    program.push(vec![config_table([ConfigEntry::new("level", DEFAULT, ConfigType::Text)])?]).await?;
    let _subscription = program.on_config(|_| std::future::ready(ConfigOutcome::Applied));
    set(&client, "debug").await?;
    let warnings = client.query("RESET CONFIG test level").await?.warnings;
    assert!(warnings.concat().contains("keep their current value"), "{warnings:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replica_without_a_quorum_ends_its_streams() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.make_leader(2).await?;
    let mut config = ConfigClient::connect(format!("http://{}", cluster.member(1).addr)).await?;
    let node = Some(wire::NodeKey { node_type: "test".into(), id: "a".into() });
    let mut stream = config.watch(wire::ConfigWatchRequest { node, ..Default::default() }).await?.into_inner();
    assert!(stream.message().await?.is_some());
    cluster.kill(2)?;
    cluster.kill(3)?;
    let status = tokio::time::timeout(WAIT_TIMEOUT, stream.message()).await?.unwrap_err();
    assert!(status.code() == tonic::Code::Unavailable && status.message().contains("no quorum"), "{status}");
    Ok(())
}
