//! Source for any Prometheus endpoint. It needs only read access to the endpoint.

use std::sync::Once;

use async_trait::async_trait;
use unum_host::Program;
use unum_sdk::config::ConfigRequest;

use super::Engine;
use crate::readers::context::Context;
use crate::readers::http::Http;
use crate::readers::metrics::{Filter, Page};
use crate::source::{Kind, Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection};

#[derive(Debug)]
pub(super) struct PrometheusEngine;

impl Engine for PrometheusEngine {
    fn kind(&self) -> Kind {
        Kind::Prometheus
    }

    fn keys(&self) -> &'static [&'static str] {
        &["url", "password", "tls", "allow", "deny"]
    }

    fn open(&self, spec: &SourceSpec, _program: &Program, _context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(Prometheus::new(spec)?))
    }
}

/// A source that scrapes a Prometheus endpoint.
#[derive(Debug)]
struct Prometheus {
    http: Http,
    filter: Filter,
    empty_warning: Once,
}

impl Prometheus {
    fn new(spec: &SourceSpec) -> Result<Self, String> {
        Ok(Self { http: Http::new(spec)?, filter: Filter::new(spec, None), empty_warning: Once::new() })
    }
}

#[async_trait]
impl Source for Prometheus {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        let answer = self.http.page().await?;
        if answer.ok().is_ok() && answer.body.trim_ascii().is_empty() {
            let why = "a prometheus source returned an empty page; check the URL's path, and the exporter's log";
            self.empty_warning.call_once(|| tracing::warn!("{why}"));
        }
        let page = Page::of(Ok(answer), &self.filter).await?;
        let mut reading = Reading::default();
        page.add_to(&mut reading, &self.filter, wanted);
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        SetOutcome::rejected("a prometheus source has no settings", requests.len())
    }
}
