//! Source for any Prometheus endpoint. It needs only read access to the endpoint.

use std::sync::Once;

use async_trait::async_trait;
use unum_sdk::config::ConfigRequest;

use crate::readers::http::Http;
use crate::readers::metrics::{Filter, Page};
use crate::source::{Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection};

/// A source that scrapes a Prometheus endpoint.
#[derive(Debug)]
pub(super) struct Prometheus {
    http: Http,
    filter: Filter,
    empty_warning: Once,
}

impl Prometheus {
    pub(super) fn new(spec: &SourceSpec) -> Result<Self, String> {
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
