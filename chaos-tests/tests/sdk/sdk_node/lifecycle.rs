//! Starting and stopping in any context, and following the cluster.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use anyhow::Result;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::query::{first, reaches, texts};
use unum_client::{Client, Node, Setting};

use super::{Reading, builder, push_all};

const LEASE: &str = "SELECT status FROM publishers WHERE node_id = 'a'";
const STATUS: &str = "SELECT status FROM last_known.nodes WHERE id = 'a'";

#[tokio::test(flavor = "current_thread")]
async fn node_starts_pushes_stops_and_drops_on_a_current_thread_runtime() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let node = builder(&cluster, "a").table("readings", || [Reading { value: 1 }]).start()?;
    let awaited = push_all(&node).await?;
    assert!(node.push_now().wait()? >= awaited);
    assert!(node.status().is_publishing());
    node.stop();
    assert!(!node.status().is_publishing());
    assert_eq!(texts(&client, LEASE).await?, ["released"]);
    assert_eq!(texts(&client, STATUS).await?, ["stopped"]);
    assert_eq!(texts(&client, "SELECT value FROM last_known.readings").await?, ["1"]);
    assert_fails(node.push_now().await, "the node has stopped");

    let successor = builder(&cluster, "a").remove_on_stop().start()?;
    successor.push_now().await?;
    drop(successor);
    assert_eq!(texts(&client, STATUS).await?, ["removed"]);
    Ok(())
}

#[test]
fn node_needs_no_runtime_unlike_a_client() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let cluster = runtime.block_on(Cluster::start(1))?;
    let endpoints = cluster.endpoints();
    assert!(std::panic::catch_unwind(move || Client::builder(endpoints).build().is_ok()).is_err());

    let node = builder(&cluster, "a").start()?;
    node.push_now().wait()?;
    futures::executor::block_on(node.push_now())?;
    drop(node);
    runtime.block_on(async { reaches(&cluster.client(1)?, LEASE, &["released"]).await })
}

#[tokio::test(flavor = "multi_thread")]
async fn provider_and_callback_can_stop_their_own_node() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    for is_callback in [false, true] {
        let (own, stops) = (Arc::new(OnceLock::<Node>::new()), Arc::new(AtomicU64::new(0)));
        let stop_if = |is_wanted: bool| {
            let (own, stops) = (Arc::clone(&own), Arc::clone(&stops));
            move || {
                if let Some(node) = own.get().filter(|_| is_wanted) {
                    node.stop();
                    stops.fetch_add(1, Ordering::SeqCst);
                }
            }
        };
        let (in_provider, in_callback) = (stop_if(!is_callback), stop_if(is_callback));
        let provider = move || {
            in_provider();
            Vec::<Reading>::new()
        };
        let setting = Setting::new(false).on_change(move |_| in_callback());
        let node = builder(&cluster, "a").table("readings", provider).setting("quit", setting).start()?;
        push_all(&node).await?;
        own.set(node).unwrap();
        if is_callback {
            client.query("SET CONFIG test quit = 'on'").await?;
        }
        until("stop has returned", async || (stops.load(Ordering::SeqCst) == 1).then_some(())).await?;
        assert_eq!(texts(&client, LEASE).await?, ["released"]);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn reads_never_go_back_and_settings_arrive_through_three_leader_kills() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let (counter, level) = (Arc::new(AtomicU64::new(0)), Setting::new(0_u64));
    let counted = Arc::clone(&counter);
    let provider = move || [Reading { value: counted.fetch_add(1, Ordering::SeqCst) + 1 }];
    let node = builder(&cluster, "a").table("readings", provider).setting("level", level.clone()).start()?;
    push_all(&node).await?;
    let (endpoints, mut highest) = (cluster.endpoints(), 0_u64);
    for round in 1..=3_u64 {
        let leader = cluster.leader(1).await?;
        cluster.kill(leader)?;
        let before = counter.load(Ordering::SeqCst);
        until("rows from after the kill are visible", async || {
            // A new client has no revision of its own to keep its reads in order.
            let client = Client::builder(endpoints.clone()).build().ok()?;
            let value: u64 = first(&client, "SELECT value FROM cluster_readings", "value").await.ok()?;
            assert!(value >= highest, "read {value} after {highest}");
            highest = value;
            (value > before + 3).then_some(())
        })
        .await?;
        cluster.client_of_all()?.query(&format!("SET CONFIG test level = {round} WAIT 20s")).await?;
        assert_eq!(level.get(), round);
        cluster.spawn(leader)?;
        cluster.wait_until_answers(leader).await?;
    }
    Ok(())
}
