//! Reading and setting MySQL system variables.

use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use unum_proto::model::{ConfigOutcome, ConfigType, Value};
use unum_sdk::config::{ConfigEntry, ConfigRequest};

use super::session::{Flavor, Server, Session, one, rows, told};
use crate::sources::rows::{Named, text};
use crate::sources::source::{Lasting, Settled, made_otherwise};

/// The server's codes for a variable that cannot be set while it runs, and for a value or a name that it does not know.
const READ_ONLY: u16 = 1238;
const NOT_PERMITTED: [u16; 2] = [1227, 1045];
const REFUSED: [u16; 6] = [1193, 1228, 1231, 1232, 1210, 8135];

/// All global variables.
pub(super) async fn read(conn: &mut Conn, server: &Server) -> Result<Vec<ConfigEntry>, mysql_async::Error> {
    let sql = match server.flavor {
        Flavor::Mariadb => {
            "SELECT LOWER(VARIABLE_NAME) AS name, GLOBAL_VALUE AS value, DEFAULT_VALUE AS standard, VARIABLE_TYPE AS type, \
             ENUM_VALUE_LIST AS choices, READ_ONLY AS fixed, VARIABLE_COMMENT AS comment FROM information_schema.SYSTEM_VARIABLES \
             WHERE VARIABLE_SCOPE <> 'SESSION ONLY' ORDER BY VARIABLE_NAME"
        }
        Flavor::Tidb => {
            "SELECT LOWER(VARIABLE_NAME) AS name, CURRENT_VALUE AS value, DEFAULT_VALUE AS standard, \
             IF(VARIABLE_SCOPE LIKE '%GLOBAL%', 'NO', 'YES') AS fixed FROM information_schema.VARIABLES_INFO ORDER BY VARIABLE_NAME"
        }
        Flavor::Mysql => "SHOW GLOBAL VARIABLES",
    };
    let found = rows(conn, sql).await?;
    let booleans = if server.flavor == Flavor::Mysql { booleans(conn, &found).await? } else { Vec::new() };
    let entry = |row: Named| {
        let text = |wanted: &[&str]| {
            row.iter().find_map(|(name, value)| match value {
                Value::Text(text) if wanted.contains(&name.as_str()) => Some(text.clone()),
                _ => None,
            })
        };
        let value = text(&["value"]);
        let data_type = match text(&["type"]).unwrap_or_default().as_str() {
            "BOOLEAN" => ConfigType::Boolean,
            "ENUM" => choices(&text(&["choices"]).unwrap_or_default()),
            "DOUBLE" => ConfigType::Number,
            kind if kind.contains("INT") => ConfigType::Integer,
            "" if text(&["variable_name"]).is_some_and(|name| booleans.contains(&name)) => ConfigType::Boolean,
            // Whoever says no type: what it is now tells.
            "" => guessed(value.as_deref().unwrap_or_default()),
            _ => ConfigType::Text,
        };
        Some(ConfigEntry {
            value: value.clone(),
            default: text(&["standard"]),
            dynamic: text(&["fixed"]).as_deref() != Some("YES"),
            description: text(&["comment"]).unwrap_or_default(),
            ..ConfigEntry::new(text(&["name", "variable_name"])?, "", data_type)
        })
    };
    Ok(found.into_iter().filter_map(entry).collect())
}

/// MySQL shows both booleans and enumerations as ON or OFF, but selects only booleans as numbers.
async fn booleans(conn: &mut Conn, variables: &[Named]) -> Result<Vec<String>, mysql_async::Error> {
    let switches = variables.iter().filter(|row| matches!(text(row, "value").as_deref(), Some("ON" | "OFF")));
    let names = switches.filter_map(|row| text(row, "variable_name")).filter(|name| is_valid_name(name));
    let items: String = names.map(|name| format!(", @@GLOBAL.{name} AS `{name}`")).collect();
    let values = rows(conn, &format!("SELECT NULL{items}")).await?.into_iter().flatten();
    Ok(values
        .filter(|(_, value)| matches!(value, Value::Text(text) if text == "0" || text == "1"))
        .map(|(name, _)| name)
        .collect())
}

fn is_valid_name(name: &str) -> bool {
    name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.'))
}

fn choices(list: &str) -> ConfigType {
    let names: Vec<String> =
        list.split(',').map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect();
    let is_switch =
        |name: &String| matches!(name.to_ascii_uppercase().as_str(), "ON" | "OFF" | "TRUE" | "FALSE" | "0" | "1");
    match names.is_empty() {
        true => ConfigType::Text,
        false if names.iter().all(is_switch) => ConfigType::Boolean,
        false => ConfigType::Enum(names),
    }
}

