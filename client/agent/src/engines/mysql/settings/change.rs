//! The rules for setting one MySQL system variable. The server interprets each value.

use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use unum_proto::model::config::{parse_boolean, parse_size};
use unum_proto::model::{ConfigOutcome, ConfigType};
use unum_sdk::config::{ConfigRequest, ConfigUpdate};

use super::{is_valid_name, persisted, startup, variables};
use crate::engines::mysql::flavor::Flavor;
use crate::engines::mysql::session::{Server, error_text, is_refusal, rows};
use crate::engines::mysql::tidb;
use crate::readers::rows::text;
use crate::source::{Persistence, Updated};

/// The error codes for a read-only variable, a missing privilege, and a wrong value, type or storage engine.
const READ_ONLY: u16 = 1238;
const NOT_PERMITTED: [u16; 2] = [1227, 1045];
const WRONG_VALUE: [u16; 3] = [1231, 1232, 1286];

/// The error codes for shutdown, timeouts, deadlock and interruption, after which a retry may succeed.
const TRANSIENT: [u16; 6] = [1053, 1205, 1213, 1317, 1969, 3024];

/// Substrings that identify duration variables by name. For these, `5m` must not become 5 MiB.
const DURATIONS: [&str; 9] = ["time", "interval", "sec", "delay", "days", "period", "wait", "sleep", "heartbeat"];

/// A value that `SET GLOBAL` has accepted.
pub(super) struct Sent {
    pub value: String,
    /// Its form in the statement.
    pub literal: String,
}

/// Sets the running value. An error means that it is unchanged, unless the connection was lost. `has_file` tells
/// whether the caller can write a read-only variable to the option file.
pub(super) async fn set(
    conn: &mut Conn,
    server: &Server,
    update: &ConfigUpdate,
    has_file: bool,
) -> Result<(Updated, Option<Sent>), mysql_async::Error> {
    let ConfigRequest { key, value, .. } = &update.request;
    let before = if is_valid_name(key) { variables(conn, server, Some(key)).await?.pop() } else { None };
    let Some(before) = before else { return Ok((Updated::rejected(format!("unknown variable {key}")), None)) };
    let rule = match server.flavor {
        Flavor::Tidb => match tidb::check_change(conn, key).await? {
            Ok(rule) => Some(rule),
            Err(why) => return Ok((Updated::rejected(why), None)),
        },
        _ => None,
    };
    let old = text(&before, "value").unwrap_or_default();
    let name = quoted_name(key);
    let value = without_unit(key, value, &old);
    let is_startup_option = startup::is_option(server.flavor, key, &before);
    // Skip `SET` if the value is unchanged. Some MariaDB defaults are outside the settable range, such as
    // `innodb_lru_flush_size = 0`, so setting the same value again would alter it.
    if text(&before, "fixed").as_deref() == Some("NO")
        && old.parse::<i128>().is_ok()
        && ConfigType::Integer.same(&old, &value)
    {
        let updated = Updated::new(ConfigOutcome::Applied, Persistence::Lost, Some(old));
        return Ok((Updated { is_startup_option, ..updated }, None));
    }
    let literal = match assign(conn, "GLOBAL", &name, &value).await {
        // MariaDB uses the same code for session variables, which need not be startup options.
        Err(error) if error_text(&error).contains("SESSION") && text(&before, "argument").is_none() => {
            return Err(error);
        }
        Err(error) if server.provider.is_some() => return Err(error),
        Err(error) if code(&error) == Some(READ_ONLY) && has_file && !update.removes_override => {
            if persisted(conn, server).await?.is_some_and(|entries| entries.contains_key(key)) {
                let why = format!("mysqld-auto.cnf overrides config_file; run on the database: RESET PERSIST {name};");
                return Ok((Updated::rejected(why), None));
            }
            return Ok((startup::prepare(server, key, &value, &before, &error_text(&error)), None));
        }
        Err(error) if code(&error) == Some(READ_ONLY) => {
            return Ok((Updated::only_in_file(&error_text(&error), value), None));
        }
        literal => literal?,
    };
    let lasting = if server.flavor == Flavor::Mariadb { Persistence::Lost } else { Persistence::Kept };
    let mut updated = Updated { is_startup_option, ..Updated::new(ConfigOutcome::Applied, lasting, None) };
    if let Some(rule) = rule {
        rule.describe(&mut updated);
    }
    Ok((updated, Some(Sent { value, literal })))
}

/// The last statement's warning about a wrong value, if any. The server has then ignored or replaced the value.
pub(super) async fn objection(conn: &mut Conn) -> Result<Option<String>, mysql_async::Error> {
    if conn.get_warnings() == 0 {
        return Ok(None);
    }
    let is_wrong_value = |code: String| code.parse().is_ok_and(|code| WRONG_VALUE.contains(&code));
    let warnings = rows(conn, "SHOW WARNINGS").await?;
    Ok(warnings.iter().find(|row| text(row, "code").is_some_and(is_wrong_value)).and_then(|row| text(row, "message")))
}

