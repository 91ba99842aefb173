//! Reading and changing PostgreSQL settings. A change runs `ALTER SYSTEM`, reloads the configuration and reads the
//! outcome back from the server.

use std::time::Duration;

use tokio_postgres::Client;
use tokio_postgres::error::SqlState;
use unum_proto::model::config::{parse_duration, parse_size};
use unum_proto::model::{ConfigOutcome, ConfigType};
use unum_sdk::config::{ConfigEntry, ConfigRequest};

use super::session::{Session, rows, told};
use crate::sources::rows::{Named, text};
use crate::sources::source::{Settled, made_otherwise};

/// How often it is looked whether the server has read its files again, and the pause between.
const LOOKS: u32 = 20;
const LOOK_PAUSE: Duration = Duration::from_millis(100);

const SETTINGS: &str = "SELECT name, current_setting(name) AS value, unit, vartype, context, array_to_string(enumvals, ',') AS choices, \
    short_desc || CASE WHEN source IN ('user', 'database', 'database user', 'global', 'client') \
    THEN ' (This is a ' || source || ' override for the agent''s session, not the server''s value.)' ELSE '' END AS short_desc, \
    min_val FROM pg_settings ORDER BY name";

/// All settings, as `SHOW` has them.
pub(super) async fn read(client: &Client) -> Result<Vec<ConfigEntry>, tokio_postgres::Error> {
    Ok(rows(client, SETTINGS).await?.into_iter().filter_map(entry).collect())
}

fn entry(row: Named) -> Option<ConfigEntry> {
    let unit = text(&row, "unit");
    // -1 is no size and no time, but a word for one.
    let has_special = text(&row, "min_val").as_deref() == Some("-1");
    let data_type = match (text(&row, "vartype").as_deref(), unit.as_deref()) {
        (Some("bool"), _) => ConfigType::Boolean,
        (Some("enum"), _) => {
            ConfigType::Enum(text(&row, "choices").unwrap_or_default().split(',').map(str::to_owned).collect())
        }
        (Some("integer" | "real"), Some(_)) if has_special => ConfigType::Text,
        (Some("integer" | "real"), Some("ms" | "s" | "min")) => ConfigType::Duration,
        (Some("integer" | "real"), Some(_)) => ConfigType::Size,
        (Some("integer"), None) => ConfigType::Integer,
        (Some("real"), None) => ConfigType::Number,
        _ => ConfigType::Text,
    };
    let value = text(&row, "value").map(|value| match data_type {
        ConfigType::Duration => own_duration(&value),
        _ => value,
    });
    Some(ConfigEntry {
        value,
        dynamic: !matches!(text(&row, "context").as_deref(), Some("postmaster" | "internal")),
        description: text(&row, "short_desc").unwrap_or_default(),
        ..ConfigEntry::new(text(&row, "name")?, "", data_type)
    })
}

/// A minute is `min` to PostgreSQL, and `m` here.
fn own_duration(value: &str) -> String {
    match value.strip_suffix("min") {
        Some(minutes) => format!("{minutes}m"),
        None if value == "0" => "0s".to_owned(),
        None => value.to_owned(),
    }
}

/// Sets settings in the server's own file, lets it read that, and asks what it has now.
pub(super) async fn set(session: &Session, requests: &[ConfigRequest]) -> Vec<Settled> {
    let mut outcomes = Vec::with_capacity(requests.len());
    for request in requests {
        outcomes.push(set_one(session, request).await.into());
    }
    outcomes
}

async fn set_one(session: &Session, ConfigRequest { key, value, .. }: &ConfigRequest) -> ConfigOutcome {
    if !key.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.')) {
        return ConfigOutcome::Rejected(format!("unknown setting {key}"));
    }
    match alter(session, key, value).await {
        Ok(outcome) => outcome,
        Err(error) => refused(&error, session, key),
    }
}

