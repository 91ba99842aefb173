//! What the postmaster logs at a reload. It accepts some values that it then cannot use, and says so only there.

use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use regex::Regex;

use super::files::{Access, ONE_ROW};
use crate::engines::postgres::Postgres;
use crate::engines::postgres::quoting::literal;
use crate::engines::postgres::session::Session;
use crate::readers::rows::text;

/// How much of the log after the reload is read.
const BYTES_MAX: u64 = 1024 * 1024;

/// The time that the logging collector gets to write the postmaster's lines.
const COLLECTOR_PAUSE: Duration = Duration::from_millis(50);

/// The postmaster's first line of a reload, which identifies its process.
const RELOAD: &str = "received SIGHUP, reloading configuration files";

/// The words that PostgreSQL's style guide prescribes for failures, and the summary of a failed part of a reload.
const FAILURES: [&str; 4] = ["could not", "invalid", "unrecognized", "not reloaded"];

/// The logging collector's complaint. It keeps its file, but the postmaster would not start.
const NO_LOG_FILE: &str = "could not open log file";

/// The process ID and the message in a line of `jsonlog`, `csvlog` and `stderr`.
static FORMATS: LazyLock<[Regex; 3]> = LazyLock::new(|| {
    [
        r#"^\{.*?"pid":([0-9]+),.*?"error_severity":"(?:LOG|WARNING|ERROR|FATAL)",.*?"message":"((?:[^"\\]|\\.)*)""#,
        r#"^[^,]*,,,([0-9]+),.*?,(?:LOG|WARNING|ERROR|FATAL),[0-9A-Z]{5},"((?:[^"]|"")*)""#,
        r"^[^\t]*?\[([0-9]+)[\]-].*?(?:LOG|WARNING|ERROR|FATAL):  (?:[0-9A-Z]{5}: )?(.*)",
    ]
    .map(|pattern| Regex::new(pattern).expect("the pattern is valid"))
});

/// A log file and its size before a reload.
pub(super) enum Mark {
    /// Read through SQL.
    Server(String, u64),
    /// Read from this host's file system.
    Local(PathBuf, u64),
}

impl Mark {
    /// `None` if the log cannot be read. Without a collector, it is the file to which standard error is redirected.
    pub(super) async fn set(source: &Postgres, session: &Session, access: &Access) -> Option<Self> {
        if access.reads_log {
            let sql = format!(
                "SELECT path, (pg_stat_file(path, true)).size \
                 FROM (SELECT coalesce(pg_current_logfile(), '/proc/self/fd/2') AS path {ONE_ROW}) log"
            );
            let row = logged(session.rows(&sql).await).unwrap_or_default().concat();
            // A pipe has no size, and must not be read.
            let size = text(&row, "size").and_then(|size| size.parse::<u64>().ok()).filter(|size| *size > 0);
            if let Some((path, size)) = text(&row, "path").zip(size) {
                return Some(Self::Server(path, size));
            }
        }
        let stderr = source.is_local(&session.server).then(|| format!("/proc/{}/fd/2", session.server.pid));
        let path = source.context.log_path().or(stderr.map(PathBuf::from))?;
        let (path, size) = logged(source.context.read_files(move || newest_file(&path)).await?)?;
        Some(Self::Local(path, size))
    }

    /// The postmaster's complaints since the mark. `None` if the reload is not in the log, or not in English.
    pub(super) async fn complaints(self, source: &Postgres, session: &Session) -> Option<Vec<String>> {
        tokio::time::sleep(COLLECTOR_PAUSE).await;
        let log = match self {
            Self::Server(path, from) => {
                let path = literal(&path);
                let sql = format!(
                    "SELECT encode(pg_read_binary_file({path}, {from}, least(size - {from}, {BYTES_MAX}), true), 'hex') \
                     AS log_hex FROM pg_stat_file({path}, true) WHERE size > {from}"
                );
                let rows = logged(session.rows(&sql).await)?;
                text(&rows.concat(), "log")?
            }
            Self::Local(path, from) => logged(source.context.read_files(move || read_from(&path, from)).await?)?,
        };
        complaints_in(&log)
    }
}

