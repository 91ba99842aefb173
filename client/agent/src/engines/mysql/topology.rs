//! The replication links of a server.

use mysql_async::Error;
use unum_proto::model::Value;

use super::flavor::Flavor;
use super::gaps::Parts;
use super::process_list::replicas;
use super::provider::Provider;
use super::replication::{aurora_instances, field, is_aurora_writer, upstreams};
use super::session::{named, rows};
use super::status::Status;
use crate::readers::rows::{Named, host_of, text, text_ref};

/// Selects the connected replicas. A replica announces its UUID (MySQL only) and semi-synchronous replication in user
/// variables of its connection.
const DOWNSTREAMS: &str = "SELECT t.PROCESSLIST_HOST AS peer_host, \
    MAX(IF(v.VARIABLE_NAME IN ('slave_uuid', 'replica_uuid'), LEFT(v.VARIABLE_VALUE, 36), NULL)) AS peer_id, \
    MAX(v.VARIABLE_NAME IN ('rpl_semi_sync_slave', 'rpl_semi_sync_replica') AND v.VARIABLE_VALUE = '1') AS acknowledges \
    FROM performance_schema.threads t LEFT JOIN performance_schema.user_variables_by_thread v USING (THREAD_ID) \
    WHERE t.PROCESSLIST_COMMAND LIKE 'Binlog Dump%' GROUP BY t.THREAD_ID, t.PROCESSLIST_HOST";

fn link(direction: &str, is_synchronous: Option<bool>, is_connected: bool) -> Named {
    named([
        ("direction", direction.into()),
        ("sync_state", is_synchronous.map(|is| if is { "semi-sync" } else { "async" }).into()),
        ("is_synchronous", is_synchronous.into()),
        ("is_connected", is_connected.into()),
    ])
}

/// Fails if the upstream links are unreadable, because a replica would then appear to have been promoted.
pub(super) async fn read(parts: &mut Parts<'_>, status: &mut Status, sessions: &[Named]) -> Result<Vec<Named>, Error> {
    let server = parts.server;
    let variables = status.current(parts).await?;
    let is_on = |roles: [&str; 2]| {
        roles.iter().any(|role| variables.get(&format!("Rpl_semi_sync_{role}_status")) == Some("ON"))
    };
    let (acknowledges, waits) = (is_on(["slave", "replica"]), is_on(["master", "source"]));
    let mut links = Vec::new();
    for row in upstreams(parts.conn, server).await? {
        let peer_id: &[&str] =
            if server.flavor == Flavor::Mariadb { &["master_server_id"] } else { &["master_uuid", "source_uuid"] };
        let is_connected = field(&row, &["slave_io_running", "replica_io_running"]).as_deref() == Some("Yes");
        let peer = named([
            ("channel", field(&row, &["connection_name", "channel_name"]).into()),
            ("peer_id", field(&row, peer_id).filter(|id| id != "0").into()),
            ("peer_host", field(&row, &["master_host", "source_host"]).into()),
            ("peer_port", field(&row, &["master_port", "source_port"]).into()),
        ]);
        links.push([link("upstream", Some(acknowledges), is_connected), peer].concat());
    }
    let host =
        |session: &Named| named([("peer_host", text_ref(session, "host").map(|host| host_of(host).to_owned()).into())]);
    let downstreams: Vec<Named> = match server.has_performance_schema {
        true => parts.optional("replicas", DOWNSTREAMS).await?,
        false => replicas(sessions).map(host).collect(),
    };
    for row in downstreams {
        let is_synchronous = if waits { text_ref(&row, "acknowledges").map(|flag| flag == "1") } else { Some(false) };
        links.push([link("downstream", is_synchronous, true), row].concat());
    }
    let id = if server.flavor == Flavor::Mariadb { "server_id" } else { "server_uuid" };
    let mut own =
        rows(parts.conn, &format!("SELECT @@GLOBAL.{id} AS server_id, @@GLOBAL.port AS port")).await?.concat();
    if let Some(Provider::Aurora(instance)) = &server.provider {
        links.extend(aurora_links(instance, &aurora_instances(parts.conn).await?));
        own.push(("server_id".into(), instance.as_str().into()));
    }
    let is_replica = links.iter().any(|link| text_ref(link, "direction") == Some("upstream"));
    own.push(("server_role".into(), if is_replica { "replica" } else { "primary" }.into()));
    if links.is_empty() {
        return Ok(vec![own]);
    }
    Ok(links.into_iter().map(|link| [link, own.clone()].concat()).collect())
}

/// The writer's links to all readers, or a reader's link to the writer.
fn aurora_links(own: &str, instances: &[Named]) -> Vec<Named> {
    let is_writer = instances.iter().any(|row| is_aurora_writer(row) && text_ref(row, "server_id") == Some(own));
    let direction = if is_writer { "downstream" } else { "upstream" };
    let mut peers: Vec<Value> = instances
        .iter()
        .filter(|row| is_aurora_writer(row) != is_writer)
        .map(|row| text(row, "server_id").into())
        .collect();
    // During a failover, there is no writer.
    if !is_writer && peers.is_empty() {
        peers.push(Value::Null);
    }
    let to = |peer: Value| {
        [link(direction, Some(false), peer != Value::Null), named([("channel", "aurora".into()), ("peer_id", peer)])]
            .concat()
    };
    peers.into_iter().map(to).collect()
}
