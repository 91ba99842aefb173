//! Source for TiKV's status port: reads metrics, and reads and changes the configuration.
//!
//! No privileges are required. A TLS cluster requires a client certificate with a common name that TiKV allows.

use async_trait::async_trait;
use serde_json::{Value as Json, json};
use unum_host::Program;
use unum_proto::model::ConfigOutcome;
use unum_sdk::config::ConfigRequest;

use super::Engine;
use super::unified_log::{self, ServerLog};
use crate::readers::context::Context;
use crate::readers::http::{Answer, Http};
use crate::readers::logs::Logging;
use crate::readers::metrics::{Filter, Page};
use crate::readers::settings;
use crate::source::{Kind, Missing, Persistence, Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection};

/// The default metric allowlist. The full set has tens of thousands of samples.
const USUAL: &[&str] = &[
    "process_*",
    "tikv_store_size_bytes",
    "tikv_engine_size_bytes",
    "tikv_raftstore_region_count",
    "tikv_thread_cpu_seconds_total",
    "tikv_grpc_msg_duration_seconds_sum",
    "tikv_grpc_msg_duration_seconds_count",
    "tikv_scheduler_pending_*",
    "tikv_server_info",
];

#[derive(Debug)]
pub(super) struct TikvEngine;

impl Engine for TikvEngine {
    fn kind(&self) -> Kind {
        Kind::Tikv
    }

    fn keys(&self) -> &'static [&'static str] {
        &["url", "password", "tls", "config_file", "redact_logs", "allow", "deny"]
    }

    fn open(&self, spec: &SourceSpec, _program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(Tikv::new(spec, context)?))
    }

    fn logging(&self) -> &'static Logging {
        &unified_log::LOGGING
    }
}

/// A source that reads TiKV's status port.
#[derive(Debug)]
struct Tikv {
    http: Http,
    filter: Filter,
    log: ServerLog,
}

impl Tikv {
    fn new(spec: &SourceSpec, context: Context) -> Result<Self, String> {
        Ok(Self { http: Http::new(spec)?, filter: Filter::new(spec, Some(USUAL)), log: ServerLog::new(spec, context) })
    }

    async fn config(&self) -> Result<Json, String> {
        self.http.get("/config").await?.json()
    }
}

#[async_trait]
impl Source for Tikv {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        self.http.get("/status").await?.ok()?;
        let mut reading = Reading::default();
        if wanted.has("config") {
            match self.config().await {
                Ok(settings) => {
                    self.log.locate(&settings);
                    reading.config = Some(settings::flattened(&settings));
                }
                Err(why) => reading.missing.push(Missing::new("config", why, "")),
            }
        }
        self.log.follow(wanted, &mut reading);
        match Page::of(self.http.get("/metrics").await, &self.filter).await {
            Ok(page) => {
                reading.version = page.label("tikv_server_info", "version");
                page.add_to(&mut reading, &self.filter, wanted);
            }
            Err(why) => reading.missing.push(Missing::new("metrics", why, "")),
        }
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        let settings = match self.config().await {
            Ok(settings) => settings,
            Err(why) => return SetOutcome::failed(&why, requests.len()),
        };
        let known = settings::flattened(&settings);
        let mut settled = Vec::with_capacity(requests.len());
        for ConfigRequest { key, value, .. } in requests {
            if known.iter().all(|entry| entry.key != *key) {
                settled.push(ConfigOutcome::Rejected(format!("TiKV has no setting {key}")).into());
                continue;
            }
            let wanted = settings::json_of(value, &settings, key);
            let of_answer = match self.http.post("/config", &json!({ key: wanted })).await {
                Ok(answer) => outcome(&answer),
                Err(why) => ConfigOutcome::Failed(why).into(),
            };
            settled.push(match of_answer.outcome {
                ConfigOutcome::Applied => SetOutcome { outcome: self.has(key, value).await, ..of_answer },
                _ => of_answer,
            });
        }
        settled
    }
}

impl Tikv {
    /// Verifies a change by reading the setting back.
    async fn has(&self, key: &str, value: &str) -> ConfigOutcome {
        match self.config().await {
            Ok(settings) => settings::outcome(&settings::flattened(&settings), key, value),
            Err(why) => ConfigOutcome::Failed(why),
        }
    }
}

/// Classifies the response to a change by its text, because TiKV uses one status for different failures.
fn outcome(answer: &Answer) -> SetOutcome {
    let why = answer.excerpt();
    if answer.ok().is_ok() {
        ConfigOutcome::Applied.into()
    } else if why.contains("config changed, but failed to persist") {
        SetOutcome { outcome: ConfigOutcome::Applied, lasting: Persistence::Lost }
    } else if why.contains("failed to update") || why.contains("failed to decode") || answer.status == 403 {
        ConfigOutcome::Rejected(why).into()
    } else {
        ConfigOutcome::Failed(why).into()
    }
}
