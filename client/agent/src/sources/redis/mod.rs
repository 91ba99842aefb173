//! Source for Redis 6+ and Valkey.
//!
//! Minimum privileges: `INFO`, `CLIENT LIST`, `SLOWLOG GET` and `CONFIG GET`
//! (`ACL SETUSER unum on >… +info +client|list +slowlog|get +config|get`). `SET CONFIG` also needs
//! `+config|set +config|rewrite`, and latency events need `+latency|latest`.

mod adapter;
mod errors;
mod files;
mod gaps;
mod grants;
mod kill;
pub(super) mod log;
mod sessions;
mod settings;
mod status;
mod topology;

use std::path::Path;
use std::time::{Duration, Instant};

use ::redis::aio::MultiplexedConnection;
use ::redis::{
    Client, ClientTlsConfig, ConnectionInfo, IntoConnectionInfo, RedisError, TlsCertificates, Value as Reply, cmd,
};
use async_trait::async_trait;
use tokio::sync::Mutex;
use unum_host::Program;
use unum_host::process::{ProcessFacts, ProcessSelector};
use unum_proto::model::{DiagnosticCode, TableSnapshot, Value};
use unum_proto::schemas;
use unum_sdk::config::{ConfigRequest, ConfigUpdate};

use self::errors::Errors;
use self::files::Files;
use super::config::set_by_update;
use super::context::Context;
use super::error::{Cause, SourceError};
use super::redact::Dialect;
use super::rows::{Named, Rows};
use super::samples::Samples;
use super::source::{Missing, Reading, SetOutcome, Source, TableSelection, Updated};
use super::spec::{SourceSpec, Tls};
use super::statements::Statements;
use super::status::{Counters, Names, started_at_us};
use crate::setup::remedies;
use crate::transaction::{Target, apply_once};

/// The time without traffic from the primary after which a replica counts as lagging. An idle primary pings its
/// replicas every 10 s by default.
const PING_PERIOD_S: i64 = 11;

/// How long latency events are not requested after a refusal, because each one is recorded in `ACL LOG`.
const LATENCY_RETRY: Duration = Duration::from_secs(600);

/// A source that reads Redis or Valkey.
#[derive(Debug)]
pub(super) struct Redis {
    info: ConnectionInfo,
    spec: SourceSpec,
    context: Context,
    errors: Mutex<Errors>,
    samples: Mutex<Samples>,
    /// The outcome of this connection's search for the log file.
    log_search: Mutex<Option<Result<(), Missing>>>,
    counters: Mutex<Counters>,
    statements: Mutex<Statements>,
    connection: Mutex<Option<MultiplexedConnection>>,
    /// When latency events were last refused, and what to report about it.
    latency_refusal: Mutex<Option<(Instant, Option<Missing>)>>,
}

impl Redis {
    pub(super) fn new(spec: &SourceSpec, _program: &Program, context: Context) -> Result<Self, String> {
        // Discard the driver's error, which may contain the password.
        let wrong =
            |_: RedisError| remedies::for_url(spec, "invalid url for a redis source; use redis://user@host:6379");
        let info = spec.url()?.into_connection_info().map_err(wrong)?;
        // CLIENT SETINFO is not among the documented privileges, and would fill the ACL log.
        let settings = info.redis_settings().clone().set_skip_set_lib_name();
        let info = info.set_redis_settings(settings);
        if let Some(path) = &context.options().error_log {
            context.follow(path.clone(), &log::FORMAT);
        }
        Ok(Self {
            info,
            context,
            errors: Mutex::default(),
            samples: Mutex::default(),
            log_search: Mutex::default(),
            spec: spec.clone(),
            counters: Mutex::new(Counters::new(Names::Redis)),
            statements: Mutex::default(),
            connection: Mutex::new(None),
            latency_refusal: Mutex::new(None),
        })
    }

    /// Connects, rereading the password and certificates because they may have been rotated.
    async fn open(&self) -> Result<MultiplexedConnection, SourceError> {
        let (mut info, tls) = (self.info.clone(), &self.spec.tls);
        if let Some(password) = self.spec.password().await? {
            let settings = info.redis_settings().clone().set_password(password);
            info = info.set_redis_settings(settings);
        }
        let client = match *tls == Default::default() {
            true => Client::open(info),
            false => {
                let tls = tls.clone();
                let read = tokio::task::spawn_blocking(move || certificates(&tls));
                Client::build_with_tls(info, read.await.map_err(|e| e.to_string())??)
            }
        };
        let config = ::redis::AsyncConnectionConfig::new()
            .set_response_timeout(Some(self.spec.timeout))
            .set_connection_timeout(Some(self.spec.timeout));
        let client = client?;
        Ok(client.get_multiplexed_async_connection_with_config(&config).await?)
    }

