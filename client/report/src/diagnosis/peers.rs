//! The nodes that belong with a node: its host, its cluster and its replication peers.

use super::case::{Case, Evidence, Outcome, Stop, found};
use crate::context::NODE;
use crate::sql::quote;
use crate::{Nodes, Record};

/// The maximum number of peers that a cause examines.
const PEERS_MAX: usize = 8;

/// An expression for a label of a row of `nodes`.
fn label(name: &str) -> String {
    format!("JSON_UNQUOTE(JSON_EXTRACT(labels, '$.{name}'))")
}

/// Whether the topology row `link` describes a replication link to the server of the row `server`.
fn follows(link: &Record, server: &Record) -> bool {
    let same = |own, other| link.text(own).is_some() && link.text(own) == server.text(other);
    let has_port = link.number("peer_port").is_none_or(|port| server.number("port").is_none_or(|own| own == port));
    link.string("direction") == "upstream"
        && link.node() != server.node()
        && (same("peer_id", "server_id") || same("group_id", "group_id") && server.string("server_role") == "primary")
        && has_port
}

impl<'a> Case<'a> {
    /// The node that has the settings and schema changes of this node's TiDB cluster.
    pub(super) fn cluster(self) -> Outcome<Option<&'a str>> {
        let (sample, own) = (self.history.range.last_sample, self.nodes().condition_on("id"));
        let sql =
            format!("SELECT {} AS node FROM history.nodes WHERE sample_id = {sample} AND {own}", label("cluster_node"));
        Ok(self.query("Clusters", sql)?.rows.first().and_then(|row| row.text("node")))
    }

    pub(super) fn with_cluster(self) -> Outcome<Nodes> {
        Ok(Nodes::named(self.cluster()?.into_iter().chain([self.node])))
    }

    /// The nodes with this label, those that are not up first.
    pub(super) fn labeled(self, name: &str, value: &str) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT CONCAT(node_type, '/', id) AS node, node_type, MIN(status) AS status FROM history.nodes
WHERE {} AND {} = {} AND status <> 'removed' GROUP BY node_type, id ORDER BY status, node LIMIT 50",
            self.onset().range.condition(),
            label(name),
            quote(value)
        );
        self.query("Cluster members", sql)
    }

    /// The node that publishes the host tables of this node's machine.
    pub(super) fn host(self) -> Outcome<Self> {
        let unknown = || Stop::Unavailable("no node publishes this database's host; add one with host = true".into());
        let name = self.usage()?.rows.first().and_then(|row| row.text("hostname")).ok_or_else(unknown)?;
        let sql = format!(
            "SELECT {NODE} AS node FROM history.node_info WHERE sample_id = {0} AND hostname = {1}
  AND {NODE} IN (SELECT {NODE} FROM history.processes WHERE sample_id = {0}) ORDER BY node_type = 'unum', node LIMIT 1",
            self.range.last_sample,
            quote(name)
        );
        Ok(self.on(self.query("Hosts", sql)?.rows.first().ok_or_else(unknown)?.string("node")))
    }

    /// The replication links of all servers just before the range, which still include links that broke during it.
    fn topology(self) -> Outcome<&'a Evidence> {
        let sql = format!(
            "SELECT DISTINCT {NODE} AS node, server_id, group_id, server_role, port, direction, peer_id, peer_port
FROM history.replication_topology WHERE sample_id = {} ORDER BY direction IS NULL, node LIMIT 10000",
            self.widened(1, 0).range.first_sample
        );
        self.query("Topology", sql)
    }

    /// The server that this one replicates from. IDs and ports can repeat, so it must be the only match, or the only
    /// one that has replicas.
    pub(super) fn upstream(self) -> Outcome<Self> {
        let rows = &self.topology()?.rows;
        let links: Vec<_> = rows.iter().filter(|row| row.string("node") == self.node).collect();
        let mut servers: Vec<_> = rows.iter().filter(|server| links.iter().any(|link| follows(link, server))).collect();
        if servers.iter().any(|server| server.string("direction") == "downstream") {
            servers.retain(|server| server.string("direction") == "downstream");
        }
        servers.dedup_by_key(|server| server.string("node"));
        match servers[..] {
            [server] => Ok(self.on(found(server.text("node"))?)),
            _ => Err(Stop::Unavailable("the replication source is not monitored, or cannot be identified".into())),
        }
    }

    pub(super) fn replicas(self) -> Outcome<Vec<Self>> {
        let rows = &self.topology()?.rows;
        let own = rows.iter().find(|row| row.string("node") == self.node);
        let links = rows.iter().filter(|link| own.is_some_and(|own| follows(link, own)));
        let mut replicas = Vec::new();
        for replica in links.take(PEERS_MAX).map(|link| self.on(link.string("node"))) {
            replicas.extend(super::case::optional(replica.upstream())?.map(|_| replica));
        }
        Ok(replicas)
    }
}
