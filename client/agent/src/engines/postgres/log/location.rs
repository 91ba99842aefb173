//! Finds the log of a local server, and explains which settings keep data out of it.

use std::path::Path;
use std::time::{Duration, Instant};

use tokio_postgres::Error;
use unum_host::tail::Files;

use super::{CSV, JSON, STDERR, standard_error};
use crate::engines::postgres::message_files::{self, Local};
use crate::engines::postgres::session::Session;
use crate::readers::context::Context;
use crate::readers::logs::{Location, Log, LogFormat, LogSettings};
use crate::readers::rows::{Named, number, text_ref};
use crate::source::Missing;

/// Lets the tables of one poll share a read of the settings.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

const SETTINGS: &str = "SELECT current_setting('logging_collector') AS collector, lower(current_setting('log_destination')) AS destination, \
    current_setting('data_directory') AS data_directory, current_setting('log_directory') AS directory, \
    current_setting('log_filename') AS filename, current_setting('lc_messages') AS locale, \
    current_setting('log_line_prefix') AS prefix, current_setting('log_timezone') AS time_zone, \
    current_setting('log_min_messages') AS level, current_setting('log_error_verbosity') AS verbosity, \
    current_setting('config_file') AS config_file, \
    extract(epoch FROM timezone(current_setting('log_timezone'), now()) - timezone('UTC', now())) AS utc_offset, \
    current_setting('auto_explain.log_min_duration', true) AS explain_from, current_setting('auto_explain.log_format', true) AS explain_format";

/// The server's logging settings.
#[derive(Debug, Default)]
pub(in crate::engines::postgres) struct LogLocation {
    settings: Named,
    read_at: Option<Instant>,
    /// The backend process and the locale for which the server's files were last looked up.
    inspected: Option<(u32, String)>,
    standard_error: Option<Location>,
}

impl LogLocation {
    /// Follows a configured log at once, so that it is read even if the server does not start.
    pub(in crate::engines::postgres) fn new(context: &Context) -> Self {
        if let Some(format) = configured_format(context) {
            context.follow_configured(format);
        }
        Self::default()
    }

    /// Starts following the server's log. If the log cannot provide the rows of `table`, returns the reason.
    pub(in crate::engines::postgres) async fn follow(
        &mut self,
        table: &'static str,
        session: &Session,
        context: &Context,
        is_local: bool,
    ) -> Result<Option<Missing>, Error> {
        let missing = |why: &str, remedy: &str| Ok(Some(Missing::new(table, why, remedy)));
        if !context.spec().names_log() && !is_local {
            return missing("the server's log is not on this host", "set error_log to a copy that is kept current");
        }
        if self.read_at.is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL) {
            self.settings = session.rows(SETTINGS).await?.concat();
            self.read_at = Some(Instant::now());
            context.set_utc_offset(number(&self.settings, "utc_offset").unwrap_or_default() as i32);
            self.inspect(session.server.pid, context, is_local).await;
        }
        let format = configured_format(context).unwrap_or_else(|| self.format());
        let Some(location) = context.spec().log_location(format).or_else(|| self.location(format)) else {
            return missing(
                "the server's log file is unknown",
                "set error_log or journal_unit, as with `unum database allow ID logs --error-log PATH`",
            );
        };
        let settings = LogSettings {
            line_prefix: Some(self.get("prefix").to_owned()),
            time_zone: self.get("time_zone").to_owned(),
            logs_context: self.get("verbosity") != "terse",
        };
        context.follow_log(Log { location, format, settings });
        let language = self.get("locale").split(['_', '.']).next().unwrap_or_default();
        if format.name == STDERR.name && !["", "C", "POSIX", "en"].contains(&language) {
            return missing("the log is not in English", "ALTER SYSTEM SET lc_messages = 'C';");
        }
        // In this setting, `log` ranks above `error`.
        if table == "database_errors" && ["log", "fatal", "panic"].contains(&self.get("level")) {
            let why = format!("log_min_messages = {} keeps errors out of the log", self.get("level"));
            return missing(&why, "ALTER SYSTEM SET log_min_messages = 'warning';");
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

    /// Looks up the server's message files and its standard error, once per connection and locale. After a timeout, the
    /// next poll tries again.
    async fn inspect(&mut self, backend_pid: u32, context: &Context, is_local: bool) {
        let locale = self.get("locale").to_owned();
        let inspected = Some((backend_pid, locale.clone()));
        if self.inspected == inspected {
            return;
        }
        let local = is_local.then_some(Local { backend_pid, locale });
        if self.get("collector") == "off" && !context.spec().names_log() {
            let config_file = Path::new(self.get("config_file")).to_owned();
            let Some(found) = context.read_files(move || standard_error::find(backend_pid, &config_file)).await else {
                return;
            };
            self.standard_error = found;
        }
        self.inspected = context.load_messages(move || message_files::find(local)).await.then_some(inspected).flatten();
    }

    fn get(&self, setting: &str) -> &str {
        text_ref(&self.settings, setting).unwrap_or_default()
    }

    /// Whether the logging collector writes this destination.
    fn writes(&self, destination: &str) -> bool {
        self.get("collector") == "on" && self.get("destination").contains(destination)
    }

    fn location(&self, format: &LogFormat) -> Option<Location> {
        if self.get("collector") == "off" {
            return self.standard_error.clone().filter(|_| self.get("destination").contains("stderr"));
        }
        let directory = Path::new(self.get("data_directory")).join(self.get("directory"));
        let has_files = ["jsonlog", "csvlog", "stderr"].into_iter().any(|destination| self.writes(destination));
        has_files.then(|| collector_files(&directory, self.get("filename"), format))
    }

    fn format(&self) -> &'static LogFormat {
        let structured = [("jsonlog", &JSON), ("csvlog", &CSV)];
        structured.into_iter().find(|(destination, _)| self.writes(destination)).map_or(&STDERR, |(_, format)| format)
    }
}

