//! Database sources against current servers, with only the documented grants. Expected values come from the servers.

mod budget;
mod collectors;
mod default_tls;
mod definitions;
mod failover;
mod idle;
mod kill;
mod memory;
mod mysql;
mod mysql_evidence;
mod mysql_restrictions;
mod mysql_workload;
mod pgbouncer;
mod postgres;
mod postgres_compatibility;
mod postgres_evidence;
mod postgres_restricted;
mod postgres_workload;
mod redis;
mod redis_evidence;
mod session_defaults;
mod settings;

use std::time::{Duration, Instant};

use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, poll_pause, run};
use unum_client::Client;

/// The shorter timeout for an expectation after an earlier expectation has failed.
const TIMEOUT_AFTER_FAILURE: Duration = Duration::from_secs(5);

/// The agent pushes no more often than this.
const POLL_PAUSE_MIN: Duration = Duration::from_millis(300);

/// Selects the rows `s` of `session_samples` whose time fits one session. A slow poll delays the sampler, and a late
/// sample stands for up to 5 s, so the time can exceed the number of samples.
const OF_ONE_SESSION: &str =
    "s.samples > 2 AND s.db_time_s + 2 BETWEEN s.samples AND TIMESTAMPDIFF(SECOND, s.first_seen, NOW()) + 9";

/// A cluster and an agent. Failed expectations are collected, because each server takes long to start.
struct Monitor {
    agent: Option<Process>,
    cluster: Cluster,
    client: Client,
    failures: Vec<String>,
}

/// An `agent.toml` entry for a node with one source. `more` has further keys of the source.
fn node(id: &str, url: &str, more: &str) -> String {
    let kind = url.split(':').next().unwrap();
    format!(
        "[[node]]\ntype = 'db'\nid = '{id}'\ninterval = '500ms'\nttl = '4s'\n\
         [[node.source]]\nkind = '{kind}'\nurl = '{url}'\ninterval = '1s'\ntimeout = '30s'\n{more}\n"
    )
}

/// The report of `unum agent --check` for one source, as an error if the check fails.
fn check(url: &str, more: &str) -> Result<String, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, node("n", url, more)).unwrap();
    let finished =
        run(&binary("unum").unwrap(), &["agent", "--check", "--config", file.path().to_str().unwrap()], "").unwrap();
    if finished.code == Some(0) { Ok(finished.stdout) } else { Err(finished.stdout + &finished.stderr) }
}

impl Monitor {
    async fn start(nodes: &str) -> anyhow::Result<Self> {
        Self::attach(Cluster::start(1).await?, nodes)
    }

    fn attach(cluster: Cluster, nodes: &str) -> anyhow::Result<Self> {
        let mut monitor = Self { agent: None, client: cluster.client(1)?, cluster, failures: Vec::new() };
        monitor.restart(nodes)?;
        Ok(monitor)
    }

    /// Restarts the agent, which then reads every table at once.
    fn restart(&mut self, nodes: &str) -> anyhow::Result<()> {
        if let Some(agent) = self.agent.take() {
            agent.terminate(WAIT_TIMEOUT)?;
        }
        let (dir, endpoints) = (self.cluster.dir(), self.cluster.endpoints());
        let file = dir.join("agent.toml").display().to_string();
        std::fs::write(&file, format!("endpoints = {endpoints:?}\nstate_dir = {:?}\n{nodes}", dir.join("state")))?;
        self.agent =
            Some(Process::spawn(&binary("unum")?, &["agent".into(), "--config".into(), file], &dir.join("agent.log"))?);
        Ok(())
    }

    /// A line per row, with values separated by spaces.
    async fn text(&self, sql: &str) -> String {
        let result = match self.client.query(sql).await {
            Ok(result) => result,
            Err(error) => return error.to_string(),
        };
        let line = |row: unum_client::Row<'_>| {
            let values = result.schema.fields().iter().map(|field| row.get::<Option<String>>(field.name()).unwrap());
            values.map(|value| value.unwrap_or("NULL".into())).collect::<Vec<_>>().join(" ")
        };
        result.rows().map(line).collect::<Vec<_>>().join("\n")
    }

    /// Waits until a query has this result.
    async fn expect(&mut self, sql: &str, expected: &str) {
        let started = Instant::now();
        let deadline = started + if self.failures.is_empty() { WAIT_TIMEOUT } else { TIMEOUT_AFTER_FAILURE };
        loop {
            let checked = Instant::now();
            let found = self.text(sql).await;
            if found == expected {
                return;
            }
            if Instant::now() > deadline {
                let sources =
                    self.text("SELECT node_id, state, message FROM cluster_sources WHERE state <> 'ok'").await;
                return self
                    .failures
                    .push(format!("{sql}\n  returned {found:?}\n  expected {expected:?}\n  {sources}"));
            }
            tokio::time::sleep(poll_pause(started, checked).max(POLL_PAUSE_MIN)).await;
        }
    }

    /// Checks that exactly these settings are masked, of those that the server has.
    async fn expect_secrets(&mut self, keys: &str) {
        let wrong = format!(
            "SELECT COUNT(*) > 100 AS many, GROUP_CONCAT(IF(secret <> (`key` IN ({keys})), `key`, NULL)) AS wrong \
             FROM cluster_config WHERE node_id = 'n'"
        );
        self.expect(&wrong, "1 NULL").await;
    }

    fn finish(self) -> anyhow::Result<()> {
        anyhow::ensure!(self.failures.is_empty(), "{}", self.failures.join("\n"));
        Ok(())
    }
}
