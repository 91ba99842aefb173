//! Source for TiDB's status port: running configuration and metrics. The `mysql` source reads TiDB's memory tables.
//!
//! No privileges are required. A TLS cluster requires a client certificate.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::Value as Json;
use unum_host::Program;
use unum_proto::model::limits::DESCRIPTION_CHARS_MAX;
use unum_proto::model::{ConfigOutcome, DataType, TableSnapshot, Value};
use unum_proto::schemas::workload::TIDB_SERVER;
use unum_sdk::config::{ConfigEntry, ConfigRequest};

use super::Engine;
use super::mysql::MysqlEngine;
use super::pprof::Heap;
use crate::readers::context::Context;
use crate::readers::http::Http;
use crate::readers::metrics::{Filter, Page};
use crate::readers::rows::{Rows, as_type, of_json};
use crate::readers::settings;
use crate::source::{Kind, Missing, Persistence, Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection};

/// The default metric allowlist: throughput, latency and resource usage.
const USUAL: &[&str] = &[
    "process_*",
    "go_goroutines",
    "go_memstats_heap_inuse_bytes",
    "tidb_server_connections",
    "tidb_server_query_total",
    "tidb_server_handle_query_duration_seconds_sum",
    "tidb_server_handle_query_duration_seconds_count",
    "tidb_session_transaction_duration_seconds_*",
    "tidb_tikvclient_backoff_seconds_*",
    "tidb_server_plan_cache_total",
];

/// The settings that `POST /settings` changes, and their form fields. Its other fields are system variables.
const FORM_FIELDS: [(&str, &str); 5] = [
    ("log.level", "log_level"),
    ("pessimistic-txn.deadlock-history-capacity", "deadlock_history_capacity"),
    ("pessimistic-txn.deadlock-history-collect-retryable", "deadlock_history_collect_retryable"),
    ("transaction-summary.transaction-summary-capacity", "transaction_summary_capacity"),
    ("transaction-summary.transaction-id-digest-min-duration", "transaction_id_digest_min_duration"),
];

#[derive(Debug)]
pub(super) struct TidbEngine;

impl Engine for TidbEngine {
    fn kind(&self) -> Kind {
        Kind::Tidb
    }

    fn keys(&self) -> &'static [&'static str] {
        &["url", "password", "tls", "config_file", "cost_budget", "allow", "deny"]
    }

    fn open(&self, spec: &SourceSpec, _program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(Tidb::new(spec, context)?))
    }

    fn profiles_memory_for(&self, other: &dyn Engine) -> bool {
        // TiDB reports its memory only on the status port.
        other.name() == MysqlEngine.name()
    }
}

/// A source that reads TiDB's status port.
#[derive(Debug)]
struct Tidb {
    http: Http,
    filter: Filter,
    heap: Heap,
}

#[derive(Deserialize)]
struct Status {
    version: String,
}

/// The table `tidb_server` from the response to `/info`.
fn server(info: &Json) -> TableSnapshot {
    let labels = info["labels"].as_object().into_iter().flatten();
    let labels: Vec<_> = labels.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default())).collect();
    let same = ["ddl_id", "ip", "status_port", "lease", "version", "git_hash"].map(|name| (name, of_json(&info[name])));
    let mut table = Rows::of(&TIDB_SERVER);
    table
        .add(same.into_iter().chain([("port", of_json(&info["listening_port"])), ("labels", labels.join(",").into())]));
    table.snapshot()
}

/// `host:port`, as TiDB writes it.
pub(super) fn address(host: &str, port: &str) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// The labels that identify a server as in TiDB's `cluster_info`, if `tables` has `tidb_server`. Omits `configured` ones.
pub(crate) fn labels(tables: &[TableSnapshot], configured: &BTreeMap<String, String>) -> Vec<(&'static str, String)> {
    let Some(table) = tables.iter().find(|table| table.schema.name.as_str() == TIDB_SERVER.name) else {
        return Vec::new();
    };
    let cell = |name| match as_type(table.rows.first()?.get(table.schema.position(name)?)?.clone(), DataType::Text) {
        Value::Text(text) => Some(text),
        _ => None,
    };
    let host = cell("ip").filter(|host| !matches!(host.as_str(), "" | "0.0.0.0" | "::"));
    let at = |port| Some(address(host.as_ref()?, &cell(port)?));
    let found = [("instance", at("port")), ("status_address", at("status_port")), ("git_hash", cell("git_hash"))];
    let found = found.into_iter().filter_map(|(name, value)| Some((name, value?)));
    found.filter(|(name, value)| !configured.contains_key(*name) && value.len() <= DESCRIPTION_CHARS_MAX).collect()
}

