//! Reading and changing the settings of Redis and Valkey.

use ::redis::aio::MultiplexedConnection;
use ::redis::{RedisError, Value as Reply, cmd};
use unum_proto::model::config::{parse_boolean, parse_size};
use unum_proto::model::{ConfigOutcome, ConfigType};
use unum_sdk::config::{ConfigEntry, ConfigRequest, ConfigUpdate};

use super::{Info, error_text, gaps, is_refusal, text};
use crate::sources::config::is_adjusted;
use crate::sources::source::{Persistence, Updated, adjusted_message};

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
const REPLICATION: [&str; 2] = ["replicaof", "slaveof"];

/// Whether a setting can be changed only in the configuration file.
pub(crate) fn is_read_at_startup_only(key: &str) -> bool {
    IMMUTABLE.contains(&key.replace('_', "-").as_str())
}

/// The settings that match a pattern.
async fn matching(connection: &mut MultiplexedConnection, pattern: &str) -> Result<Vec<(String, String)>, RedisError> {
    let pairs: Vec<(String, Reply)> = cmd("CONFIG").arg("GET").arg(pattern).query_async(connection).await?;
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

/// Runs `CONFIG SET` for each setting, and then `CONFIG REWRITE`.
pub(super) async fn update(
    connection: &mut MultiplexedConnection,
    user: &str,
    updates: &[ConfigUpdate],
) -> Vec<Updated> {
    let mut results = Vec::with_capacity(updates.len());
    for ConfigUpdate { request: ConfigRequest { key, value, .. }, .. } in updates {
        results.push(set(connection, key, value).await.unwrap_or_else(|error| match is_refusal(&error) {
            true => Updated::rejected(refusal(&error, user)),
            false => ConfigOutcome::Failed(error_text(&error)).into(),
        }));
    }
    let applied: Vec<_> =
        results.iter_mut().filter(|result| result.settled.outcome == ConfigOutcome::Applied).collect();
    // This fails without a configuration file or without the permission.
    if !applied.is_empty() && text(connection, &["CONFIG", "REWRITE"]).await.is_err() {
        applied.into_iter().for_each(|result| result.settled.lasting = Persistence::Lost);
    }
    results
}

fn refusal(error: &RedisError, user: &str) -> String {
    match error_text(error) {
        why if error.code() == Some("NOPERM") => {
            format!("{why}; run on the database: ACL SETUSER {user} +config|get +config|set +config|rewrite")
        }
        why if gaps::is_unknown_command(&why) || why.contains("protected config") => {
            format!("{why}; change it in the server's configuration file, or with its provider")
        }
        why => why,
    }
}

async fn set(connection: &mut MultiplexedConnection, key: &str, value: &str) -> Result<Updated, RedisError> {
    if REPLICATION.contains(&key) {
        return Ok(Updated::rejected(format!("{key} cannot be set as a setting; run REPLICAOF on the server")));
    }
    let before = get(connection, key).await?;
    let mut sent = value.to_owned();
    if let Err(error) = text(connection, &["CONFIG", "SET", key, value]).await {
        let why = error_text(&error);
        // The second message is that of Redis 6.
        if why.contains("immutable") || why.contains("Unsupported CONFIG parameter") {
            return Ok(for_file(&why, value, &before));
        }
        let Some(native) = translated(value).filter(|_| is_refusal(&error)) else { return Err(error) };
        match text(connection, &["CONFIG", "SET", key, &native]).await {
            Ok(_) => sent = native,
            Err(second) => return Err(if is_refusal(&second) { error } else { second }),
        }
    }
    let actual = get(connection, key).await?;
    if is_adjusted(&bytes(&sent).map_or(sent, |bytes| bytes.to_string()), &actual) {
        let is_back = text(connection, &["CONFIG", "SET", key, &before]).await.is_ok();
        return Ok(Updated::rejected(adjusted_message(&actual, is_back)));
    }
    Ok(Updated::new(ConfigOutcome::Applied, Persistence::Kept, Some(actual)))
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
    Updated::only_in_file(why, canonical).not_validated("the server checks it only at startup")
}

/// The server's spelling of a boolean or size that it did not accept, such as `true` or `64MiB`.
fn translated(value: &str) -> Option<String> {
    let switch = parse_boolean(value).map(|on| if on { "yes" } else { "no" }.to_owned());
    // Only memory settings accept the suffix `b`.
    switch.or_else(|| parse_size(value).filter(|_| value.ends_with(['b', 'B'])).map(|bytes| format!("{bytes}b")))
}

/// A size with a unit, as the server reads it: `1k` is 1,000 and `1kb` is 1,024.
fn bytes(value: &str) -> Option<u128> {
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
