//! Derives a second value for a server's dynamic settings from its own metadata.

use super::settings::{Values, running};
use crate::harness::databases::{Database, Kind};
use crate::trials::session::Session;

/// Each query returns a setting's name, value, choices, minimum, maximum and unit.
const POSTGRES: &str = "SELECT name, setting, array_to_string(enumvals, ','), min_val, max_val, unit FROM pg_settings \
    WHERE context NOT IN ('internal', 'postmaster')";
const MARIADB: &str = "SELECT LOWER(VARIABLE_NAME), GLOBAL_VALUE, IF(VARIABLE_TYPE = 'BOOLEAN', '', ENUM_VALUE_LIST), \
    NUMERIC_MIN_VALUE, NUMERIC_MAX_VALUE, '' FROM information_schema.SYSTEM_VARIABLES \
    WHERE READ_ONLY = 'NO' AND VARIABLE_SCOPE <> 'SESSION ONLY'";
const MYSQL: &str = "SELECT VARIABLE_NAME, VARIABLE_VALUE, '', MIN_VALUE, MAX_VALUE, '' \
    FROM performance_schema.global_variables JOIN performance_schema.variables_info USING (VARIABLE_NAME)";

/// MySQL's error for a variable that cannot be set.
const READ_ONLY: u16 = 1238;

/// Redis would listen on a port that may belong to another test.
const PORTS: [&str; 2] = ["port", "tls-port"];

/// The value for a disabled timeout. One millisecond would end every session.
const TIMEOUT_MS: i128 = 60_000;

pub(super) async fn derive(kind: Kind, server: &Database) -> anyhow::Result<Values> {
    let sql = match kind {
        Kind::Mariadb => MARIADB,
        Kind::Mysql => MYSQL,
        Kind::Postgres => POSTGRES,
        Kind::Redis => return of_redis().await,
    };
    let (mut session, mut values) = (Session::of_admin(kind, server.port).await?, Values::new());
    for row in session.rows(sql).await? {
        let [name, value, choices, min, max, unit] = &row[..] else { anyhow::bail!("unexpected row {row:?}") };
        let Some(second) = second_value(value, choices, (min, max), unit) else { continue };
        if kind != Kind::Mysql || is_dynamic(&mut session, name).await {
            values.insert(name.to_lowercase(), second);
        }
    }
    Ok(values)
}

/// MySQL has no table of its dynamic variables. It checks that before the value, and no number or switch accepts NULL.
async fn is_dynamic(session: &mut Session, name: &str) -> bool {
    let error = session.rows(&format!("SET GLOBAL {name} = NULL")).await.err();
    let error = error.as_ref().and_then(|error| error.downcast_ref::<mysql_async::Error>());
    !matches!(error, Some(mysql_async::Error::Server(error)) if error.code == READ_ONLY)
}

/// Redis describes a setting only when it refuses a value, so this probes a spare server.
async fn of_redis() -> anyhow::Result<Values> {
    let spare = Database::start(Kind::Redis, &[]).await?;
    let (mut session, mut values) = (Session::of_admin(Kind::Redis, spare.port).await?, Values::new());
    for (name, value) in running(Kind::Redis, &mut session).await? {
        let is_word = !value.is_empty() && value.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        if !is_word || PORTS.contains(&name.as_str()) {
            continue;
        }
        let refusal = session.rows(&format!("CONFIG SET {name} {}", i64::MIN)).await.err();
        let refusal = refusal.map(|error| error.to_string()).unwrap_or_default();
        let after = |words: &str| refusal.split_once(words).map_or("", |(_, rest)| rest);
        // A size has no range in its message.
        let range = after("between ").trim_end_matches(" inclusive").split_once(" and ").unwrap_or(("0", "4294967296"));
        if !refusal.contains("immutable") && !refusal.contains("protected config") {
            values.extend(second_value(&value, after("following: "), range, "").map(|second| (name, second)));
        }
    }
    Ok(values)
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