/// Lists of names, each of which is quoted by itself. The server tells nobody which they are: `pg_dump` has the same list.
const LISTS: [&str; 6] = [
    "local_preload_libraries",
    "search_path",
    "session_preload_libraries",
    "shared_preload_libraries",
    "temp_tablespaces",
    "unix_socket_directories",
];

/// What a setting is now, as the server says.
async fn state(client: &Client, key: &str) -> Result<Option<Named>, tokio_postgres::Error> {
    let sql = format!(
        "SELECT pg_conf_load_time()::text AS loaded, current_setting(name) AS value, unit, vartype, min_val, context, source, \
         pending_restart, name, sourcefile, has_function_privilege('pg_reload_conf()', 'EXECUTE') AS reloads FROM pg_settings WHERE lower(name) = lower('{key}')"
    );
    Ok(rows(client, &sql).await?.into_iter().next())
}

async fn alter(session: &Session, key: &str, value: &str) -> Result<ConfigOutcome, tokio_postgres::Error> {
    let client = &session.client;
    let Some(before) = state(client, key).await? else {
        return Ok(ConfigOutcome::Rejected(format!("unknown setting {key}")));
    };
    let source = text(&before, "source").unwrap_or_default();
    if !matches!(source.as_str(), "default" | "configuration file" | "override") {
        let value = text(&before, "value").unwrap_or_default();
        let why = format!(
            "the current value {value} (source: {source}) overrides the server's configuration \
             files; remove the override first"
        );
        return Ok(ConfigOutcome::Rejected(why));
    }
    if text(&before, "reloads").as_deref() != Some("t") {
        let why = format!("permission denied to reload the server's configuration; {}", grants(key, session));
        return Ok(ConfigOutcome::Rejected(why));
    }
    let name = key.split('.').map(|part| format!("\"{part}\"")).collect::<Vec<_>>().join(".");
    let wanted = in_units(value, text(&before, "unit").as_deref());
    let now = match write(client, (key, &name), Some(&wanted), &before).await? {
        Some(now) => now,
        None => {
            take_back(client, (key, &name), &before).await?;
            return Ok(ConfigOutcome::Failed(
                "the server did not reload its configuration; check its configuration files for errors".into(),
            ));
        }
    };
    // Sessions that are open keep what they had when they began.
    if matches!(text(&now, "context").as_deref(), Some("backend" | "superuser-backend")) {
        return Ok(ConfigOutcome::Applied);
    }
    if text(&now, "pending_restart").as_deref() == Some("t") {
        return Ok(ConfigOutcome::NeedsRestart);
    }
    let shown = |row: &Named| entry(row.clone()).and_then(|entry| Some((entry.data_type, entry.value?)));
    match shown(&now) {
        Some((data_type, made)) if !is_same(&data_type, key, &made, value) => {
            let is_back = take_back(client, (key, &name), &before).await?;
            Ok(ConfigOutcome::Rejected(made_otherwise(&made, is_back)))
        }
        _ => Ok(ConfigOutcome::Applied),
    }
}

/// What the server's own file said before; if it said nothing, the others count again.
async fn take_back(client: &Client, names: (&str, &str), before: &Named) -> Result<bool, tokio_postgres::Error> {
    let was_there = text(before, "sourcefile").is_some_and(|file| file.ends_with("postgresql.auto.conf"));
    let old = if was_there { text(before, "value") } else { None };
    let now = state(client, names.0).await?.unwrap_or_default();
    Ok(write(client, names, old.as_deref(), &now).await?.is_some())
}

