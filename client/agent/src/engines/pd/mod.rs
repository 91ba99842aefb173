//! Source for a PD (Placement Driver) member.
//!
//! A member forwards almost every request to the leader, and the response does not show this. Only member-local data
//! (version, its part of `/config`, metrics, and its view of member health) is therefore published under the member's
//! node. Cluster-wide data is read while the member leads and is published under the node `pd/<cluster id>`, along with
//! the queried member and the responding leader. Member-local collection continues when there is no leader.
//!
//! No privileges are required. A TLS cluster requires a client certificate.

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};
use tokio::sync::Mutex;
use unum_host::Program;
use unum_proto::model::config::{parse_duration, parse_size};
use unum_proto::model::{ConfigOutcome, NodeKey, TableSnapshot, Value};
use unum_proto::schemas;
use unum_sdk::config::{ConfigEntry, ConfigRequest};

use super::Engine;
use super::pprof::Heap;
use super::unified_log::{self, ServerLog};
use crate::readers::context::Context;
use crate::readers::http::Http;
use crate::readers::logs::Logging;
use crate::readers::metrics::{Filter, Page};
use crate::readers::rows::{Rows, of_json};
use crate::readers::settings;
use crate::source::{Cluster, Kind, Missing, Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection};

/// The default metric allowlist.
const USUAL: &[&str] = &[
    "process_*",
    "go_goroutines",
    "go_memstats_heap_inuse_bytes",
    "pd_cluster_status",
    "pd_server_info",
    "pd_scheduler_*_status",
    "etcd_server_has_leader",
    "etcd_server_is_leader",
    "etcd_disk_wal_fsync_duration_seconds_sum",
    "etcd_disk_wal_fsync_duration_seconds_count",
];

/// Keys of `/config` that are the member's own; all others come from the leader.
const OWN_KEYS: [&str; 6] =
    ["name", "data-dir", "client-urls", "peer-urls", "advertise-client-urls", "advertise-peer-urls"];

/// PD reports region sizes in MiB.
const MIB: u64 = 1024 * 1024;

#[derive(Debug)]
pub(super) struct PdEngine;

impl Engine for PdEngine {
    fn kind(&self) -> Kind {
        Kind::Pd
    }

    fn keys(&self) -> &'static [&'static str] {
        &["url", "password", "tls", "config_file", "cost_budget", "redact_logs", "allow", "deny"]
    }

    fn open(&self, spec: &SourceSpec, _program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(Pd::new(spec, context)?))
    }

    fn logging(&self) -> &'static Logging {
        &unified_log::LOGGING
    }

    fn has_cluster_tables(&self) -> bool {
        true
    }
}

/// A source that reads one PD member.
#[derive(Debug)]
struct Pd {
    http: Http,
    /// The client for the member's own data. It sends a header without which a follower before 8.5.5 would forward the
    /// requests to the leader.
    own: Http,
    filter: Filter,
    heap: Heap,
    log: ServerLog,
    /// The member's name, cached because PD does not report it while there is no leader.
    name: Mutex<Option<String>>,
}

#[derive(Debug, Deserialize)]
struct Member {
    name: String,
    member_id: u64,
    #[serde(default)]
    client_urls: Vec<String>,
    #[serde(default)]
    peer_urls: Vec<String>,
    #[serde(default)]
    binary_version: String,
    #[serde(default)]
    git_hash: String,
    #[serde(default)]
    deploy_path: String,
    #[serde(default)]
    leader_priority: i64,
    #[serde(default)]
    health: bool,
}

#[derive(Debug, Deserialize)]
struct Members {
    header: Header,
    members: Vec<Member>,
    leader: Option<Member>,
}

#[derive(Debug, Deserialize)]
struct Header {
    cluster_id: u64,
}

#[derive(Deserialize)]
struct Status {
    version: String,
    #[serde(default)]
    start_timestamp: i64,
}

impl Pd {
    fn new(spec: &SourceSpec, context: Context) -> Result<Self, String> {
        let own = Http::new(spec)?.with_flag("PD-Allow-follower-handle");
        Ok(Self {
            http: Http::new(spec)?,
            own,
            filter: Filter::new(spec, Some(USUAL)),
            heap: Heap::new(spec, context.clone())?,
            log: ServerLog::new(spec, context),
            name: Mutex::new(None),
        })
    }