    fn user(&self) -> &str {
        self.info.redis_settings().username().unwrap_or("default")
    }

    /// The ACL command that fixes a permission error. Empty for other errors.
    fn remedy(&self, error: &RedisError) -> String {
        let user = self.user();
        match error.code() {
            Some("NOPERM") => format!("ACL SETUSER {user} +info +client|list +slowlog|get +config|get"),
            _ => String::new(),
        }
    }

    /// Follows the server's `logfile`, unless `error_log` names one.
    async fn find_log(&self, connection: &mut MultiplexedConnection) -> Result<Result<(), Missing>, RedisError> {
        let missing = |why: &str, remedy: &str| Ok(Err(Missing::new("database_log", why, remedy)));
        if self.context.options().error_log.is_some() {
            return Ok(Ok(()));
        }
        if !self.context.options().is_local(&self.spec) {
            return missing("the log is on the server's host", "run the agent there, or set error_log");
        }
        let file = match settings::get(connection, "logfile").await {
            Err(error) if is_refusal(&error) => return missing(&error_text(&error), "set error_log"),
            file => file?,
        };
        if file.is_empty() || file.starts_with("/dev/std") {
            return missing("the server logs to standard output", "set its logfile, or the source's error_log");
        }
        self.context.follow(Path::new(&settings::get(connection, "dir").await?).join(file), &log::FORMAT);
        Ok(Ok(()))
    }

