//! Tests of the PD, TiKV and TiDB sources against mock status ports.
//!
//! PD responses follow recordings of v8.5; the others follow the servers' HTTP handlers. Other behaviour of the real
//! servers is not tested.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};

use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, until};
use unum_client::Client;

/// A stub's HTTP status and body. `None` never responds.
type Answer = Option<(u16, String)>;

/// The method that a stub sees when a PD follower is told not to forward the request.
const LOCAL_GET: &str = "LOCAL GET";

/// An HTTP stub that serves one request per connection.
struct Stub {
    port: u16,
    task: tokio::task::JoinHandle<()>,
}

impl Stub {
    async fn start(answer: impl Fn(&str, &str, &str) -> Answer + Send + Sync + 'static) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (port, answer) = (listener.local_addr()?.port(), Arc::new(answer));
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let answer = Arc::clone(&answer);
                tokio::spawn(async move { serve(stream, &*answer).await });
            }
        });
        Ok(Self { port, task })
    }
}

impl Drop for Stub {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(stream: TcpStream, answer: &(dyn Fn(&str, &str, &str) -> Answer + Send + Sync)) -> anyhow::Result<()> {
    let mut stream = BufReader::new(stream);
    let (mut first, mut length) = (String::new(), 0);
    let mut is_local = false;
    stream.read_line(&mut first).await?;
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        if let Some((name, value)) = line.split_once(':')
            && name.eq_ignore_ascii_case("content-length")
        {
            length = value.trim().parse()?;
        }
        is_local |= line.to_lowercase().starts_with("pd-allow-follower-handle: ");
        if line.trim().is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    let mut words = first.split(' ');
    let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    match answer(if is_local { LOCAL_GET } else { method }, path, &String::from_utf8_lossy(&body)) {
        Some((status, body)) => {
            let head = format!("HTTP/1.1 {status} Some words\r\nContent-Length: {}\r\n\r\n", body.len());
            stream.write_all(format!("{head}{body}").as_bytes()).await?;
        }
        None => std::future::pending().await,
    }
    Ok(())
}

/// The shared state of the stub PD members.
#[derive(Debug, Default)]
struct Pds {
    leader: Option<&'static str>,
    limit: u64,
}

const CLUSTER: &str = "7712817627188788360";

fn member(name: &str) -> Json {
    // This ID is not exactly representable as a double.
    json!({ "name": name, "member_id": 4776639847118839820u64, "client_urls": ["http://10.0.0.1:2379"], "peer_urls": [],
        "binary_version": "v8.5.6", "health": true })
}

/// A PD member's response. Like real PD, it silently forwards most requests to the leader.
fn pd(pds: &Mutex<Pds>, own: &str, method: &str, path: &str, body: &str) -> Answer {
    let mut pds = pds.lock().expect("the lock is not poisoned");
    let all = || ["pd_1", "pd_2"].map(member);
    let redirected = || Some((500, "[PD:apiutil:ErrRedirect]redirect failed\n".to_owned()));
    let is_known = path.starts_with("/pd/api/v1/");
    let answer = match (method, path.trim_start_matches("/pd/api/v1/"), pds.leader) {
        (_, "status", _) => json!({ "version": "v8.5.6", "start_timestamp": 1795780290 }),
        (_, "health", _) => json!(all()),
        (_, "/metrics", _) => {
            return Some((200, "process_resident_memory_bytes 1.5e+08\netcd_server_is_leader 1\nother 5\n".into()));
        }
        (_, "config", None) => return Some((500, "\"dial tcp: connection refused\"".into())),
        (_, _, None) if is_known => return redirected(),
        ("POST", "config", Some(_)) => {
            let change: Json = serde_json::from_str(body).unwrap_or_default();
            return match change["schedule.leader-schedule-limit"].as_u64() {
                Some(limit) => {
                    pds.limit = limit;
                    Some((200, "\"The config is updated.\"".into()))
                }
                None => Some((400, "\"config item no-such-item not found\"".into())),
            };
        }
        (_, "config", Some(leader)) => {
            // Like PD before 8.5.5, return the leader's configuration unless the request disables forwarding.
            let own = if method == LOCAL_GET { own } else { leader };
            json!({ "name": own, "log": { "level": "info" }, "schedule": { "leader-schedule-limit": pds.limit, "enable-one-way-merge": "false" } })
        }
        (_, "members", Some(leader)) => {
            json!({ "header": { "cluster_id": CLUSTER.parse::<u64>().unwrap_or(0) }, "members": all(), "leader": member(leader) })
        }
        (_, "stores", Some(_)) => json!({ "stores": [{
            "store": { "id": 1001, "address": "10.0.1.11:20160", "state_name": "Up", "labels": [{ "key": "zone", "value": "z1" }] },
            "status": { "capacity": "1TiB", "available": "700GiB", "region_count": 5, "region_size": 3, "uptime": "44.448s",
                "last_heartbeat_ts": "2026-11-27T11:52:24.44819848Z" } }] }),
        (_, "schedulers", Some(_)) => json!(["balance-leader-scheduler", "balance-region-scheduler"]),
        (_, "schedulers?status=paused", Some(_)) => json!(["balance-region-scheduler"]),
        (_, "hotspot/stores", Some(_)) => json!({ "bytes-read-rate": { "1001": 314572.8 } }),
        (_, "stats/region", Some(_)) => json!({ "count": 5, "storage_size": 3, "store_peer_count": { "1001": 5 } }),
        _ => return Some((404, "404 page not found".into())),
    };
    Some((200, answer.to_string()))
}

struct Agent {
    cluster: Cluster,
    client: Client,
    dir: tempfile::TempDir,
}

impl Agent {
    async fn new() -> anyhow::Result<Self> {
        let cluster = Cluster::start(1).await?;
        Ok(Self { client: cluster.client(1)?, cluster, dir: tempfile::tempdir()? })
    }