    async fn get(&self, path: &str) -> Result<Json, String> {
        self.http.get(&format!("/pd/api/v1/{path}")).await?.json()
    }

    async fn members(&self) -> Result<Members, String> {
        self.http.get("/pd/api/v1/members").await?.json()
    }

    /// Reads the cluster-wide data if this member is the leader, and lists the missing tables. Discards the data if
    /// leadership changes during the read.
    async fn cluster(
        &self,
        wanted: &TableSelection,
        name: &str,
        config: Option<Vec<ConfigEntry>>,
    ) -> Result<(Option<Cluster>, Vec<Missing>), String> {
        let members = self.members().await?;
        let Some(leader) = members.leader.as_ref().map(|leader| leader.name.clone()).filter(|leader| leader == name)
        else {
            return Ok((None, Vec::new()));
        };
        let from = From { asked: name, leader: &leader };
        let (mut tables, mut missing) = (vec![from.members(&members)], Vec::new());
        for table in wanted.names() {
            match self.cluster_table(table, &from).await {
                Ok(table) => tables.extend(table),
                Err(why) => missing.push(Missing::new(table, why, "")),
            }
        }
        let now = self.members().await?.leader.map(|leader| leader.name);
        if now.as_deref() != Some(name) {
            return Err("the PD leader changed while its tables were being read".into());
        }
        if !wanted.has("pd_members") {
            tables.remove(0);
        }
        let node = NodeKey::parse("pd", &members.header.cluster_id.to_string()).map_err(|e| e.to_string())?;
        Ok((Some(Cluster { node, tables, config }), missing))
    }

    async fn cluster_table(&self, table: &str, from: &From<'_>) -> Result<Option<TableSnapshot>, String> {
        Ok(match table {
            "pd_stores" => Some(from.stores(&self.get("stores").await?)),
            "pd_schedulers" => {
                let paused = self.get("schedulers?status=paused").await?;
                Some(from.schedulers(&self.get("schedulers").await?, &paused))
            }
            "pd_hot_stores" => Some(from.hot_stores(&self.get("hotspot/stores").await?)),
            "pd_region_stats" => Some(from.region_stats(&self.get("stats/region").await?)),
            _ => None,
        })
    }
}

#[async_trait]
impl Source for Pd {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        let status: Status = self.own.get("/pd/api/v1/status").await?.json()?;
        let mut reading = Reading { version: Some(status.version), ..Reading::default() };
        match Page::of(self.http.get("/metrics").await, &self.filter).await {
            Ok(page) => page.add_to(&mut reading, &self.filter, wanted),
            Err(why) => reading.missing.push(Missing::new("metrics", why, "")),
        }
        let started_at_us = status.start_timestamp.saturating_mul(1_000_000);
        reading.process.started_at_us = (started_at_us > 0).then_some(started_at_us).or(reading.process.started_at_us);
        if wanted.has("pd_health") {
            match self.own.get("/pd/api/v1/health").await.and_then(|answer| answer.json::<Vec<Member>>()) {
                Ok(members) => reading.tables.push(health(&members)),
                Err(why) => reading.missing.push(Missing::new("pd_health", why, "")),
            }
        }
        let no_leader = "available again once PD has a leader";
        let (own, clusters) = match self.own.get("/pd/api/v1/config").await.and_then(|answer| answer.json::<Json>()) {
            Ok(settings) => {
                *self.name.lock().await = settings["name"].as_str().map(str::to_owned);
                self.log.locate(&settings);
                let is_own =
                    |entry: &ConfigEntry| OWN_KEYS.contains(&entry.key.as_str()) || entry.key.starts_with("log.");
                let (own, clusters) = settings::flattened(&settings).into_iter().partition(is_own);
                (Some(own), Some(clusters))
            }
            Err(why) => {
                reading.missing.push(Missing::new("config", why, no_leader));
                (None, None)
            }
        };
        self.log.follow(wanted, &mut reading);
        let has_config = wanted.has("config");
        reading.config = own.filter(|_| has_config);
        let name = self.name.lock().await.clone();
        if let Some(name) = name {
            match self.cluster(wanted, &name, clusters.filter(|_| has_config)).await {
                Ok((cluster, missing)) => {
                    reading.cluster = cluster;
                    reading.missing.extend(missing);
                }
                Err(why) => reading.missing.push(Missing::new("pd_members", why, no_leader)),
            }
        }
        self.heap.add_to(&mut reading, wanted).await;
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        // A follower would silently forward the change to the leader.
        let leader = match self.members().await {
            Ok(members) => members.leader.map(|leader| leader.name),
            Err(why) => return SetOutcome::failed(&why, requests.len()),
        };
        if leader.is_none() || leader != *self.name.lock().await {
            let leader = leader.unwrap_or_else(|| "none".to_owned());
            let why =
                format!("this PD member is not the leader (current leader: {leader}); apply the change to the leader");
            return SetOutcome::rejected(&why, requests.len());
        }
        let mut outcomes = Vec::with_capacity(requests.len());
        for ConfigRequest { key, value, .. } in requests {
            let outcome = match self.get("config").await {
                Ok(settings) => match settings::flattened(&settings).iter().any(|entry| entry.key == *key) {
                    true => {
                        let change = json!({ key: settings::json_of(value, &settings, key) });
                        self.http.post("/pd/api/v1/config", &change).await.map(|answer| match answer.status {
                            200..300 => ConfigOutcome::Applied,
                            400..500 => ConfigOutcome::Rejected(answer.excerpt()),
                            _ => ConfigOutcome::Failed(answer.excerpt()),
                        })
                    }
                    false => Ok(ConfigOutcome::Rejected(format!("PD has no setting {key}"))),
                },
                Err(why) => Err(why),
            };
            let outcome = match outcome {
                Ok(ConfigOutcome::Applied) => match self.get("config").await {
                    Ok(settings) => settings::outcome(&settings::flattened(&settings), key, value),
                    Err(why) => ConfigOutcome::Failed(why),
                },
                Ok(other) => other,
                Err(why) => ConfigOutcome::Failed(why),
            };
            outcomes.push(outcome.into());
        }
        outcomes
    }
}

