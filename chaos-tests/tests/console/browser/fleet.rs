//! The simulated nodes that the browser tests look at, and the history of their incident.
//!
//! | Node | State |
//! |---|---|
//! | `mysql/shop_1` | Has a chain of lock waits. A statement slows from 1 to 50 ms when `use_index` is turned off. |
//! | `mysql/shop_2`, `mysql/shop_3` | Healthy. `pool_size` differs on the latter. |
//! | `postgres/billing` | Its source is failing. |
//! | `redis/archive` | Down. |
//! | `app/hostile` | Has [`HOSTILE`] in every text. |

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use unum_chaos_tests::harness::cluster::until;
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigType, config_table};
use unum_client::kill::{KillOutcome, SessionKill};
use unum_client::{Client, DataType, NodeDescription, NodeKey, Publisher, Table, TableSnapshot, Value};

use crate::reports::built_in_table::built_in;

/// A hostile string that contains a spreadsheet formula, HTML markup, and SQL and CSV quotes.
pub(super) const HOSTILE: &str = r#"=1+1,"<img src=x onerror=alert(1)>'); -- \' ?"#;

/// The session at the head of the lock chain. JavaScript's numbers cannot represent its ID.
const HOLDER: u64 = 18_446_744_073_709_551_000;

const PUSH_INTERVAL: Duration = Duration::from_millis(500);
const EXECUTIONS_PER_PUSH: u64 = 100;

/// The tables that only `app/hostile` pushes.
const DETAIL_TABLES: [&str; 13] = [
    "status",
    "session_samples",
    "session_activity",
    "database_errors",
    "database_log",
    "database_events",
    "statement_plans",
    "replication",
    "replication_topology",
    "table_sizes",
    "table_activity",
    "index_usage",
    "maintenance_progress",
];

struct Database {
    node_type: &'static str,
    id: &'static str,
    settings: BTreeMap<String, String>,
    is_blocked: bool,
    pushes: u64,
    latency_ms: u64,
    slow_query_at_us: Option<i64>,
}

fn node_info(node_type: &str, id: &str) -> TableSnapshot {
    let columns = [("node_type", DataType::Text, ""), ("id", DataType::Text, ""), ("cpu", DataType::Float64, "")];
    Table::new("node_info", &columns).unwrap().row([node_type.into(), id.into(), 42.0.into()]).snapshot()
}

impl Database {
    fn new(node_type: &'static str, id: &'static str) -> Self {
        let pool_size = match id {
            "shop_3" => "large",
            "hostile" => HOSTILE,
            _ => "small",
        };
        let settings = [("pool_size", pool_size), ("use_index", "on")];
        Self {
            node_type,
            id,
            settings: settings.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
            is_blocked: ["shop_1", "hostile"].contains(&id),
            pushes: 0,
            latency_ms: 0,
            slow_query_at_us: None,
        }
    }

    fn text(&self, text: &str) -> Value {
        if self.id == "hostile" { HOSTILE.into() } else { text.into() }
    }

    /// Runs the workload for one more interval and returns the tables to push.
    fn advance(&mut self) -> Vec<TableSnapshot> {
        let is_slow = self.settings["use_index"] == "off";
        self.pushes += 1;
        self.latency_ms += EXECUTIONS_PER_PUSH * if is_slow { 50 } else { 1 };
        if is_slow || self.id == "hostile" {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
            self.slow_query_at_us.get_or_insert(now.as_micros().try_into().unwrap());
        }

        let query = self.text("SELECT * FROM orders WHERE customer = ?");
        let statement = vec![
            ("digest", self.text("orders")),
            ("digest_text", query.clone()),
            ("exec_count", (self.pushes * EXECUTIONS_PER_PUSH).into()),
            ("sum_latency", (self.latency_ms * 1_000_000).into()),
        ];
        let slow_query =
            |at| vec![("time", Value::Timestamp(at)), ("query_time", 2.5.into()), ("query", query.clone())];
        let session =
            |(id, user): (u64, &str)| vec![("id", id.into()), ("user", self.text(user)), ("info", query.clone())];
        let wait = |(waiting, blocking): (u64, u64)| {
            vec![("waiting_id", waiting.into()), ("blocking_id", blocking.into()), ("waiting_query", query.clone())]
        };
        let (state, message) = if self.id == "billing" { ("failing", "connection refused") } else { ("ok", "") };
        let kind = if self.id == "billing" { "postgres" } else { "mysql" };
        let source = vec![
            ("source", kind.into()),
            ("kind", kind.into()),
            ("state", state.into()),
            ("message", self.text(message)),
            // The other nodes stand for older agents.
            ("capabilities", if self.id == "billing" { "logs".into() } else { Value::Null }),
        ];
        let sessions = [(HOLDER, "holder"), (2, "web"), (3, "web")];
        let settings = self.settings.iter().map(|(key, value)| ConfigEntry::new(key, value, ConfigType::Text));
        let mut tables = vec![
            node_info(self.node_type, self.id),
            built_in("sources", [source]),
            built_in("statements_summary", [statement]),
            built_in("slow_query", self.slow_query_at_us.map(slow_query)),
            built_in("processlist", sessions.into_iter().filter(|_| self.is_blocked).map(session)),
            built_in("lock_waits", [(3, 2), (2, HOLDER)].into_iter().filter(|_| self.is_blocked).map(wait)),
            config_table(settings).unwrap(),
        ];
        if self.id == "hostile" {
            tables.extend(DETAIL_TABLES.map(|name| self.hostile_table(name)));
        }
        tables
    }

