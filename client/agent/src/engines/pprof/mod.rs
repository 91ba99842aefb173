//! Source for the heap profile of any Go program that serves `net/http/pprof`. TiDB's and PD's sources include it.

pub(crate) mod check;
mod consumers;
mod profile;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use unum_host::Program;
use unum_proto::model::TableSnapshot;
use unum_proto::schemas::current::MEMORY_CONSUMERS;
use unum_sdk::config::ConfigRequest;

use super::Engine;
use crate::readers::context::Context;
use crate::readers::http::Http;
use crate::source::{Kind, Missing, Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection};

const TABLE: &str = MEMORY_CONSUMERS.name;

/// A source with other tables waits for a profile for half of its interval, or for this time if that is longer.
const WAIT_MIN: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct PprofEngine;

impl Engine for PprofEngine {
    fn kind(&self) -> Kind {
        Kind::Pprof
    }

    fn keys(&self) -> &'static [&'static str] {
        &["url", "password", "tls", "cost_budget"]
    }

    fn open(&self, spec: &SourceSpec, _program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(Pprof::new(spec, context)?))
    }

    fn profiles_memory_for(&self, other: &dyn Engine) -> bool {
        other.name() != self.name()
    }

    fn needs_all_tables(&self) -> bool {
        true
    }
}

/// Reads `memory_consumers` from a Go program.
#[derive(Debug)]
pub(super) struct Heap {
    http: Http,
    context: Context,
    /// Whether a failure makes the source `partial`. A status port that has never served a profile need not have one.
    is_expected: AtomicBool,
}

impl Heap {
    /// The profile of a source that has other tables.
    pub(super) fn new(spec: &SourceSpec, context: Context) -> Result<Self, String> {
        Self::within((spec.interval / 2).max(WAIT_MIN), spec, context)
    }

    fn within(limit: Duration, spec: &SourceSpec, context: Context) -> Result<Self, String> {
        let http = Http::new(spec)?.for_profiles("/debug/pprof").within(limit);
        Ok(Self { http, context, is_expected: AtomicBool::new(false) })
    }

    /// Call this last in a poll. It first hands the finished tables to the runtime, in case the request hangs.
    pub(super) async fn add_to(&self, reading: &mut Reading, wanted: &TableSelection) {
        if !wanted.has(TABLE) {
            return;
        }
        self.context.begin(TABLE, reading);
        match self.read().await {
            Ok(table) => {
                self.is_expected.store(true, Ordering::Relaxed);
                reading.tables.push(table);
            }
            Err(missing) if self.is_expected.load(Ordering::Relaxed) => reading.missing.push(missing),
            Err(missing) => self.context.lacks(missing, reading),
        }
    }

    async fn read(&self) -> Result<TableSnapshot, Missing> {
        let missing =
            |why: String| Missing::new(TABLE, why, "check that the program is running and serves /debug/pprof/heap");
        // The URL's parameters are not sent, because `gc=1` would force a garbage collection.
        let answer = self.http.get("/heap").await.map_err(missing)?;
        answer.ok().map_err(missing)?;
        let decoded = tokio::task::spawn_blocking(move || consumers::table(&answer.body)).await;
        let decoded = decoded.map_err(|error| missing(error.to_string()))?;
        decoded.map_err(|error| missing(error.to_string()).with_code(error.code()))
    }
}

/// Its polls never fail as a whole, because that would mark the node's program as down.
#[derive(Debug)]
struct Pprof(Heap);

impl Pprof {
    fn new(spec: &SourceSpec, context: Context) -> Result<Self, String> {
        let url = spec.url.as_deref().and_then(|url| url::Url::parse(url).ok());
        if url.is_none_or(|url| !matches!(url.scheme(), "http" | "https")) {
            return Err("a pprof source needs an HTTP address; set url = \"http://HOST:PORT\"".into());
        }
        Ok(Self(Heap { is_expected: AtomicBool::new(true), ..Heap::within(spec.timeout, spec, context)? }))
    }
}

#[async_trait]
impl Source for Pprof {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        let mut reading = Reading::default();
        self.0.add_to(&mut reading, wanted).await;
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        SetOutcome::rejected("a pprof source has no settings", requests.len())
    }
}
