//! Transactions on MySQL, MariaDB and TiDB: `SET GLOBAL`, and on MySQL `SET PERSIST` once the checks have passed.

use std::collections::BTreeMap;

use async_trait::async_trait;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error};
use unum_proto::model::{ChangeId, ConfigOutcome};
use unum_sdk::config::ConfigUpdate;

use super::change::{self, Sent, assign, code, current, quoted_name, refused};
use super::next_start::Options;
use super::{LOADS_PERSISTED, is_dynamic, is_valid_name, next_start, nulls, persisted, variables};
use crate::config::option_files::{self, OptionFiles};
use crate::engines::mysql::Mysql;
use crate::engines::mysql::connection::connect_plain;
use crate::engines::mysql::flavor::Flavor;
use crate::engines::mysql::grants::may_reset_all;
use crate::engines::mysql::session::{Session, error_text, is_refusal, rows};
use crate::engines::rehearsal;
use crate::readers::rows::text;
use crate::readers::settings::{is_adjusted, spelled_like};
use crate::source::adapter::{Adapter, Changed, Fault, Goal, NextStart, Remarks, Snapshot, Target, Written};
use crate::source::setting::{Setting, Settings, Value};
use crate::source::{Persistence, SourceError, Updated};

/// Replication positions. They advance by themselves, and must never be set back as a side effect.
const POSITIONS: [&str; 6] =
    ["gtid_binlog_state", "gtid_executed", "gtid_owned", "gtid_purged", "gtid_slave_pos", "wsrep_start_position"];

/// The error codes for a shutdown, and for a connection that the server has ended.
const DISCONNECTED: [u16; 3] = [1053, 1927, 4031];

/// Finds a client that is connected over TCP without TLS.
const PLAIN_CLIENT: &str = "SELECT 1 FROM performance_schema.threads \
    WHERE CONNECTION_TYPE = 'TCP/IP' AND PROCESSLIST_ID <> CONNECTION_ID() LIMIT 1";

/// The beginnings of the names of MySQL's TLS variables. The server reads them before its other persisted values.
const TLS_PREFIXES: [&str; 4] = ["admin_ssl_", "admin_tls_", "ssl_", "tls_"];

struct Connection<'a> {
    source: &'a Mysql,
    session: Session,
    is_borrowed: bool,
    /// What `SET GLOBAL` has accepted for each key.
    literals: BTreeMap<String, String>,
    loads_persisted: bool,
    /// The variables as of the last read.
    running: BTreeMap<String, String>,
    /// The options of the next start before the write, or why they are unknown.
    earlier_options: Result<Options, String>,
    /// Whether logins without TLS are checked too. Decided before the change.
    checks_plain_logins: Option<bool>,
}

fn fault(error: &Error) -> Fault {
    match code(error).is_none_or(|code| DISCONNECTED.contains(&code)) {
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

/// Disconnects gracefully, so that the server logs no aborted connection.
async fn disconnect(conn: Conn) {
    if let Err(error) = conn.disconnect().await {
        tracing::debug!(%error, "cannot disconnect from MySQL");
    }
}

#[async_trait]
impl Target for Mysql {
    async fn connect<'a>(&'a self) -> Result<Box<dyn Adapter + 'a>, String> {
        let (session, is_borrowed) = match self.open().await {
            Ok(session) => (session, false),
            Err(why) => (self.state.lock().await.0.take().ok_or(why.text)?, true),
        };
        let literals = BTreeMap::new();
        Ok(Box::new(Connection {
            source: self,
            session,
            is_borrowed,
            literals,
            loads_persisted: true,
            running: BTreeMap::new(),
            earlier_options: Ok(Options::default()),
            checks_plain_logins: None,
        }))
    }
}

/// Returns whether the source's URL allows such a login.
async fn log_in_plain(source: &Mysql) -> Result<bool, SourceError> {
    let Some(mut conn) = connect_plain(&source.spec).await? else { return Ok(false) };
    let result = conn.ping().await;
    disconnect(conn).await;
    result.map(|()| true).map_err(SourceError::from)
}

/// Runs `SET` with a value that is text or NULL.
async fn assign_value(conn: &mut Conn, scope: &str, name: &str, value: &Value) -> Result<(), Error> {
    match value {
        Value::Text(text) => assign(conn, scope, name, text).await.map(drop),
        Value::Absent => conn.query_drop(format!("SET {scope} {name} = NULL")).await,
        Value::Unknown => Ok(()),
    }
}

