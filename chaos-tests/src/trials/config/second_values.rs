//! Derives other values for a server's settings from its own metadata: a near one, each number's minimum, the first and
//! the last choice, and texts.

use std::collections::BTreeSet;

use super::settings::{SELF_TUNING, running};
use crate::harness::databases::{Database, Kind};
use crate::trials::session::Session;

/// Each query returns a setting's name, value, choices, minimum, maximum and unit.
const POSTGRES: &str = "SELECT name, setting, array_to_string(enumvals, ','), min_val, max_val, unit FROM pg_settings \
    WHERE context <> 'internal'";
const MARIADB: &str = "SELECT LOWER(VARIABLE_NAME), GLOBAL_VALUE, IF(VARIABLE_TYPE = 'BOOLEAN', '', ENUM_VALUE_LIST), \
    NUMERIC_MIN_VALUE, NUMERIC_MAX_VALUE, '' FROM information_schema.SYSTEM_VARIABLES \
    WHERE (READ_ONLY = 'NO' OR COMMAND_LINE_ARGUMENT IS NOT NULL) AND VARIABLE_SCOPE <> 'SESSION ONLY'";
const MYSQL: &str = "SELECT VARIABLE_NAME, VARIABLE_VALUE, '', MIN_VALUE, MAX_VALUE, '' \
    FROM performance_schema.global_variables JOIN performance_schema.variables_info USING (VARIABLE_NAME)";

/// Parts of the names of settings with which a server would use foreign addresses, ports or files, or detach.
const FOREIGN: [&str; 14] = [
    "address",
    "bind",
    "bonjour",
    "conninfo",
    "daemonize",
    "pidfile",
    "feedback",
    "host",
    "port",
    "replicaof",
    "slaveof",
    "tmpdir",
    "url",
    "wsrep",
];

/// A text for the settings whose names have the given part. The others get a list of names.
const TEXTS: [(&str, &str); 14] = [
    ("character_set", "latin1"),
    ("collation", "latin1_bin"),
    ("_table", "shop.t,crm.t"),
    ("rewrite_db", "shop->crm,a->b"),
    ("storage_engine", "MyISAM"),
    ("time_zone", "+01:00"),
    ("timezone", "Europe/Oslo"),
    ("datestyle", "SQL, DMY"),
    ("libraries", "auto_explain,pg_prewarm"),
    ("filename", "daily/unum"),
    ("save", "60 5 10 500"),
    ("output-buffer-limit", "normal 1mb 1mb 9 pubsub 2mb 1mb 9"),
    ("keyspace-events", "Kg"),
    ("lc_", "C"),
];

/// Pairs of a name and a value.
type Changes = BTreeSet<(String, String)>;

/// The value for a disabled timeout. One millisecond would end every session.
const TIMEOUT_MS: i128 = 60_000;

pub(super) async fn derive(kind: Kind, server: &Database) -> anyhow::Result<Changes> {
    let sql = match kind {
        Kind::Mariadb => MARIADB,
        Kind::Mysql => MYSQL,
        Kind::Postgres => POSTGRES,
        Kind::Redis => return of_redis().await,
    };
    let mut changes = Changes::new();
    for row in Session::of_admin(kind, server.port).await?.rows(sql).await? {
        let [name, value, choices, min, max, unit] = &row[..] else { anyhow::bail!("unexpected row {row:?}") };
        changes.extend(other_values(&name.to_lowercase(), value, choices, (min, max), unit));
    }
    Ok(changes)
}

