//! The scopes of TiDB's system variables.

use std::collections::BTreeMap;

use mysql_async::{Conn, Error};
use unum_proto::model::config::SHARED_SETTING;
use unum_sdk::config::ConfigEntry;

use crate::engines::mysql::session::{Server, rows};
use crate::readers::rows::{Named, text, text_ref};
use crate::source::Scope;
use crate::source::{Persistence, Updated};

/// Selects the metadata of TiDB's system variables. Current values are omitted, because `VARIABLES_INFO` shows those of
/// the agent's session.
const VARIABLES: &str = "SELECT LOWER(VARIABLE_NAME) AS name, DEFAULT_VALUE AS standard, VARIABLE_SCOPE AS scope, IS_NOOP \
    FROM information_schema.VARIABLES_INFO";

/// Prefixes of the instance variables that are read-only, which `VARIABLES_INFO` does not show.
const READ_ONLY: [&str; 4] =
    ["plugin_", "tidb_config", "tidb_stmt_summary_enable_persistent", "tidb_stmt_summary_file"];

/// What `SET GLOBAL` does to a variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engines::mysql) enum Effect {
    /// It is stored, and applies to every server.
    Cluster,
    /// It applies to this server until it restarts.
    Instance,
    /// It is stored for compatibility with MySQL, and has no effect.
    Ignored,
    ReadOnly,
}

impl Effect {
    fn of(row: &Named) -> Self {
        let [name, scope] = ["name", "scope"].map(|column| text_ref(row, column).unwrap_or_default());
        match scope {
            _ if text_ref(row, "is_noop") == Some("YES") => Self::Ignored,
            _ if scope.contains("GLOBAL") => Self::Cluster,
            _ if scope.contains("INSTANCE") && !READ_ONLY.iter().any(|start| name.starts_with(start)) => Self::Instance,
            _ => Self::ReadOnly,
        }
    }

    /// Adds the lifetime of an applied change to its result.
    pub(in crate::engines::mysql) fn describe(self, updated: &mut Updated) {
        let lasting = if self == Self::Instance { Persistence::Lost } else { Persistence::Kept };
        // TiDB does not read MySQL option files.
        (updated.settled.lasting, updated.is_startup_option) = (lasting, false);
    }
}

/// The effect and default of each variable. They do not change while the server runs.
#[derive(Debug, Default)]
pub(super) struct Settings(BTreeMap<String, (Effect, Option<String>)>);

impl Settings {
    /// The global variables within `scope`.
    pub(super) async fn read(
        &mut self,
        conn: &mut Conn,
        server: &Server,
        scope: Option<Scope>,
    ) -> Result<Vec<ConfigEntry>, Error> {
        let mut entries = crate::engines::mysql::settings::read(conn, server).await?;
        if self.0.is_empty() {
            let definition = |row: &Named| Some((text(row, "name")?, (Effect::of(row), text(row, "standard"))));
            self.0 = rows(conn, VARIABLES).await?.iter().filter_map(definition).collect();
        }
        entries.retain_mut(|entry| {
            let Some((effect, default)) = self.0.get(&entry.key) else { return scope != Some(Scope::Cluster) };
            let (owner, description) = match effect {
                // Omit the shared-setting note: a node that represents a whole TiDB cluster is a valid canary in a
                // rollout across clusters.
                Effect::Cluster if scope.is_some() => (Scope::Cluster, ""),
                Effect::Cluster => (Scope::Cluster, SHARED_SETTING),
                Effect::Ignored => (Scope::Cluster, "Ignored by TiDB"),
                Effect::Instance => (Scope::Server, "A change applies to this server until it restarts"),
                Effect::ReadOnly => (Scope::Server, ""),
            };
            entry.dynamic = matches!(effect, Effect::Cluster | Effect::Instance);
            (entry.default, entry.description) = (default.clone(), description.to_owned());
            scope.is_none_or(|scope| scope == owner)
        });
        Ok(entries)
    }
}

/// The effect of setting a variable, or the reason not to set it.
pub(in crate::engines::mysql) async fn check_change(
    conn: &mut Conn,
    key: &str,
) -> Result<Result<Effect, String>, Error> {
    let name = mysql_async::Value::from(key.to_lowercase()).as_sql(false);
    let found = rows(conn, &format!("{VARIABLES} WHERE LOWER(VARIABLE_NAME) = {name}")).await?;
    Ok(match found.first().map(Effect::of) {
        None => Err(format!("TiDB does not report the scope of {key}; set it on the server")),
        Some(Effect::Ignored) => Err(format!("TiDB ignores {key}, which exists only for compatibility with MySQL")),
        Some(Effect::ReadOnly) => Err(format!("{key} is read-only; change TiDB's configuration file and restart it")),
        Some(effect) => Ok(effect),
    })
}
