//! Transactions on Redis and Valkey: `CONFIG SET`, and `CONFIG REWRITE` unless it would save somebody else's values.

use ::redis::RedisError;
use ::redis::aio::MultiplexedConnection;
use async_trait::async_trait;
use unum_proto::model::{ChangeId, ConfigOutcome};
use unum_proto::schemas::measures::Measure;
use unum_sdk::config::{ConfigEntry, ConfigUpdate};

use super::files::Files;
use super::settings::{self, REPLICATION, refusal};
use super::{Info, Redis, error_text, is_refusal, next_start, text};
use crate::config::file::redis_name;
use crate::engines::rehearsal::{self, StartOption};
use crate::readers::status::started_at_us;
use crate::source::adapter::{Adapter, Changed, Fault, Goal, NextStart, Remarks, Snapshot, Target, Written};
use crate::source::setting::{Setting, Value};
use crate::source::{Persistence, Updated};

struct Connection<'a> {
    source: &'a Redis,
    connection: MultiplexedConnection,
    started_at_us: Option<i64>,
    /// The settings whose value in the files was not the running one at the last read. `None` without the files.
    edits: Option<Vec<ConfigEntry>>,
    /// `edits`, before the values were set.
    earlier_edits: Option<Vec<ConfigEntry>>,
    has_rewritten_blindly: bool,
    /// The reply to `INFO` at the last read.
    info: String,
    /// The files' directives at the last read, and before the values were set.
    options: Option<Vec<StartOption>>,
    earlier_options: Option<Vec<StartOption>>,
}

/// The reply to `INFO`, which is empty if the user may not run it.
async fn info(connection: &mut MultiplexedConnection) -> Result<String, RedisError> {
    match text(connection, &["INFO"]).await {
        Err(error) if error.code() == Some("NOPERM") => Ok(String::new()),
        reply => reply,
    }
}

/// A server at its connection limit reports that only in reply to a command.
async fn log_in(source: &Redis) -> Result<(MultiplexedConnection, String), String> {
    let mut connection = source.open().await?;
    let reply = info(&mut connection).await.map_err(|error| error_text(&error))?;
    Ok((connection, reply))
}

#[async_trait]
impl Target for Redis {
    async fn connect<'a>(&'a self) -> Result<Box<dyn Adapter + 'a>, String> {
        let (connection, reply) = match log_in(self).await {
            Ok(opened) => opened,
            Err(why) => {
                let mut polling = self.connection.lock().await.clone().ok_or(why)?;
                let reply = info(&mut polling).await.map_err(|error| error_text(&error))?;
                (polling, reply)
            }
        };
        Ok(Box::new(Connection {
            source: self,
            connection,
            started_at_us: Info::of(&reply).get("uptime_in_seconds").and_then(started_at_us),
            edits: None,
            earlier_edits: None,
            has_rewritten_blindly: false,
            info: reply,
            options: None,
            earlier_options: None,
        }))
    }
}

impl Connection<'_> {
    fn fault(&self, error: &RedisError) -> Fault {
        match is_refusal(error) && !matches!(error.code(), Some("BUSY" | "LOADING")) {
            true => Fault::Refused(refusal(error, self.source.user())),
            false => Fault::Unreachable(error_text(error)),
        }
    }

    /// The reason for a refusal. The loss of the connection is an error.
    fn refusal(&self, error: &RedisError) -> Result<String, Fault> {
        match self.fault(error) {
            Fault::Refused(why) => Ok(why),
            lost @ Fault::Unreachable(_) => Err(lost),
        }
    }

    /// Runs `CONFIG REWRITE` for `keys`, given the files' `edits`. The inner result is a warning, or why it did not
    /// save them.
    async fn rewrite(
        &mut self,
        keys: &[&str],
        edits: Option<Vec<ConfigEntry>>,
    ) -> Result<Result<Option<String>, String>, Fault> {
        let is_blind = edits.is_none();
        let mut others = edits.unwrap_or_default();
        others.retain(|entry| keys.iter().all(|key| redis_name(key) != redis_name(&entry.key)));
        let names = others.iter().map(|entry| entry.key.as_str()).collect::<Vec<_>>().join(", ");
        let has_file = self.source.spec.config_file.is_some();
        // Packaged servers override restart-only settings on the command line, and must not lose their only way to
        // save.
        let is_running_state = |entry: &ConfigEntry| entry.dynamic || REPLICATION.contains(&entry.key.as_str());
        if others.iter().any(|entry| has_file || is_running_state(entry)) {
            let remedy = if has_file { "" } else { "; set config_file, or make them equal" };
            return Ok(Err(format!(
                "CONFIG REWRITE would also replace {names} in the file with running values{remedy}"
            )));
        }
        if let Err(error) = text(&mut self.connection, &["CONFIG", "REWRITE"]).await {
            return self.refusal(&error).map(Err);
        }
        self.has_rewritten_blindly |= is_blind;
        Ok(Ok((!names.is_empty())
            .then(|| format!("CONFIG REWRITE also replaced {names} in the file with running values"))))
    }
}

