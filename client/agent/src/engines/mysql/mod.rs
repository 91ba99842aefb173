//! Source for MySQL 8.0+, MariaDB 10.6+ and TiDB's SQL interface.
//!
//! Minimum privileges:
//!
//! - `GRANT PROCESS, REPLICATION CLIENT ON *.* TO unum` (MariaDB: `PROCESS, SLAVE MONITOR`)
//! - `GRANT SELECT ON performance_schema.* TO unum`
//! - `GRANT SELECT ON mysql.slow_log TO unum`
//! - For table sizes: `SELECT` on those tables
//! - For `SET CONFIG`: `SYSTEM_VARIABLES_ADMIN` (MariaDB: `SUPER`)
//!
//! A missing privilege is reported with the grant that fixes it.

mod catalog;
mod collector;
mod connection;
pub(super) mod deadlocks;
mod defaults;
mod definitions;
mod engine;
pub(super) mod error_log;
mod errors;
mod flavor;
mod gaps;
mod grants;
mod identity;
mod kill;
mod locks;
mod memory;
mod message_files;
mod option_file;
mod plans;
mod poll;
mod prepared;
mod process_list;
mod provider;
mod refusals;
mod remedies;
mod replication;
mod sequences;
mod session;
mod sessions;
mod settings;
mod slow;
pub(super) mod slow_file;
mod status;
mod summary;
mod tables;
pub(super) mod tidb;
mod topology;
mod totals;
mod transactions;
mod url;
mod workload;

use async_trait::async_trait;
use mysql_async::prelude::Queryable;
use tokio::sync::Mutex;
use unum_host::Program;
use unum_sdk::config::{ConfigRequest, ConfigUpdate};

use self::connection::{connect, retry_tls};
pub(super) use self::engine::MysqlEngine;
use self::poll::Collectors;
#[cfg(test)]
pub(super) use self::remedies::server_error;
use self::session::{Session, is_refusal};
use crate::readers::budget::timed;
use crate::readers::context::Context;
use crate::readers::settings::set_by_update;
use crate::source::adapter::Target;
use crate::source::{Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection, Updated};
use crate::transaction::apply_once;

/// A source that reads MySQL, MariaDB or TiDB over the MySQL protocol.
#[derive(Debug)]
struct Mysql {
    spec: SourceSpec,
    context: Context,
    /// Locked during a poll or a sample. There is no session before the first poll and after a failure.
    state: Mutex<(Option<Session>, Collectors)>,
}

impl Mysql {
    fn new(spec: &SourceSpec, program: &Program, context: Context) -> Result<Self, String> {
        url::parse(spec)?;
        context.follow_configured(&error_log::FORMAT);
        let state = Mutex::new((None, Collectors::new(spec, program, context.clone())));
        Ok(Self { spec: spec.clone(), context, state })
    }

    async fn open(&self) -> Result<Session, SourceError> {
        Session::open(connect(&self.spec).await?, self.spec.timeout / 2).await
    }
}

#[async_trait]
impl Source for Mysql {
    async fn read(&self, wanted: &TableSelection) -> Result<Reading, SourceError> {
        // The connection is put back only on success, so one that was interrupted in a response is never reused.
        let (slot, collectors) = &mut *self.state.lock().await;
        let mut open = slot.take();
        // Servers close idle connections.
        if let Some(session) = &mut open
            && timed(session.conn.ping()).await.is_err()
        {
            open = None;
        }
        let mut session = match open {
            // The old connection is still needed if the server has no free slot.
            Some(old) if old.should_retry_grants() => self.open().await.unwrap_or_else(|_| old.renewed()),
            Some(session) => session,
            None => {
                collectors.connection_lost();
                retry_tls(&self.spec).await?;
                self.open().await?
            }
        };
        if collectors.is_another_server(&mut session).await? {
            // A proxy may have kept the connection.
            session = Session::open(session.conn, self.spec.timeout / 2).await?;
        }
        let reading = collectors.poll(&mut session, wanted).await?;
        *slot = Some(session);
        Ok(reading)
    }

    async fn sample(&self) {
        let (slot, collectors) = &mut *self.state.lock().await;
        let Some(mut session) = slot.take_if(|_| collectors.is_sampling()) else { return };
        if collectors.sample(&mut session).await.as_ref().err().is_none_or(is_refusal) {
            *slot = Some(session);
        }
    }

    async fn log_in(&self) -> Result<(), SourceError> {
        Ok(connect(&self.spec).await?.disconnect().await?)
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