/// The caller reports that the log was not checked.
fn logged<T>(result: Result<T, impl std::fmt::Display>) -> Option<T> {
    result.inspect_err(|error| tracing::debug!(%error, "cannot read the server's log")).ok()
}

/// The regular file at `path`, or the one in that directory that was written last, with its size.
fn newest_file(path: &Path) -> std::io::Result<(PathBuf, u64)> {
    let mut paths = vec![path.to_owned()];
    if path.is_dir() {
        paths = path.read_dir()?.map(|entry| entry.map(|entry| entry.path())).collect::<std::io::Result<_>>()?;
    }
    let files = paths.into_iter().filter_map(|path| Some((path.metadata().ok()?, path)));
    let newest = files.filter(|(metadata, _)| metadata.is_file()).max_by_key(|(metadata, _)| metadata.modified().ok());
    newest.map(|(metadata, path)| (path, metadata.len())).ok_or_else(|| std::io::ErrorKind::NotFound.into())
}

fn read_from(path: &Path, from: u64) -> std::io::Result<String> {
    let (mut file, mut bytes) = (std::fs::File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(from))?;
    file.take(BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn complaints_in(log: &str) -> Option<Vec<String>> {
    let mut lines = log.lines().filter_map(|line| {
        let (_, [pid, message]) = FORMATS.iter().find_map(|format| format.captures(line))?.extract();
        Some((pid, message))
    });
    let (postmaster, _) = lines.find(|(_, message)| *message == RELOAD)?;
    // The lines about changed parameters quote their values, which can contain any word.
    let is_complaint =
        |message: &str| !message.starts_with("parameter ") && FAILURES.iter().any(|words| message.contains(words));
    let complaints = lines
        .filter(|(pid, message)| (*pid == postmaster && is_complaint(message)) || message.starts_with(NO_LOG_FILE));
    Some(complaints.map(|(_, message)| message.replace("\"\"", "\"").replace("\\\"", "\"")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CERTIFICATE: &str = r#"could not load server certificate file "server.crt": No such file or directory"#;

    /// The messages and the three layouts are from PostgreSQL 15.
    #[test]
    fn only_the_postmasters_failures_after_the_reload_are_complaints() {
        let stderr: fn(u32, &str) -> String =
            |pid, message| format!("2026-12-31 04:19:46.140 UTC [{pid}] LOG:  {message}");
        let csv: fn(u32, &str) -> String = |pid, message| {
            let message = message.replace('"', "\"\"");
            format!(
                r#"2026-12-31 04:30:30.835 UTC,,,{pid},,6b35da66.4bfa,3,,2026-12-31 04:30:30 UTC,,0,LOG,00000,"{message}",,,,,,,,,"","postmaster",,0"#
            )
        };
        let json: fn(u32, &str) -> String = |pid, message| {
            format!(
                r#"{{"timestamp":"2026-12-31 04:30:31.395 UTC","pid":{pid},"line_num":3,"txid":0,"error_severity":"LOG","message":{message:?},"backend_type":"postmaster"}}"#
            )
        };
        let messages = [
            (7, "could not fork new process for connection"),
            (7, RELOAD),
            (7, r#"parameter "application_name" changed to "invalid""#),
            (7, r#"parameter "max_connections" cannot be changed without restarting the server"#),
            (7, r#"configuration file "postgresql.auto.conf" contains errors; unaffected changes were applied"#),
            (8, "could not receive data from client: Connection reset by peer"),
            (7, CERTIFICATE),
            (7, "SSL configuration was not reloaded"),
        ];
        for line in [stderr, csv, json] {
            let lines = messages.map(|(pid, message)| line(pid, message));
            assert_eq!(complaints_in(&lines.join("\n")).unwrap(), [CERTIFICATE, "SSL configuration was not reloaded"]);
            assert_eq!(complaints_in(&lines[..6].join("\n")), Some(Vec::new()));
            assert_eq!(complaints_in(&lines[2..].join("\n")), None);
        }
    }
}
