//! Source for Redis 6+ and Valkey.
//!
//! Minimum privileges: `INFO`, `CLIENT LIST`, `SLOWLOG GET` and `CONFIG GET`
//! (`ACL SETUSER unum on >… +info +client|list +slowlog|get +config|get`). `SET CONFIG` also needs
//! `+config|set +config|rewrite`, and latency events need `+latency|latest`.

mod kill;
mod settings;
mod status;

use std::time::{Duration, Instant};

use ::redis::aio::MultiplexedConnection;
use ::redis::{
    Client, ClientTlsConfig, ConnectionInfo, IntoConnectionInfo, RedisError, TlsCertificates, Value as Reply, cmd,
};
use async_trait::async_trait;
use tokio::sync::Mutex;
use unum_host::Program;
use unum_host::process::{FoundBy, ProcessFacts};
use unum_proto::model::{ConfigOutcome, TableSnapshot, Value};
use unum_proto::schemas;
use unum_sdk::config::{ConfigRequest, ConfigUpdate};

pub(crate) use self::settings::is_read_at_startup_only;
use super::config::{Updated, set_by_update};
use super::redact::Dialect;
use super::rows::{Named, Rows};
use super::source::{Missing, Reading, Settled, Source, Wanted};
use super::spec::{SourceSpec, Tls};
use super::statements::Statements;
use super::status::{Counters, Names, started_at_us};

/// An idle primary pings its replicas every 10 s by default, so a shorter silence is no lag.
const PING_PERIOD_S: i64 = 11;

/// How long latency events are not requested after a refusal, because each one is recorded in `ACL LOG`.
const LATENCY_RETRY: Duration = Duration::from_secs(600);

/// A source that reads Redis or Valkey.
#[derive(Debug)]
pub(super) struct Redis {
    info: ConnectionInfo,
    spec: SourceSpec,
    counters: Mutex<Counters>,
    statements: Mutex<Statements>,
    connection: Mutex<Option<MultiplexedConnection>>,
    /// When latency events were last refused, and what to report about it.
    latency_refusal: Mutex<Option<(Instant, Option<Missing>)>>,
}

impl Redis {
    pub(super) fn new(spec: &SourceSpec, _program: &Program) -> Result<Self, String> {
        // Discard the driver's error, which may contain the password.
        let wrong = |_: RedisError| "invalid url for a redis source; use redis://user@host:6379".to_owned();
        let info = spec.url()?.into_connection_info().map_err(wrong)?;
        // CLIENT SETINFO is not among the documented privileges, and would fill the ACL log.
        let settings = info.redis_settings().clone().set_skip_set_lib_name();
        let info = info.set_redis_settings(settings);
        Ok(Self {
            info,
            spec: spec.clone(),
            counters: Mutex::new(Counters::new(Names::Redis)),
            statements: Mutex::default(),
            connection: Mutex::new(None),
            latency_refusal: Mutex::new(None),
        })
    }

    /// Connects, rereading the password and certificates because they may have been rotated.
    async fn open(&self) -> Result<MultiplexedConnection, String> {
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
        let client = client.map_err(|e| told(&e))?;
        client.get_multiplexed_async_connection_with_config(&config).await.map_err(|e| told(&e))
    }

