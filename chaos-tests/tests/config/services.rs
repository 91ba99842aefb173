//! Rollouts to real web services, judged by their own counters.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, ports, until};
use unum_chaos_tests::harness::host::skip_unless;
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::query::{first, reaches, texts};
use unum_chaos_tests::harness::rollouts::{sample_quickly, until_rows, until_sampled, until_state};
use unum_chaos_tests::harness::source_path;
use unum_client::Client;

const NODES: usize = 5;
const BAKE_S: u64 = 8;

#[derive(Clone, Copy)]
enum Framework {
    Axum,
    FastApi,
}

/// The requests and the failures by version, as their clients saw them.
type Counts = BTreeMap<String, (u64, u64)>;

struct Service {
    cluster: Cluster,
    client: Client,
    framework: Framework,
    nodes: Vec<(Process, String)>,
    counts: Counts,
}

/// One client for each of some nodes.
struct Traffic {
    stops: Arc<AtomicBool>,
    clients: Vec<JoinHandle<Result<Counts>>>,
}

impl Service {
    async fn start(framework: Framework) -> Result<Self> {
        let cluster = Cluster::start(1).await?;
        let client = cluster.client(1)?;
        sample_quickly(&client, &["rollout_stopped"]).await?;
        let mut service = Self { cluster, client, framework, nodes: Vec::new(), counts: Counts::new() };
        for number in 0..NODES {
            let node = service.spawn(number, "1.0").await?;
            service.nodes.push(node);
        }
        until_rows(&service.client, "SELECT 1 FROM cluster_config WHERE `key` = 'delay'", NODES).await?;
        until_sampled(&service.client, 4).await?;
        Ok(service)
    }

    async fn spawn(&self, number: usize, version: &str) -> Result<(Process, String)> {
        let (address, member) = (ports::free_address()?, self.cluster.member(1));
        let (program, mut arguments) = match self.framework {
            Framework::Axum => (binary("examples/measured_service")?, vec![member.addr.clone()]),
            Framework::FastApi => {
                let path = format!("PYTHONPATH={}", source_path("client/python/src"));
                let script = source_path("client/python/examples/measured_service.py");
                (Path::new("env").into(), vec![path, "python3".into(), "-B".into(), script, member.http_addr.clone()])
            }
        };
        arguments.extend([format!("n{number}"), version.to_owned(), address.clone()]);
        let process = Process::spawn(&program, &arguments, &self.cluster.dir().join(format!("n{number}.log")))?;
        let listening = until("the service listens", async || TcpStream::connect(&address).ok()).await;
        listening.map_err(|error| error.context(process.log()))?;
        Ok((process, address))
    }

    async fn deploy(&mut self, number: usize, version: &str) -> Result<()> {
        let old = &mut self.nodes[number].0;
        old.signal("INT")?;
        until("the old process exits", async || old.ended().unwrap()).await?;
        self.nodes[number] = self.spawn(number, version).await?;
        Ok(())
    }

    fn send_traffic(&self, numbers: impl IntoIterator<Item = usize>) -> Traffic {
        let stops = Arc::new(AtomicBool::new(false));
        let client = |number: usize| {
            let (http, stops) = (Http::new(&self.nodes[number].1), Arc::clone(&stops));
            std::thread::spawn(move || {
                let mut counts = Counts::new();
                while !stops.load(Ordering::Relaxed) {
                    let response = http.send("GET /", "")?;
                    let (requests, failures) = counts.entry(response.text()).or_default();
                    *requests += 1;
                    *failures += u64::from(response.status != 200);
                }
                Ok(counts)
            })
        };
        Traffic { clients: numbers.into_iter().map(client).collect(), stops }
    }

    fn stop_traffic(&mut self, traffic: Traffic) -> Result<()> {
        traffic.stops.store(true, Ordering::Relaxed);
        for client in traffic.clients {
            for (version, (requests, failures)) in client.join().expect("no client panics")? {
                let sums = self.counts.entry(version).or_default();
                *sums = (sums.0 + requests, sums.1 + failures);
            }
        }
        Ok(())
    }