fn guessed(value: &str) -> ConfigType {
    match value {
        // ON and OFF may be two of several words.
        value if value.parse::<i128>().is_ok() => ConfigType::Integer,
        value if value.contains('.') && value.parse::<f64>().is_ok() => ConfigType::Number,
        _ => ConfigType::Text,
    }
}

/// Sets variables one by one. MySQL and TiDB keep them over a restart, MariaDB does not.
pub(super) async fn set(session: &mut Session, requests: &[ConfigRequest]) -> Vec<Settled> {
    let mut settled = Vec::with_capacity(requests.len());
    for request in requests {
        settled.push(set_one(session, request).await);
    }
    settled
}

async fn set_one(Session { conn, server, .. }: &mut Session, request: &ConfigRequest) -> Settled {
    let ConfigRequest { key, value, .. } = request;
    if !is_valid_name(key) {
        return ConfigOutcome::Rejected(format!("invalid variable name {key}")).into();
    }
    let name = key.split('.').map(|part| format!("`{part}`")).collect::<Vec<_>>().join(".");
    let now = format!("SELECT @@GLOBAL.{name}");
    let before = one(conn, &now).await.ok().flatten();
    // The server knows these words for switches alone.
    let value = match value.to_ascii_lowercase().as_str() {
        "true" | "yes" => "ON",
        "false" | "no" => "OFF",
        _ => value,
    };
    let is_plain = guessed(value) == ConfigType::Integer || value.parse::<f64>().is_ok_and(f64::is_finite);
    let literal = |value: &str, is_plain: bool| match is_plain {
        true => value.to_owned(),
        false => format!("'{}'", value.replace('\\', "\\\\").replace('\'', "''")),
    };
    let set = |scope: &str, literal: String| format!("SET {scope} {name} = {literal}");
    if let Err(error) = conn.query_drop(set("GLOBAL", literal(value, is_plain))).await {
        let code = match &error {
            mysql_async::Error::Server(error) => error.code,
            _ => 0,
        };
        let why = told(&error);
        let refused = match code {
            READ_ONLY => {
                let outcome = ConfigOutcome::Rejected(format!(
                    "{why}; to change it in the server's option file, set config_file for this source"
                ));
                return Settled { outcome, lasting: Lasting::OnlyInFile };
            }
            code if NOT_PERMITTED.contains(&code) => {
                let privilege = match server.flavor {
                    // "you need (at least one of) the SUPER, CONNECTION ADMIN privilege(s)"
                    Flavor::Mariadb => why
                        .split_once(") the ")
                        .and_then(|(_, rest)| rest.split(" privilege").next()?.rsplit(", ").next())
                        .unwrap_or("SUPER"),
                    _ => "SYSTEM_VARIABLES_ADMIN",
                };
                ConfigOutcome::Rejected(format!("{why}; GRANT {privilege} ON *.* TO {};", server.user))
            }
            code if REFUSED.contains(&code) => ConfigOutcome::Rejected(why),
            _ => ConfigOutcome::Failed(why),
        };
        return refused.into();
    }
    // The server's own word counts: it takes what it can of a value that is out of its range.
    match one(conn, &now).await {
        Ok(Some(now)) if is_same(&now, value) => {
            let is_kept = match server.flavor {
                Flavor::Mariadb => false,
                Flavor::Mysql => conn.query_drop(set("PERSIST", literal(value, is_plain))).await.is_ok(),
                Flavor::Tidb => true,
            };
            let lasting = if is_kept { Lasting::Kept } else { Lasting::Lost };
            Settled { outcome: ConfigOutcome::Applied, lasting }
        }
        Ok(made) => {
            let made = made.unwrap_or_else(|| "NULL".into());
            let back = match before {
                Some(before) => {
                    conn.query_drop(set("GLOBAL", literal(&before, before.parse::<f64>().is_ok()))).await.is_ok()
                }
                None => false,
            };
            ConfigOutcome::Rejected(made_otherwise(&made, back)).into()
        }
        Err(why) => ConfigOutcome::Failed(why).into(),
    }
}

/// Whether the server has what was wanted, in its own words: `ON` is 1.
fn is_same(now: &str, wanted: &str) -> bool {
    let same = |of: ConfigType| of.same(now, wanted);
    now.eq_ignore_ascii_case(wanted) || same(ConfigType::Number) || same(ConfigType::Boolean)
}
