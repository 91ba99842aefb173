//! Reading MySQL system variables.
//!
//! `adapter` changes them, with `change` for the rules of single values and `startup` for those that need a restart.
//! `next_start` has the last check.

mod adapter;
mod change;
mod next_start;
mod startup;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use mysql_async::Conn;
use unum_proto::model::{ConfigType, Value};
use unum_proto::stored_text::READ_ONLY_ACCOUNT;
use unum_sdk::DiagnosticCode;
use unum_sdk::config::{ConfigEntry, SettingFacts};

use super::flavor::Flavor;
use super::session::{Server, is_refusal, rows};
use crate::readers::rows::{Named, text};
use crate::readers::settings::spelled_like;
use crate::source::{Facts, Missing};

/// The variables that `SET GLOBAL` refuses in MySQL 8.0, 8.4 or 9.6. MySQL has no table that lists them.
static READ_ONLY: LazyLock<BTreeSet<&str>> = LazyLock::new(|| include_str!("read_only.txt").lines().collect());

/// The variable that is `OFF` if MySQL ignores `mysqld-auto.cnf`.
const LOADS_PERSISTED: &str = "persisted_globals_load";

/// Variables that MariaDB lists as global and writable, but that `SET GLOBAL` refuses.
const MARIADB_SESSION_ONLY: [&str; 2] = ["sql_log_bin", "tcp_nodelay"];

/// Sets that MariaDB shows in an order that depends on how they were given. Setting the shown value reorders it again.
const MARIADB_SETS: [&str; 2] = ["replicate_do_table", "replicate_ignore_table"];

/// The endings of names that tell a variable's unit. The server does not publish units, and `_size` can be a count.
const UNITS: [(&str, &[&str]); 3] = [
    ("bytes", &["_buffer_size", "_buffer_pool_size", "_table_size", "_log_size", "_file_size", "_packet", "_bytes"]),
    ("s", &["_seconds", "wait_timeout", "_read_timeout", "_write_timeout", "interactive_timeout", "_query_time"]),
    ("ms", &["_ms", "max_execution_time"]),
];

/// `SHOW VARIABLES` truncates values to this many bytes.
const SHOWN_BYTES_MAX: usize = 1024;

/// Reports that the account cannot set variables in general. `DRY RUN` and reports parse the text.
pub(super) async fn missing_privilege(conn: &mut Conn, server: &Server) -> Result<Option<Missing>, mysql_async::Error> {
    let grants = rows(conn, "SHOW GRANTS").await?;
    let global = grants.iter().flatten().filter_map(|(_, grant)| match grant {
        Value::Text(grant) => grant.strip_prefix("GRANT ")?.split_once(" ON *.* "),
        _ => None,
    });
    let mut names = global.flat_map(|(list, _)| list.split(',')).map(str::trim);
    let can_set = names.any(|name| matches!(name, "ALL PRIVILEGES" | "SUPER" | "SYSTEM_VARIABLES_ADMIN"));
    let privilege = if server.flavor == Flavor::Mariadb { "SUPER" } else { "SYSTEM_VARIABLES_ADMIN" };
    let remedy = format!(
        "GRANT {privilege} ON *.* TO {} (or on the agent's host: unum database allow ID config --admin USER)",
        server.user
    );
    Ok((!can_set).then(|| Missing::new("config", READ_ONLY_ACCOUNT, remedy).with_code(DiagnosticCode::ReadOnlyAccount)))
}

/// All global variables.
pub(super) async fn read(conn: &mut Conn, server: &Server) -> Result<Vec<ConfigEntry>, mysql_async::Error> {
    let found = variables(conn, server, None).await?;
    entries(conn, server, found).await
}

/// Reads the variables at each poll. MariaDB's view with their descriptions needs a temporary table on disk, so it is
/// read once, and later only the values.
#[derive(Debug, Default)]
pub(super) struct Described(Vec<Named>);

