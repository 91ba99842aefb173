//! Transactions on PostgreSQL: `ALTER SYSTEM` for all keys, and then one reload.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use tokio_postgres::Error;
use unum_proto::model::{ChangeId, ConfigOutcome};
use unum_sdk::DiagnosticCode;
use unum_sdk::config::ConfigUpdate;

use super::change::{Plan, refused};
use super::files::{Access, Files, ONE_ROW};
use super::next_start;
use super::parameter::{Parameter, Parameters, is_list, list_elements, needs_reset};
use super::reload_log::Mark;
use super::values::elements;
use super::{PER_TRANSACTION, SETTINGS};
use crate::engines::postgres::Postgres;
use crate::engines::postgres::quoting::{literal, quoted};
use crate::engines::postgres::session::{OpenError, Session, error_text};
use crate::readers::rows::text;
use crate::source::Updated;
use crate::source::adapter::{Adapter, Changed, Fault, Goal, NextStart, Remarks, Snapshot, Target, Written};
use crate::source::setting::Value;

/// How long to wait for a reload, and the pause between checks.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(5);
const RELOAD_PAUSE: Duration = Duration::from_millis(10);

/// Settings that end a session, however busy it is.
const SESSION_LIMITS: [&str; 2] = ["idle_session_timeout", "transaction_timeout"];

struct Connection<'a> {
    source: &'a Postgres,
    session: Session,
    is_borrowed: bool,
    /// Whether the session has turned off the [`SESSION_LIMITS`], which hides the server's values from it.
    is_shielded: bool,
    access: Access,
    /// Whether the last read has seen the configuration files.
    sees_files: bool,
    /// Whether a key has a value that only new sessions get.
    concerns_new_sessions: bool,
    /// After a reload whose complaints have not been read: where its lines begin, if the log can be read.
    reload: Option<Option<Mark>>,
    write: next_start::Write,
    unchecked: BTreeSet<&'static str>,
}

/// An entry of `postgresql.auto.conf` to write or remove.
struct Entry {
    name: String,
    value: Option<String>,
    /// Written and loaded first. Removing the entry of a restart-only setting does not clear `pending_restart`.
    interim: Option<String>,
}

fn fault(error: &Error) -> Fault {
    // The classes of connection failures and of an operator's shutdown.
    match error.code().is_none_or(|state| state.code().starts_with("08") || state.code().starts_with("57P")) {
        true => Fault::Unreachable(error_text(error)),
        false => Fault::Refused(error_text(error)),
    }
}

/// Separates an error that concerns one key from the loss of the connection.
fn answered<T>(result: Result<T, Error>) -> Result<Result<T, Error>, Fault> {
    match result.as_ref().err().map(fault) {
        Some(lost @ Fault::Unreachable(_)) => Err(lost),
        _ => Ok(result),
    }
}

async fn parameters(session: &Session) -> Result<Parameters, Fault> {
    let rows = session.settings(SETTINGS).await.map_err(|error| fault(&error))?;
    Ok(rows.into_iter().map(Parameter).map(|parameter| (parameter.get("name").to_lowercase(), parameter)).collect())
}

/// Opens a session without the [`SESSION_LIMITS`]. A server refuses the names that its version lacks, and a pooler all.
async fn open_shielded(source: &Postgres) -> Option<Session> {
    for known in [&SESSION_LIMITS[..], &SESSION_LIMITS[..1]] {
        let options: Vec<_> = known.iter().map(|name| format!("-c {name}=0")).collect();
        match source.login.open_with(None, &source.context.spec().search_path, &options.join(" ")).await {
            Ok(session) => return Some(session),
            Err(why) => tracing::debug!(%why, "cannot open a session without time limits"),
        }
    }
    None
}