#[async_trait]
impl Adapter for Connection<'_> {
    async fn read(&mut self, keys: &[String]) -> Result<Snapshot, Fault> {
        let reply = info(&mut self.connection).await.map_err(|error| self.fault(&error))?;
        let info = Info::of(&reply);
        let entries = settings::read(&mut self.connection, &info).await.map_err(|error| self.fault(&error))?;
        let files = Files::read(self.source, info.get("config_file")).await;
        let evicted = Measure::Evictions.variables().iter().filter_map(|name| info.get(name)?.parse::<u64>().ok());
        let evicted_keys = evicted.reduce(u64::saturating_add);
        let mut snapshot = Snapshot { started_at_us: self.started_at_us, evicted_keys, ..Snapshot::default() };
        for entry in &entries {
            let persisted = files.as_ref().and_then(|files| files.persisted(entry));
            let setting = Setting {
                running: entry.value.clone().into(),
                // A restart-only value is written only to `config_file`.
                entry: match (entry.dynamic, &files) {
                    (false, _) => Value::Absent,
                    (true, None) => Value::Unknown,
                    (true, Some(_)) => persisted.clone().into(),
                },
                line: Value::Absent,
                is_static: !entry.dynamic,
                persisted,
            };
            snapshot.add(keys, &entry.key, setting);
        }
        self.edits = files.as_ref().map(|files| entries.into_iter().filter(|entry| files.differs(entry)).collect());
        (self.options, self.info) = (files.map(|files| files.options), reply);
        Ok(snapshot)
    }

    async fn set(&mut self, updates: &[ConfigUpdate]) -> Result<Vec<Written>, Fault> {
        // Afterwards, the side effects of the change differ too.
        self.earlier_edits = self.edits.take();
        self.earlier_options = self.options.take();
        let mut results = Vec::with_capacity(updates.len());
        for ConfigUpdate { request, .. } in updates {
            let result = settings::set(&mut self.connection, &request.key, &request.value).await;
            results.push(match result.map_err(|error| self.fault(&error))? {
                Ok(written) => written,
                Err(error) => Written::Done(Updated::rejected(self.refusal(&error)?)),
            });
        }
        Ok(results)
    }

    async fn log_in(&mut self) -> Result<(), String> {
        log_in(self.source).await.map(drop)
    }

    async fn persist(&mut self, updates: &[ConfigUpdate], results: &mut [Updated]) -> Result<(), Fault> {
        let mut applied: Vec<_> = updates.iter().zip(results).collect();
        applied.retain(|(_, result)| result.settled.outcome == ConfigOutcome::Applied);
        let keys: Vec<&str> = applied.iter().map(|&(update, _)| update.request.key.as_str()).collect();
        if keys.is_empty() {
            return Ok(());
        }
        let edits = self.earlier_edits.take();
        let rewritten = self.rewrite(&keys, edits).await?;
        // `CONFIG REWRITE` writes no line for a default value, even if an included file sets another.
        self.read(&[]).await?;
        for (update, result) in applied {
            let is_overridden = self.edits.iter().flatten().any(|entry| entry.key == update.request.key);
            (result.settled.lasting, result.details.warning) = match &rewritten {
                Ok(_) if is_overridden => {
                    (Persistence::Lost, Some("an included file sets another value; edit that file".to_owned()))
                }
                Ok(warning) => (Persistence::Kept, warning.clone()),
                Err(why) => (Persistence::Lost, Some(why.clone())),
            };
        }
        Ok(())
    }

    async fn test_start(&mut self, changes: &[Changed]) -> NextStart {
        let options = [self.earlier_options.take(), self.options.take()];
        match rehearsal::run(next_start::test(self.source, &self.info, changes, options)).await {
            // `CONFIG SET` applies the same checks as a start.
            NextStart::Untested(why) if changes.iter().all(|changed| !changed.is_static) => {
                tracing::debug!(why, "relying on the running server's checks");
                NextStart::Passes
            }
            NextStart::Omits(mut keys) => {
                keys.retain(|key| changes.iter().any(|changed| changed.is_static && changed.key == *key));
                NextStart::Omits(keys)
            }
            verdict => verdict,
        }
    }

    async fn restore(&mut self, _: ChangeId, _: u32, goals: &[Goal]) -> Result<Remarks, Fault> {
        let (mut remarks, mut keys) = (Remarks::new(), Vec::new());
        for goal in goals {
            let Goal { key, now, wanted, .. } = goal;
            if let Some(Value::Text(value)) = goal.running()
                && let Err(error) = text(&mut self.connection, &["CONFIG", "SET", key.as_str(), value.as_str()]).await
            {
                remarks.insert(key.clone(), ConfigOutcome::Rejected(self.refusal(&error)?));
                continue;
            }
            match goal.entry() {
                None => {}
                Some(entry) if *entry == Value::Absent || *entry == wanted.running || now.entry == Value::Unknown => {
                    keys.push(key.as_str());
                }
                // Running with that value for a moment could evict keys or start a full sync.
                Some(_) => {
                    let why = "CONFIG REWRITE can save only the running value; edit the file, or set config_file";
                    remarks.insert(key.clone(), ConfigOutcome::Rejected(why.into()));
                }
            }
        }
        if !keys.is_empty() {
            let edits = self.edits.take();
            if let Err(why) = self.rewrite(&keys, edits).await? {
                remarks.extend(keys.iter().map(|key| ((*key).to_owned(), ConfigOutcome::Rejected(why.clone()))));
            }
        }
        Ok(remarks)
    }

    fn unchecked(&self) -> Vec<&'static str> {
        let what = "other values that CONFIG REWRITE saved, and included files (the configuration file cannot be read)";
        Vec::from_iter(self.has_rewritten_blindly.then_some(what))
    }

    async fn close(self: Box<Self>) {}
}
