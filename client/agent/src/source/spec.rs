//! Source definitions (`[[node.source]]` in `agent.toml`): address, collection options and credentials.

use std::fmt;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::{Deserialize, Deserializer};
use unum_proto::schemas;

use super::{MaskedSettings, Secret, TableSelection, wildcard};
use crate::parsers::{Columns, Format, LinePattern, RowsPath};

const INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(10);
const CHECK_TIME: Duration = Duration::from_secs(1);

/// The kind of a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// MySQL 8, MariaDB 10.6 or later, or TiDB's SQL port.
    Mysql,
    /// PostgreSQL 12 or later.
    Postgres,
    /// Redis 6 or later, or Valkey.
    Redis,
    /// TiDB's status port.
    Tidb,
    /// A member of PD.
    Pd,
    /// TiKV's status port.
    Tikv,
    /// A Prometheus endpoint.
    Prometheus,
    /// The output of a command.
    Command,
    /// The contents of a file, or of an HTTP response.
    File,
    /// A Go program's heap profile.
    Pprof,
    /// A health check over HTTP, over TCP or by a command.
    Check,
}

impl Kind {
    /// The tables that this kind of source publishes. A command or file source's table is named by the user instead.
    pub fn tables(self) -> &'static [&'static str] {
        const PROCESSLIST: &str = schemas::processlist::TABLE.name;
        match self {
            Self::Mysql => &[
                PROCESSLIST,
                "slow_query",
                "statements_summary",
                "config",
                "status",
                "replication",
                "transactions",
                "lock_waits",
                "table_sizes",
                "memory_usage",
                "tidb_trx",
                "deadlocks",
                "session_samples",
                "wait_events",
                "io_stats",
                "table_activity",
                "index_usage",
                "sequence_usage",
                "database_sizes",
                "statements_summary_history",
                "client_errors",
                "maintenance_progress",
                "session_activity",
                "replication_topology",
                "database_errors",
                "database_log",
                "database_events",
                "statement_plans",
                "memory_consumers",
                "table_definitions",
            ],
            Self::Postgres => &[
                PROCESSLIST,
                "slow_query",
                "statements_summary",
                "config",
                "status",
                "replication",
                "transactions",
                "lock_waits",
                "table_sizes",
                "session_samples",
                "io_stats",
                "table_activity",
                "index_usage",
                "sequence_usage",
                "database_sizes",
                "maintenance_progress",
                "session_activity",
                "replication_topology",
                "database_errors",
                "database_log",
                "database_events",
                "statement_plans",
                "table_definitions",
            ],
            Self::Redis => &[
                PROCESSLIST,
                "slow_query",
                "statements_summary",
                "config",
                "status",
                "replication",
                "session_samples",
                "session_activity",
                "replication_topology",
                "database_errors",
                "database_log",
                "database_events",
            ],
            Self::Tidb => &["config", "metrics", "tidb_server", "memory_consumers"],
            Self::Pd => &[
                "config",
                "metrics",
                "pd_health",
                "pd_members",
                "pd_stores",
                "pd_schedulers",
                "pd_hot_stores",
                "pd_region_stats",
                "memory_consumers",
                "database_log",
                "database_events",
            ],
            Self::Tikv => &["config", "metrics", "database_log", "database_events"],
            Self::Prometheus => &["metrics"],
            Self::Command | Self::File | Self::Check => &[],
            Self::Pprof => &["memory_consumers"],
        }
    }

    /// The value of `kind` in `agent.toml`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Mysql => "mysql",
            Self::Postgres => "postgres",
            Self::Redis => "redis",
            Self::Tidb => "tidb",
            Self::Pd => "pd",
            Self::Tikv => "tikv",
            Self::Prometheus => "prometheus",
            Self::Command => "command",
            Self::File => "file",
            Self::Pprof => "pprof",
            Self::Check => "check",
        }
    }

    /// The default interval and timeout.
    fn times(self) -> (Duration, Duration) {
        if self == Self::Check { (CHECK_TIME, CHECK_TIME) } else { (INTERVAL, TIMEOUT) }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A source's configuration.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, remote = "Self")]
pub struct SourceSpec {
    /// The kind of source.
    pub kind: Kind,
    /// The source's address.
    pub url: Option<String>,
    /// The password of the url's user, if it is not in the url.
    pub password: Option<Secret>,
    /// The trusted CA and the client certificate for TLS.
    #[serde(default)]
    pub tls: Tls,
    /// The interval between readings.
    #[serde(default, deserialize_with = "duration")]
    pub interval: Duration,
    /// The timeout of one reading.
    #[serde(default, deserialize_with = "duration")]
    pub timeout: Duration,
    /// The tables to collect; by default all.
    pub tables: Option<Vec<String>>,
    /// Whether literals in statements are replaced with `?`.
    #[serde(default = "yes")]
    pub redact: bool,
    /// The row limit per table. The most significant rows are kept.
    pub rows_max: Option<usize>,
    /// The file of the database's slow query log, if it is on this host.
    pub slow_log: Option<PathBuf>,
    /// The database's configuration file, in which SET CONFIG persists changes.
    pub config_file: Option<PathBuf>,
    /// The metric names to include, with `*` as a wildcard; by default all.
    pub allow: Option<Vec<String>>,
    /// The metric names to exclude.
    #[serde(default)]
    pub deny: Vec<String>,
    /// The table name, for a command or file source.
    pub table: Option<String>,
    /// The shell command of a command source.
    pub command: Option<String>,
    /// The path of a file source.
    pub path: Option<PathBuf>,
    /// The format of the output or file. Detected if omitted.
    #[serde(default, deserialize_with = "parsed")]
    pub format: Option<Format>,
    /// For JSON, the path to the objects that become rows.
    #[serde(default, deserialize_with = "parsed")]
    pub rows: Option<RowsPath>,
    /// For log lines, a regular expression whose named groups become columns.
    #[serde(default, deserialize_with = "parsed")]
    pub pattern: Option<LinePattern>,
    /// The declared columns of a command or file source.
    #[serde(default, deserialize_with = "parsed")]
    pub schema: Option<Columns>,
    /// Whether `KILL … ON NODE` may kill the database's sessions.
    #[serde(default)]
    pub allow_kill: bool,
    /// The settings to treat as secrets, in addition to the detected ones.
    #[serde(default)]
    pub mask_settings: MaskedSettings,
    /// The database's log file, or a directory of them.
    pub error_log: Option<PathBuf>,
    /// The systemd unit whose journal holds the database's log.
    pub journal_unit: Option<String>,
    /// Whether to redact log messages. Defaults to `redact`.
    pub redact_logs: Option<bool>,
    /// Whether to collect execution plans.
    #[serde(default)]
    pub plans: bool,
    /// The part of a TiDB cluster that the source describes.
    pub scope: Option<Scope>,
    /// Patterns of the PostgreSQL databases to which the agent does not connect.
    #[serde(default)]
    pub exclude_databases: Vec<String>,
    /// Overrides whether the database runs on this host, for misleading addresses such as that of a tunnel.
    pub local: Option<bool>,
    /// An earlier release whose rows the source publishes in PostgreSQL's `table_sizes` and `sequence_usage`, and in
    /// MariaDB's `processlist`.
    pub compatibility: Option<Release>,
    /// The trusted PostgreSQL schemas in which the agent's queries look up names. Empty means only `pg_catalog`.
    #[serde(default)]
    pub search_path: Vec<String>,
    /// The server time that the source's collectors may use, in percent of one core.
    #[serde(default, deserialize_with = "cost_budget")]
    pub cost_budget: Option<f64>,
    /// The account that runs the queries of `CREATE COLLECTOR`. Without it, none run.
    pub collector: Option<Account>,
    /// The address that a check publishes. By default, it is the host and the port of its URL.
    #[serde(rename = "address")]
    pub checked_address: Option<String>,
    /// The consecutive failures after which a check fails.
    pub failures: Option<NonZeroU32>,
}

impl<'de> Deserialize<'de> for SourceSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // A file cannot state a time of zero, so that stands for the kind's default.
        let mut spec = Self::deserialize(deserializer)?;
        let (interval, timeout) = spec.kind.times();
        if spec.interval.is_zero() {
            spec.interval = interval;
        }
        if spec.timeout.is_zero() {
            spec.timeout = timeout;
        }
        Ok(spec)
    }
}

