//! Tells which server answers on a connection.

use mysql_async::Error;

use super::flavor::Flavor;
use super::session::{Session, is_refusal, rows};
use crate::readers::identity::Identity;
use crate::readers::rows::{number, text};

/// `None` if the server refuses the query, and for TiDB, whose status variables hang while its storage is down.
pub(super) async fn read(session: &mut Session) -> Result<Option<Identity>, Error> {
    let (parts, schema) = match session.server.flavor {
        // Aurora's instances share their UUID.
        Flavor::Mysql => ("@@server_uuid, @@server_id, @@port", "performance_schema"),
        Flavor::Mariadb => ("@@server_id, @@port, @@datadir", "information_schema"),
        Flavor::Tidb => return Ok(None),
    };
    // The start time is exact, because both of its terms use the time at which the statement began.
    let sql = format!(
        "SELECT CONCAT_WS(' ', {parts}) AS server, CONCAT_WS(' ', @@hostname, UNIX_TIMESTAMP() - VARIABLE_VALUE) AS started, \
         VARIABLE_VALUE AS uptime_s FROM {schema}.global_status WHERE VARIABLE_NAME = 'Uptime'"
    );
    let row = match session.server.refusals.attempt("identity", rows(&mut session.conn, &sql)).await {
        Err(error) if is_refusal(&error) => return Ok(None),
        found => found?.concat(),
    };
    Ok(text(&row, "server").map(|server| Identity {
        run: text(&row, "started").map(|started| format!("{server} {started}")),
        uptime_s: number(&row, "uptime_s"),
        server,
    }))
}