impl Described {
    pub(super) async fn read(
        &mut self,
        conn: &mut Conn,
        server: &Server,
    ) -> Result<Vec<ConfigEntry>, mysql_async::Error> {
        if server.flavor != Flavor::Mariadb {
            return read(conn, server).await;
        }
        if self.0.is_empty() || !self.update(&with_sorted_sets(rows(conn, "SHOW GLOBAL VARIABLES").await?)) {
            self.0 = variables(conn, server, None).await?;
        }
        entries(conn, server, self.0.clone()).await
    }

    /// Returns false if the variables are not the same, or if one has become empty, which may mean NULL.
    fn update(&mut self, shown: &[Named]) -> bool {
        let pair = |row: &Named| Some((text(row, "variable_name")?.to_lowercase(), text(row, "value")?));
        let mut values: BTreeMap<String, String> = shown.iter().filter_map(pair).collect();
        for row in &mut self.0 {
            let Some(value) = text(row, "variable_name").and_then(|name| values.remove(&name)) else { return false };
            if text(row, "value").unwrap_or_default() != value {
                if value.is_empty() {
                    return false;
                }
                row.retain(|(name, _)| name != "value");
                row.push(("value".into(), value.into()));
            }
        }
        values.is_empty()
    }
}

async fn entries(conn: &mut Conn, server: &Server, found: Vec<Named>) -> Result<Vec<ConfigEntry>, mysql_async::Error> {
    let booleans = if server.flavor == Flavor::Mysql { booleans(conn, &found).await? } else { Vec::new() };
    let entry = |row: Named| {
        let (name, value) = (text(&row, "variable_name")?, text(&row, "value"));
        let data_type = match text(&row, "type").unwrap_or_default().as_str() {
            "BOOLEAN" => ConfigType::Boolean,
            "ENUM" => choices(&text(&row, "choices").unwrap_or_default()),
            "DOUBLE" => ConfigType::Number,
            kind if kind.contains("INT") => ConfigType::Integer,
            "" if booleans.contains(&name) => ConfigType::Boolean,
            "" => guessed(value.as_deref().unwrap_or_default()),
            _ => ConfigType::Text,
        };
        let dynamic = is_dynamic(server.flavor, &name, &row);
        let (default, description) = (text(&row, "standard"), text(&row, "comment").unwrap_or_default());
        Some(ConfigEntry { value, default, dynamic, description, ..ConfigEntry::new(name, "", data_type) })
    };
    Ok(found.into_iter().filter_map(entry).collect())
}

fn is_dynamic(flavor: Flavor, name: &str, variable: &Named) -> bool {
    match flavor {
        Flavor::Mysql => !READ_ONLY.contains(name),
        Flavor::Mariadb if MARIADB_SESSION_ONLY.contains(&name) => false,
        _ => text(variable, "fixed").as_deref() != Some("YES"),
    }
}

/// The facts of a MySQL or MariaDB server's variables. The runtime adds the values of the option files.
pub(super) async fn facts(
    conn: &mut Conn,
    server: &Server,
    entries: &[ConfigEntry],
) -> Result<Facts, mysql_async::Error> {
    let loads = !entries.iter().any(|entry| entry.key == LOADS_PERSISTED && entry.value.as_deref() == Some("OFF"));
    let persisted = persisted(conn, server).await?.filter(|_| loads).unwrap_or_default();
    let facts = entries.iter().map(|ConfigEntry { key, value, .. }| {
        let unit = UNITS.iter().find(|(_, endings)| endings.iter().any(|ending| key.ends_with(ending)));
        let mut facts = SettingFacts::default();
        facts.persisted = persisted.get(key).map(|entry| spelled_like(value.as_deref().unwrap_or_default(), entry));
        facts.unit = unit.map(|(unit, _)| (*unit).to_owned());
        facts.is_transactional = true;
        (key.clone(), facts)
    });
    Ok(facts.collect())
}

