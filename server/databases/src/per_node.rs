//! Settings that are expected to differ between the nodes of a type.

use unum_catalog::Database;

/// Settings that are expected to differ between nodes: node identities and replication positions.
const PER_NODE: [&str; 30] = [
    "advertise-addr",
    "advertise-address",
    "advertise-client-urls",
    "advertise-peer-urls",
    "cluster-announce-hostname",
    "cluster-announce-human-nodename",
    "cluster-announce-ip",
    "group_replication_local_address",
    "gtid_binlog_pos",
    "gtid_binlog_state",
    "gtid_current_pos",
    "gtid_executed",
    "gtid_owned",
    "gtid_purged",
    "gtid_slave_pos",
    "hostname",
    "primary_slot_name",
    "replica-announce-ip",
    "report_host",
    "server.advertise-addr",
    "server.advertise-status-addr",
    "server_id",
    "server_uid",
    "server_uuid",
    "slave-announce-ip",
    "wsrep_node_address",
    "wsrep_node_incoming_address",
    "wsrep_node_name",
    "wsrep_sst_receive_address",
    "wsrep_start_position",
];

/// MySQL and MariaDB files whose default names contain the host name.
const NAMED_AFTER_HOST: [&str; 10] = [
    "general_log_file",
    "log_bin_basename",
    "log_bin_index",
    "log_error",
    "log_slow_query_file",
    "pid_file",
    "relay_log",
    "relay_log_basename",
    "relay_log_index",
    "slow_query_log_file",
];

/// Whether a setting is an identity or a replication position.
pub(super) fn is_per_node(key: &str) -> bool {
    PER_NODE.contains(&key)
}

/// Whether a node's value can be compared with the values of its peers.
pub(super) fn is_comparable(
    database: Option<Database>,
    hostname: Option<&str>,
    key: &str,
    value: Option<&str>,
) -> bool {
    match (database, value) {
        _ if is_per_node(key) => false,
        // PostgreSQL reports no server-wide value for a setting that is overridden in the agent's session, so there is
        // nothing to compare.
        (Some(Database::Postgres), None) => false,
        (Some(Database::Mysql), Some(path)) if NAMED_AFTER_HOST.contains(&key) => {
            let file = path.rsplit('/').next().unwrap_or_default();
            hostname.and_then(|name| name.split('.').next()).is_none_or(|host| !file.starts_with(host))
        }
        _ => true,
    }
}
