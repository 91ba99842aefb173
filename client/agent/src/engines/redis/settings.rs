//! Reading the settings of Redis and Valkey, and the rules for setting one.

use ::redis::aio::MultiplexedConnection;
use ::redis::{RedisError, Value as Reply, cmd};
use unum_proto::model::config::{parse_boolean, parse_size};
use unum_proto::model::{ConfigOutcome, ConfigType};
use unum_sdk::config::{ConfigEntry, SettingFacts};

use super::commands::query;
use super::files::Files;
use super::{Info, error_text, gaps, is_refusal, text};
use crate::readers::settings::is_adjusted;
use crate::source::adapter::Written;
use crate::source::{Facts, Persistence, Updated};

/// Settings that `CONFIG SET` refuses as immutable. No command lists them.
const IMMUTABLE: [&str; 38] = [
    "aclfile",
    "always-show-logo",
    "aof-rewrite-cpulist",
    "appenddirname",
    "appendfilename",
    "bgsave-cpulist",
    "bio-cpulist",
    "cluster-config-file",
    "cluster-databases",
    "cluster-enabled",
    "cluster-port",
    "daemonize",
    "databases",
    "disable-thp",
    "enable-debug-command",
    "enable-module-command",
    "enable-protected-configs",
    "hash-seed",
    "io-threads",
    "io-threads-do-reads",
    "logfile",
    "mptcp",
    "pidfile",
    "rdbchecksum",
    "rdma-completion-vector",
    "rdma-rx-size",
    "repl-mptcp",
    "server-cpulist",
    "set-proc-title",
    "socket-mark-id",
    "supervised",
    "syslog-enabled",
    "syslog-facility",
    "syslog-ident",
    "tcp-backlog",
    "unixsocket",
    "unixsocketgroup",
    "unixsocketperm",
];

/// Settings that `CONFIG SET` accepts only with `enable-protected-configs`.
const PROTECTED: [&str; 2] = ["dbfilename", "dir"];

/// Settings that only the `REPLICAOF` command changes.
pub(super) const REPLICATION: [&str; 2] = ["replicaof", "slaveof"];

/// The endings of the names of settings that count bytes.
const BYTES: [&str; 7] =
    ["maxmemory", "maxmemory-clients", "-bytes", "backlog-size", "min-size", "buffer-limit", "bulk-len"];

/// Whether a setting can be changed only in the configuration file.
fn is_read_at_startup_only(key: &str) -> bool {
    IMMUTABLE.contains(&key.replace('_', "-").as_str())
}

/// The settings that match a pattern.
async fn matching(connection: &mut MultiplexedConnection, pattern: &str) -> Result<Vec<(String, String)>, RedisError> {
    let pairs: Vec<(String, Reply)> = query(connection, cmd("CONFIG").arg("GET").arg(pattern)).await?;
    // KeyDB returns arrays for a few settings.
    let scalars = pairs.into_iter().filter_map(|(key, value)| match value {
        Reply::BulkString(bytes) => Some((key, String::from_utf8_lossy(&bytes).into_owned())),
        Reply::SimpleString(text) => Some((key, text)),
        _ => None,
    });
    Ok(scalars.collect())
}

/// The value of a setting, or an empty string if the server has no such setting.
pub(super) async fn get(connection: &mut MultiplexedConnection, key: &str) -> Result<String, RedisError> {
    let found = matching(connection, key).await?.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(key));
    Ok(found.map(|(_, value)| value).unwrap_or_default())
}

/// All settings. Their types are inferred from their values.
pub(super) async fn read(
    connection: &mut MultiplexedConnection,
    info: &Info<'_>,
) -> Result<Vec<ConfigEntry>, RedisError> {
    let pairs = matching(connection, "*").await?;
    let is_protected = pairs.iter().any(|(key, value)| key == "enable-protected-configs" && value == "no");
    let valkey = info.get("valkey_version").and_then(|version| version.split('.').next()?.parse::<u32>().ok());
    let entry = |(key, value): (String, String)| {
        let is_size = key.contains("memory") || key.contains("bytes") || key.ends_with("-size");
        let data_type = match (value.as_str(), value.parse::<i128>()) {
            ("yes" | "no", _) => ConfigType::Boolean,
            (_, Ok(_)) if is_size => ConfigType::Size,
            (_, Ok(_)) => ConfigType::Integer,
            _ => ConfigType::Text,
        };
        let dynamic = match key.as_str() {
            "io-threads" => valkey >= Some(9),
            key if PROTECTED.contains(&key) => !is_protected,
            key => !REPLICATION.contains(&key) && !is_read_at_startup_only(key),
        };
        ConfigEntry { dynamic, ..ConfigEntry::new(key, value, data_type) }
    };
    Ok(pairs.into_iter().map(entry).collect())
}