/// Whether a source describes one member of a TiDB cluster or the whole cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    Server,
    Cluster,
}

/// The value of `compatibility`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub enum Release {
    #[serde(rename = "0.2")]
    V0_2,
    #[serde(rename = "0.3")]
    V0_3,
}

/// The `collector` key of a source.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Account {
    pub user: String,
    pub password: Option<Secret>,
}

/// The TLS options of a source. Certificates and keys are PEM files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// CA certificates to trust instead of the public roots.
    pub ca: Option<PathBuf>,
    /// The client certificate.
    pub cert: Option<PathBuf>,
    /// The client certificate's private key.
    pub key: Option<PathBuf>,
}

impl SourceSpec {
    /// The row limit of a database's tables.
    pub fn rows_max(&self) -> usize {
        self.rows_max.unwrap_or(1_000)
    }

    /// The time between reads of a table that is due every `polls` polls. The poll interval is capped at its default
    /// before multiplying, but the result is at least one poll interval.
    pub(crate) fn period(&self, polls: u32) -> Duration {
        (self.interval.min(INTERVAL) * polls).max(self.interval)
    }

    /// Whether data that is read every `polls` polls is due. Allows for polls that start slightly early or late.
    pub(crate) fn is_due(&self, read_at: Option<Instant>, polls: u32) -> bool {
        read_at.is_none_or(|at| at.elapsed() + self.interval / 2 >= self.period(polls))
    }

