//! Explains why rows are missing, and names the grant or setting that provides them.

use std::collections::BTreeSet;

use mysql_async::{Conn, Error};

use super::flavor::Flavor;
use super::refusals::UNSUPPORTED;
use super::session::{Server, error_text, identifier, is_forbidden, is_refusal, rows};
use crate::readers::rows::{Named, text};
use crate::source::Missing;

/// The maximum number of grants or causes that one message names.
pub(super) const NAMES_MAX: usize = 5;

pub(super) fn needs_performance_schema(table: &str, server: &Server) -> bool {
    match table {
        "statements_summary" | "wait_events" | "io_stats" | "table_activity" | "index_usage" | "database_errors" => {
            server.flavor != Flavor::Tidb
        }
        "lock_waits" => server.flavor == Flavor::Mysql,
        _ => false,
    }
}

pub(super) fn no_performance_schema(table: &'static str, server: &Server) -> Missing {
    let enable = server.provider.as_ref().map_or("enable it".into(), |of| of.how_to_set("performance_schema"));
    Missing::new(table, "performance_schema is OFF", format!("{enable} and restart the server"))
}

pub(super) fn grant(privilege: &str, server: &Server) -> String {
    format!("GRANT {privilege} TO {};", server.user)
}

/// The remedy for an error that no grant fixes. Empty if unknown.
fn remedy(error: &Error) -> &'static str {
    let Error::Server(error) = error else { return "" };
    match error.code {
        code if UNSUPPORTED.contains(&code) => {
            "check that the version is supported (docs/databases/SOURCES.md), and that its system tables were upgraded"
        }
        // ER_CRASHED_ON_USAGE
        1194 => "run CHECK TABLE on it, and back it up before a repair",
        // ER_LOCK_WAIT_TIMEOUT
        1205 => "wait for the session that holds the lock, which cluster_lock_waits may show",
        // ER_USER_LIMIT_REACHED
        1226 => "raise the monitoring account's limit with ALTER USER … WITH",
        // ER_QUERY_INTERRUPTED
        1317 => "exempt the monitoring account from tools that kill queries",
        // MariaDB's ER_STATEMENT_TIMEOUT, MySQL's ER_QUERY_TIMEOUT
        1969 | 3024 => "raise timeout, or omit the table from tables",
        _ => "",
    }
}

/// The explanation for an error that the server returned for a query of `table`.
pub(super) fn refused(table: &'static str, error: &Error, server: &Server) -> Missing {
    let why = error_text(error);
    let is_mariadb = server.flavor == Flavor::Mariadb;
    let privilege = match table {
        _ if !is_forbidden(error) => return Missing::new(table, why, remedy(error)),
        _ if server.flavor == Flavor::Tidb || why.contains("PROCESS privilege") => "PROCESS ON *.*",
        "slow_query" => "SELECT ON mysql.slow_log",
        _ if is_mariadb && why.contains("BINLOG MONITOR") => "BINLOG MONITOR ON *.*",
        _ if is_mariadb && why.contains(" MONITOR") => "SLAVE MONITOR ON *.*",
        _ if why.contains("REPLICATION CLIENT") => "REPLICATION CLIENT ON *.*",
        _ => "SELECT ON performance_schema.*",
    };
    Missing::denied(table, why, grant(privilege, server))
}

/// Runs the queries that make up one table. If the server rejects an optional query, the table is reported as
/// incomplete and the other queries' results are kept.
pub(super) struct Parts<'a> {
    pub(super) conn: &'a mut Conn,
    pub(super) server: &'a Server,
    pub(super) table: &'static str,
    pub(super) missing: &'a mut Vec<Missing>,
}