/// Writes a value to the server's own file, or none, and gives what it has when it has read that. None if it does not.
async fn write(
    client: &Client,
    (key, name): (&str, &str),
    value: Option<&str>,
    before: &Named,
) -> Result<Option<Named>, tokio_postgres::Error> {
    let quoted = |value: &str| format!("'{}'", value.replace('\'', "''"));
    let is_list = LISTS.contains(&key.to_lowercase().as_str());
    let values = match value {
        // An empty name is no empty list to a server that loads libraries: it would not start.
        Some(value) if is_list => elements(value).iter().map(|element| quoted(element)).collect(),
        Some(value) => vec![quoted(value)],
        None => Vec::new(),
    };
    let change = match values.is_empty() {
        true => format!("ALTER SYSTEM RESET {name}"),
        false => format!("ALTER SYSTEM SET {name} = {}", values.join(", ")),
    };
    client.batch_execute(&change).await?;
    client.batch_execute("SELECT pg_reload_conf()").await?;
    // Each process of the server reads the files when it comes to it, and this session is one.
    for _ in 0..LOOKS {
        let now = state(client, key).await?.unwrap_or_default();
        if text(&now, "loaded") != text(before, "loaded") {
            return Ok(Some(now));
        }
        tokio::time::sleep(LOOK_PAUSE).await;
    }
    Ok(None)
}

/// The names of a list: `"$user", public`.
fn elements(list: &str) -> Vec<String> {
    let mut elements = vec![String::new()];
    let mut is_quoted = false;
    let mut chars = list.chars().peekable();
    while let Some(c) = chars.next() {
        let Some(last) = elements.last_mut() else { break };
        match c {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => last.push('"'),
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => elements.push(String::new()),
            c if c.is_whitespace() && !is_quoted => {}
            c => last.push(c),
        }
    }
    elements.retain(|element| !element.is_empty());
    elements
}

/// Whether the server has what was wanted, in its own words.
fn is_same(data_type: &ConfigType, key: &str, made: &str, wanted: &str) -> bool {
    let is_list = LISTS.contains(&key.to_lowercase().as_str());
    data_type.same(made, wanted) || (is_list && elements(made) == elements(wanted))
}

/// A time or a size as PostgreSQL writes it: it knows no `5m` and no `64MiB`.
fn in_units(value: &str, unit: Option<&str>) -> String {
    let known = match unit {
        Some("ms" | "s" | "min") => parse_duration(value).map(|micros| match micros % 1000 {
            0 => format!("{}ms", micros / 1000),
            _ => format!("{micros}us"),
        }),
        Some(_) if value.ends_with(|c: char| c.is_ascii_alphabetic()) => {
            parse_size(value).map(|bytes| format!("{bytes}B"))
        }
        _ => None,
    };
    known.unwrap_or_else(|| value.to_owned())
}

/// What a user needs to set a key.
fn grants(key: &str, Session { user, number, .. }: &Session) -> String {
    if *number < 150_000 {
        return format!("before PostgreSQL 15 this needs a superuser: ALTER ROLE {user} SUPERUSER;");
    }
    format!("GRANT ALTER SYSTEM ON PARAMETER {key} TO {user}; GRANT EXECUTE ON FUNCTION pg_reload_conf TO {user};")
}

fn refused(error: &tokio_postgres::Error, session: &Session, key: &str) -> ConfigOutcome {
    let why = told(error);
    match error.code() {
        Some(code) if *code == SqlState::INSUFFICIENT_PRIVILEGE => {
            ConfigOutcome::Rejected(format!("{why}; {}", grants(key, session)))
        }
        Some(_) => ConfigOutcome::Rejected(why),
        None => ConfigOutcome::Failed(why),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_read_name_by_name() {
        for (list, expected) in [
            ("pg_stat_statements, auto_explain", &["pg_stat_statements", "auto_explain"][..]),
            (r#""$user", public"#, &["$user", "public"]),
            (r#""a, ""b""" ,c"#, &[r#"a, "b""#, "c"]),
            (r#""""#, &[]),
            ("", &[]),
        ] {
            assert_eq!(elements(list), expected, "{list}");
        }
    }

    #[test]
    fn times_and_sizes_keep_what_they_say() {
        for (value, unit, expected) in [
            ("5m", "ms", "300000ms"),
            ("2500us", "ms", "2500us"),
            ("64MiB", "kB", "67108864B"),
            ("-1", "ms", "-1"),
            ("200", "8kB", "200"),
        ] {
            assert_eq!(in_units(value, Some(unit)), expected);
        }
    }
}