    /// A source with default settings.
    pub fn new(kind: Kind) -> Self {
        let (interval, timeout) = kind.times();
        Self {
            kind,
            url: None,
            password: None,
            tls: Tls::default(),
            interval,
            timeout,
            tables: None,
            redact: yes(),
            rows_max: None,
            slow_log: None,
            config_file: None,
            allow: None,
            deny: Vec::new(),
            table: None,
            command: None,
            path: None,
            format: None,
            rows: None,
            pattern: None,
            schema: None,
            allow_kill: false,
            mask_settings: MaskedSettings::default(),
            error_log: None,
            journal_unit: None,
            redact_logs: None,
            plans: false,
            scope: None,
            exclude_databases: Vec::new(),
            local: None,
            compatibility: None,
            search_path: Vec::new(),
            cost_budget: None,
            collector: None,
            checked_address: None,
            failures: None,
        }
    }

    /// Whether the database's processes and files are on this host.
    pub(crate) fn is_local(&self) -> bool {
        self.local.unwrap_or_else(|| self.has_local_url())
    }

    pub(crate) fn collector_user(&self) -> Option<&str> {
        self.collector.as_ref().map(|account| account.user.as_str())
    }

    pub(crate) fn excludes(&self, database: &str) -> bool {
        self.exclude_databases.iter().any(|pattern| wildcard::matches(pattern, database))
    }

    /// The tables that the source is to publish.
    pub(crate) fn selected_tables(&self) -> Result<TableSelection, String> {
        TableSelection::among(self.kind.tables(), self.kind.name(), self.tables.as_deref())
    }

    /// Whether the source publishes `processlist`.
    pub(crate) fn has_sessions(&self) -> bool {
        self.selected_tables().is_ok_and(|wanted| wanted.has(schemas::processlist::TABLE.name))
    }

    /// The URL, or an error if it is missing.
    pub(crate) fn url(&self) -> Result<&str, String> {
        let remedy = "add url = \"SCHEME://HOST:PORT\" to its [[node.source]] section";
        self.url.as_deref().ok_or_else(|| format!("a {} source needs a url; {remedy}", self.kind))
    }

