//! A program that uses every Rust name in the manual of release 0.5.0, and in the examples that the manual links to.
//!
//! Edit it only to apply an upgrade step of the changelog.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigType, config_table, push_requests};
use unum_client::kill::KillOutcome;
use unum_client::{Certificates, Client, Consistency, Error, ErrorCode, NodeDescription, NodeKey, Table, to_value};
use unum_node::{DataType, Node, Setting, SettingsOrigin, TableOptions};

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Needs an empty cluster at `endpoints`, no listener at `closed_address`, and a writable directory.
pub(crate) async fn without_authentication(endpoints: &str, closed_address: &str, dir: &Path) -> Outcome {
    let client = Client::connect(endpoints.split(',')).await?;
    tables(endpoints, &client).await?;
    settings(endpoints, closed_address, dir, &client).await?;
    followers(endpoints, &client).await?;
    publisher(&client).await?;
    config_handlers(&client).await?;
    watches(&client).await?;
    errors(endpoints, closed_address).await
}

/// The directories have the certificate of the node `web/web_1`, that of an administrator, and only the CA's.
pub(crate) async fn with_authentication(endpoints: &str, web_1: &Path, root: &Path, ca: &Path) -> Outcome {
    let builder = || Client::builder(endpoints.split(','));
    let admin = builder().certificates(Some(Certificates::read(root)?)).connect().await?;
    admin.query("CREATE USER web IDENTIFIED BY 'a long password'").await?;
    admin.query("GRANT PUSH AS TYPE web TO web").await?;

    let user = builder().certificates(Some(Certificates::read_ca(ca)?)).password("web", "a long password");
    let result = user.connect().await?.query("SELECT CURRENT_USER() AS name").await?;
    assert!(result.rows().next().ok_or("no row")?.get::<String>("name")?.starts_with("web"));

    let by_certificate = Node::builder(endpoints.split(','), "web", "web_1").certs(web_1).start()?;
    let by_password = Node::builder(endpoints.split(','), "web", "web_2").certs(ca).password("web", "a long password");
    let by_password = by_password.start()?;
    by_certificate.push_now().await?;
    by_password.push_now().await?;
    assert_eq!(by_certificate.status().certificate_error, None);
    assert_eq!(admin.query("SELECT id FROM nodes WHERE node_type = 'web'").await?.row_count(), 2);

    let node = builder().certificates(Some(Certificates::read(web_1)?)).connect().await?;
    let renewing = tokio::time::timeout(Duration::from_millis(100), unum_client::keep_renewed(web_1, &node)).await;
    assert!(renewing.is_err(), "it runs as long as the program");
    Ok(())
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Queue {
    name: String,
    depth: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Job {
    started_at: DateTime<Utc>,
    tags: Vec<String>,
    retries: BTreeMap<String, u32>,
    details: serde_json::Value,
    finished_at: Option<SystemTime>,
}

#[derive(Serialize)]
struct Pool {
    size: u32,
}

#[derive(Serialize, Deserialize)]
struct Route {
    route: &'static str,
    requests: u64,
}

async fn tables(endpoints: &str, client: &Client) -> Outcome {
    let queue = Queue { name: "mail".into(), depth: 12 };
    let job = Job {
        started_at: "2026-01-02T03:04:05Z".parse()?,
        tags: vec!["mail".into()],
        retries: BTreeMap::from([("smtp".into(), 3)]),
        details: serde_json::json!({"attempt": 2}),
        finished_at: None,
    };
    let (queues, jobs) = (vec![queue.clone()], vec![job.clone()]);
    let counters = TableOptions::new().key(["route"]).counters(["requests"]).partial();
    let node = Node::builder(endpoints.split(','), "worker", "worker_1")
        .table("queues", move || queues.clone())
        .try_table("spool", || Err::<Vec<Queue>, _>(std::io::Error::other("the disk is gone")))
        .table_with("jobs", move || jobs.clone(), TableOptions::new().column("started_at", DataType::Timestamp))
        .table_with("pools", || [Pool { size: 4 }], TableOptions::from_rows().column("size", DataType::Float64))
        .table_with("http", || [Route { route: "/", requests: 3 }], counters)
        .interval(Duration::from_secs(10))
        .ignore_pace()
        .label("zone", "east")
        .version("1.2.3")
        .stop_timeout(TIMEOUT)
        .remove_on_stop()
        .start()?;
    let revision = node.push_now().await?;
    assert!(tokio::task::block_in_place(|| node.push_now().wait())? > revision);

    let status = node.status();
    assert!(status.is_publishing() && status.revision > Some(revision) && status.error.is_none());
    assert!(status.table_errors["spool"].contains("the disk is gone"));

    let sql = "SELECT name, depth FROM cluster_queues WHERE name = ?";
    assert_eq!(client.query_with(sql, [to_value("mail")?]).await?.decode::<Queue>()?, [queue]);
    assert_eq!(client.query("SELECT * FROM cluster_jobs").await?.decode::<Job>()?, [job]);
    let result = client.query("SELECT size, requests FROM cluster_pools, cluster_http").await?;
    let row = result.rows().next().ok_or("no row")?;
    assert_eq!((row.get::<Option<f64>>("size")?, row.get::<u64>("requests")?), (Some(4.0), 3));

    tokio::task::block_in_place(|| node.stop());
    assert_eq!(client.query("SELECT name FROM cluster_queues").await?.row_count(), 0);
    Ok(())
}

async fn settings(endpoints: &str, closed_address: &str, dir: &Path, client: &Client) -> Outcome {
    let file = dir.join("settings.json");
    let level = Setting::one_of("info", ["debug", "info", "warn"]);
    let changes = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&changes);
    let timeout = Setting::new(Duration::from_secs(30))
        .description("Time limit of one job")
        .validate(|timeout| if timeout.is_zero() { Err("use a positive duration") } else { Ok(()) })
        .on_change(move |_| _ = counted.fetch_add(1, Ordering::SeqCst));
    let node = Node::builder(endpoints.split(','), "web", "web_1")
        .setting("log.level", level.clone())
        .setting("job.timeout", timeout.clone())
        .setting("token", Setting::new("hidden".to_owned()).secret())
        .settings_file(&file)
        .start()?;
    assert_eq!(tokio::task::block_in_place(|| node.wait_for_settings(TIMEOUT)), SettingsOrigin::Cluster);
    node.push_now().await?;

    client.query("SET CONFIG web log.level = 'debug', job.timeout = '1m' WAIT").await?;
    assert_eq!((level.get(), timeout.get(), changes.load(Ordering::SeqCst)), ("debug", Duration::from_secs(60), 1));
    let status = node.status();
    assert_eq!(status.settings_origin, SettingsOrigin::Cluster);
    assert!(status.setting_errors.is_empty() && status.settings_file_error.is_none());
    tokio::task::block_in_place(|| node.stop());

    // During an outage, a restarted node has the values of its file.
    let level = unum_client::Setting::one_of("info", ["debug", "info", "warn"]);
    let builder = || unum_client::Node::builder([closed_address], "web", "web_1").setting("log.level", level.clone());
    let without_file = builder().start()?;
    assert_eq!(without_file.wait_for_settings(Duration::ZERO), SettingsOrigin::Defaults);
    drop(without_file);
    let with_file = builder().settings_file(&file).start()?;
    while tokio::task::block_in_place(|| with_file.wait_for_settings(Duration::from_millis(50))) != SettingsOrigin::File
    {
        assert_eq!(with_file.status().settings_file_error, None);
    }
    assert_eq!(level.get(), "debug");
    Ok(())
}

async fn followers(endpoints: &str, client: &Client) -> Outcome {
    const QUEUES: &str = "SELECT name, depth FROM cluster_inbox";
    let depth = Arc::new(AtomicU64::new(1));
    let published = Arc::clone(&depth);
    let node = Node::builder(endpoints.split(','), "proxy", "proxy_1")
        .table("inbox", move || [Queue { name: "mail".into(), depth: published.load(Ordering::SeqCst) }])
        .start()?;
    node.push_now().await?;

    let queues = node.follow::<Queue>(QUEUES);
    let first = tokio::task::block_in_place(|| queues.wait_for_result(TIMEOUT).wait())?;
    assert!(first.is_current() && first.error.is_none() && first.confirmed_at.elapsed() < TIMEOUT);
    assert!(first.diagnostics.is_empty() && queues.error().is_none());

    depth.store(2, Ordering::SeqCst);
    let revision = node.push_now().await?;
    assert_eq!(queues.wait_for_change(&first, TIMEOUT).await?.rows[0].depth, 2);
    assert!(queues.wait_for_revision(revision, TIMEOUT).await?.revision >= revision);
    assert_eq!(queues.get().map(|now| now.rows[0].depth), Some(2));
    assert_eq!(node.query::<Queue>(QUEUES).await?.rows[0].depth, 2);

    let named = format!("{QUEUES} WHERE name = ?");
    for follower in [
        client.follow::<Queue>(QUEUES),
        client.follow_with::<Queue>(&named, ["mail".into()]),
        node.follow_with::<Queue>(&named, ["mail".into()]),
    ] {
        assert_eq!(follower.wait_for_result(TIMEOUT).await?.rows[0].depth, 2);
    }
    Ok(())
}

async fn publisher(client: &Client) -> Outcome {
    let mut publisher = client.publisher(NodeDescription::new(NodeKey::parse("tikv", "tikv_1")?));
    let backlog = |depth: f64| {
        let table = Table::new("backlog", &[("depth", DataType::Float64, "Number of queued requests")])?;
        Ok::<_, Error>(table.row([depth.into()]).snapshot())
    };
    let acked = match publisher.push(vec![backlog(0.25)?]).await {
        Err(Error::OutcomeUnknown { .. }) => publisher.settle().await?.ok_or("nothing to settle")?,
        acked => acked?,
    };
    assert!(acked.refused.is_empty() && acked.notes.is_empty());
    assert!(publisher.push_whole(vec![backlog(0.5)?]).await?.revision > acked.revision);
    assert!(publisher.pace() >= 1.0);

    let sql = "SELECT node_id FROM cluster_backlog WHERE node_type = ? AND depth > ?";
    let result = client.query_with(sql, ["tikv".into(), 0.3.into()]).await?;
    assert!(result.revision > acked.revision);
    assert_eq!(result.rows().next().ok_or("no row")?.get::<String>("node_id")?, "tikv_1");

    let kills = publisher.serve_kills(|_, _| async { KillOutcome::Killed });
    assert!(tokio::time::timeout(Duration::from_millis(100), kills).await.is_err(), "it runs as long as the program");
    publisher.release().await?;
    Ok(())
}

async fn config_handlers(client: &Client) -> Outcome {
    let mut publisher = client.publisher(NodeDescription::new(NodeKey::parse("api", "api_1")?));
    let config = |level: String| config_table([ConfigEntry::new("log.level", level, ConfigType::Text)]);
    publisher.push(vec![config("info".to_owned())?]).await?;

    let (set_level, level) = tokio::sync::watch::channel("info".to_owned());
    let (requester, mut requests) = push_requests();
    let subscription = publisher.on_config(move |request| {
        let (set_level, requester) = (set_level.clone(), requester.clone());
        async move {
            if request.value != "debug" {
                return ConfigOutcome::Rejected("use debug".into());
            }
            set_level.send_replace(request.value);
            requester.request_push().await;
            ConfigOutcome::Applied
        }
    });
    let publish = async {
        let request = requests.next().await;
        let table = config(level.borrow().clone())?;
        publisher.push(vec![table]).await?;
        request.done();
        Ok(())
    };
    tokio::try_join!(client.query("SET CONFIG api log.level = 'debug' WAIT"), publish)?;
    let published = client.query("SELECT 1 FROM cluster_config WHERE node_type = 'api' AND value = 'debug'").await?;
    assert_eq!(published.row_count(), 1);
    drop(subscription);

    let (set_level, level) = tokio::sync::watch::channel(String::new());
    let _subscription = publisher.on_config_in_memory(
        Vec::new(),
        move |requests| {
            let outcomes: Vec<_> = requests.iter().map(|_| ConfigOutcome::Applied).collect();
            for request in requests {
                set_level.send_replace(request.value);
            }
            async move { outcomes }
        },
        |_| async {},
    );
    client.query("SET CONFIG api log.level = 'warn' WAIT").await?;
    assert_eq!(*level.borrow(), "warn");
    Ok(())
}

async fn watches(client: &Client) -> Outcome {
    let sql = "SELECT id FROM nodes WHERE node_type = ?";
    for mut watch in [
        client.watch("SELECT id FROM nodes WHERE node_type = 'tikv'").await?,
        client.watch_with(sql, ["tikv".into()], Duration::from_secs(1)).await?,
        client.watch_on_change(sql, ["tikv".into()]).await?,
    ] {
        let batch = watch.next().await.map_err(Error::from)?;
        let (count, row) = batch.changes().next().ok_or("no change")?;
        assert_eq!((count, row.get::<String>("id")?.as_str()), (1, "tikv_1"));
        assert_eq!(batch.result()?.row_count(), 1);
    }
    Ok(())
}

async fn errors(endpoints: &str, closed_address: &str) -> Outcome {
    let client = Client::builder(endpoints.split(',')).timeout(TIMEOUT).connect().await?;
    client.discover_endpoints().await?;
    let stale = client.clone().with_consistency(Consistency::Stale).query("SELECT CAST('x' AS SIGNED)").await?;
    assert_eq!((stale.replica.to_string().as_str(), stale.diagnostics.len()), ("1", 1));

    let failure = client.query_with("SELECT * FROM cluster_missing", []).await.err().ok_or("no error")?;
    assert_eq!(failure.code(), ErrorCode::UnknownTable);
    assert_eq!(failure.diagnostic().code, unum_client::DiagnosticCode::UnknownTable);
    assert!(matches!(client.query("SELECT * FROM cluster_missing").await, Err(Error::Statement(_))));
    assert!(Error::Refused("by the program".into()).to_string().contains("by the program"));

    let closed = Client::builder([closed_address]).timeout(Duration::from_millis(200)).connect().await;
    assert!(matches!(closed, Err(Error::Deadline { .. } | Error::Unreachable { .. })));
    Ok(())
}
