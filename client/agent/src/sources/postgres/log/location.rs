//! Finds the log of a local server, and explains which settings keep data out of it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio_postgres::Error;

use super::{CSV, JSON, STDERR};
use crate::sources::context::Context;
use crate::sources::logs::LogFormat;
use crate::sources::postgres::session::Session;
use crate::sources::rows::{Named, number, text_ref};
use crate::sources::source::Missing;

const REFRESH_INTERVAL: Duration = Duration::from_secs(15);

const SETTINGS: &str = "SELECT current_setting('logging_collector') AS collector, lower(current_setting('log_destination')) AS destination, \
    current_setting('data_directory') AS data_directory, current_setting('log_directory') AS directory, \
    current_setting('log_filename') AS filename, current_setting('lc_messages') AS locale, \
    extract(epoch FROM timezone(current_setting('log_timezone'), now()) - timezone('UTC', now())) AS utc_offset, \
    current_setting('auto_explain.log_min_duration', true) AS explain_from, current_setting('auto_explain.log_format', true) AS explain_format";

/// The server's logging settings.
#[derive(Debug, Default)]
pub(in crate::sources::postgres) struct LogLocation {
    settings: Named,
    read_at: Option<Instant>,
}

impl LogLocation {
    /// Follows a configured file at once, so that it is read even if the server does not start.
    pub(in crate::sources::postgres) fn new(context: &Context) -> Self {
        if let Some(path) = &context.options().error_log
            && let Some(format) = by_extension(path)
        {
            context.follow(path.clone(), format);
        }
        Self::default()
    }

    /// Starts following the server's log. If the log cannot provide the rows of `table`, returns the reason.
    pub(in crate::sources::postgres) async fn follow(
        &mut self,
        table: &'static str,
        session: &Session,
        context: &Context,
        is_local: bool,
    ) -> Result<Option<Missing>, Error> {
        let missing = |why: &str, remedy: &str| Ok(Some(Missing::new(table, why, remedy)));
        let configured = context.options().error_log.clone();
        if configured.is_none() && !is_local {
            return missing("the server's log is not on this host", "set error_log to a copy that is kept current");
        }
        if self.read_at.is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL) {
            self.settings = session.rows(SETTINGS).await?.concat();
            self.read_at = Some(Instant::now());
            context.set_utc_offset(number(&self.settings, "utc_offset").unwrap_or_default() as i32);
        }
        let Some(path) = configured.or_else(|| self.directory()) else {
            return missing("the server's log file is unknown", "set error_log to its path");
        };
        let format = by_extension(&path).unwrap_or_else(|| self.format());
        context.follow(path, format);
        let language = self.get("locale").split(['_', '.']).next().unwrap_or_default();
        if format.name == STDERR.name && !["", "C", "POSIX", "en"].contains(&language) {
            return missing("the log is not in English", "ALTER SYSTEM SET lc_messages = 'C';");
        }
        match (table, self.get("explain_from"), self.get("explain_format")) {
            ("statement_plans", "" | "-1", _) | ("statement_plans", _, "") => missing(
                "auto_explain is not enabled",
                "add it to session_preload_libraries, and set auto_explain.log_min_duration",
            ),
            ("statement_plans", _, "xml" | "yaml") => {
                missing("auto_explain's format is unsupported", "ALTER SYSTEM SET auto_explain.log_format = 'json';")
            }
            _ => Ok(None),
        }
    }

    fn get(&self, setting: &str) -> &str {
        text_ref(&self.settings, setting).unwrap_or_default()
    }

    /// Whether the logging collector writes this destination.
    fn writes(&self, destination: &str) -> bool {
        self.get("collector") == "on" && self.get("destination").contains(destination)
    }

    fn directory(&self) -> Option<PathBuf> {
        let has_files = self.writes("jsonlog")
            || self.writes("csvlog")
            || (self.writes("stderr") && self.get("filename").ends_with(STDERR.extension));
        has_files.then(|| Path::new(self.get("data_directory")).join(self.get("directory")))
    }

    fn format(&self) -> &'static LogFormat {
        let structured = [("jsonlog", &JSON), ("csvlog", &CSV)];
        structured.into_iter().find(|(destination, _)| self.writes(destination)).map_or(&STDERR, |(_, format)| format)
    }
}

fn by_extension(path: &Path) -> Option<&'static LogFormat> {
    [&JSON, &CSV, &STDERR].into_iter().find(|format| path.to_string_lossy().ends_with(format.extension))
}
