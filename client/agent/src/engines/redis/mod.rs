//! Source for Redis 6+ and Valkey.
//!
//! Minimum privileges: `INFO`, `CLIENT LIST`, `SLOWLOG GET` and `CONFIG GET`
//! (`ACL SETUSER unum on >… +info +client|list +slowlog|get +config|get`). `SET CONFIG` also needs
//! `+config|set +config|rewrite`, latency events need `+latency|latest`, and the state of a Redis Cluster
//! needs `+cluster|info`.

mod adapter;
mod clients;
mod commands;
mod engine;
mod errors;
mod files;
mod gaps;
mod grants;
mod info;
mod kill;
pub(super) mod log;
mod next_start;
mod refusals;
mod replication;
mod saved_user;
mod sessions;
mod settings;
mod slow_log;
mod status;
mod tables;
mod topology;

use ::redis::aio::MultiplexedConnection;
use ::redis::{Client, ClientTlsConfig, ConnectionInfo, IntoConnectionInfo, RedisError, TlsCertificates};
use async_trait::async_trait;
use tokio::sync::Mutex;
use unum_host::Program;
use unum_host::process::{ProcessFacts, ProcessSelector};
use unum_sdk::config::{ConfigRequest, ConfigUpdate};

use self::clients::Clients;
use self::commands::{error_text, is_refusal, text};
pub(super) use self::engine::RedisEngine;
use self::errors::Errors;
use self::info::{Info, field};
use self::refusals::Refusals;
use super::remedies;
use crate::readers::context::Context;
use crate::readers::samples::Samples;
use crate::readers::settings::set_by_update;
use crate::readers::statements::Statements;
use crate::readers::status::{Counters, Names, started_at_us};
use crate::source::adapter::Target;
use crate::source::{Missing, Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection, Tls, Updated};
use crate::transaction::apply_once;

/// A source that reads Redis or Valkey.
#[derive(Debug)]
struct Redis {
    info: ConnectionInfo,
    spec: SourceSpec,
    context: Context,
    connection: Mutex<Option<MultiplexedConnection>>,
    refusals: Refusals,
    memory: Mutex<Memory>,
    samples: Mutex<Samples>,
}

/// What is remembered about one server between polls.
#[derive(Debug)]
struct Memory {
    counters: Counters,
    errors: Errors,
    statements: Statements,
    clients: Clients,
    /// The outcome of this connection's search for the log file.
    log_search: Option<Result<(), Missing>>,
}

impl Memory {
    fn new(clients: Clients) -> Self {
        let (counters, errors, statements) = (Counters::new(Names::Redis), Errors::default(), Statements::default());
        Self { counters, errors, statements, clients, log_search: None }
    }
}

impl Redis {
    fn new(spec: &SourceSpec, _program: &Program, context: Context) -> Result<Self, String> {
        // Discard the driver's error, which may contain the password.
        let wrong =
            |_: RedisError| remedies::for_url(spec, "invalid url for a redis source; use redis://user@host:6379");
        let info = spec.url()?.into_connection_info().map_err(wrong)?;
        // CLIENT SETINFO is not among the documented privileges, and would fill the ACL log.
        let settings = info.redis_settings().clone().set_skip_set_lib_name();
        let info = info.set_redis_settings(settings);
        context.follow_configured(&log::FORMAT);
        Ok(Self {
            info,
            spec: spec.clone(),
            context,
            connection: Mutex::new(None),
            refusals: Refusals::default(),
            memory: Mutex::new(Memory::new(Clients::default())),
            samples: Mutex::default(),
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

    /// The poll's connection and its reply to `INFO`. Replaces a connection that the server has closed.
    async fn resume(&self) -> Result<(MultiplexedConnection, String), SourceError> {
        const INFO: [&str; 2] = ["INFO", "everything"];
        let previous = self.connection.lock().await.take();
        if let Some(mut connection) = previous
            && let Ok(reply) = self.refusals.unless_refused("info", text(&mut connection, &INFO)).await
        {
            return Ok((connection, reply));
        }
        let mut connection = self.open().await?;
        let reply = self.refusals.unless_refused("info", text(&mut connection, &INFO)).await;
        let reply = reply.map_err(|e| match self.remedy(&e) {
            remedy if remedy.is_empty() => SourceError::from(e),
            remedy => SourceError { text: format!("{}; {remedy}", error_text(&e)), ..SourceError::from(e) },
        })?;
        // The server may have restarted with other users and settings.
        self.refusals.clear();
        let mut memory = self.memory.lock().await;
        memory.counters.restart();
        memory.clients = Clients::new(&Info::of(&reply));
        memory.log_search = None;
        Ok((connection, reply))
    }
}

fn certificates(tls: &Tls) -> Result<TlsCertificates, String> {
    let (root_cert, client) = crate::readers::tls::read_pem_files(tls)?;
    let client_tls = client.map(|(client_cert, client_key)| ClientTlsConfig { client_cert, client_key });
    Ok(TlsCertificates { client_tls, root_cert })
}

#[async_trait]
impl Source for Redis {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        let (mut connection, info) = self.resume().await?;
        let info = Info::of(&info);
        if self.context.servers().observe(info.identity()) {
            // A proxy can change the server without closing the connection.
            self.refusals.clear();
            *self.memory.lock().await = Memory::new(Clients::new(&info));
        }
        let mut reading = Reading { version: info.version(), ..Reading::default() };
        if self.spec.is_local() {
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
                    reading.missing.push(gaps::refused(table, &error, why, remedy));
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
            && let Err(error) = sessions::sample(&mut connection, &self.refusals, samples, self.spec.rows_max()).await
        {
            tracing::debug!(why = error_text(&error), "sampling stops until the next poll");
        }
    }

    async fn log_in(&self) -> Result<(), SourceError> {
        // A server reports a missing password or its connection limit only in reply to a command.
        let mut connection = self.open().await?;
        match self.refusals.unless_refused("info", text(&mut connection, &["INFO", "clients"])).await {
            // These come after the login, and the poll reports them.
            Err(error) if !matches!(error.code(), Some("NOPERM" | "BUSY")) => Err(error.into()),
            _ => Ok(()),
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