impl Parts<'_> {
    /// Runs `sql` and returns its rows. If the server rejects the query, returns no rows and reports the table as
    /// incomplete, using `what` to name the missing data.
    pub(super) async fn optional(&mut self, what: &str, sql: &str) -> Result<Vec<Named>, Error> {
        let name = format!("{}: {what}", self.table);
        let result = self.server.refusals.attempt(&name, rows(self.conn, sql)).await;
        self.or_missing(what, result)
    }

    pub(super) fn or_missing<T: Default>(&mut self, what: &str, result: Result<T, Error>) -> Result<T, Error> {
        match result {
            Err(error) if is_refusal(&error) => {
                let missing = refused(self.table, &error, self.server);
                self.missing.push(Missing { why: format!("{what} are not visible: {}", missing.why), ..missing });
                Ok(T::default())
            }
            result => result,
        }
    }
}

/// Reports the consumers that a table needs for its details. MariaDB disables them by default.
pub(super) async fn disabled_consumers(parts: &mut Parts<'_>) -> Result<Option<Missing>, Error> {
    const WITH_HISTORY: &str = "'events_statements_current', 'events_statements_history'";
    let (names, what) = match parts.table {
        _ if parts.server.flavor != Flavor::Mariadb => return Ok(None),
        "statements_summary" => ("'events_statements_current'", "prepared statements"),
        "database_errors" => (WITH_HISTORY, "error codes"),
        "statement_plans" => (WITH_HISTORY, "examples of short queries"),
        _ => return Ok(None),
    };
    let sql = format!("SELECT NAME FROM performance_schema.setup_consumers WHERE ENABLED = 'NO' AND NAME IN ({names})");
    let option = |row: &Named| Some(format!("performance_schema_consumer_{}=ON", text(row, "name")?));
    let options: Vec<_> = parts.optional("consumers", &sql).await?.iter().filter_map(option).collect();
    let remedy = format!("start the server with {}", options.join(" and "));
    Ok((!options.is_empty()).then(|| Missing::new(parts.table, format!("the server does not record {what}"), remedy)))
}

/// Reports the databases that `information_schema` hides from the agent. InnoDB's dictionary lists them regardless.
pub(super) async fn hidden_databases(parts: &mut Parts<'_>, is_excluded: impl Fn(&str) -> bool) -> Result<(), Error> {
    let visible = rows(parts.conn, "SELECT DISTINCT TABLE_SCHEMA AS name FROM information_schema.TABLES").await?;
    databases_besides(parts, &names(&visible), is_excluded).await
}

fn names(rows: &[Named]) -> BTreeSet<String> {
    rows.iter().filter_map(|row| text(row, "name")).collect()
}

/// Like [`hidden_databases`], given the databases whose tables are `visible`.
pub(super) async fn databases_besides(
    parts: &mut Parts<'_>,
    visible: &BTreeSet<String>,
    is_excluded: impl Fn(&str) -> bool,
) -> Result<(), Error> {
    let (name, dictionary) = match parts.server.flavor {
        // Without a bound on the length, `DISTINCT` needs a temporary table on disk.
        Flavor::Mariadb => {
            ("LEFT(CONVERT(CAST(SUBSTRING_INDEX(NAME, '/', 1) AS BINARY) USING filename), 64)", "SYS_TABLES")
        }
        _ => ("SUBSTRING_INDEX(NAME, '/', 1)", "TABLESPACES_BRIEF"),
    };
    let all =
        format!("SELECT DISTINCT {name} AS name FROM information_schema.INNODB_{dictionary} WHERE NAME LIKE '%/%'");
    let all = names(&parts.optional("databases without a grant", &all).await?);
    let hidden: Vec<&str> = (all.difference(visible).map(String::as_str))
        .filter(|name| !matches!(*name, "mysql" | "sys") && !is_excluded(name))
        .collect();
    if !hidden.is_empty() {
        let select = |name: &&str| grant(&format!("SELECT ON {}.*", identifier(name)), parts.server);
        let grants = hidden.iter().take(NAMES_MAX).map(select).collect::<Vec<_>>().join(" ");
        let why = format!("the sizes, indexes and sequences of {} of the databases are not visible", hidden.len());
        parts.missing.push(Missing::denied(
            parts.table,
            why,
            format!("list them in exclude_databases, or run {grants}"),
        ));
    }
    Ok(())
}
