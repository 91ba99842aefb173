//! The `replication` and `replication_topology` tables.

use std::time::Instant;

use unum_proto::model::Value;

use super::session::Server;
use super::{activity, subscriptions};
use crate::readers::rows::{Named, number, text_ref};

/// The server's WAL position.
pub(super) const POSITION: &str =
    "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END";

/// Builds the queries for the `replication` table. They also cover a standby that has lost its primary, inactive
/// slots with the WAL that they retain, and logical subscriptions.
pub(super) fn queries(server: &Server) -> Vec<String> {
    let (senders, no_error) = (activity::senders(server), "NULL, NULL::bigint");
    let mut all = vec![
        format!(
            "SELECT 'source', application_name, coalesce(host(client_addr), 'local'), state, state = 'streaming', \
             extract(epoch FROM replay_lag), pg_wal_lsn_diff({POSITION}, replay_lsn), replay_lsn, {no_error} FROM {senders}"
        ),
        format!(
            "SELECT 'source', slot_name::text, NULL, 'inactive ' || slot_type || ' slot', false, NULL::numeric, \
             pg_wal_lsn_diff({POSITION}, restart_lsn), restart_lsn, {no_error} FROM pg_replication_slots WHERE NOT active"
        ),
    ];
    if server.is_standby {
        let own = "SELECT 'replica', slot_name, sender_host || ':' || sender_port, coalesce(status, 'not connected'), \
            coalesce(status = 'streaming', false), \
            CASE WHEN status = 'streaming' AND pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn() THEN 0 \
                ELSE extract(epoch FROM now() - pg_last_xact_replay_timestamp()) END, \
            greatest(pg_wal_lsn_diff(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()), 0), pg_last_wal_replay_lsn()";
        all.push(format!("{own}, {no_error} FROM (SELECT) one LEFT JOIN pg_stat_wal_receiver ON true"));
    } else {
        // A standby has a copy of its primary's subscriptions, but does not run them.
        all.push(subscriptions::query(server));
    }
    let columns = "role, channel, peer, state, is_running, lag_s, lag_bytes, position, error, copy_errors";
    all.iter().map(|select| format!("SELECT * FROM ({select}) r ({columns})")).collect()
}

/// The columns of [`topology_queries`]. Rows without a direction describe the server itself.
const TOPOLOGY_COLUMNS: [&str; 11] = [
    "group_id",
    "port",
    "timeline",
    "direction",
    "channel",
    "peer_host",
    "peer_port",
    "sync_state",
    "is_synchronous",
    "is_connected",
    "xmin_age",
];

fn topology_query(values: &[(&str, &str)], from: &str) -> String {
    let item = |column| {
        let value = values.iter().find(|(name, _)| *name == column).map_or("NULL", |(_, value)| value);
        format!("({value})::text AS {column}")
    };
    format!("SELECT {} {from}", TOPOLOGY_COLUMNS.map(item).join(", "))
}

pub(super) fn topology_queries(server: &Server) -> Vec<String> {
    // After a promotion, the last checkpoint is still on the previous timeline.
    let timeline = "CASE WHEN pg_is_in_recovery() THEN (pg_control_checkpoint()).timeline_id \
        ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END";
    let senders = activity::senders(server);
    let standbys = [
        ("direction", "'downstream'"),
        ("channel", "application_name"),
        ("peer_host", "coalesce(host(client_addr), 'local')"),
        ("sync_state", "sync_state"),
        ("is_synchronous", "sync_state IN ('sync', 'quorum')"),
        ("is_connected", "true"),
        ("xmin_age", "age(coalesce(backend_xmin, s.xmin))"),
    ];
    let inactive_slots =
        [("direction", "'downstream'"), ("channel", "slot_name"), ("is_connected", "false"), ("xmin_age", "age(xmin)")];
    let upstream = [
        ("direction", "'upstream'"),
        ("channel", "slot_name"),
        ("peer_host", "sender_host"),
        ("peer_port", "sender_port"),
        ("is_connected", "coalesce(status = 'streaming', false)"),
    ];
    let mut all = vec![
        topology_query(&[("port", "current_setting('port')")], ""),
        topology_query(&[("group_id", "system_identifier")], "FROM pg_control_system()"),
        topology_query(&[("timeline", timeline)], ""),
        topology_query(
            &standbys,
            &format!("FROM {senders} LEFT JOIN pg_replication_slots s ON s.active_pid = pid WHERE state <> 'backup'"),
        ),
        topology_query(&inactive_slots, "FROM pg_replication_slots WHERE NOT active"),
    ];
    if server.is_standby {
        all.push(topology_query(&upstream, "FROM (SELECT) one LEFT JOIN pg_stat_wal_receiver ON true"));
    }
    all
}

/// Standby state that the agent remembers because PostgreSQL's views do not retain it.
#[derive(Debug, Default)]
pub(super) struct Standby {
    caught_up_at: Option<Instant>,
    /// The last known upstream link, whose address disappears with the connection.
    upstream: Named,
}

impl Standby {
    /// Caps the lag at the time since the standby was last caught up, because the age of the last replayed transaction
    /// includes idle time.
    pub(super) fn bound_lag(&mut self, replication: &mut [Named]) {
        let Some(own) = replication.iter_mut().find(|row| text_ref(row, "role") == Some("replica")) else { return };
        match (number(own, "lag_s"), self.caught_up_at) {
            (Some(0.0), _) => self.caught_up_at = Some(Instant::now()),
            (lag, Some(at)) => {
                own.push(("lag_s".into(), at.elapsed().as_secs_f64().min(lag.unwrap_or(f64::MAX)).into()))
            }
            _ => {}
        }
    }

    /// Combines the results of [`topology_queries`] into one row per link, or one row if there is none.
    pub(super) fn topology(&mut self, mut rows: Vec<Named>, server: &Server) -> Vec<Named> {
        rows.iter_mut().for_each(|row| row.retain(|(_, value)| *value != Value::Null));
        let (mut links, own): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| text_ref(row, "direction").is_some());
        match links.iter_mut().find(|link| text_ref(link, "direction") == Some("upstream")) {
            Some(link) if text_ref(link, "peer_host").is_some() => self.upstream.clone_from(link),
            Some(link) => link.extend(self.upstream.iter().filter(|(name, _)| name != "is_connected").cloned()),
            None => self.upstream.clear(),
        }
        let mut own = own.concat();
        own.push(("server_role".into(), if server.is_standby { "replica" } else { "primary" }.into()));
        if links.is_empty() {
            return vec![own];
        }
        links.into_iter().map(|link| [link, own.clone()].concat()).collect()
    }
}
