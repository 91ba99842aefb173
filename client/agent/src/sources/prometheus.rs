//! Source for any Prometheus endpoint. It needs only read access to the endpoint.

use async_trait::async_trait;
use unum_sdk::config::ConfigRequest;

use super::http::Http;
use super::metrics::{Filter, Page};
use super::source::{Reading, SetOutcome, Source, TableSelection};
use super::spec::SourceSpec;

/// A source that scrapes a Prometheus endpoint.
#[derive(Debug)]
pub(super) struct Prometheus {
    http: Http,
    filter: Filter,
}

impl Prometheus {
    pub(super) fn new(spec: &SourceSpec) -> Result<Self, String> {
        Ok(Self { http: Http::new(spec)?, filter: Filter::new(spec, None) })
    }
}

#[async_trait]
impl Source for Prometheus {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, String> {
        let page = Page::of(self.http.page().await, &self.filter).await?;
        let mut reading = Reading::default();
        page.add_to(&mut reading, &self.filter, wanted);
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        SetOutcome::rejected("a prometheus source has no settings", requests.len())
    }
}