/// The entries of MySQL's `mysqld-auto.cnf`, or `None` if they cannot be read. The other flavors have no such file.
async fn persisted(conn: &mut Conn, server: &Server) -> Result<Option<BTreeMap<String, String>>, mysql_async::Error> {
    if server.flavor != Flavor::Mysql {
        return Ok(Some(BTreeMap::new()));
    }
    let sql = "SELECT VARIABLE_NAME, VARIABLE_VALUE FROM performance_schema.persisted_variables";
    let entry = |row: &Named| Some((text(row, "variable_name")?, text(row, "variable_value").unwrap_or_default()));
    match rows(conn, sql).await {
        Err(error) if is_refusal(&error) => Ok(None),
        // Without the Performance Schema, an empty table proves nothing.
        Ok(found) if found.is_empty() && !server.has_performance_schema => Ok(None),
        found => Ok(Some(found?.iter().filter_map(entry).collect())),
    }
}

/// The `variable_name` and `value` of all global variables or of one, and MariaDB's metadata. `only` must be a valid
/// name.
async fn variables(conn: &mut Conn, server: &Server, only: Option<&str>) -> Result<Vec<Named>, mysql_async::Error> {
    let filter = |word: &str| only.map(|name| format!(" {word} VARIABLE_NAME = '{name}'")).unwrap_or_default();
    if server.flavor == Flavor::Mariadb {
        let sql = format!(
            "SELECT LOWER(VARIABLE_NAME) AS variable_name, GLOBAL_VALUE AS value, DEFAULT_VALUE AS standard, VARIABLE_TYPE AS type, \
             ENUM_VALUE_LIST AS choices, READ_ONLY AS fixed, VARIABLE_COMMENT AS comment, NUMERIC_MIN_VALUE AS least, \
             NUMERIC_MAX_VALUE AS most, NUMERIC_BLOCK_SIZE AS step, COMMAND_LINE_ARGUMENT AS argument \
             FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_SCOPE <> 'SESSION ONLY'{} ORDER BY 1",
            filter("AND")
        );
        return Ok(with_sorted_sets(rows(conn, &sql).await?));
    }
    let mut found = rows(conn, &format!("SHOW GLOBAL VARIABLES{}", filter("WHERE"))).await?;
    for row in &mut found {
        if text(row, "value").is_some_and(|value| value.len() >= SHOWN_BYTES_MAX - 3)
            && let Some(name) = text(row, "variable_name").filter(|name| is_valid_name(name))
        {
            // Prepend the complete value, because lookups use the first column with a given name.
            let complete = rows(conn, &format!("SELECT @@GLOBAL.{name} AS value")).await?;
            row.splice(0..0, complete.into_iter().flatten());
        }
    }
    Ok(found)
}

fn with_sorted_sets(mut variables: Vec<Named>) -> Vec<Named> {
    let is_set = |row: &Named| text(row, "variable_name").is_some_and(|name| MARIADB_SETS.contains(&name.as_str()));
    for (column, value) in variables.iter_mut().filter(|row| is_set(row)).flatten() {
        if let ("value", Value::Text(list)) = (column.as_str(), value) {
            let mut items: Vec<&str> = list.split(',').collect();
            items.sort_unstable();
            *list = items.join(",");
        }
    }
    variables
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

/// Those of the variables `names` that are NULL. MySQL shows them as empty.
async fn nulls(conn: &mut Conn, names: &[&str]) -> Result<Vec<String>, mysql_async::Error> {
    let items: String = names.iter().map(|name| format!(", @@GLOBAL.{name} IS NULL AS `{name}`")).collect();
    let row = rows(conn, &format!("SELECT NULL{items}")).await?.concat();
    Ok(names.iter().filter(|name| text(&row, name).as_deref() == Some("1")).map(|name| (*name).to_owned()).collect())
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
        // `ON` and `OFF` do not imply a boolean, because they may be values of an enum.
        value if value.parse::<i128>().is_ok() => ConfigType::Integer,
        value if value.contains('.') && value.parse::<f64>().is_ok() => ConfigType::Number,
        _ => ConfigType::Text,
    }
}