/// Restores one variable. The entry goes first, because `SET PERSIST` also sets the running value.
async fn restore(conn: &mut Conn, flavor: Flavor, goal: &Goal) -> Result<(), Error> {
    let (name, running) = (quoted_name(&goal.key), &goal.wanted.running);
    let entry = goal.entry().filter(|_| flavor == Flavor::Mysql && !goal.wanted.is_static);
    let mut is_running_due = goal.running().is_some();
    let mut written = Ok(());
    if let Some(entry) = entry {
        // The table of entries shows NULL as empty.
        let is_running = entry.text().is_some_and(|text| text == running.text().unwrap_or_default());
        written = match entry {
            Value::Absent => conn.query_drop(format!("RESET PERSIST IF EXISTS {name}")).await,
            _ if is_running => assign_value(conn, "PERSIST", &name, running).await,
            _ => assign_value(conn, "PERSIST_ONLY", &name, entry).await,
        };
        // `PERSIST_ONLY`, and for some variables `RESET PERSIST`, need PERSIST_RO_VARIABLES_ADMIN.
        if written.as_ref().is_err_and(is_refusal) {
            is_running_due = true;
            assign_value(conn, "PERSIST", &name, if *entry == Value::Absent { running } else { entry }).await?;
        }
    }
    if is_running_due {
        assign_value(conn, "GLOBAL", &name, running).await?;
    }
    written
}

fn is_tls(flavor: Flavor, key: &str) -> bool {
    flavor == Flavor::Mysql && TLS_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

impl Connection<'_> {
    async fn start_options(&mut self) -> Result<Options, String> {
        let (Session { conn, server, .. }, Mysql { spec, context, .. }) = (&mut self.session, self.source);
        if server.provider.is_some() || !spec.is_local() {
            return Err("the server is on another host".into());
        }
        let (running, path) = (self.running.clone(), spec.config_file.clone());
        let read = move || OptionFiles::of_start(option_files::Server::running_with(&running), path.as_deref());
        let options = context.read_files(read).await.flatten();
        let given = options.ok_or("the agent cannot read all of the server's option files")?;
        let entries = persisted(conn, server).await.map_err(|error| error_text(&error))?;
        let entries = entries.ok_or("the account cannot read performance_schema.persisted_variables")?;
        // An empty entry may stand for NULL, which the test leaves at its default.
        let loaded = entries.into_iter().filter(|(_, value)| self.loads_persisted && !value.is_empty());
        Ok(Options { given, persisted: loaded.map(|(name, value)| (name, Some(value))).collect() })
    }
}

