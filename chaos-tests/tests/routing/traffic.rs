//! Constant requests through three nginx proxies that never retry, of which one takes 4 s to reload.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, Process, ports, until};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::query::reaches;

use super::programs::{Daemon, Nginx, file_server, lacks};
use super::{CREATE_DRAINED, path, start, write};

const OUTAGE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
struct Replies {
    /// The proxy's position, and the backend that has answered.
    answers: BTreeSet<(usize, String)>,
    count: usize,
    failures: Vec<String>,
}

/// Sends requests for both services until `replies` is dropped.
fn send_requests(position: usize, proxy: &Nginx, replies: &Arc<Mutex<Replies>>) {
    let (proxy, shared) = (Http::new(&proxy.address), Arc::downgrade(replies));
    std::thread::spawn(move || {
        for request in ["GET /api", "GET /web"].into_iter().cycle() {
            let reply = proxy.send(request, "");
            let Some(replies) = shared.upgrade() else { return };
            let mut replies = replies.lock().unwrap();
            replies.count += 1;
            match reply {
                Ok(reply) if reply.status == 200 => drop(replies.answers.insert((position, reply.text()))),
                Ok(reply) => replies.failures.push(format!("{request} at proxy {position}: {}", reply.status)),
                Err(error) => replies.failures.push(format!("{request} at proxy {position}: {error:#}")),
            }
            drop(replies);
            std::thread::sleep(Duration::from_millis(10));
        }
    });
}

struct Site {
    cluster: Cluster,
    /// Programs with the SDK, which serve `api`.
    programs: Vec<Process>,
    /// Unchanged servers, which serve `web`, with their addresses.
    servers: Vec<(String, Option<Daemon>)>,
    replies: Arc<Mutex<Replies>>,
}

impl Site {
    async fn until_served_by(&self, name: &str) -> Result<()> {
        let is_served = || (0..3).all(|proxy| self.replies.lock().unwrap().answers.contains(&(proxy, name.to_owned())));
        until(&format!("all proxies use {name}"), async || is_served().then_some(())).await
    }

    fn unum(&self, args: &[&str]) -> Result<()> {
        let ended = self.cluster.unum(args)?;
        ensure!(ended.code == Some(0), "{args:?}: {}{}", ended.stdout, ended.stderr);
        Ok(())
    }

    /// Replaces each backend in turn, as the manual describes.
    async fn deploy(&mut self, version: u32) -> Result<()> {
        for number in 0..2 {
            let id = format!("api_v{version}_{number}");
            let new = self.cluster.start_example("backend", &id)?;
            let mut old = std::mem::replace(&mut self.programs[number], new);
            self.until_served_by(&id).await?;
            old.signal("INT")?;
            let (code, log) = until("the old program exits", async || old.ended().unwrap()).await?;
            ensure!(code == Some(0), "{log}");

            let (name, address) = (format!("web_v{version}_{number}"), self.servers[number].0.clone());
            self.unum(&["sql", "-e", &format!("INSERT INTO drained VALUES ('{address}', 'deploy')")])?;
            self.unum(&["wait", "-e", "SELECT node_id FROM last_known.routes WHERE address = ?", "--param", &address])?;
            self.servers[number].1 = None;
            self.servers[number].1 = Some(file_server(&self.cluster, &name, &address).await?);
            self.unum(&["sql", "-e", &format!("DELETE FROM drained WHERE address = '{address}'")])?;
            self.until_served_by(&name).await?;
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn no_request_fails_through_deploys_drains_a_leader_kill_and_an_outage() -> Result<()> {
    if lacks(&["nginx", "python3"]) {
        return Ok(());
    }
    let cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    client.query(CREATE_DRAINED).await?;
    let mut site = Site { cluster, programs: Vec::new(), servers: Vec::new(), replies: Arc::default() };
    let mut nodes = format!("state_dir = '{}'\n", path(&site.cluster, "state"));
    for number in 0..2 {
        let address = ports::free_address()?;
        let server = file_server(&site.cluster, &format!("web_v1_{number}"), &address).await?;
        let check = format!("[[node.source]]\nkind = 'check'\nurl = 'http://{address}/'");
        nodes += &format!("[[node]]\ntype = 'web'\nid = 'w{number}'\n{check}\n");
        site.servers.push((address, Some(server)));
        site.programs.push(site.cluster.start_example("backend", &format!("api_v1_{number}"))?);
    }
    let _agent = start(&site.cluster, "agent", &["agent", "--config", &write(&site.cluster, "agent.toml", &nodes)?])?;
    reaches(&client, "SELECT CONCAT(COUNT(*)) FROM cluster_checks WHERE is_passing", &["4"]).await?;

    let mut proxies = Vec::new();
    for (position, delay_s) in [0, 0, 4].into_iter().enumerate() {
        proxies.push(Nginx::start(&site.cluster, &format!("lb{position}"), delay_s).await?);
        send_requests(position, &proxies[position], &site.replies);
    }

    let phases = async {
        site.deploy(2).await?;

        // A program with the SDK can be drained too, and then be killed.
        let sql = "INSERT INTO drained SELECT address, 'test' FROM cluster_checks WHERE node_id = 'api_v2_0'";
        site.unum(&["sql", "-e", sql])?;
        site.unum(&["wait", "-e", "SELECT * FROM last_known.routes WHERE address IN (SELECT address FROM drained)"])?;
        site.programs[0] = site.cluster.start_example("backend", "api_v2_again")?;
        site.until_served_by("api_v2_again").await?;

        let leader = site.cluster.leader(1).await?;
        site.cluster.kill(leader)?;
        site.deploy(3).await?;

        (1..=3).filter(|id| *id != leader).try_for_each(|id| site.cluster.kill(id))?;
        tokio::time::sleep(OUTAGE).await;
        (1..=3).try_for_each(|id| site.cluster.spawn(id))?;
        site.deploy(4).await
    };
    let outcome = phases.await;

    let logs: String = proxies.iter().map(|proxy| proxy.renderer.log() + &proxy.daemon.process().log()).collect();
    let replies = std::mem::take(&mut *site.replies.lock().unwrap());
    assert!(outcome.is_ok() && replies.failures.is_empty(), "{outcome:?}\n{replies:?}\n{logs}");
    println!("{} requests", replies.count);
    Ok(())
}