    async fn roll_out(&self, assignment: &str, sizes: &str, options: &str) -> Result<u64> {
        let sql = format!("SET CONFIG web {assignment} ROLLOUT {sizes} BAKE {BAKE_S}s {options}");
        first(&self.client, &sql, "change_id").await
    }

    async fn canaries(&self, id: u64) -> Result<Vec<String>> {
        let sql = format!("SELECT node_id FROM inspection.rollout_nodes WHERE change_id = {id} AND stage = 1");
        Ok(texts(&self.client, &sql).await?)
    }
}

async fn idle_canary_is_untested(service: &Service) -> Result<()> {
    let id = service.roll_out("page_size = 0", "1, 100%", "").await?;
    let state = until_state(&service.client, id, &["untested", "paused"]).await?;
    ensure!(state.starts_with("untested at stage 1: the changed nodes are idle"), "{state}");
    service.client.query(&format!("ROLLBACK CHANGE {id} WAIT")).await?;
    Ok(())
}

async fn harmful_value_stops_at_a_busy_canary(service: &mut Service) -> Result<()> {
    let traffic = service.send_traffic([3, 4]);
    until_sampled(&service.client, BAKE_S + 2).await?;
    let id = service.roll_out("page_size = 0", "1, 100%", "").await?;
    let state = until_state(&service.client, id, &["untested", "paused"]).await?;
    service.stop_traffic(traffic)?;

    let [canary] = &service.canaries(id).await?[..] else { panic!("the first stage has one node") };
    ensure!(["n3", "n4"].contains(&canary.as_str()), "the canary {canary} has no traffic");
    let expected = format!("rolled back at stage 1: web/{canary}: failures per 1,000 requests in http went from 0 to");
    ensure!(state.starts_with(&expected), "{state}");
    let evidence =
        format!("SELECT query FROM inspection.rollout_evidence WHERE change_id = {id} AND verdict = 'worse'");
    let evidence = service.client.query(&texts(&service.client, &evidence).await?[0]).await?;
    ensure!(evidence.rows().any(|row| row.get::<u64>("errors").is_ok_and(|errors| errors > 0)), "no errors are shown");
    Ok(())
}

async fn helpful_value_is_better_and_waits(service: &mut Service) -> Result<()> {
    let traffic = service.send_traffic(0..NODES);
    until_sampled(&service.client, BAKE_S + 2).await?;
    let id = service.roll_out("delay = '10ms'", "2, 100%", "EXPERIMENT WAIT").await?;
    let shown = service.cluster.unum(&["rollout", &id.to_string(), "--endpoints", &service.cluster.member(1).addr])?;
    let expected = ["stage 1: better: web: the time per request changed by -", "verdict: better", "RESUME CHANGE"];
    ensure!(shown.code == Some(0) && expected.iter().all(|text| shown.stdout.contains(text)), "{}", shown.stdout);
    let verdicts = format!(
        "SELECT CONCAT(measure, ': ', verdict) FROM inspection.rollout_verdicts WHERE change_id = {id} AND is_decisive ORDER BY 1"
    );
    assert_eq!(texts(&service.client, &verdicts).await?, ["failures: no evidence", "time: better"]);

    until_sampled(&service.client, 3).await?;
    assert_eq!(until_state(&service.client, id, &[""]).await?, "experiment at stage 1");
    service.client.query(&format!("RESUME CHANGE {id} WAIT")).await?;
    let ended = format!("SELECT CONCAT(state, ': ', verdict) FROM inspection.rollouts WHERE change_id = {id}");
    assert_eq!(texts(&service.client, &ended).await?, ["completed: better"]);
    service.stop_traffic(traffic)
}