    /// One row with [`HOSTILE`] in every text, and a growing number in every counter.
    fn hostile_table(&self, name: &str) -> TableSnapshot {
        let columns = unum_proto::schemas::current::table(name).unwrap().columns;
        let row = columns.iter().map(|(column, data_type, _)| match (*column, data_type) {
            ("direction", _) => "upstream".into(),
            ("rows_read", _) if name == "index_usage" => 0_u64.into(),
            ("samples" | "error_count" | "rows_read" | "total_bytes", _) => self.pushes.into(),
            ("db_time_s", _) => Duration::from_millis(self.latency_ms).as_secs_f64().into(),
            ("time" | "first_seen", _) => self.slow_query_at_us.map_or(Value::Null, Value::Timestamp),
            (_, DataType::Text) => HOSTILE.into(),
            _ => Value::Null,
        });
        Table::new(name, columns).unwrap().row(row).snapshot()
    }
}

fn publisher(client: &Client, node_type: &str, id: &str, ttl_ms: u32) -> Result<Publisher> {
    let mut node = NodeDescription::new(NodeKey::parse(node_type, id)?);
    let zone = match id {
        "shop_1" => "east",
        "hostile" => HOSTILE,
        _ => "west",
    };
    node.labels.insert("zone".to_owned(), zone.to_owned());
    node.ttl_ms = ttl_ms;
    Ok(client.publisher(node))
}

async fn simulate(mut publisher: Publisher, database: Arc<Mutex<Database>>) {
    let configured = Arc::clone(&database);
    let _subscription = publisher.on_config(move |request| {
        configured.lock().settings.insert(request.key, request.value);
        async { ConfigOutcome::Applied }
    });
    let blocked = Arc::clone(&database);
    let kills = publisher.serve_kills(move |kill: SessionKill, _| {
        if kill.session_id == HOLDER && !kill.query_only {
            blocked.lock().is_blocked = false;
        }
        async { KillOutcome::Killed }
    });
    let pushes = async {
        loop {
            let tables = database.lock().advance();
            // Tolerate failed pushes, because the last browser test kills the leader.
            if let Err(error) = publisher.push(tables).await {
                eprintln!("a push failed: {error}");
            }
            tokio::time::sleep(PUSH_INTERVAL).await;
        }
    };
    tokio::join!(kills, pushes);
}

/// Starts the nodes and records their history, with the baseline `calm`. They push until the result is dropped.
pub(super) async fn start(client: &Client) -> Result<JoinSet<()>> {
    publisher(client, "redis", "archive", 500)?.push(vec![node_info("redis", "archive")]).await?;
    let mut tasks = JoinSet::new();
    let mut databases = Vec::new();
    let shops = ["shop_1", "shop_2", "shop_3"].map(|id| ("mysql", id));
    for (node_type, id) in shops.into_iter().chain([("postgres", "billing"), ("app", "hostile")]) {
        let database = Arc::new(Mutex::new(Database::new(node_type, id)));
        tasks.spawn(simulate(publisher(client, node_type, id, 60_000)?, Arc::clone(&database)));
        databases.push(database);
    }
    // Three pushes span a second, which is the time picker's resolution.
    let three_more_pushes = async || {
        let before: Vec<u64> = databases.iter().map(|database| database.lock().pushes).collect();
        let is_done = || databases.iter().zip(&before).all(|(database, before)| database.lock().pushes > before + 3);
        until("every node has pushed", async || is_done().then_some(())).await
    };
    let sample = async || -> Result<u64> {
        three_more_pushes().await?;
        Ok(client.query("CREATE SAMPLE").await?.rows().next().context("one row")?.get("sample_id")?)
    };

    let (first, last) = (sample().await?, sample().await?);
    client.query(&format!("CREATE BASELINE calm FROM SAMPLE {first} TO SAMPLE {last}")).await?;
    three_more_pushes().await?;
    client.query("SET CONFIG 'mysql/shop_1' use_index = 'off' WAIT 30s").await?;
    sample().await?;
    sample().await?;
    Ok(tasks)
}
