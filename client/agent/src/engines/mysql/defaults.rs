//! Overrides the session state that a connection inherits from global variables and `init_connect`.
//!
//! Only session values change. The `config` table has global values, so it is not affected.

use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error};

use super::flavor::Flavor;

const ER_UNKNOWN_SYSTEM_VARIABLE: u16 = 1193;

/// Runs before the flavor is known, because an inherited value can hide or garble the result of `SELECT VERSION()`.
const FOR_ALL_FLAVORS: [&str; 3] = [
    "SET NAMES utf8mb4 COLLATE utf8mb4_general_ci",
    // Without autocommit, the first read starts a transaction that never ends, which stops InnoDB purge, keeps metadata
    // locks and freezes the data dictionary's snapshot. `sql_mode` is non-empty because MariaDB can read '' as NULL.
    "SET SESSION autocommit = 1, sql_mode = 'NO_ENGINE_SUBSTITUTION', sql_select_limit = 18446744073709551615",
    // `init_connect` may have left a transaction open, with an audit record in it. The options override `completion_type`.
    "COMMIT AND NO CHAIN NO RELEASE",
];

/// Ends any inherited transaction, and fixes how statements are parsed and results are returned.
pub(super) async fn reset(conn: &mut Conn) -> Result<(), Error> {
    for statement in FOR_ALL_FLAVORS {
        conn.query_drop(statement).await?;
    }
    Ok(())
}

/// Like [`reset`], in one statement, for a short-lived connection that only reads the session list.
pub(super) async fn reset_results(conn: &mut Conn) -> Result<(), Error> {
    conn.query_drop("SET NAMES utf8mb4, SESSION sql_select_limit = 1000, SESSION max_join_size = 18446744073709551615")
        .await
}

/// Sets the remaining variables that the server has. `limit` is the time limit of each statement.
pub(super) async fn configure(conn: &mut Conn, flavor: Flavor, version: u32, limit: Duration) -> Result<(), Error> {
    let time_limit = match flavor {
        Flavor::Mariadb => format!("max_statement_time = {}", limit.as_secs_f64()),
        Flavor::Mysql | Flavor::Tidb => format!("max_execution_time = {}", limit.as_millis()),
    };
    let mut settings = vec![time_limit.as_str(), "lock_wait_timeout = 1", "div_precision_increment = 4"];
    if flavor == Flavor::Tidb {
        // In a zone east of its host's, TiDB finds no slow queries in a time range (pingcap/tidb#58452).
        settings.push("time_zone = 'SYSTEM'");
    } else {
        settings.extend([
            // The slow log table stores times in the zone of the session that ran the statement, which is usually the
            // global time zone.
            "time_zone = @@GLOBAL.time_zone",
            // Lifts `max_join_size`.
            "sql_big_selects = 1",
            // Table definitions are read from `SHOW CREATE TABLE` in part.
            "sql_quote_show_create = 1",
            // `SET CONFIG` finds the missing privilege in the error message.
            "lc_messages = 'en_US'",
        ]);
    }
    if flavor == Flavor::Mysql && version >= 800 {
        // By default, table sizes are cached for a day.
        settings.push("information_schema_stats_expiry = 0");
    }
    if !set_if_known(conn, &settings.join(", ")).await? {
        for setting in settings {
            if !set_if_known(conn, setting).await? {
                tracing::debug!(setting, "the server does not have this session variable");
            }
        }
    }
    Ok(())
}

/// Returns false if the server lacks one of the variables.
async fn set_if_known(conn: &mut Conn, assignments: &str) -> Result<bool, Error> {
    match conn.query_drop(format!("SET SESSION {assignments}")).await {
        Err(Error::Server(error)) if error.code == ER_UNKNOWN_SYSTEM_VARIABLE => Ok(false),
        result => result.map(|()| true),
    }
}