fn health(members: &[Member]) -> TableSnapshot {
    let mut table = Rows::of(&schemas::PD_HEALTH);
    for member in members {
        table.add([
            ("name", member.name.as_str().into()),
            ("member_id", member.member_id.into()),
            ("client_urls", member.client_urls.join(",").into()),
            ("health", member.health.into()),
        ]);
    }
    table.snapshot()
}

/// The origin of rows: the member that was queried and the leader that answered.
struct From<'a> {
    asked: &'a str,
    leader: &'a str,
}

impl From<'_> {
    fn cells(&self) -> [(&'static str, Value); 2] {
        [("asked", self.asked.into()), ("leader", self.leader.into())]
    }

    fn members(&self, all: &Members) -> TableSnapshot {
        let mut table = Rows::of(&schemas::PD_MEMBERS);
        for member in &all.members {
            let cells = [
                ("name", member.name.as_str().into()),
                ("member_id", member.member_id.into()),
                ("role", if member.name == self.leader { "leader" } else { "follower" }.into()),
                ("client_urls", member.client_urls.join(",").into()),
                ("peer_urls", member.peer_urls.join(",").into()),
                ("version", member.binary_version.as_str().into()),
                ("git_hash", member.git_hash.as_str().into()),
                ("deploy_path", member.deploy_path.as_str().into()),
                ("leader_priority", member.leader_priority.into()),
            ];
            table.add(cells.into_iter().chain(self.cells()));
        }
        table.snapshot()
    }

    fn stores(&self, json: &Json) -> TableSnapshot {
        let mut table = Rows::of(&schemas::current::PD_STORES);
        for one in json["stores"].as_array().into_iter().flatten() {
            let (store, status) = (&one["store"], &one["status"]);
            // PD formats sizes like `1TiB`.
            let size = |name: &str| {
                let bytes = status[name].as_str().and_then(parse_size).and_then(|bytes| u64::try_from(bytes).ok());
                bytes.map_or(Value::Null, Into::into)
            };
            let labels: Map<String, Json> = store["labels"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|label| Some((label["key"].as_str()?.to_owned(), label["value"].clone())))
                .collect();
            let uptime = status["uptime"].as_str().and_then(parse_duration).map(|micros| micros as f64 / 1e6);
            let cells = [
                ("store_id", of_json(&store["id"])),
                ("address", of_json(&store["address"])),
                ("status_address", of_json(&store["status_address"])),
                ("state", of_json(&store["state_name"])),
                ("version", of_json(&store["version"])),
                ("labels", Json::Object(labels).to_string().into()),
                ("capacity_bytes", size("capacity")),
                ("available_bytes", size("available")),
                ("used_bytes", size("used_size")),
                ("leader_count", of_json(&status["leader_count"])),
                ("region_count", of_json(&status["region_count"])),
                ("region_bytes", mebibytes(&status["region_size"])),
                ("leader_weight", of_json(&status["leader_weight"])),
                ("region_weight", of_json(&status["region_weight"])),
                ("started_at", of_json(&status["start_ts"])),
                ("last_heartbeat_at", of_json(&status["last_heartbeat_ts"])),
                ("uptime_s", uptime.map_or(Value::Null, Into::into)),
                // PD omits the state when it is 0.
                ("state_code", store["state"].as_i64().unwrap_or(0).into()),
                ("leader_score", of_json(&status["leader_score"])),
                ("region_score", of_json(&status["region_score"])),
                ("leader_bytes", mebibytes(&status["leader_size"])),
            ];
            table.add(cells.into_iter().chain(self.cells()));
        }
        table.snapshot()
    }

    fn schedulers(&self, all: &Json, paused: &Json) -> TableSnapshot {
        let mut table = Rows::of(&schemas::PD_SCHEDULERS);
        let paused: Vec<&Json> = paused.as_array().into_iter().flatten().collect();
        for name in all.as_array().into_iter().flatten() {
            table.add(
                [("name", of_json(name)), ("is_paused", paused.contains(&name).into())].into_iter().chain(self.cells()),
            );
        }
        table.snapshot()
    }

    fn hot_stores(&self, json: &Json) -> TableSnapshot {
        const RATES: [(&str, &str); 6] = [
            ("bytes-read-rate", "bytes_read_per_second"),
            ("bytes-write-rate", "bytes_written_per_second"),
            ("keys-read-rate", "keys_read_per_second"),
            ("keys-write-rate", "keys_written_per_second"),
            ("query-read-rate", "queries_read_per_second"),
            ("query-write-rate", "queries_written_per_second"),
        ];
        let mut table = Rows::of(&schemas::PD_HOT_STORES);
        for store in stores_of(json, &RATES.map(|(name, _)| name)) {
            let rates = RATES.iter().map(|(name, own)| (*own, of_json(&json[*name][&store])));
            table.add([("store_id", store.as_str().into())].into_iter().chain(rates).chain(self.cells()));
        }
        table.snapshot()
    }

    fn region_stats(&self, json: &Json) -> TableSnapshot {
        let mut table = Rows::of(&schemas::PD_REGION_STATS);
        let all = [
            ("peer_count", of_json(&json["count"])),
            ("peer_bytes", mebibytes(&json["storage_size"])),
            ("peer_keys", of_json(&json["storage_keys"])),
        ];
        table.add(all.into_iter().chain(self.cells()));
        for store in stores_of(json, &["store_peer_count", "store_leader_count"]) {
            let cells = [
                ("store_id", store.as_str().into()),
                ("leader_count", of_json(&json["store_leader_count"][&store])),
                ("peer_count", of_json(&json["store_peer_count"][&store])),
                ("leader_bytes", mebibytes(&json["store_leader_size"][&store])),
                ("peer_bytes", mebibytes(&json["store_peer_size"][&store])),
                ("leader_keys", of_json(&json["store_leader_keys"][&store])),
                ("peer_keys", of_json(&json["store_peer_keys"][&store])),
            ];
            table.add(cells.into_iter().chain(self.cells()));
        }
        table.snapshot()
    }
}

fn mebibytes(json: &Json) -> Value {
    json.as_u64().map_or(Value::Null, |size| size.saturating_mul(MIB).into())
}

/// The sorted, distinct store IDs that are keys of the named objects.
fn stores_of(json: &Json, names: &[&str]) -> Vec<String> {
    let objects = names.iter().filter_map(|name| json[*name].as_object());
    let mut stores: Vec<String> = objects.flat_map(Map::keys).cloned().collect();
    stores.sort();
    stores.dedup();
    stores
}
