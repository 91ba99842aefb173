//! The manual's example of a proxy, under constant requests.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{Cluster, Process, ports, until};
use unum_chaos_tests::harness::http::Http;

/// The backends that have answered, and the errors.
type Replies = Arc<Mutex<BTreeSet<Result<String, String>>>>;

/// Sends requests until the returned set is dropped.
fn send_requests(proxy: Http) -> Replies {
    let replies = Replies::default();
    let shared = Arc::downgrade(&replies);
    std::thread::spawn(move || {
        while let Some(replies) = shared.upgrade() {
            let reply = proxy.send("GET /", "").map(|reply| reply.text()).map_err(|error| format!("{error:#}"));
            replies.lock().unwrap().insert(reply);
            std::thread::sleep(Duration::from_millis(5));
        }
    });
    replies
}

/// Replaces the backends one at a time.
async fn deploy(cluster: &Cluster, backends: &mut [Process], version: u32, replies: &Replies) -> Result<()> {
    for (number, backend) in backends.iter_mut().enumerate() {
        let id = format!("v{version}_{number}");
        let mut old = std::mem::replace(backend, cluster.start_example("backend", &id)?);
        until(&format!("{id} gets requests"), async || replies.lock().unwrap().contains(&Ok(id.clone())).then_some(()))
            .await?;
        old.signal("INT")?;
        let (code, log) = until("the old backend exits", async || old.ended().unwrap()).await?;
        assert_eq!(code, Some(0), "{log}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn proxy_fails_no_request_through_deploys_a_leader_kill_and_an_outage() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let address = ports::free_address()?;
    // It starts before its table exists.
    let proxy = cluster.start_example("proxy", &address)?;
    let mut backends = [cluster.start_example("backend", "v1_0")?, cluster.start_example("backend", "v1_1")?];
    until("the proxy listens", async || std::net::TcpStream::connect(&address).ok()).await?;
    let replies = send_requests(Http::new(&address));
    deploy(&cluster, &mut backends, 2, &replies).await?;

    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    deploy(&cluster, &mut backends, 3, &replies).await?;

    (1..=3).filter(|id| *id != leader).try_for_each(|id| cluster.kill(id))?;
    tokio::time::sleep(Duration::from_secs(60)).await;
    (1..=3).try_for_each(|id| cluster.spawn(id))?;
    deploy(&cluster, &mut backends, 4, &replies).await?;

    let replies = replies.lock().unwrap();
    assert!(
        replies.iter().all(|reply| reply.as_ref().is_ok_and(|id| id.starts_with('v'))),
        "{replies:?}\n{}",
        proxy.log()
    );
    Ok(())
}