fn form_field(key: &str) -> Option<&'static str> {
    FORM_FIELDS.iter().find(|(own, _)| *own == key).map(|(_, field)| *field)
}

impl Tidb {
    fn new(spec: &SourceSpec, context: Context) -> Result<Self, String> {
        Ok(Self { http: Http::new(spec)?, filter: Filter::new(spec, Some(USUAL)), heap: Heap::new(spec, context)? })
    }

    async fn settings(&self) -> Result<Json, String> {
        self.http.get("/settings").await?.json()
    }

    async fn set_one(&self, ConfigRequest { key, value, .. }: &ConfigRequest) -> Result<ConfigOutcome, String> {
        let Some(field) = form_field(key) else {
            return Ok(ConfigOutcome::Rejected(match key.strip_prefix("instance.") {
                Some(name) => format!("{key} shows a system variable; set {name}, which needs a source of kind mysql"),
                None => format!("TiDB reads {key} only at startup; change its configuration file and restart it"),
            }));
        };
        let typed = settings::json_of(value, &self.settings().await?, key);
        let text = typed.as_str().map_or_else(|| typed.to_string(), str::to_owned);
        let answer = self.http.post_field("/settings", field, &text).await?;
        if (400..500).contains(&answer.status) {
            return Ok(ConfigOutcome::Rejected(answer.excerpt()));
        }
        // TiDB also answers 200 to a field that it does not know.
        answer.ok()?;
        Ok(settings::outcome(&settings::flattened(&self.settings().await?), key, value))
    }
}

#[async_trait]
impl Source for Tidb {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        let status: Status = self.http.get("/status").await?.json()?;
        let version = status.version.rsplit("-TiDB-").next().map(str::to_owned);
        let mut reading = Reading { version, ..Reading::default() };
        let info = self.http.get("/info").await.and_then(|answer| answer.json::<Json>());
        let started_at_s = info.as_ref().ok().and_then(|info| info["start_timestamp"].as_i64());
        let started_at_us = started_at_s.map(|seconds| seconds.saturating_mul(1_000_000));
        match info {
            _ if !wanted.has(TIDB_SERVER.name) => {}
            Ok(info) => reading.tables.push(server(&info)),
            Err(why) => reading.missing.push(Missing::new(TIDB_SERVER.name, why, "")),
        }
        if wanted.has("config") {
            let marked = |entry: ConfigEntry| ConfigEntry { dynamic: form_field(&entry.key).is_some(), ..entry };
            match self.settings().await {
                Ok(settings) => reading.config = Some(settings::flattened(&settings).into_iter().map(marked).collect()),
                Err(why) => reading.missing.push(Missing::new("config", why, "")),
            }
        }
        match Page::of(self.http.get("/metrics").await, &self.filter).await {
            Ok(page) => page.add_to(&mut reading, &self.filter, wanted),
            Err(why) => reading.missing.push(Missing::new("metrics", why, "")),
        }
        // Override the start time from the metrics, which is a few seconds earlier. Alternating between the two times
        // would look like a restart.
        reading.process.started_at_us = started_at_us;
        self.heap.add_to(&mut reading, wanted).await;
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        let mut settled = Vec::with_capacity(requests.len());
        for request in requests {
            settled.push(match self.set_one(request).await.unwrap_or_else(ConfigOutcome::Failed) {
                outcome @ ConfigOutcome::Applied => SetOutcome { outcome, lasting: Persistence::Lost },
                outcome => outcome.into(),
            });
        }
        settled
    }
}