/// `files` is `None` if the server's configuration files cannot be read.
pub(super) fn facts(entries: &[ConfigEntry], files: Option<&Files>) -> Facts {
    let facts = entries.iter().map(|entry| {
        let mut facts = SettingFacts::default();
        facts.persisted = files.and_then(|files| files.persisted(entry));
        facts.unit = BYTES.iter().any(|ending| entry.key.ends_with(ending)).then(|| "bytes".to_owned());
        facts.has_pending_edit = files.is_some_and(|files| files.differs(entry));
        facts.is_transactional = true;
        (entry.key.clone(), facts)
    });
    facts.collect()
}

pub(super) fn refusal(error: &RedisError, user: &str) -> String {
    match error_text(error) {
        why if error.code() == Some("NOPERM") => {
            format!(
                "{why}; run on the database: ACL SETUSER {user} +config|get +config|set +config|rewrite \
                 (or on the agent's host: unum database allow ID config --admin USER)"
            )
        }
        why if gaps::is_unknown_command(&why) || why.contains("protected config") => {
            format!("{why}; change it in the server's configuration file, or with its provider")
        }
        why => why,
    }
}

/// Sets the running value. The inner error is the server's refusal of it; after the outer one, it may have changed.
pub(super) async fn set(
    connection: &mut MultiplexedConnection,
    key: &str,
    value: &str,
) -> Result<Result<Written, RedisError>, RedisError> {
    if REPLICATION.contains(&key) {
        let why = format!("{key} cannot be set as a setting; run REPLICAOF on the server");
        return Ok(Ok(Written::Done(Updated::rejected(why))));
    }
    let mut sent = value.to_owned();
    if let Err(error) = text(connection, &["CONFIG", "SET", key, value]).await {
        if !is_refusal(&error) {
            return Err(error);
        }
        let why = error_text(&error);
        // The second message is that of Redis 6.
        if why.contains("immutable") || why.contains("Unsupported CONFIG parameter") {
            return Ok(Ok(Written::Done(for_file(&why, value, &get(connection, key).await?))));
        }
        let Some(native) = translated(value) else { return Ok(Err(error)) };
        match text(connection, &["CONFIG", "SET", key, &native]).await {
            Ok(_) => sent = native,
            Err(second) if is_refusal(&second) => return Ok(Err(error)),
            Err(second) => return Err(second),
        }
    }
    let actual = get(connection, key).await?;
    Ok(Ok(match is_adjusted(&bytes(&sent).map_or(sent, |bytes| bytes.to_string()), &actual) {
        true => Written::adjusted(&actual),
        false => Written::Done(Updated::new(ConfigOutcome::Applied, Persistence::Kept, Some(actual))),
    }))
}

/// Prepares the value of an immutable setting for the configuration file.
fn for_file(why: &str, value: &str, current: &str) -> Updated {
    let is_number = current.parse::<i128>().is_ok();
    if is_number && !value.starts_with(|c: char| c.is_ascii_digit()) {
        return Updated::rejected(format!("the current value is {current}; use a number"));
    }
    let canonical = match translated(value) {
        Some(switch) if matches!(current, "yes" | "no") => switch,
        native if is_number => {
            bytes(value).or_else(|| bytes(&native?)).map_or(value.to_owned(), |bytes| bytes.to_string())
        }
        _ => value.to_owned(),
    };
    Updated::only_in_file(why, canonical)
}

/// The server's spelling of a boolean or size that it did not accept, such as `true` or `64MiB`.
fn translated(value: &str) -> Option<String> {
    let switch = parse_boolean(value).map(|on| if on { "yes" } else { "no" }.to_owned());
    // Only memory settings accept the suffix `b`.
    switch.or_else(|| parse_size(value).filter(|_| value.ends_with(['b', 'B'])).map(|bytes| format!("{bytes}b")))
}

/// A size with a unit, as the server reads it: `1k` is 1,000 and `1kb` is 1,024.
pub(super) fn bytes(value: &str) -> Option<u128> {
    let (number, unit) = value.split_at(value.find(|c: char| !c.is_ascii_digit())?);
    let factor = match unit.to_ascii_lowercase().as_str() {
        "b" => 1,
        "k" => 1_000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return None,
    };
    number.parse::<u128>().ok()?.checked_mul(factor)
}