    /// Adds a table to the reading.
    async fn read_table(
        &self,
        connection: &mut MultiplexedConnection,
        info: &Info<'_>,
        table: &'static str,
        wanted: &TableSelection,
        reading: &mut Reading,
    ) -> Result<(), RedisError> {
        let SourceSpec { rows_max, redact, .. } = self.spec;
        match table {
            "config" => {
                let entries = settings::read(connection, info).await?;
                reading.facts = settings::facts(&entries, Files::read(self, info.get("config_file")).await.as_ref());
                reading.config = Some(entries);
            }
            "status" => {
                let mut pairs = status::pairs(info, &self.latency_events(connection, &mut reading.missing).await?);
                pairs.retain(|(name, _)| !redact || !errors::is_free_text(name.trim_end_matches(".count")));
                reading.tables.push(self.counters.lock().await.table(pairs));
            }
            "replication" => reading.tables.push(info.replication()),
            "replication_topology" => reading.tables.push(topology::table(info)),
            "statements_summary" => {
                let (commands, statements) = (info.commands(), &mut *self.statements.lock().await);
                let poll = statements.poll(&commands, rows_max, Instant::now());
                // Command names contain no literals.
                let (table, polled) = poll.finish(commands, Dialect::MySql, false);
                *statements = polled;
                reading.tables.push(table);
            }
            "processlist" => {
                let (table, missing) = clients(&text(connection, &["CLIENT", "LIST"]).await?, rows_max);
                reading.missing.extend(missing);
                reading.tables.push(table);
            }
            "slow_query" => {
                let log = cmd("SLOWLOG").arg("GET").arg(rows_max).query_async(connection).await?;
                reading.tables.push(slow(log, info, redact));
            }
            "session_samples" => {
                let samples = &mut *self.samples.lock().await;
                if !samples.is_running() {
                    sessions::sample(connection, samples, rows_max).await?;
                }
                reading.tables.extend(samples.tables(wanted, |_, _| None));
                if sessions::has_too_many_clients(info) {
                    let why = format!("sampling pauses above {} clients", sessions::CLIENTS_MAX);
                    self.context.lacks(Missing::new(table, why, ""), reading);
                }
            }
            "database_errors" if info.get("total_error_replies").is_none() => {
                self.context.lacks(Missing::new(table, "error statistics require Redis 6.2", ""), reading);
            }
            "database_errors" => reading.tables.push(self.errors.lock().await.table(info, redact, rows_max)),
            "database_log" => {
                let mut search = self.log_search.lock().await;
                if search.is_none() {
                    *search = Some(self.find_log(connection).await?);
                }
                if let Some(Err(missing)) = &*search {
                    self.context.lacks(missing.clone(), reading);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The reply to `LATENCY LATEST`. It is empty if the server's latency monitor is off or cannot be read.
    async fn latency_events(
        &self,
        connection: &mut MultiplexedConnection,
        missing: &mut Vec<Missing>,
    ) -> Result<Vec<Vec<Reply>>, RedisError> {
        let mut refusal = self.latency_refusal.lock().await;
        if refusal.as_ref().is_none_or(|(at, _)| at.elapsed() >= LATENCY_RETRY) {
            *refusal = None;
            let report = match settings::get(connection, "latency-monitor-threshold").await {
                Ok(threshold) if matches!(threshold.as_str(), "" | "0") => return Ok(Vec::new()),
                Ok(_) => match cmd("LATENCY").arg("LATEST").query_async(connection).await {
                    Err(error) if is_refusal(&error) => {
                        let user = self.user();
                        let remedy = match error.code() {
                            Some("NOPERM") => format!("ACL SETUSER {user} +latency|latest"),
                            _ => "enable the LATENCY command, or set latency-monitor-threshold to 0".into(),
                        };
                        let why = format!("latency events are unavailable: {}", error_text(&error));
                        Some(refused("status", &error, why, remedy))
                    }
                    events => return events,
                },
                // The `config` table reports this.
                Err(error) if is_refusal(&error) => None,
                Err(error) => return Err(error),
            };
            *refusal = Some((Instant::now(), report));
        }
        missing.extend(refusal.as_ref().and_then(|(_, report)| report.clone()));
        Ok(Vec::new())
    }
}

fn certificates(tls: &Tls) -> Result<TlsCertificates, String> {
    super::tls::reject_inline_pem(tls)?;
    let read = |path: &std::path::PathBuf| std::fs::read(path).map_err(|e| format!("{}: {e}", path.display()));
    let client_tls = match (&tls.cert, &tls.key) {
        (Some(cert), Some(key)) => Some(ClientTlsConfig { client_cert: read(cert)?, client_key: read(key)? }),
        _ => None,
    };
    Ok(TlsCertificates { client_tls, root_cert: tls.ca.as_ref().map(read).transpose()? })
}

fn error_text(error: &RedisError) -> String {
    match (error.code(), error.detail()) {
        (Some(code), Some(detail)) => format!("{code} {detail}"),
        (None, Some(detail)) => detail.to_owned(),
        _ => error.to_string(),
    }
}

impl From<RedisError> for SourceError {
    fn from(error: RedisError) -> Self {
        Self::new(error.code().map_or(Cause::Driver, |word| Cause::Redis(word.to_owned())), error_text(&error))
    }
}

fn refused(table: &'static str, error: &RedisError, why: String, remedy: String) -> Missing {
    if error.code() == Some("NOPERM") { Missing::denied(table, why, remedy) } else { Missing::new(table, why, remedy) }
}

/// Whether the error came from the server, so that the connection is still usable.
fn is_refusal(error: &RedisError) -> bool {
    error.code().is_some() || matches!(error.kind(), ::redis::ErrorKind::Server(_))
}

async fn text(connection: &mut MultiplexedConnection, command: &[&str]) -> Result<String, RedisError> {
    cmd(command[0]).arg(&command[1..]).query_async(connection).await
}

#[async_trait]
impl Source for Redis {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        let ask = ["INFO", "everything"];
        let mut open = self.connection.lock().await.take();
        let known = match &mut open {
            // The server may have closed an idle connection.
            Some(connection) => text(connection, &ask).await.ok(),
            None => None,
        };
        let (mut connection, info) = match open.zip(known) {
            Some(known) => known,
            None => {
                self.counters.lock().await.restart();
                *self.log_search.lock().await = None;
                let mut connection = self.open().await?;
                let info = text(&mut connection, &ask).await.map_err(|e| match self.remedy(&e) {
                    remedy if remedy.is_empty() => SourceError::from(e),
                    remedy => SourceError { text: format!("{}; {remedy}", error_text(&e)), ..SourceError::from(e) },
                })?;
                (connection, info)
            }
        };
        let info = Info::of(&info);
        let mut reading = Reading { version: info.version(), ..Reading::default() };
        if self.context.options().is_local(&self.spec) {
            let name = if info.get("valkey_version").is_some() { "valkey" } else { "redis" };
            let pid = info.get("process_id").and_then(|pid| pid.parse().ok());
            reading.process = ProcessFacts {
                found_by: pid.map(|pid| ProcessSelector::Pid(pid, name.into())),
                ..ProcessFacts::default()
            };
        }
        reading.process.started_at_us = info.get("uptime_in_seconds").and_then(started_at_us);
        for table in wanted.names() {
            self.context.begin(table, &mut reading);
            match self.read_table(&mut connection, &info, table, wanted, &mut reading).await {
                Err(error) if is_refusal(&error) => {
                    let why = error_text(&error);
                    let remedy =
                        if gaps::is_unknown_command(&why) { gaps::unknown_command(&info) } else { self.remedy(&error) };
                    reading.missing.push(refused(table, &error, why, remedy));
                }
                read => read?,
            }
        }
        *self.connection.lock().await = Some(connection);
        Ok(reading)
    }

    async fn sample(&self) {
        let Some(mut connection) = self.connection.lock().await.clone() else { return };
        let samples = &mut *self.samples.lock().await;
        if samples.is_running()
            && let Err(error) = sessions::sample(&mut connection, samples, self.spec.rows_max).await
        {
            tracing::debug!(why = error_text(&error), "sampling stops until the next poll");
        }
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        set_by_update(self, requests).await
    }

    async fn update(&self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        apply_once(self, updates).await
    }

    fn target(&self) -> Option<&dyn Target> {
        Some(self)
    }
}

/// The value of one of several `name=value` pairs.
fn field<'a>(pairs: &'a str, separator: char, name: &str) -> Option<&'a str> {
    pairs.split(separator).find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// The fields of an `INFO` reply.
#[derive(Debug)]
struct Info<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Info<'a> {
    fn of(text: &'a str) -> Self {
        Self(
            text.lines()
                .filter(|line| !line.starts_with('#'))
                .filter_map(|line| line.trim_end().split_once(':'))
                .collect(),
        )
    }

    fn get(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|(own, _)| *own == name).map(|(_, value)| *value)
    }

