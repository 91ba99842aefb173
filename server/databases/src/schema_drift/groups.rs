//! Finds the servers that should have the same tables.

use std::collections::BTreeMap;

use unum_catalog::{Node, NodeStatus, State, StoredRow, Table};
use unum_proto::model::{NodeKey, TableName, ValueRef};
use unum_proto::schemas::REPLICATION;
use unum_proto::schemas::evidence::TOPOLOGY;

use super::{text, value};

const LABEL: &str = "schema_group";

#[derive(Clone, Copy)]
pub(super) struct Server<'a> {
    pub key: &'a NodeKey,
    pub rank: Rank,
}

/// The servers that should have the same tables, each with the servers that it replicates from.
pub(super) type Group<'a> = Vec<(Server<'a>, Vec<&'a NodeKey>)>;

/// The servers of the highest rank in a group are its reference.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Replica,
    /// A primary that receives rows by logical replication.
    Subscriber,
    Primary,
}

/// A server, as it describes itself or as its replica does.
#[derive(Clone, Copy)]
struct Address<'a> {
    /// MySQL's UUID, MariaDB's server ID, or the system identifier of a PostgreSQL primary.
    id: Option<&'a str>,
    host: Option<&'a str>,
    port: Option<u64>,
}

/// A node's rows of `replication_topology`.
struct Member<'a> {
    server: Server<'a>,
    address: Address<'a>,
    has_replicas: bool,
    upstreams: Vec<Address<'a>>,
}

impl<'a> Member<'a> {
    fn of(topology: &'a Table, node: &'a Node) -> Option<Self> {
        let key = &node.description.key;
        let port = |row: StoredRow<'a>, column: &str| match value(topology, row, column) {
            ValueRef::UInt64(port) => Some(port),
            _ => None,
        };
        let first = topology.node_rows(key).next()?;
        let (is_primary, group) =
            (text(topology, first, "server_role") == Some("primary"), text(topology, first, "group_id"));
        let id = text(topology, first, "server_id").or(group.filter(|_| is_primary));
        let address = Address { id, host: Some(node.description.ip.as_str()), port: port(first, "port") };
        let rank = if is_primary { Rank::Primary } else { Rank::Replica };
        let mut member = Self { server: Server { key, rank }, address, has_replicas: false, upstreams: Vec::new() };
        for row in topology.node_rows(key) {
            match text(topology, row, "direction") {
                Some("upstream") => member.upstreams.push(Address {
                    id: text(topology, row, "peer_id").or(group),
                    host: text(topology, row, "peer_host"),
                    port: port(row, "peer_port"),
                }),
                Some("downstream") => member.has_replicas = true,
                _ => {}
            }
        }
        Some(member)
    }
}

/// The server at `link`, among those with its ID. Unrelated servers can share an ID, as MariaDB's default or as copies
/// of one image, so it must also have the link's address or some replica, and be the only best match.
fn upstream<'a>(link: Address<'_>, candidates: &[&Member<'a>]) -> Option<&'a NodeKey> {
    let rank = |member: &Member<'_>| {
        let has_port = link.port == member.address.port;
        let has_address = has_port && link.host == member.address.host;
        (has_address || member.has_replicas).then_some((has_address, has_port))
    };
    let best = candidates.iter().filter_map(|member| rank(member)).max()?;
    let mut matches = candidates.iter().filter(|member| rank(member) == Some(best));
    let first = matches.next()?;
    matches.next().is_none().then_some(first.server.key)
}

fn is_subscriber(state: &State, key: &NodeKey) -> bool {
    let Some(table) = REPLICATION.name.parse::<TableName>().ok().and_then(|name| state.tables.get(&name)) else {
        return false;
    };
    table.node_rows(key).any(|row| text(table, row, "state").is_some_and(|state| state.starts_with("subscription ")))
}

/// Disjoint sets of nodes, as a map to each node's parent.
#[derive(Default)]
struct Sets<'a>(BTreeMap<&'a NodeKey, &'a NodeKey>);

impl<'a> Sets<'a> {
    fn root(&self, mut node: &'a NodeKey) -> &'a NodeKey {
        while let Some(&parent) = self.0.get(node) {
            node = parent;
        }
        node
    }

    fn join(&mut self, a: &'a NodeKey, b: &'a NodeKey) {
        let (a, b) = (self.root(a), self.root(b));
        if a != b {
            self.0.insert(a.max(b), a.min(b));
        }
    }
}

/// Groups the nodes of `engines`. A group has one engine, and at least two servers. A node without tables names no
/// engine, and is taken to have that of its upstream.
pub(super) fn of<'a>(state: &'a State, engines: &BTreeMap<&'a NodeKey, Option<&'a str>>) -> Vec<Group<'a>> {
    let mut members: BTreeMap<&'a NodeKey, Member<'a>> = BTreeMap::new();
    // The reader's privilege on the topology is not checked, so that the drift is the same for every reader.
    if let Some(topology) = TOPOLOGY.name.parse::<TableName>().ok().and_then(|name| state.tables.get(&name)) {
        // A primary that is down still connects its replicas.
        for node in state.nodes_of(topology).filter(|node| node.status != NodeStatus::Removed) {
            members.extend(Member::of(topology, node).map(|member| (member.server.key, member)));
        }
    }
    let mut by_id: BTreeMap<&str, Vec<&Member<'a>>> = BTreeMap::new();
    for member in members.values() {
        if let Some(id) = member.address.id {
            by_id.entry(id).or_default().push(member);
        }
    }
    let (mut sets, mut upstreams) = (Sets::default(), BTreeMap::<&NodeKey, Vec<&'a NodeKey>>::new());
    for member in members.values() {
        for source in member.upstreams.iter().filter_map(|link| upstream(*link, by_id.get(link.id?)?)) {
            sets.join(member.server.key, source);
            upstreams.entry(member.server.key).or_default().push(source);
        }
    }
    let mut first_by_label: BTreeMap<&str, &'a NodeKey> = BTreeMap::new();
    for &key in engines.keys() {
        let label = state.nodes.get(key).and_then(|node| node.description.labels.get(LABEL));
        if let Some(label) = label.filter(|label| !label.is_empty()) {
            let first = *first_by_label.entry(label.as_str()).or_insert(key);
            sets.join(key, first);
        }
    }
    let mut groups: BTreeMap<(&NodeKey, &str), Group<'a>> = BTreeMap::new();
    for (&key, &engine) in engines {
        let upstreams = upstreams.remove(key).unwrap_or_default();
        let Some(engine) = engine.or_else(|| upstreams.iter().find_map(|source| *engines.get(source)?)) else {
            continue;
        };
        let rank = match members.get(key).map_or(Rank::Replica, |member| member.server.rank) {
            Rank::Primary if is_subscriber(state, key) => Rank::Subscriber,
            rank => rank,
        };
        groups.entry((sets.root(key), engine)).or_default().push((Server { key, rank }, upstreams));
    }
    groups.into_values().filter(|group| group.len() > 1).collect()
}