/// The format of the configured log, if it is known without the server.
fn configured_format(context: &Context) -> Option<&'static LogFormat> {
    match &context.spec().error_log {
        Some(path) => {
            [&JSON, &CSV, &STDERR].into_iter().find(|format| path.to_string_lossy().ends_with(format.extension))
        }
        None => context.spec().journal_unit.as_ref().map(|_| &STDERR),
    }
}

/// The files that the logging collector writes in `format`, given `log_filename`.
fn collector_files(directory: &Path, filename: &str, format: &LogFormat) -> Location {
    let mut name = filename.to_owned();
    if format.name != STDERR.name {
        name = name.strip_suffix(STDERR.extension).unwrap_or(filename).to_owned() + format.extension;
    }
    if !name.contains('%') {
        return Location::of(directory.join(name), format);
    }
    let (path, name) = match name.rsplit_once('/') {
        Some((subdirectory, name)) => (directory.join(subdirectory), name),
        None => (directory.to_owned(), name.as_str()),
    };
    let (mut names, mut symbols) = (String::new(), name.chars());
    while let Some(symbol) = symbols.next() {
        if symbol != '%' {
            names.push(symbol);
            continue;
        }
        // The conversions of `strftime`, in English.
        names.push_str(match symbols.next() {
            Some('u' | 'w') => "#",
            Some('C' | 'd' | 'g' | 'H' | 'I' | 'm' | 'M' | 'S' | 'U' | 'V' | 'W' | 'y') => "##",
            Some('j') => "###",
            Some('G' | 'Y') => "####",
            Some('F') => "####-##-##",
            Some('a' | 'b' | 'h') => "@@@",
            Some('%') => "%",
            _ => "*",
        });
    }
    Location::Files(Files { path, names })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_follow_log_filename() {
        for (filename, format, path, names) in [
            ("postgresql-%Y-%m-%d_%H%M%S.log", &STDERR, "/l", "postgresql-####-##-##_######.log"),
            ("postgresql-%a.log", &JSON, "/l", "postgresql-@@@.json"),
            ("a/error.%A", &CSV, "/l/a", "error.*.csv"),
            ("server.log", &CSV, "/l/server.csv", "*.csv"),
        ] {
            let expected = Location::Files(Files { path: path.into(), names: names.into() });
            assert_eq!(collector_files(Path::new("/l"), filename, format), expected);
        }
    }
}
