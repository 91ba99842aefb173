//! Source for TiDB's status port: running configuration and metrics. The `mysql` source reads TiDB's memory tables.
//!
//! No privileges are required. A TLS cluster requires a client certificate.

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::Value as Json;
use unum_host::process::ProcessFacts;
use unum_proto::model::TableSnapshot;
use unum_proto::schemas::workload::TIDB_SERVER;
use unum_sdk::config::ConfigRequest;

use super::config;
use super::http::Http;
use super::metrics::{Filter, Page};
use super::rows::{Rows, of_json};
use super::source::{Missing, Reading, Settled, Source, Wanted};
use super::spec::SourceSpec;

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

/// A source that reads TiDB's status port.
#[derive(Debug)]
pub(super) struct Tidb {
    http: Http,
    filter: Filter,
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

impl Tidb {
    pub(super) fn new(spec: &SourceSpec) -> Result<Self, String> {
        Ok(Self { http: Http::new(spec)?, filter: Filter::new(spec, Some(USUAL)) })
    }
}

#[async_trait]
impl Source for Tidb {
    async fn read(&self, wanted: &Wanted) -> Result<Reading, String> {
        let status: Status = self.http.get("/status").await?.json()?;
        let version = status.version.rsplit("-TiDB-").next().map(str::to_owned);
        let mut reading = Reading { version, ..Reading::default() };
        // `/info` provides the start time even when metrics are unavailable.
        let info = self.http.get("/info").await.and_then(|answer| answer.json::<Json>());
        let started_at_s = info.as_ref().ok().and_then(|info| info["start_timestamp"].as_i64());
        let started_at_us = started_at_s.map(|seconds| seconds.saturating_mul(1_000_000));
        match info {
            _ if !wanted.has(TIDB_SERVER.name) => {}
            Ok(info) => reading.tables.push(server(&info)),
            Err(why) => reading.missing.push(Missing::new(TIDB_SERVER.name, why, "")),
        }
        if wanted.has("config") {
            match self.http.get("/settings").await.and_then(|answer| answer.json::<Json>()) {
                Ok(settings) => reading.config = Some(config::flattened(&settings)),
                Err(why) => reading.missing.push(Missing::new("config", why, "")),
            }
        }
        match Page::of(self.http.get("/metrics").await, &self.filter).await {
            Ok(page) => page.add_to(&mut reading, &self.filter, wanted),
            Err(why) => reading.missing.push(Missing::new("metrics", why, "")),
        }
        reading.process = reading.process.or(ProcessFacts { started_at_us, ..ProcessFacts::default() });
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<Settled> {
        let why = "TiDB config file settings cannot be changed at runtime; to set system variables, add \
             a source of kind mysql";
        Settled::rejected(why, requests.len())
    }
}