async fn totals_follow_a_deploy_and_its_rollback(service: &mut Service) -> Result<()> {
    // From here on, only the current rows have the counts.
    service.client.query("ALTER HISTORY INTERVAL 1 HOUR").await?;
    for version in ["2.0", "1.0"] {
        service.deploy(0, version).await?;
        let traffic = service.send_traffic([0, 1]);
        let is_counted = format!(
            "SELECT 1 FROM cluster_http h JOIN nodes n ON n.id = h.node_id WHERE id = 'n0' AND version = '{version}' AND requests > 0"
        );
        until_rows(&service.client, &is_counted, 1).await?;
        service.stop_traffic(traffic)?;
    }

    let expected =
        Vec::from_iter(service.counts.iter().map(|(version, (all, failed))| format!("{version} {all} {failed}")));
    let totals = "SELECT CONCAT_WS(' ', version, SUM(requests), SUM(errors)) FROM totals_by_version('http', 1, NOW()) GROUP BY version ORDER BY version";
    assert_eq!(expected.len(), 2);
    reaches(&service.client, totals, &Vec::from_iter(expected.iter().map(String::as_str))).await?;

    let requests: u64 = service.counts.values().map(|(requests, _)| requests).sum();
    let observed = "SELECT CONCAT_WS(' ', MAX(n), HISTOGRAM_QUANTILE(0, le, n) IS NULL, HISTOGRAM_QUANTILE(0.01, le, n) > 0.01) \
        FROM (SELECT le, SUM(count) AS n FROM totals('latency', 1, NOW()) GROUP BY le) t";
    reaches(&service.client, observed, &[&format!("{requests} 1 1")]).await
}

async fn judge(framework: Framework) -> Result<()> {
    let mut service = Service::start(framework).await?;
    idle_canary_is_untested(&service).await?;
    harmful_value_stops_at_a_busy_canary(&mut service).await?;
    helpful_value_is_better_and_waits(&mut service).await?;
    totals_follow_a_deploy_and_its_rollback(&mut service).await?;

    service.client.query("RECORD EVENT 'back to 1.0' KIND 'deploy' ON TYPE web").await?;
    service.client.query("RESET CONFIG web delay").await?;
    let changes = "SELECT kind FROM inspection.service_changes WHERE node_type = 'web' AND time > NOW() - INTERVAL 1 HOUR ORDER BY time";
    let expected = "version setting rollback setting rollback setting version version event reset";
    assert_eq!(texts(&service.client, changes).await?.join(" "), expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn axum_service_is_judged_by_its_counters() -> Result<()> {
    judge(Framework::Axum).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn fastapi_service_is_judged_by_its_counters() -> Result<()> {
    if skip_unless(&["python3", "-c", "import fastapi, uvicorn"]) {
        return Ok(());
    }
    judge(Framework::FastApi).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn guard_rule_does_not_pass_a_canary_whose_counters_have_not_moved() -> Result<()> {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Jobs {
        done: u64,
    }
    let cluster = Cluster::start(1).await?;
    let (client, is_busy) = (cluster.client(1)?, Arc::new(AtomicBool::new(false)));
    let start = |id: &str| {
        let (is_busy, mut done) = (Arc::clone(&is_busy), 0);
        let jobs = move || {
            done += u64::from(is_busy.load(Ordering::Relaxed));
            [Jobs { done }]
        };
        unum_client::Node::builder(cluster.endpoints(), "worker", id)
            .interval(std::time::Duration::from_secs(1))
            .table_with("jobs", jobs, unum_client::TableOptions::new().counters(["done"]))
            .setting("threads", unum_client::Setting::new(1_u32))
            .start()
    };
    let _nodes = [start("a")?, start("b")?];
    sample_quickly(&client, &[]).await?;
    until_rows(&client, "SELECT 1 FROM cluster_config WHERE `key` = 'threads'", 2).await?;
    let rule =
        "SELECT node_type, node_id, NULL AS item, done AS value, 0 AS reference FROM cluster_jobs WHERE done > 1e6";
    client.query(&format!("CREATE RULE never SEVERITY INFO AS {rule}")).await?;
    until_sampled(&client, 3).await?;

    let id = first(&client, "SET CONFIG worker threads = 2 ROLLOUT 1, 100% BAKE 3s GUARD never", "change_id").await?;
    let state = until_state(&client, id, &["untested"]).await?;
    ensure!(state.starts_with("untested at stage 1: the changed nodes are idle"), "{state}");
    is_busy.store(true, Ordering::Relaxed);
    assert_eq!(until_state(&client, id, &[]).await?, "completed at stage 2");
    Ok(())
}