    fn start(&self, name: &str, nodes: &str) -> anyhow::Result<Process> {
        let path = self.dir.path().join(format!("{name}.toml"));
        let state = self.dir.path().join(format!("state-{name}"));
        std::fs::write(
            &path,
            format!("endpoints = [{:?}]\nstate_dir = {state:?}\n{nodes}", self.cluster.endpoints()[0]),
        )?;
        let args = ["agent", "--config", &path.to_string_lossy()].map(str::to_owned);
        Process::spawn(&binary("unum")?, &args, Path::new(&self.dir.path().join(format!("{name}.log"))))
    }

    async fn rows(&self, sql: &str) -> Vec<String> {
        let Ok(result) = self.client.query(sql).await else { return Vec::new() };
        let names: Vec<_> = result.schema.fields().iter().map(|field| field.name().clone()).collect();
        let text = |row: unum_client::Row<'_>, name: &String| {
            row.get::<Option<String>>(name).ok().flatten().unwrap_or_default()
        };
        result.rows().map(|row| names.iter().map(|name| text(row, name)).collect::<Vec<_>>().join(" ")).collect()
    }

    async fn until(&self, sql: &str, expected: &[&str]) -> anyhow::Result<()> {
        match until(sql, async || Some(self.rows(sql).await).filter(|rows| rows == expected)).await {
            Ok(_) => Ok(()),
            Err(error) => anyhow::bail!("{error}: {:?} instead of {expected:?}", self.rows(sql).await),
        }
    }
}

fn node(node_type: &str, id: &str, port: u16) -> String {
    format!(
        "[[node]]\ntype = \"{node_type}\"\nid = \"{id}\"\ninterval = \"200ms\"\nttl = \"2s\"\n[[node.source]]\nkind = \"{node_type}\"\n\
         url = \"http://127.0.0.1:{port}\"\ninterval = \"200ms\"\ntimeout = \"1s\"\n"
    )
}