/// Redis describes a setting only when it refuses a value, so this probes a spare server.
async fn of_redis() -> anyhow::Result<Changes> {
    let spare = Database::start(Kind::Redis, &[]).await?;
    let (mut session, mut changes) = (Session::of_admin(Kind::Redis, spare.port).await?, Changes::new());
    for (name, value) in running(Kind::Redis, &mut session).await? {
        if is_foreign(&name) || name == "requirepass" {
            continue;
        }
        let refusal = session.rows(&format!("CONFIG SET {name} {}", i64::MIN)).await.err();
        let refusal = refusal.map(|error| error.to_string()).unwrap_or_default();
        let after = |words: &str| refusal.split_once(words).map_or("", |(_, rest)| rest);
        // A size has no range in its message.
        let range = after("between ").trim_end_matches(" inclusive").split_once(" and ").unwrap_or(("0", "4294967296"));
        changes.extend(other_values(&name, &value, after("following: "), range, ""));
    }
    Ok(changes)
}

fn is_foreign(name: &str) -> bool {
    name.split(['_', '-']).any(|word| FOREIGN.iter().any(|part| word.starts_with(part)))
}

fn other_values(name: &str, value: &str, choices: &str, (min, max): (&str, &str), unit: &str) -> Changes {
    let mut others = Vec::from_iter(second_value(value, choices, (min, max), unit));
    let listed: Vec<&str> = choices.split(',').map(str::trim).filter(|choice| !choice.is_empty()).collect();
    match listed[..] {
        _ if value.parse::<f64>().is_ok() => others.push(min.to_owned()),
        // The list is valid only for a set.
        [first, .., last] => others.extend([last.to_owned(), format!("{first},{last}"), String::new()]),
        _ if others.is_empty() => {
            let text = TEXTS.iter().find(|(part, _)| name.contains(part)).map_or("shop,crm", |(_, text)| text);
            others.extend([text.to_owned(), String::new()]);
        }
        _ => {}
    }
    others.retain(|other| !other.eq_ignore_ascii_case(value) && !is_foreign(name) && name != SELF_TUNING);
    others.into_iter().map(|other| (name.to_owned(), other)).collect()
}

fn second_value(value: &str, choices: &str, (min, max): (&str, &str), unit: &str) -> Option<String> {
    if !choices.is_empty() {
        return other_choice(value, choices);
    }
    match value.to_lowercase().as_str() {
        "on" => Some("off".to_owned()),
        "off" => Some("on".to_owned()),
        "yes" => Some("no".to_owned()),
        "no" => Some("yes".to_owned()),
        _ => other_integer(value, min, max, unit).or_else(|| other_real(value, min, max)),
    }
}

/// Also handles sets, and flags such as `a=on,b=off`.
fn other_choice(value: &str, choices: &str) -> Option<String> {
    if let Some((flag, state)) = value.split(',').next().and_then(|first| first.split_once('=')) {
        return Some(format!("{flag}={}", if state == "on" { "off" } else { "on" }));
    }
    let mut choices = choices.split(',').map(str::trim);
    choices.find(|choice| !choice.eq_ignore_ascii_case(value)).map(str::to_owned)
}

/// Doubling and halving keep a multiple of the block size, which MySQL does not publish.
fn other_integer(value: &str, min: &str, max: &str, unit: &str) -> Option<String> {
    let [Ok(value), Ok(min), Ok(max)] = [value, min, max].map(str::parse::<i128>) else { return None };
    let first = if value <= 0 && unit == "ms" { TIMEOUT_MS } else { value.max(0) * 2 };
    let mut others = [first, value / 2, value + 1, value - 1].into_iter();
    // Prefer a positive value, because zero often stands for a default that the server then shows instead.
    let positive = others.clone().find(|other| *other != value && (min.max(1)..=max).contains(other));
    positive
        .or_else(|| others.find(|other| *other != value && (min..=max).contains(other)))
        .map(|other| other.to_string())
}

fn other_real(value: &str, min: &str, max: &str) -> Option<String> {
    let [Ok(value), Ok(min), Ok(max)] = [value, min, max].map(str::parse::<f64>) else { return None };
    let mut others = [value * 2.0, value / 2.0, value + 1.0].into_iter();
    others.find(|other| *other != value && (min..=max).contains(other)).map(|other| other.to_string())
}
