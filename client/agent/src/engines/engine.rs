//! The trait through which the other layers use a kind of source.

use std::fmt;

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;
use unum_host::Program;
use unum_proto::wire::Collector;

use super::Database;
use crate::readers::collector::{Answer, Failure};
use crate::readers::context::Context;
use crate::readers::kill::Sessions;
use crate::readers::logs::Logging;
use crate::source::Account;
use crate::source::grants::Accounts;
use crate::source::{Kind, Source, SourceSpec};

const PROBE_TIMEOUT_MS: u64 = 5_000;

/// A kind of source. No method connects, unless it is async.
#[async_trait]
pub(crate) trait Engine: fmt::Debug + Send + Sync {
    fn kind(&self) -> Kind;

    /// The value of `kind` in `agent.toml`.
    fn name(&self) -> &'static str {
        self.kind().name()
    }

    /// The tables that the source can publish.
    fn tables(&self) -> &'static [&'static str] {
        self.kind().tables()
    }

    /// The keys of `[[node.source]]` that the source reads, among those that only some engines do.
    fn keys(&self) -> &'static [&'static str];

    fn open(&self, spec: &SourceSpec, program: &Program, context: Context) -> Result<Box<dyn Source>, String>;

    fn logging(&self) -> &'static Logging {
        &Logging::NONE
    }

    /// What `unum database` needs to know, if the server has accounts.
    fn database(&self) -> Option<&'static dyn Database> {
        None
    }

    /// Manages accounts through the login in `spec`.
    fn accounts(&self, _spec: &SourceSpec, _: &Program) -> Result<Box<dyn Accounts>, String> {
        Err(format!("a {} source has no accounts", self.name()))
    }

    /// `None` if the server has no sessions to kill.
    fn sessions(&self, _spec: &SourceSpec, _program: &Program) -> Result<Option<Box<dyn Sessions>>, String> {
        Ok(None)
    }

    /// Runs a collector once. Dropping the future skips the cancellation, so use `stop` instead; each step has a time
    /// limit.
    async fn collect(
        &self,
        _spec: &SourceSpec,
        _account: &Account,
        _collector: &Collector,
        _stop: &CancellationToken,
    ) -> Result<Answer, Failure> {
        Err(Failure::invalid(format!("a {} source cannot run collectors", self.name())))
    }

    /// Whether the source publishes most of its tables under the node of its cluster.
    fn has_cluster_tables(&self) -> bool {
        false
    }

    /// Whether `memory_consumers` should come from this source if the node also has the `other` one.
    fn profiles_memory_for(&self, _other: &dyn Engine) -> bool {
        false
    }

    /// Whether `--check` fails if a table is missing.
    fn needs_all_tables(&self) -> bool {
        false
    }

    /// Whether the source reads a server, as opposed to a command or a file.
    fn has_server(&self) -> bool {
        true
    }

    /// Whether the source is a health check. Its reading is empty, and a failed one is a result.
    fn is_check(&self) -> bool {
        false
    }

    /// What to do about a timeout, if the cause cannot be the network.
    fn timeout_remedy(&self) -> Option<&'static str> {
        None
    }
}

impl dyn Engine {
    pub(crate) fn reads(&self, key: &str) -> bool {
        self.keys().contains(&key)
    }

    /// Checks that collectors can run under this account.
    pub(crate) async fn probe_collectors(&self, spec: &SourceSpec, account: &Account) -> Result<(), Failure> {
        let (name, query) = ("probe".into(), "SELECT 1 AS one".into());
        let collector = Collector { name, query, timeout_ms: PROBE_TIMEOUT_MS, ..Collector::default() };
        self.collect(spec, account, &collector, &CancellationToken::new()).await.map(drop)
    }
}

impl PartialEq for dyn Engine {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}