/// With one agent per member, rows are attributed to the right member and the cluster's tables have one publisher.
#[tokio::test(flavor = "multi_thread")]
async fn pd_member_rows_stay_local_and_cluster_rows_follow_the_leader() -> anyhow::Result<()> {
    let agent = Agent::new().await?;
    let pds = Arc::new(Mutex::new(Pds { leader: Some("pd_1"), limit: 4 }));
    let stub = async |own: &'static str| {
        let pds = Arc::clone(&pds);
        Stub::start(move |method, path, body| pd(&pds, own, method, path, body)).await
    };
    let (first, second) = (stub("pd_1").await?, stub("pd_2").await?);
    let running =
        [agent.start("one", &node("pd", "pd_1", first.port))?, agent.start("two", &node("pd", "pd_2", second.port))?];

    let stores = "SELECT node_id, store_id, capacity_bytes, region_bytes, uptime_s, labels, asked, leader FROM cluster_pd_stores";
    let row =
        |leader: &str| format!("{CLUSTER} 1001 1099511627776 3145728 44.448 {{\"zone\":\"z1\"}} {leader} {leader}");
    agent.until(stores, &[&row("pd_1")]).await?;
    let as_in_tidb =
        "SELECT store_state, label, capacity, available, region_size, uptime FROM information_schema.tikv_store_status";
    agent.until(as_in_tidb, &[r#"0 [{"key":"zone","value":"z1"}] 1TiB 700GiB 3 44.4s"#]).await?;
    agent
        .until(
            "SELECT node_id, COUNT(*) AS n FROM cluster_pd_health GROUP BY node_id ORDER BY node_id",
            &["pd_1 2", "pd_2 2"],
        )
        .await?;
    agent.until("SELECT DISTINCT member_id FROM cluster_pd_members", &["4776639847118839820"]).await?;
    agent.until("SELECT name FROM cluster_pd_schedulers WHERE is_paused", &["balance-region-scheduler"]).await?;
    let settings = "SELECT node_id, `key`, value FROM cluster_config WHERE node_type = 'pd' ORDER BY node_id, `key`";
    let clusters = |limit: u64| {
        [
            format!("{CLUSTER} schedule.enable-one-way-merge false"),
            format!("{CLUSTER} schedule.leader-schedule-limit {limit}"),
        ]
    };
    let own = ["pd_1 log.level info", "pd_1 name pd_1", "pd_2 log.level info", "pd_2 name pd_2"];
    let before = clusters(4);
    agent.until(settings, &[&[before[0].as_str(), &before[1]], &own[..]].concat()).await?;

    // A cluster-wide setting is applied once, at the leader.
    let set = agent.rows(&format!("SET CONFIG 'pd/{CLUSTER}' schedule.leader-schedule-limit = 8 WAIT 20s")).await;
    assert!(set.len() == 1 && set[0].contains("applied"), "{set:?}");
    assert_eq!(pds.lock().expect("the lock is not poisoned").limit, 8);

    // Without a leader, member data is still published and the cluster's rows stay unchanged.
    pds.lock().expect("the lock is not poisoned").leader = None;
    let told = "SELECT node_id, state, message LIKE '%available again once PD has a leader%' AS why FROM cluster_sources ORDER BY node_id";
    agent.until(told, &["pd_1 partial 1", "pd_2 partial 1"]).await?;
    assert_eq!(agent.rows(stores).await, [row("pd_1")]);
    agent.until("SELECT id, status FROM nodes WHERE id LIKE 'pd%' ORDER BY id", &["pd_1 up", "pd_2 up"]).await?;

    pds.lock().expect("the lock is not poisoned").leader = Some("pd_2");
    agent.until(stores, &[&row("pd_2")]).await?;
    agent.until("SELECT role, name FROM cluster_pd_members ORDER BY name", &["follower pd_1", "leader pd_2"]).await?;
    for agent in running {
        assert_eq!(agent.terminate(WAIT_TIMEOUT)?, Some(0));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tikv_changes_are_read_back_and_bad_endpoints_are_isolated() -> anyhow::Result<()> {
    let agent = Agent::new().await?;
    let level = Arc::new(Mutex::new(BTreeMap::from([("log.level".to_owned(), json!("info"))])));
    let known = Arc::clone(&level);
    let tikv = Stub::start(move |method, path, body| {
        let mut known = known.lock().expect("the lock is not poisoned");
        Some(match (method, path) {
            (_, "/status") => (200, String::new()),
            (_, "/metrics") => (200, "# TYPE process_cpu_seconds_total counter\nprocess_cpu_seconds_total 5\nprocess_resident_memory_bytes 6442450944\n\
                tikv_store_size_bytes{type=\"used\"} 300\ntikv_odd 1\ntikv_server_info{hash=\"x\",version=\"8.5.6\"} 1795780300\n".into()),
            ("GET", "/config") => (200, json!({ "log": { "level": known["log.level"] }, "server": { "addr": "0.0.0.0:20160" } }).to_string()),
            ("POST", "/config") => match serde_json::from_str::<BTreeMap<String, Json>>(body) {
                Ok(change) if change.contains_key("log.level") => {
                    known.extend(change);
                    (200, String::new())
                }
                _ => (500, "failed to update, error: \"config change refused: server.addr can not be changed online\"".into()),
            },
            _ => (404, String::new()),
        })
    })
    .await?;
    let tidb = Stub::start(|_, path, _| {
        Some(match path {
            "/status" => {
                (200, json!({ "connections": 3, "version": "8.0.11-TiDB-v8.5.6", "git_hash": "x" }).to_string())
            }
            "/info" => {
                let labels = json!({ "zone": "z1" });
                (200, json!({ "start_timestamp": 1795780001, "listening_port": 4000, "labels": labels }).to_string())
            }
            "/settings" => (200, json!({ "port": 4000, "log": { "slow-threshold": 300 } }).to_string()),
            _ => (200, "tidb_server_connections{resource_group=\"default\"} 3\n".into()),
        })
    })
    .await?;
    // One stub hangs, and one returns an invalid response.
    let hangs = Stub::start(|_, _, _| None).await?;
    let odd = Stub::start(|_, _, _| Some((200, "<html>proxy</html>".into()))).await?;
    let nodes = [
        node("tikv", "tikv_1", tikv.port),
        node("tidb", "tidb_1", tidb.port),
        node("tikv", "hangs", hangs.port),
        node("tidb", "odd", odd.port),
    ];
    let running = agent.start("all", &nodes.concat())?;
    let states = "SELECT node_id, state, message FROM cluster_sources ORDER BY node_id";
    until("each problem is reported", async || {
        let rows = agent.rows(states).await;
        let expected = [
            "hangs failing GET /status: no response within 333ms",
            "odd failing response is not the expected JSON",
            "tidb_1 ok",
            "tikv_1 ok",
        ];
        (rows.len() == 4 && rows.iter().zip(expected).all(|(row, part)| row.starts_with(part))).then_some(())
    })
    .await?;
    let info = "SELECT id, version, process_memory, started_at FROM cluster_node_infos WHERE node_type IN ('tidb', 'tikv') AND id LIKE 't%' ORDER BY id";
    agent.until(info, &["tidb_1 v8.5.6  2026-11-27 11:46:41.000000", "tikv_1 8.5.6 6442450944 "]).await?;
    agent.until("SELECT port, labels FROM information_schema.tidb_servers_info", &["4000 zone=z1"]).await?;
    let metrics = "SELECT node_id, name, labels, value FROM cluster_metrics WHERE name LIKE 'ti%' AND name NOT LIKE '%info' ORDER BY node_id";
    agent
        .until(
            metrics,
            &[
                "tidb_1 tidb_server_connections {\"resource_group\":\"default\"} 3",
                "tikv_1 tikv_store_size_bytes {\"type\":\"used\"} 300",
            ],
        )
        .await?;

    let set = async |what: &str| agent.rows(&format!("SET CONFIG {what} WAIT 20s")).await.join("\n");
    assert!(set("'tikv/tikv_1' log.level = 'warn'").await.contains("applied"));
    assert_eq!(level.lock().expect("the lock is not poisoned")["log.level"], json!("warn"));
    let fails = async |what: &str| {
        agent.client.query(&format!("SET CONFIG {what} WAIT 20s")).await.map(drop).unwrap_err().to_string()
    };
    let refused = fails("'tikv/tikv_1' server.addr = '0.0.0.0:1'").await;
    assert!(refused.contains("rejected") && refused.contains("can not be changed online"), "{refused}");
    let refused = fails("'tidb/tidb_1' port = 4001").await;
    assert!(refused.contains("rejected") && refused.contains("only at startup"), "{refused}");
    assert_eq!(running.terminate(WAIT_TIMEOUT)?, Some(0));
    Ok(())
}
