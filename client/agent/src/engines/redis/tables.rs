//! Reads each table with the commands that it needs besides `INFO`.

use std::path::Path;
use std::time::Instant;

use ::redis::aio::MultiplexedConnection;
use ::redis::{RedisError, Value as Reply, cmd};

use super::commands::query;
use super::engine::message_files;
use super::files::Files;
use super::{
    Info, Redis, clients, error_text, errors, gaps, is_refusal, log, replication, sessions, settings, slow_log, status,
    text, topology,
};
use crate::readers::redact::Dialect;
use crate::source::{Missing, Reading, TableSelection};

impl Redis {
    /// Adds a table to the reading.
    pub(super) async fn read_table(
        &self,
        connection: &mut MultiplexedConnection,
        info: &Info<'_>,
        table: &'static str,
        wanted: &TableSelection,
        reading: &mut Reading,
    ) -> Result<(), RedisError> {
        let (rows_max, redact) = (self.spec.rows_max(), self.spec.redact);
        let memory = &mut *self.memory.lock().await;
        match table {
            "config" => {
                let entries = self.refusals.unless_refused("config|get", settings::read(connection, info)).await?;
                reading.facts = settings::facts(&entries, Files::read(self, info.get("config_file")).await.as_ref());
                reading.config = Some(entries);
            }
            "status" => {
                let mut pairs = status::pairs(info, &self.latency_events(connection, &mut reading.missing).await?);
                pairs.retain(|(name, _)| !redact || !errors::is_free_text(name.trim_end_matches(".count")));
                pairs.extend(self.cluster_state(connection, info).await?);
                pairs.extend(status::write_pairs(info));
                reading.tables.push(memory.counters.table(pairs, self.context.servers()));
            }
            "replication" => reading.tables.push(replication::table(info)),
            "replication_topology" => reading.tables.push(topology::table(info)),
            "statements_summary" => {
                let (commands, statements) = (info.commands(), &mut memory.statements);
                let poll = statements.poll(&commands, rows_max, Instant::now());
                // Command names contain no literals.
                let (table, polled) = poll.finish(commands, Dialect::MySql, false);
                *statements = polled;
                reading.tables.push(table);
            }
            "processlist" => {
                let (table, missing) = memory.clients.read(connection, &self.refusals, info, rows_max).await?;
                reading.missing.extend(missing);
                reading.tables.push(table);
            }
            "slow_query" => {
                let mut command = cmd("SLOWLOG");
                command.arg("GET").arg(rows_max);
                let entries = self.refusals.unless_refused("slowlog|get", query(connection, &command)).await?;
                reading.tables.push(slow_log::table(entries, info, redact));
            }
            "session_samples" => {
                let samples = &mut *self.samples.lock().await;
                if !samples.is_running() {
                    sessions::sample(connection, &self.refusals, samples, rows_max).await?;
                }
                reading.tables.extend(samples.tables(wanted, |_, _| None));
                if clients::are_too_many(info, rows_max) {
                    let why = format!("sampling pauses above {} clients", clients::listed_max(rows_max));
                    self.context.lacks(Missing::new(table, why, ""), reading);
                }
            }
            "database_errors" if !info.is_6_2_or_later() => {
                self.context.lacks(Missing::new(table, "error statistics require Redis 6.2", ""), reading);
            }
            "database_errors" => reading.tables.push(memory.errors.table(info, redact, rows_max)),
            "database_log" => {
                if memory.log_search.is_none() {
                    memory.log_search = Some(self.find_log(connection, info).await?);
                }
                if let Some(Err(missing)) = &memory.log_search {
                    self.context.lacks(missing.clone(), reading);
                }
            }
            _ => {}
        }
        Ok(())
    }

    async fn setting(&self, connection: &mut MultiplexedConnection, key: &str) -> Result<String, RedisError> {
        self.refusals.unless_refused("config|get", settings::get(connection, key)).await
    }

    /// Follows the server's `logfile`, unless the source's options name a log.
    async fn find_log(
        &self,
        connection: &mut MultiplexedConnection,
        info: &Info<'_>,
    ) -> Result<Result<(), Missing>, RedisError> {
        let missing = |why: &str, remedy: &str| Ok(Err(Missing::new("database_log", why, remedy)));
        let is_local = self.spec.is_local();
        if let Some(program) = info.get("executable").filter(|_| is_local) {
            let program = Some(program.into());
            self.context.load_messages(move || message_files(program)).await;
        }
        if self.context.spec().names_log() {
            return Ok(Ok(()));
        }
        if !is_local {
            return missing("the log is on the server's host", "run the agent there, or set error_log");
        }
        let file = match self.setting(connection, "logfile").await {
            Err(error) if is_refusal(&error) => return missing(&error_text(&error), "set error_log"),
            file => file?,
        };
        if file.is_empty() || file.starts_with("/dev/std") {
            let remedy = "set its logfile, or the source's error_log or journal_unit";
            return missing("the server logs to standard output", remedy);
        }
        self.context.follow(Path::new(&self.setting(connection, "dir").await?).join(file), &log::FORMAT);
        Ok(Ok(()))
    }

    /// The reply to `LATENCY LATEST`. It is empty if the server's latency monitor is off or cannot be read.
    async fn latency_events(
        &self,
        connection: &mut MultiplexedConnection,
        missing: &mut Vec<Missing>,
    ) -> Result<Vec<Vec<Reply>>, RedisError> {
        match self.setting(connection, "latency-monitor-threshold").await {
            Ok(threshold) if !matches!(threshold.as_str(), "" | "0") => {}
            Err(error) if !is_refusal(&error) => return Err(error),
            // The `config` table reports a refusal.
            _ => return Ok(Vec::new()),
        }
        let mut command = cmd("LATENCY");
        command.arg("LATEST");
        match self.refusals.unless_refused("latency|latest", query(connection, &command)).await {
            Err(error) if is_refusal(&error) => {
                let remedy = match error.code() {
                    Some("NOPERM") => format!("ACL SETUSER {} +latency|latest", self.user()),
                    _ => "enable the LATENCY command, or set latency-monitor-threshold to 0".into(),
                };
                let why = format!("latency events are unavailable: {}", error_text(&error));
                missing.push(gaps::refused("status", &error, why, remedy));
                Ok(Vec::new())
            }
            events => events,
        }
    }

    /// The rows of `status` for a member of a Redis Cluster. They are optional, because accounts that earlier releases
    /// created lack the privilege.
    async fn cluster_state(
        &self,
        connection: &mut MultiplexedConnection,
        info: &Info<'_>,
    ) -> Result<Vec<(String, String)>, RedisError> {
        if info.get("cluster_enabled") != Some("1") {
            return Ok(Vec::new());
        }
        // Valkey 9 has the same fields in `INFO`, which is published anyway.
        if info.get("cluster_state").is_some() {
            return Ok(Vec::from_iter(status::cluster_is_down(info)));
        }
        match self.refusals.unless_refused("cluster|info", text(connection, &["CLUSTER", "INFO"])).await {
            Err(error) if is_refusal(&error) => {
                let remedy = match error.code() {
                    Some("NOPERM") => format!("ACL SETUSER {} +cluster|info", self.user()),
                    _ => String::new(),
                };
                let why = format!("the cluster's state is unavailable: {}", error_text(&error));
                self.context.unavailable(gaps::refused("status", &error, why, remedy));
                Ok(Vec::new())
            }
            reply => Ok(status::cluster_pairs(&Info::of(&reply?))),
        }
    }
}