#[async_trait]
impl Adapter for Connection<'_> {
    async fn read(&mut self, keys: &[String]) -> Result<Snapshot, Fault> {
        let Session { conn, server, .. } = &mut self.session;
        let found = variables(conn, server, None).await.map_err(|error| fault(&error))?;
        let entries = persisted(conn, server).await.map_err(|error| fault(&error))?;
        let values: Vec<_> = found
            .iter()
            .filter_map(|row| Some((text(row, "variable_name")?, text(row, "value").unwrap_or_default(), row)))
            .collect();
        let loads = !values.iter().any(|(name, value, _)| name == LOADS_PERSISTED && value == "OFF");
        let may_be_null = values.iter().filter(|(name, value, row)| {
            server.flavor != Flavor::Tidb
                && value.is_empty()
                && is_valid_name(name)
                && is_dynamic(server.flavor, name, row)
        });
        let nulls = match server.flavor {
            Flavor::Mysql => {
                let names: Vec<&str> = may_be_null.map(|(name, ..)| name.as_str()).collect();
                nulls(conn, &names).await.map_err(|error| fault(&error))?
            }
            _ => may_be_null.filter(|(.., row)| text(row, "value").is_none()).map(|(name, ..)| name.clone()).collect(),
        };
        self.running = values.iter().map(|(name, value, _)| (name.clone(), value.clone())).collect();
        let mut snapshot = Snapshot { started_at_us: server.started_at_us, ..Snapshot::default() };
        for (name, value, row) in values {
            // The other servers of a TiDB cluster change its variables too.
            let moves = server.flavor == Flavor::Tidb || POSITIONS.contains(&name.as_str());
            if !is_valid_name(&name) || (moves && !keys.iter().any(|key| key.eq_ignore_ascii_case(&name))) {
                continue;
            }
            let entry = entries.as_ref().map_or(Value::Unknown, |entries| entries.get(&name).cloned().into());
            let setting = Setting {
                persisted: entry.text().filter(|_| loads).map(|entry| spelled_like(&value, entry)),
                is_static: !is_dynamic(server.flavor, &name, row),
                running: if nulls.contains(&name) { Value::Absent } else { Value::Text(value) },
                entry,
                line: Value::Absent,
            };
            snapshot.add(keys, &name, setting);
        }
        self.loads_persisted = loads;
        Ok(snapshot)
    }

    async fn set(&mut self, updates: &[ConfigUpdate]) -> Result<Vec<Written>, Fault> {
        if self.session.server.flavor != Flavor::Tidb {
            self.earlier_options = self.start_options().await;
        }
        let Session { conn, server, .. } = &mut self.session;
        let has_file = self.source.spec.config_file.is_some();
        let mut results = Vec::with_capacity(updates.len());
        for update in updates {
            let key = &update.request.key;
            let result = answered(change::set(conn, server, update, has_file).await)?;
            let (mut updated, sent) = result.unwrap_or_else(|error| (refused(&error, server).into(), None));
            if let Some(Sent { value, literal }) = sent {
                let objection = change::objection(conn).await.map_err(|error| fault(&error))?;
                let actual = current(conn, server, key).await.map_err(|error| fault(&error))?;
                if let Some(actual) = actual.as_deref().filter(|actual| is_adjusted(&value, actual)) {
                    results.push(Written::adjusted(actual));
                    continue;
                }
                let differs = actual.as_deref().is_some_and(|actual| !actual.eq_ignore_ascii_case(&value));
                if let Some(why) = objection.filter(|_| differs) {
                    results.push(Written::Wrong { why, remedy: "" });
                    continue;
                }
                updated.details.canonical = actual;
                if is_tls(server.flavor, key) {
                    updated.warn("connections use the earlier value until a restart or ALTER INSTANCE RELOAD TLS");
                }
                self.literals.insert(key.clone(), literal);
            }
            results.push(Written::Done(updated));
        }
        Ok(results)
    }

    /// The agent prefers TLS, so its own login says nothing about the clients that do not.
    async fn log_in(&mut self) -> Result<(), String> {
        let Session { conn, .. } = self.source.open().await?;
        disconnect(conn).await;
        if self.checks_plain_logins.is_none() {
            // Without the Performance Schema, such clients cannot be seen.
            let has_clients = self.session.server.has_performance_schema
                && rows(&mut self.session.conn, PLAIN_CLIENT).await.is_ok_and(|found| !found.is_empty());
            self.checks_plain_logins = Some(has_clients && log_in_plain(self.source).await == Ok(true));
        } else if self.checks_plain_logins == Some(true) {
            log_in_plain(self.source).await.map_err(|why| format!("{why}, and clients are connected without TLS"))?;
        }
        Ok(())
    }

    async fn persist(&mut self, updates: &[ConfigUpdate], results: &mut [Updated]) -> Result<(), Fault> {
        let Session { conn, server, .. } = &mut self.session;
        if server.flavor != Flavor::Mysql {
            return Ok(());
        }
        for (update, result) in updates.iter().zip(results) {
            let Some(literal) = self.literals.remove(&update.request.key) else { continue };
            if result.settled.outcome != ConfigOutcome::Applied {
                continue;
            }
            let name = quoted_name(&update.request.key);
            if update.removes_override
                && answered(conn.query_drop(format!("RESET PERSIST IF EXISTS {name}")).await)?.is_ok()
            {
                continue;
            }
            // An entry with the earlier value is no substitute for its removal: the server then ignores its generated
            // certificates.
            if is_tls(server.flavor, &update.request.key)
                && !may_reset_all(conn).await.map_err(|error| fault(&error))?
            {
                (result.settled.lasting, result.is_startup_option) = (Persistence::Lost, false);
                result.warn(&format!(
                    "the value was not persisted, because a rollback could not remove it; GRANT \
                     PERSIST_RO_VARIABLES_ADMIN ON *.* TO {};",
                    server.user
                ));
                continue;
            }
            if answered(conn.query_drop(format!("SET PERSIST {name} = {literal}")).await)?.is_err() {
                result.settled.lasting = Persistence::Lost;
            }
            if !self.loads_persisted {
                (result.settled.lasting, result.is_startup_option) = (Persistence::Lost, false);
            }
        }
        Ok(())
    }

    fn persists_effects(&self) -> bool {
        self.session.server.flavor != Flavor::Tidb
    }

    /// MySQL replays its entries with `SET`, which has the same side effects. Only an entry that undoes one must change.
    async fn persist_effects(&mut self, effects: &Settings) -> Result<(), Fault> {
        for (key, setting) in effects.iter().filter(|(_, setting)| setting.entry.text().is_some()) {
            let persisted = assign_value(&mut self.session.conn, "PERSIST", &quoted_name(key), &setting.running).await;
            persisted.map_err(|error| fault(&error))?;
        }
        Ok(())
    }

    async fn test_start(&mut self, changes: &[Changed]) -> NextStart {
        // TiDB keeps its variables in the cluster's data.
        if self.session.server.flavor == Flavor::Tidb {
            return NextStart::Passes;
        }
        let (before, next) = (self.earlier_options.clone(), self.start_options().await);
        let (context, server, running) = (&self.source.context, &self.session.server, &self.running);
        rehearsal::run(async { next_start::test(context, server, running, changes, [before?, next?]).await }).await
    }

    async fn restore(&mut self, _: ChangeId, _: u32, goals: &[Goal]) -> Result<Remarks, Fault> {
        let Session { conn, server, .. } = &mut self.session;
        let mut remarks = Remarks::new();
        // A later value may depend on an earlier one.
        for goal in goals.iter().rev() {
            if let Err(error) = answered(restore(conn, server.flavor, goal).await)? {
                remarks.insert(goal.key.clone(), ConfigOutcome::Rejected(error_text(&error)));
            }
        }
        Ok(remarks)
    }

    async fn close(self: Box<Self>) {
        let Connection { source, session, is_borrowed, .. } = *self;
        if is_borrowed {
            source.state.lock().await.0.get_or_insert(session);
        } else {
            disconnect(session.conn).await;
        }
    }
}