    /// The ACL command that fixes a permission error. Empty for other errors.
    fn remedy(&self, error: &RedisError) -> String {
        let user = self.info.redis_settings().username().unwrap_or("default");
        match error.code() {
            Some("NOPERM") => format!("ACL SETUSER {user} +info +client|list +slowlog|get +config|get"),
            _ => String::new(),
        }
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
                        let user = self.info.redis_settings().username().unwrap_or("default");
                        let remedy =
                            (error.code() == Some("NOPERM")).then(|| format!("ACL SETUSER {user} +latency|latest"));
                        let why = format!("latency events are unavailable: {}", told(&error));
                        Some(Missing::new("status", why, remedy.unwrap_or_default()))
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
    let read = |path: &std::path::PathBuf| std::fs::read(path).map_err(|e| format!("{}: {e}", path.display()));
    let client_tls = match (&tls.cert, &tls.key) {
        (Some(cert), Some(key)) => Some(ClientTlsConfig { client_cert: read(cert)?, client_key: read(key)? }),
        _ => None,
    };
    Ok(TlsCertificates { client_tls, root_cert: tls.ca.as_ref().map(read).transpose()? })
}

fn told(error: &RedisError) -> String {
    match (error.code(), error.detail()) {
        (Some(code), Some(detail)) => format!("{code} {detail}"),
        (None, Some(detail)) => detail.to_owned(),
        _ => error.to_string(),
    }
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
    async fn read(&self, wanted: &Wanted) -> Result<Reading, String> {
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
                let mut connection = self.open().await?;
                let info = text(&mut connection, &ask).await.map_err(|e| match self.remedy(&e) {
                    remedy if remedy.is_empty() => told(&e),
                    remedy => format!("{}; {remedy}", told(&e)),
                })?;
                (connection, info)
            }
        };
        let info = Info::of(&info);
        let mut reading = Reading { version: info.version(), ..Reading::default() };
        for table in wanted.names() {
            let found = match *table {
                "status" => match self.latency_events(&mut connection, &mut reading.missing).await {
                    Ok(events) => Ok(Some(self.counters.lock().await.table(status::pairs(&info, &events)))),
                    Err(error) => Err(error),
                },
                "replication" => Ok(Some(info.replication())),
                "statements_summary" => {
                    let (commands, statements) = (info.commands(), &mut *self.statements.lock().await);
                    let poll = statements.poll(&commands, self.spec.rows_max, Instant::now());
                    // Command names contain no literals.
                    let (table, polled) = poll.finish(commands, Dialect::MySql, false);
                    *statements = polled;
                    Ok(Some(table))
                }
                "processlist" => {
                    let list = text(&mut connection, &["CLIENT", "LIST"]).await;
                    list.map(|list| {
                        let (table, missing) = clients(&list, self.spec.rows_max);
                        reading.missing.extend(missing);
                        Some(table)
                    })
                }
                "slow_query" => {
                    let most = self.spec.rows_max;
                    let log = cmd("SLOWLOG").arg("GET").arg(most).query_async::<Vec<Vec<Reply>>>(&mut connection).await;
                    log.map(|log| Some(slow(log, &info, self.spec.redact)))
                }
                _ => settings::read(&mut connection, &info).await.map(|entries| {
                    reading.config = Some(entries);
                    None
                }),
            };
            match found {
                Ok(table) => reading.tables.extend(table),
                Err(error) if is_refusal(&error) => {
                    reading.missing.push(Missing::new(table, told(&error), self.remedy(&error)));
                }
                Err(error) => return Err(told(&error)),
            }
        }
        if self.spec.is_local() {
            let name = if info.get("valkey_version").is_some() { "valkey" } else { "redis" };
            let pid = info.get("process_id").and_then(|pid| pid.parse().ok());
            reading.process =
                ProcessFacts { found_by: pid.map(|pid| FoundBy::Pid(pid, name.into())), ..ProcessFacts::default() };
        }
        reading.process.started_at_us = info.get("uptime_in_seconds").and_then(started_at_us);
        *self.connection.lock().await = Some(connection);
        Ok(reading)
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<Settled> {
        set_by_update(self, requests).await
    }

    async fn update(&self, updates: &[ConfigUpdate]) -> Vec<Updated> {
        match self.open().await {
            Ok(mut connection) => settings::update(&mut connection, updates).await,
            Err(why) => vec![ConfigOutcome::Failed(why).into(); updates.len()],
        }
    }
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
        let replicas = self.0.iter().filter(|(name, _)| {
            name.strip_prefix("slave")
                .is_some_and(|number| !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit()))
        });
        for (_, said) in replicas {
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
        let field = |fields: &str, name: &str| {
            let mut pairs = fields.split(',').filter_map(|pair| pair.split_once('='));
            pairs.find(|(own, _)| *own == name).and_then(|(_, value)| value.parse::<f64>().ok())
        };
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
