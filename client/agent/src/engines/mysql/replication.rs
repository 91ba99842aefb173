//! MySQL replication status: the server's upstream sources and downstream replicas.

use mysql_async::{Conn, Error};
use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas;

use super::flavor::Flavor;
use super::gaps::Parts;
use super::process_list::replicas;
use super::provider::Provider;
use super::session::{Server, one, rows};
use crate::readers::redact::without_values;
use crate::readers::rows::{Named, Rows, text, text_ref};

/// Maps the `SHOW … STATUS` columns of different servers and versions to our column names.
const NAMES: [(&[&str], &str); 5] = [
    (&["connection_name", "channel_name"], "channel"),
    (&["slave_sql_running_state", "replica_sql_running_state"], "state"),
    (&["seconds_behind_master", "seconds_behind_source"], "lag_s"),
    (&["gtid_slave_pos", "executed_gtid_set"], "position"),
    (&["slave_io_state", "replica_io_state"], "state"),
];

/// The status of each channel that the server replicates from.
pub(super) async fn upstreams(conn: &mut Conn, server: &Server) -> Result<Vec<Named>, Error> {
    let shown = match server.flavor {
        Flavor::Mariadb => "SHOW ALL SLAVES STATUS",
        // The new syntax needs 8.0.22, while the old one works in all of 8.0.
        _ if server.number > 800 => "SHOW REPLICA STATUS",
        _ => "SHOW SLAVE STATUS",
    };
    rows(conn, shown).await
}

/// The first of these columns that is not empty.
pub(super) fn field(row: &Named, names: &[&str]) -> Option<String> {
    names.iter().find_map(|name| text(row, name).filter(|text| !text.is_empty()))
}

/// The instances of an Aurora cluster. They share storage, so `SHOW REPLICA STATUS` does not list them.
pub(super) async fn aurora_instances(conn: &mut Conn) -> Result<Vec<Named>, Error> {
    let sql = "SELECT SERVER_ID, SESSION_ID, REPLICA_LAG_IN_MILLISECONDS / 1e3 AS lag_s FROM information_schema.replica_host_status";
    rows(conn, sql).await
}

pub(super) fn is_aurora_writer(instance: &Named) -> bool {
    text_ref(instance, "session_id") == Some("MASTER_SESSION_ID")
}

pub(super) async fn read(parts: &mut Parts<'_>, sessions: &[Named], redact: bool) -> Result<TableSnapshot, Error> {
    let mut table = Rows::of(&schemas::REPLICATION);
    for row in upstreams(parts.conn, parts.server).await? {
        let text = |wanted: &[&str]| field(&row, wanted);
        let runs = |wanted: &[&str]| text(wanted).as_deref() == Some("Yes");
        let is_running =
            runs(&["slave_io_running", "replica_io_running"]) && runs(&["slave_sql_running", "replica_sql_running"]);
        let host = text(&["master_host", "source_host"]).unwrap_or_default();
        let port = text(&["master_port", "source_port"]).unwrap_or_default();
        let cells = NAMES.iter().rev().map(|(names, own)| (*own, text(names).map_or(Value::Null, Value::Text)));
        // Several fields can map to one column. Drop NULLs so that they do not hide a value.
        let mut cells: Vec<_> = cells.filter(|(_, value)| *value != Value::Null).collect();
        cells.extend([
            ("role", "replica".into()),
            ("peer", format!("{host}:{port}").into()),
            ("is_running", is_running.into()),
        ]);
        let mut error = text(&["last_sql_error"]).or_else(|| text(&["last_error"]));
        // With parallel replication, the actual error is in the worker's status row.
        if error.as_ref().is_some_and(|error| error.contains("replication_applier_status_by_worker")) {
            let channel = mysql_async::Value::from(text(&["channel_name"]).unwrap_or_default()).as_sql(false);
            let sql = format!(
                "SELECT LAST_ERROR_MESSAGE FROM performance_schema.replication_applier_status_by_worker \
                 WHERE LAST_ERROR_NUMBER <> 0 AND CHANNEL_NAME = {channel}"
            );
            // Without the privilege, the coordinator's message still names that table.
            error = one(parts.conn, &sql).await.ok().flatten().or(error);
        }
        let shown = |error: String| if redact { without_values(&error) } else { error };
        // Errors of the I/O thread are about the connection, and contain no row values.
        let error = text(&["last_io_error"]).or(error.map(shown));
        cells.extend(error.map(|error| ("error", error.into())));
        table.add(cells);
    }
    for session in replicas(sessions) {
        let cells =
            [("peer", Value::from(text(session, "host"))), ("state", text(session, "state").into())].into_iter();
        table.add(cells.chain([("role", "source".into()), ("is_running", true.into())]));
    }
    if let Some(Provider::Aurora(own)) = &parts.server.provider {
        let instances = aurora_instances(parts.conn).await;
        let instances = parts.or_missing("Aurora replicas", instances)?;
        let writer = instances.iter().find(|row| is_aurora_writer(row)).and_then(|row| text(row, "server_id"));
        if let Some(row) =
            instances.iter().find(|row| text_ref(row, "server_id") == Some(own) && !is_aurora_writer(row))
        {
            table.add([
                ("role", "replica".into()),
                ("channel", "aurora".into()),
                ("is_running", writer.is_some().into()),
                ("peer", writer.into()),
                ("lag_s", text(row, "lag_s").into()),
            ]);
        }
    }
    Ok(table.snapshot())
}