/// The name of a variable in a statement. `key` must be a valid name.
pub(super) fn quoted_name(key: &str) -> String {
    key.split('.').map(|part| format!("`{part}`")).collect::<Vec<_>>().join(".")
}

pub(super) async fn current(conn: &mut Conn, server: &Server, key: &str) -> Result<Option<String>, mysql_async::Error> {
    Ok(variables(conn, server, Some(key)).await?.pop().and_then(|row| text(&row, "value")))
}

/// Expands a suffix such as `M`, which option files accept for integers but `SET` does not.
fn without_unit(key: &str, value: &str, current: &str) -> String {
    let is_duration = key.split('_').any(|word| DURATIONS.iter().any(|part| word.contains(part)));
    let has_unit =
        current.parse::<i128>().is_ok() && value.ends_with(|c: char| c.is_ascii_alphabetic()) && !is_duration;
    parse_size(value).filter(|_| has_unit).map_or_else(|| value.to_owned(), |bytes| bytes.to_string())
}

fn quoted(value: &str) -> String {
    format!("'{}'", value.replace('\\', "\\\\").replace('\'', "''").replace('\n', "\\n"))
}

/// The likeliest literal for a value.
pub(super) fn literal_of(value: &str) -> String {
    if value.parse::<f64>().is_ok_and(f64::is_finite) { value.to_owned() } else { quoted(value) }
}

/// Runs `SET` with a `scope` such as `GLOBAL`, and returns the literal that the server accepted. MySQL does not publish
/// the types of variables, so this tries each literal that the value can stand for.
pub(super) async fn assign(
    conn: &mut Conn,
    scope: &str,
    name: &str,
    value: &str,
) -> Result<String, mysql_async::Error> {
    let (first, quoted) = (literal_of(value), quoted(value));
    let is_number = first != quoted;
    let error = match conn.query_drop(format!("SET {scope} {name} = {first}")).await {
        Err(error) if code(&error).is_some_and(|code| WRONG_VALUE.contains(&code)) => error,
        result => return result.map(|()| first),
    };
    let switch = parse_boolean(value).map(|on| if on { "'ON'" } else { "'OFF'" }.to_owned());
    for literal in
        [is_number.then_some(quoted), switch, value.is_empty().then(|| "NULL".to_owned())].into_iter().flatten()
    {
        match conn.query_drop(format!("SET {scope} {name} = {literal}")).await {
            Err(other) if is_refusal(&other) => {}
            result => return result.map(|()| literal),
        }
    }
    Err(error)
}

pub(super) fn code(error: &mysql_async::Error) -> Option<u16> {
    match error {
        mysql_async::Error::Server(error) => Some(error.code),
        _ => None,
    }
}

pub(super) fn refused(error: &mysql_async::Error, server: &Server) -> ConfigOutcome {
    let why = error_text(error);
    if let Some(provider) = &server.provider
        && code(error).is_some_and(|code| code == READ_ONLY || NOT_PERMITTED.contains(&code))
    {
        return ConfigOutcome::Rejected(format!("{why}; {}", provider.how_to_set("it")));
    }
    match code(error) {
        Some(code) if NOT_PERMITTED.contains(&code) => ConfigOutcome::Rejected(format!(
            "{why}; GRANT {} ON *.* TO {};",
            privileges(&why, server.flavor),
            server.user
        )),
        // ER_WRONG_VALUE_FOR_VAR, ER_WRONG_TYPE_FOR_VAR
        Some(1231 | 1232) => ConfigOutcome::Rejected(format!(
            "{why}; write it like the value in SHOW CONFIG, and see the database's manual for the allowed values"
        )),
        Some(code) if !TRANSIENT.contains(&code) => ConfigOutcome::Rejected(why),
        _ => ConfigOutcome::Failed(why),
    }
}

/// The privileges that an error names, avoiding `SUPER` where there is another. The message is like "you need (at least
/// one of) the SUPER, CONNECTION ADMIN privilege(s)".
fn privileges(why: &str, flavor: Flavor) -> String {
    let list = why.split_once(") the ").map_or("", |(_, list)| list);
    let names = list.split(|c: char| !c.is_ascii_uppercase() && c != '_' && c != ' ').map(str::trim);
    let names: Vec<&str> = names.filter(|name| !name.is_empty() && *name != "SUPER").collect();
    match (flavor, names.last()) {
        // MariaDB lists alternatives. MySQL's only alternative is SUPER.
        (Flavor::Mariadb, Some(name)) => (*name).to_owned(),
        (_, Some(_)) => names.join(", "),
        (Flavor::Mysql | Flavor::Tidb, None) if list.is_empty() => "SYSTEM_VARIABLES_ADMIN".to_owned(),
        (_, None) => "SUPER".to_owned(),
    }
}