    /// Prefers Valkey's own version to the Redis version that it reports for compatibility.
    fn version(&self) -> Option<String> {
        self.get("valkey_version").or_else(|| self.get("redis_version")).map(str::to_owned)
    }

    /// The descriptions of the connected replicas.
    fn replicas(&self) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter_map(|(name, value)| name.strip_prefix("slave")?.parse::<u32>().ok().map(|_| *value))
    }

    fn replication(&self) -> TableSnapshot {
        let mut table = Rows::of(&schemas::REPLICATION);
        let number = |name: &str| self.get(name).and_then(|value| value.parse::<i64>().ok());
        if self.get("role") == Some("slave") {
            let host = self.get("master_host").unwrap_or_default();
            let behind = number("master_repl_offset").zip(number("slave_repl_offset"));
            table.add([
                ("role", "replica".into()),
                ("peer", format!("{host}:{}", self.get("master_port").unwrap_or_default()).into()),
                ("state", self.get("master_link_status").map_or(Value::Null, Into::into)),
                ("is_running", (self.get("master_link_status") == Some("up")).into()),
                (
                    "lag_s",
                    number("master_last_io_seconds_ago")
                        .filter(|seconds| *seconds >= 0)
                        .map(|seconds| if seconds <= PING_PERIOD_S { 0 } else { seconds })
                        .map_or(Value::Null, Into::into),
                ),
                ("lag_bytes", behind.map_or(Value::Null, |(master, own)| (master - own).into())),
                ("position", number("slave_repl_offset").map_or(Value::Null, |at| at.to_string().into())),
            ]);
        }
        for said in self.replicas() {
            let of = |name: &str| said.split(',').filter_map(|pair| pair.split_once('=')).find(|(own, _)| *own == name);
            let text = |name: &str| of(name).map_or(Value::Null, |(_, value)| value.into());
            let at = of("offset").and_then(|(_, at)| at.parse::<i64>().ok());
            table.add([
                ("role", "source".into()),
                (
                    "peer",
                    format!("{}:{}", of("ip").map_or("", |(_, ip)| ip), of("port").map_or("", |(_, port)| port)).into(),
                ),
                ("state", text("state")),
                ("is_running", of("state").is_some_and(|(_, state)| state == "online").into()),
                ("lag_s", text("lag")),
                ("lag_bytes", number("master_repl_offset").zip(at).map_or(Value::Null, |(own, at)| (own - at).into())),
                ("position", text("offset")),
            ]);
        }
        table.snapshot()
    }

    /// Per-command statistics, the equivalent of other databases' statement statistics.
    fn commands(&self) -> Vec<Named> {
        let field = |fields: &str, name: &str| field(fields, ',', name)?.parse::<f64>().ok();
        let row = |(name, fields): &(&str, &str)| {
            let command = name.strip_prefix("cmdstat_")?;
            let of = |name: &str| field(fields, name).unwrap_or(0.0);
            let p99 = self.get(&format!("latency_percentiles_usec_{command}")).and_then(|fields| field(fields, "p99"));
            let cells = [
                ("stmt_type", command.split('|').next().unwrap_or_default().to_uppercase()),
                ("digest", command.to_owned()),
                ("digest_text", command.to_uppercase().replace('|', " ")),
                ("exec_count", of("calls").to_string()),
                ("sum_errors", (of("failed_calls") + of("rejected_calls")).to_string()),
                ("sum_latency", (of("usec") * 1000.0).to_string()),
                ("avg_latency", (of("usec_per_call") * 1000.0).to_string()),
                ("p99_latency", p99.map(|micros| (micros * 1000.0).to_string()).unwrap_or_default()),
            ];
            Some(cells.map(|(name, value)| (name.to_owned(), value.into())).to_vec())
        };
        self.0.iter().filter_map(row).collect()
    }
}