    /// Reads the `password` setting. It is not cached, because the password may be rotated.
    pub(crate) async fn password(&self) -> Result<Option<String>, String> {
        match self.password.clone() {
            Some(secret) => secret.now().await.map(Some),
            None => Ok(None),
        }
    }

    /// The source's address for display, without credentials.
    pub fn address(&self) -> String {
        let plain = |url: &String| match url::Url::parse(url) {
            Ok(url) => {
                let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
                format!("{}{port}", url.host_str().unwrap_or_default())
            }
            Err(_) => String::new(),
        };
        let path = self.path.as_ref().map(|path| path.display().to_string());
        self.url.as_ref().map(plain).or(path).unwrap_or_default()
    }

    /// Whether the address refers to this host. Does not resolve names, because that can block.
    pub fn has_local_url(&self) -> bool {
        let Some(url) = self.url.as_deref().and_then(|url| url::Url::parse(url).ok()) else { return true };
        // A PostgreSQL URL may give the host as a query parameter.
        let apart = || url.query_pairs().find(|(key, _)| matches!(&**key, "host" | "hostaddr"));
        let host = url.host_str().filter(|host| !host.is_empty()).map(str::to_owned);
        let Some(host) = host.or_else(|| apart().map(|(_, host)| host.into_owned())) else { return true };
        match host.trim_matches(['[', ']']).parse::<std::net::IpAddr>() {
            Ok(ip) => is_own(ip),
            // A path denotes a Unix socket.
            Err(_) => {
                host.eq_ignore_ascii_case("localhost")
                    || host.starts_with(['/', '%'])
                    || sysinfo::System::host_name().is_ok_and(|own| own == host)
            }
        }
    }
}

fn is_own(ip: std::net::IpAddr) -> bool {
    ip.is_loopback() || ip == unum_host::collect::host_ip()
}

fn cost_budget<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    let percent = f64::deserialize(deserializer)?;
    if !(f64::MIN_POSITIVE..=100.0).contains(&percent) {
        return Err(serde::de::Error::custom(format!(
            "cost_budget is {percent}, but must be a percentage of one core above 0 and at most 100"
        )));
    }
    Ok(Some(percent))
}

fn yes() -> bool {
    true
}

/// The shortest accepted interval or timeout.
const DURATION_MIN: Duration = Duration::from_millis(100);

/// Deserializes a duration such as `5s`.
///
/// # Errors
/// Fails if the duration is invalid or shorter than 100 ms.
pub fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let text = match toml::Value::deserialize(deserializer)? {
        toml::Value::String(text) => text,
        toml::Value::Integer(count) => {
            return Err(serde::de::Error::custom(format!("a duration needs a unit and quotes, as in \"{count}s\"")));
        }
        _ => return Err(serde::de::Error::custom("a duration needs a unit and quotes, as in \"30s\"")),
    };
    let duration = humantime::parse_duration(&text).map_err(|e| serde::de::Error::custom(format!("{text:?}: {e}")))?;
    match duration < DURATION_MIN {
        true => Err(serde::de::Error::custom(format!("{text:?} is too short; the minimum is 100ms"))),
        false => Ok(duration),
    }
}

fn parsed<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: std::str::FromStr<Err: fmt::Display>,
{
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| text.parse().map_err(serde::de::Error::custom)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_sources_are_recognized_from_the_url() {
        let is_local =
            |url: &str| SourceSpec { url: Some(url.into()), ..SourceSpec::new(Kind::Postgres) }.has_local_url();
        for url in [
            "mysql://unum@127.0.0.1:3306",
            "postgres://unum@[::1]:5432/app",
            "http://localhost:10080",
            "postgres:///app?host=/var/run/postgresql",
            "postgres://unum@%2Fvar%2Frun%2Fpostgresql/app",
            "mysql://unum@localhost?socket=/run/mysqld/mysqld.sock",
            "redis+unix:///run/redis.sock",
        ] {
            assert!(is_local(url), "{url}");
        }
        for url in ["mysql://unum@192.0.2.1:3306", "postgres:///app?host=192.0.2.1", "http://db.example:10080"] {
            assert!(!is_local(url), "{url}");
        }
    }
}