#[async_trait]
impl Target for Postgres {
    async fn connect<'a>(&'a self) -> Result<Box<dyn Adapter + 'a>, String> {
        let (opened, is_shielded) = match self.open(None).await {
            // An earlier change may be what ends the sessions.
            Err(OpenError::Failed(why))
                if !matches!(why.code(), DiagnosticCode::AuthenticationFailed | DiagnosticCode::Timeout) =>
            {
                let shielded = open_shielded(self).await;
                let is_shielded = shielded.is_some();
                (shielded.ok_or(OpenError::Failed(why)), is_shielded)
            }
            opened => (opened, false),
        };
        let is_borrowed = opened.is_err();
        let session = match opened {
            Ok(session) => session,
            Err(why) => self.session.lock().await.take().ok_or_else(|| why.to_string())?,
        };
        let access = Access::read(&session).await.map_err(|error| error_text(&error))?;
        Ok(Box::new(Connection {
            source: self,
            session,
            is_borrowed,
            is_shielded,
            access,
            sees_files: false,
            concerns_new_sessions: false,
            reload: None,
            write: next_start::Write::default(),
            unchecked: BTreeSet::new(),
        }))
    }
}

impl Connection<'_> {
    /// Switches to a session that cannot be ended by a change of `keys`.
    async fn shield(&mut self, keys: &[String]) {
        let is_threatened = keys.iter().any(|key| SESSION_LIMITS.contains(&key.to_lowercase().as_str()));
        if is_threatened
            && !self.is_shielded
            && !self.is_borrowed
            && let Some(session) = open_shielded(self.source).await
        {
            std::mem::replace(&mut self.session, session).close().await;
            self.is_shielded = true;
        }
    }

    /// Replaces the keys whose values this session does not get with the rows of a new one.
    async fn renew(&mut self, parameters_now: &mut Parameters, keys: &[String]) -> Result<(), Fault> {
        let mut names: Vec<_> = keys.iter().map(|key| key.to_lowercase()).collect();
        names.retain(|name| {
            (self.is_shielded && SESSION_LIMITS.contains(&name.as_str()))
                || parameters_now.get(name).is_some_and(Parameter::is_for_new_sessions)
        });
        if names.is_empty() {
            return Ok(());
        }
        self.concerns_new_sessions = true;
        let failed = |why: String| Fault::Refused(format!("a new connection failed with this value: {why}"));
        let session = self.source.open(None).await.map_err(|why| failed(why.to_string()))?;
        let renewed = parameters(&session).await;
        session.close().await;
        let renewed = renewed.map_err(|(Fault::Refused(why) | Fault::Unreachable(why))| failed(why))?;
        parameters_now.extend(renewed.into_iter().filter(|(name, _)| names.contains(name)));
        Ok(())
    }

    /// Writes the entries and reloads. Returns the errors of single entries, by name.
    async fn write(&mut self, entries: &[Entry]) -> Result<BTreeMap<String, Error>, Fault> {
        let mut has_interim = false;
        for Entry { name, interim, .. } in entries {
            if let Some(value) = interim {
                has_interim |= answered(self.alter(name, Some(value.as_str())).await)?.is_ok();
            }
        }
        // Even if the server does not reload, the interim entries must go.
        let interim = if has_interim { self.reload().await } else { Ok(()) };
        let mut errors = BTreeMap::new();
        for Entry { name, value, .. } in entries {
            if let Err(error) = answered(self.alter(name, value.as_deref()).await)? {
                errors.insert(name.clone(), error);
            }
        }
        interim?;
        if errors.len() < entries.len() {
            self.reload().await?;
        }
        Ok(errors)
    }

    async fn alter(&self, key: &str, value: Option<&str>) -> Result<(), Error> {
        let name = key.split('.').map(quoted).collect::<Vec<_>>().join(".");
        let change = match value {
            Some(list) if is_list(key) && !elements(list).is_empty() => {
                let literals: Vec<_> = list_elements(key, list).iter().map(|element| literal(element)).collect();
                format!("SET {name} = {}", literals.join(", "))
            }
            Some(_) if is_list(key) => format!("SET {name} = ''"),
            Some(value) => format!("SET {name} = {}", literal(value)),
            None => format!("RESET {name}"),
        };
        self.session.alter_system(&change).await
    }

    async fn reload(&mut self) -> Result<(), Fault> {
        self.reload = Some(Mark::set(self.source, &self.session, &self.access).await);
        if !self.sees_files {
            self.unchecked.insert("other edits that the reload activated (pg_file_settings cannot be read)");
        }
        let reload = format!("SELECT extract(epoch FROM now()) AS at, pg_reload_conf() {ONE_ROW}");
        let row = self.session.rows(&reload).await.map_err(|error| fault(&error))?.concat();
        let at = text(&row, "at").unwrap_or_default();
        let has_reloaded = format!("SELECT 1 {ONE_ROW} AND pg_conf_load_time() >= to_timestamp({at})");
        let deadline = Instant::now() + RELOAD_TIMEOUT;
        while Instant::now() < deadline {
            // The new values can make a query fail.
            if answered(self.session.rows(&has_reloaded).await)?.is_ok_and(|rows| !rows.is_empty()) {
                return Ok(());
            }
            tokio::time::sleep(RELOAD_PAUSE).await;
        }
        Err(Fault::Refused("the server did not reload its configuration files, which probably have errors".into()))
    }
}