/// Parses `CLIENT LIST`, with the most recently active clients first.
fn clients(list: &str, most: usize) -> (TableSnapshot, Option<Missing>) {
    let mut rows: Vec<Vec<(&str, &str)>> =
        list.lines().map(|line| line.split(' ').filter_map(|pair| pair.split_once('=')).collect()).collect();
    let of = |row: &[(&str, &str)], name: &str| -> String {
        row.iter().find(|(own, _)| *own == name).map(|(_, value)| (*value).to_owned()).unwrap_or_default()
    };
    rows.sort_by_key(|row| of(row, "idle").parse::<u64>().unwrap_or(0));
    let missing = (rows.len() > most).then(|| {
        Missing::new("processlist", format!("{most} of {} clients are published", rows.len()), "raise rows_max")
            .with_code(DiagnosticCode::Truncated)
    });
    let mut table = Rows::of(&schemas::processlist::TABLE);
    for row in rows.iter().take(most) {
        let some = |name: &str| Some(of(row, name)).filter(|value| !value.is_empty()).map_or(Value::Null, Into::into);
        let flags = of(row, "flags");
        let state = match flags.as_str() {
            flags if flags.contains('b') => "blocked",
            flags if flags.contains('x') => "in a transaction",
            flags if flags.contains(['S', 'M']) => "replication",
            flags if flags.contains('P') => "subscribed",
            _ => "",
        };
        table.add([
            ("id", some("id")),
            ("user", some("user")),
            ("host", some("addr")),
            ("db", some("db")),
            ("command", some("cmd")),
            ("time", some("idle")),
            ("state", if state.is_empty() { Value::Null } else { state.into() }),
            ("mem", some("tot-mem")),
            ("application", some("lib-name")),
            ("session_alias", some("name")),
        ]);
    }
    (table.snapshot(), missing)
}

/// Converts slow log entries: ID, time, duration in microseconds, arguments, client address and client name.
fn slow(log: Vec<Vec<Reply>>, info: &Info<'_>, redact: bool) -> TableSnapshot {
    let mut table = Rows::of(&schemas::slow_query::TABLE);
    let number = |reply: Option<&Reply>| match reply {
        Some(Reply::Int(number)) => *number,
        _ => 0,
    };
    let text = |reply: &Reply| match reply {
        Reply::BulkString(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Reply::SimpleString(text) => text.clone(),
        _ => String::new(),
    };
    for entry in log {
        let words: Vec<String> = match entry.get(3) {
            Some(Reply::Array(words)) => words.iter().map(text).collect(),
            _ => Vec::new(),
        };
        let command = words.first().map(|word| word.to_uppercase()).unwrap_or_default();
        let subcommand = words.get(..2).map(|words| words.join("|").to_lowercase());
        let digest = subcommand
            .filter(|name| info.get(&format!("cmdstat_{name}")).is_some())
            .unwrap_or_else(|| command.to_lowercase());
        let masked = std::iter::once(command.clone()).chain(words.iter().skip(1).map(|_| "?".to_owned()));
        let query = if redact { masked.collect::<Vec<_>>().join(" ") } else { words.join(" ") };
        table.add([
            ("time", Value::Timestamp(number(entry.get(1)).saturating_mul(1_000_000))),
            ("query_time", (number(entry.get(2)) as f64 / 1e6).into()),
            ("host", entry.get(4).map(text).unwrap_or_default().into()),
            ("session_alias", entry.get(5).map(text).filter(|name| !name.is_empty()).map_or(Value::Null, Into::into)),
            ("digest", digest.into()),
            ("query", query.into()),
        ]);
    }
    table.snapshot()
}
