//! The source API that `unum-client` exports. Its types are exhaustive, so they cannot carry the codes of the agent's
//! own.

use std::fmt;

use async_trait::async_trait;
use unum_host::Program;
use unum_host::process::ProcessFacts;
use unum_proto::model::TableSnapshot;
use unum_sdk::config::{ConfigEntry, ConfigRequest, ConfigUpdate};

use crate::source::{Cluster, SetOutcome, SourceSpec, TableSelection, Updated};
use crate::{engines, source};

/// The result of reading a source once.
#[derive(Debug, Default)]
pub struct Reading {
    /// The tables that were read successfully.
    pub tables: Vec<TableSnapshot>,
    /// The source's settings, if requested. They are published as the node's `config` table.
    pub config: Option<Vec<ConfigEntry>>,
    /// Tables that are missing or incomplete.
    pub missing: Vec<Missing>,
    /// The resource usage of the source's process.
    pub process: ProcessFacts,
    /// The server's version.
    pub version: Option<String>,
    /// Data that describes the source's cluster rather than its node.
    pub cluster: Option<Cluster>,
}

/// A table that is missing or incomplete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing {
    /// The table's name.
    pub table: &'static str,
    /// The cause, for display.
    pub why: String,
    /// A fix that can be pasted, such as a grant or a setting. Empty if unknown.
    pub remedy: String,
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", source::Missing::new(self.table, &self.why, &self.remedy))
    }
}

/// A database or other system from which the agent reads tables.
#[async_trait]
pub trait Source: fmt::Debug + Send + Sync {
    /// Reads the wanted tables. Fails only if none can be read. The error contains no secrets.
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, String>;

    /// Samples the active sessions. Call it once a second for `session_samples`. The next [`Source::read`] reports a
    /// lasting failure.
    async fn sample(&self) {}

    /// Applies one change and returns the outcomes in request order. A value counts as applied only once the source
    /// confirms it.
    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome>;

    /// Like [`Source::set`], but also removes overrides and reports how the source spells each value.
    async fn update(&self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        let requests: Vec<_> = updates.iter().map(|update| update.request.clone()).collect();
        self.set(&requests).await.into_iter().map(Into::into).collect()
    }
}

/// Creates the source for `spec`, without connecting. Only `unum agent` collects log messages, events and plans.
///
/// # Errors
/// Fails if `spec` is invalid.
pub fn open(spec: &SourceSpec, program: &Program) -> Result<Box<dyn Source>, String> {
    Ok(Box::new(WithoutCodes(engines::open(spec, program)?)))
}

#[derive(Debug)]
struct WithoutCodes(Box<dyn source::Source>);

#[async_trait]
impl Source for WithoutCodes {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, String> {
        let source::Reading { tables, config, missing, process, version, cluster, .. } = self.0.read(wanted).await?;
        let missing = missing.into_iter().map(|gap| Missing { table: gap.table, why: gap.why, remedy: gap.remedy });
        Ok(Reading { tables, config, missing: missing.collect(), process, version, cluster })
    }

    async fn sample(&self) {
        self.0.sample().await;
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        self.0.set(requests).await
    }

    async fn update(&self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        self.0.update(updates).await
    }
}