#[async_trait]
impl Adapter for Connection<'_> {
    async fn read(&mut self, keys: &[String]) -> Result<Snapshot, Fault> {
        self.shield(keys).await;
        let mut all = parameters(&self.session).await?;
        if let Err(fault) = self.renew(&mut all, keys).await {
            tracing::debug!(?fault, "using the values of the kept session");
        }
        let files = Files::read(&self.session, &self.access).await.map_err(|error| fault(&error))?;
        self.sees_files = files.is_some();
        let mut snapshot = Snapshot { started_at_us: self.session.server.started_at_us, ..Snapshot::default() };
        for parameter in all.values() {
            let name = parameter.get("name");
            let mut setting = parameter.setting(files.as_ref());
            if self.is_shielded && SESSION_LIMITS.contains(&name.as_str()) && parameter.is_overridden() {
                setting.running = Value::Unknown;
            }
            if !PER_TRANSACTION.contains(&name.as_str()) {
                snapshot.add(keys, &name, setting);
                snapshot.pending_edits.extend(parameter.has_pending_edit(files.as_ref()).then_some(name));
            }
        }
        Ok(snapshot)
    }

    async fn set(&mut self, updates: &[ConfigUpdate]) -> Result<Vec<Written>, Fault> {
        let mut before = parameters(&self.session).await?;
        if self.is_shielded {
            let keys: Vec<_> = updates.iter().map(|update| update.request.key.clone()).collect();
            self.renew(&mut before, &keys).await?;
        }
        self.write =
            next_start::Write::begin(&self.session, &self.access, &before).await.map_err(|error| fault(&error))?;
        let (mut plans, mut entries) = (Vec::new(), Vec::new());
        for update in updates {
            let key = &update.request.key;
            let Some(parameter) = before.get(&key.to_lowercase()) else {
                plans.push(Err(Updated::rejected(format!("unknown setting {key}"))));
                continue;
            };
            let plan = match answered(Plan::new(&self.session, &self.access, parameter, update).await)? {
                Ok(plan) => plan.map_err(Updated::rejected),
                Err(error) => Err(Updated::from(refused(&error, &self.session, key))),
            };
            if let Ok(Plan { native, .. }) = &plan {
                let value = (!parameter.needs_reset(native)).then(|| native.clone());
                let name = parameter.get("name");
                entries.push(match update.removes_override {
                    true => Entry { name, value: None, interim: value.filter(|_| parameter.is_static()) },
                    false => Entry { name, value, interim: None },
                });
            }
            plans.push(plan.map(|plan| (plan, parameter)));
        }
        let errors = self.write(&entries).await?;
        let written = entries.iter().filter(|entry| !errors.contains_key(&entry.name));
        self.write.entries = written.map(|entry| (entry.name.to_lowercase(), entry.value.clone())).collect();
        let names: Vec<_> = entries.into_iter().map(|entry| entry.name).collect();
        let mut now = parameters(&self.session).await?;
        self.renew(&mut now, &names).await?;
        let result = |(plan, before): (Plan, &Parameter)| {
            let name = before.get("name");
            match errors.get(&name) {
                Some(error) => Written::Done(plan.refused(error, &self.session, &name).into()),
                None => plan.result(before, now.get(&name.to_lowercase()).unwrap_or(before), &self.session.server),
            }
        };
        Ok(plans.into_iter().map(|plan| plan.map_or_else(Written::Done, result)).collect())
    }

    fn persists_at_once(&self) -> bool {
        true
    }

    async fn log_in(&mut self) -> Result<(), String> {
        self.source.open(None).await.map_err(|why| why.to_string())?.close().await;
        Ok(())
    }

    async fn complaints(&mut self) -> Vec<String> {
        let complaints = match self.reload.take() {
            None => return Vec::new(),
            Some(None) => None,
            Some(Some(mark)) => mark.complaints(self.source, &self.session).await,
        };
        if complaints.is_none() {
            self.unchecked.insert("the server's complaints about the reload (its log cannot be read)");
        }
        complaints.unwrap_or_default()
    }

    async fn test_start(&mut self, changes: &[Changed]) -> NextStart {
        match parameters(&self.session).await {
            Ok(running) => self.write.test(self.source, &self.session, &self.access, &running, changes).await,
            Err(Fault::Refused(why) | Fault::Unreachable(why)) => NextStart::Untested(why),
        }
    }

    async fn restore(&mut self, _: ChangeId, _: u32, goals: &[Goal]) -> Result<Remarks, Fault> {
        let (mut remarks, mut entries) = (Remarks::new(), Vec::new());
        for goal in goals {
            let Goal { key, now, wanted, is_requested } = goal;
            if !is_requested || wanted.entry == Value::Unknown {
                let why = "an edit of the server's configuration files set it; correct them and reload";
                remarks.insert(key.clone(), ConfigOutcome::Rejected(why.into()));
                continue;
            }
            // Without the files, an entry shows only after a reload.
            if !self.sees_files || goal.entry().is_some() || goal.running().is_some() {
                // A value from the `config` table has Unum's spelling of minutes.
                let native = |value: &Value| {
                    let value = value.text().filter(|value| !value.is_empty() || !needs_reset(key, value))?;
                    let is_minutes = value.strip_suffix('m').is_some_and(|number| number.parse::<u32>().is_ok());
                    let is_published = now.entry == Value::Unknown || wanted.entry == Value::Absent;
                    Some(if is_minutes && is_published { format!("{value}in") } else { value.to_owned() })
                };
                let interim = native(&now.running).filter(|_| wanted.is_static && wanted.entry == Value::Absent);
                entries.push(Entry { name: key.clone(), value: native(&wanted.entry), interim });
            }
        }
        for (key, error) in self.write(&entries).await? {
            remarks.insert(key, ConfigOutcome::Rejected(error_text(&error)));
        }
        Ok(remarks)
    }

    fn unchecked(&self) -> Vec<&'static str> {
        self.unchecked.iter().copied().collect()
    }

    async fn close(self: Box<Self>) {
        let Connection { source, session, is_borrowed, concerns_new_sessions, .. } = *self;
        if is_borrowed {
            source.session.lock().await.get_or_insert(session);
            return;
        }
        session.close().await;
        if concerns_new_sessions {
            // The polling session would keep publishing the old values.
            *source.session.lock().await = None;
        }
    }
}
