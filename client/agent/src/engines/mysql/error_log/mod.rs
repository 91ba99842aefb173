//! The error log, from MySQL's `performance_schema.error_log` from a local file or from the journal.

mod parser;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use mysql_async::Error;

pub(in crate::engines) use self::parser::FORMAT;
use self::parser::{Crashes, entry, message_in};
use super::flavor::Flavor;
use super::gaps::Parts;
use super::message_files::{self, Local};
use super::session::{integer, rows, system_utc_offset_s};
use super::status::Status;
use crate::readers::context::Context;
use crate::readers::evidence::{Event, LogEntry, LogTime};
use crate::readers::logs::{Location, Log};
use crate::readers::redact::Origin;
use crate::readers::rows::text_ref;
use crate::readers::units;
use crate::source::Missing;

/// The maximum number of entries that one poll reads from the table.
const ENTRIES_MAX: usize = 2_000;

/// How often the server's message files and its systemd unit are looked up. An upgrade can replace them.
const MESSAGES_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct ErrorLog {
    /// The time of the last entry that was read from the table. The server makes these times unique.
    latest_us: u64,
    crashes: Crashes,
    messages_loaded_at: Option<Instant>,
    /// The unit whose journal has the server's standard error.
    unit: Option<String>,
}

impl ErrorLog {
    pub(super) async fn read(
        &mut self,
        parts: &mut Parts<'_>,
        status: &mut Status,
        context: &Context,
        is_local: bool,
    ) -> Result<(), Error> {
        if parts.server.flavor == Flavor::Mariadb {
            context.set_utc_offset(system_utc_offset_s(parts.conn).await?);
        }
        if self.messages_loaded_at.is_none_or(|at| at.elapsed() >= MESSAGES_INTERVAL) {
            let local = if is_local { Some(installation(parts).await?) } else { None };
            let is_loaded = context.load_messages(move || message_files::find(local)).await;
            self.messages_loaded_at = is_loaded.then(Instant::now);
            if is_local && let Some(unit) = context.read_files(units::of_mysql).await {
                self.unit = unit;
            }
        }
        if context.spec().names_log() {
            return Ok(());
        }
        // MySQL has this variable and the table from 8.0.22 on.
        let written_us =
            status.current(parts).await?.get("Error_log_latest_write").and_then(|time| time.parse::<u64>().ok());
        match written_us.filter(|_| parts.server.has_performance_schema) {
            Some(written_us) if written_us == self.latest_us => Ok(()),
            Some(_) => self.read_table(parts, context).await,
            None => follow_file(parts, context, is_local, self.unit.as_deref()).await,
        }
    }

    async fn read_table(&mut self, parts: &mut Parts<'_>, context: &Context) -> Result<(), Error> {
        let sql = format!(
            "SELECT CAST(UNIX_TIMESTAMP(LOGGED) * 1000000 AS UNSIGNED) AS time_us, THREAD_ID, PRIO, ERROR_CODE, DATA \
             FROM performance_schema.error_log WHERE UNIX_TIMESTAMP(LOGGED) * 1000000 >= {} ORDER BY LOGGED DESC LIMIT {ENTRIES_MAX}",
            self.latest_us
        );
        let mut found = rows(parts.conn, &sql).await?;
        if found.pop_if(|row| integer(row, "time_us") == self.latest_us).is_none() {
            // The missed entries may include a shutdown. A server that logs to stderr starts with an empty table.
            self.crashes = Crashes::default();
            if found.len() == ENTRIES_MAX && self.latest_us > 0 {
                let why = format!("only the latest {ENTRIES_MAX} new entries were read");
                parts.missing.push(Missing::new(parts.table, why, "lower log_error_verbosity"));
            }
        }
        for row in found.iter().rev() {
            self.latest_us = integer(row, "time_us");
            let time_us = self.latest_us.cast_signed();
            let [level, data] = ["prio", "data"].map(|column| text_ref(row, column).unwrap_or_default());
            let message = message_in(data).unwrap_or_default();
            let entry =
                entry(LogTime::Utc(time_us), integer(row, "thread_id"), level, text_ref(row, "error_code"), &message);
            let Some(entry) = entry else { continue };
            self.crashes.observe(&entry).into_iter().for_each(|crash| context.event(Event { time_us, ..crash }));
            // Unlike a line of the file, a row cannot be imitated by a value.
            context.log(LogEntry { origin: Origin::Server, ..entry }, &FORMAT);
        }
        Ok(())
    }
}

async fn installation(parts: &mut Parts<'_>) -> Result<Local, Error> {
    let row = rows(parts.conn, "SELECT @@GLOBAL.basedir AS directory").await?.concat();
    let base_dir = PathBuf::from(text_ref(&row, "directory").unwrap_or_default());
    Ok(Local { base_dir, is_mariadb: parts.server.flavor == Flavor::Mariadb })
}

async fn follow_file(
    parts: &mut Parts<'_>,
    context: &Context,
    is_local: bool,
    unit: Option<&str>,
) -> Result<(), Error> {
    let paths =
        rows(parts.conn, "SELECT @@GLOBAL.datadir AS directory, @@GLOBAL.log_error AS file, @@GLOBAL.hostname AS host")
            .await?
            .concat();
    let [directory, file] = ["directory", "file"].map(|column| text_ref(&paths, column).unwrap_or_default());
    // A local port may be forwarded to a container or another host. The reported path could then be another server's
    // log on this host.
    let is_same_host = || sysinfo::System::host_name().is_ok_and(|own| text_ref(&paths, "host") == Some(&own));
    let is_local = is_local && context.spec().local.unwrap_or_else(is_same_host);
    if let Some(unit) = unit.filter(|_| is_local && matches!(file, "" | "stderr")) {
        context.follow_log(Log::new(Location::Journal(unit.to_owned()), &FORMAT));
        return Ok(());
    }
    let missing = match file {
        _ if !is_local => {
            Missing::new(parts.table, "the error log is a file on the server's host", "set error_log to a local copy")
        }
        "" | "stderr" => Missing::new(
            parts.table,
            "the server logs to stderr",
            "set journal_unit, as with `unum database allow ID logs --journal-unit UNIT`, or set log_error and restart the server",
        ),
        _ => {
            context.follow(PathBuf::from(directory).join(file), &FORMAT);
            return Ok(());
        }
    };
    match context.is_requested(parts.table) {
        true => parts.missing.push(missing),
        false => context.unavailable(missing),
    }
    Ok(())
}
