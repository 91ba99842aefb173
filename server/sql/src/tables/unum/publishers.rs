//! `unum.publishers`: the publisher that holds each node's lease, and any competing publisher.

use unum_catalog::access::Privilege;
use unum_catalog::{AuthMethod, NodeStatus, Publisher, PublisherCredentials, State};
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::NodeKey;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(state: &State, node: &NodeKey, publisher: &Publisher, credentials: Option<&PublisherCredentials>) {
        let evidence = publisher.instance.evidence();
        let rival = publisher.rival.as_ref();
        let of_rival = rival.map(|rival| rival.instance.evidence());
    }
    "node_type": Text, "Node type" => node.node_type.as_str();
    "node_id": Text, "Node ID" => node.id.as_str();
    "status": Text, "Lease status: live (lease is active), registered (no push yet), silent (lease expired) or released (lease released)" => status(state, node, publisher);
    "epoch": UInt64, "Epoch of the publisher's pushes" => publisher.epoch;
    "instance": Text, "Instance ID, stable across restarts if the publisher keeps a state directory" => publisher.instance.id();
    "host": Text, "Hostname of the publisher" => evidence.host.as_str();
    "ip": Text, "IP address of the publisher" => evidence.ip.as_str();
    "machine_id": Text, "Machine ID reported by the operating system" => evidence.machine_id.as_str();
    "boot_id": Text, "Boot ID reported by the kernel" => evidence.boot_id.as_str();
    "since": Timestamp, "Time at which the lease was acquired (leader clock)" => publisher.since_us;
    "rival_instance": Text, "Last competing publisher that requested the lease while it was held" => rival.map(|rival| rival.instance.id());
    "rival_host": Text, "Hostname of the competing publisher" => of_rival.map(|evidence| evidence.host.as_str());
    "rival_ip": Text, "IP address of the competing publisher" => of_rival.map(|evidence| evidence.ip.as_str());
    "rival_machine_id": Text, "Machine ID of the competing publisher" => of_rival.map(|evidence| evidence.machine_id.as_str());
    "rival_since": Timestamp, "Time of the competing publisher's first request (leader clock)" => rival.map(|rival| rival.since_us);
    "rival_last": Timestamp, "Time of the competing publisher's last request; may lag by up to 10 seconds" => rival.map(|rival| rival.last_us);
    "identity": Text, "Identity of the publisher, as REVOKE CERTIFICATES accepts it; NULL if unknown, or unless you have NODE_ADMIN or USER_ADMIN" => credentials.map(|credentials| credentials.who.to_string());
    "auth_method": Text, "How the identity authenticated: certificate, password, or presumed (not recorded; inferred from the node ID)" => credentials.map(|credentials| method_name(credentials.method));
    "is_authorized": Bool, "Whether those credentials can still publish the node" => credentials.map(|credentials| credentials.is_valid);
    "has_exited": Bool, "Whether an SDK's process is known to have stopped or crashed; false if it is only silent" => state.has_stopped(node, publisher.epoch) || state.has_lapsed(node, publisher.epoch);
}

/// One row per node with a registered publisher.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "publishers",
    comment: "The publisher that holds each node's lease, and any competing publisher",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let state = &view.state;
    // Identities include user names, so they are shown only to those who can revoke them.
    let may_revoke = [Privilege::NodeAdmin, Privilege::UserAdmin].iter().any(|privilege| view.rights().has(privilege));
    let shows_identities = view.reader.is_authenticated && may_revoke;
    Box::new(state.publishers.iter().map(move |(node, publisher)| {
        let credentials = if shows_identities { state.publisher_credentials(node) } else { None };
        row(state, node, publisher, credentials.as_ref())
    }))
}

fn method_name(method: AuthMethod) -> &'static str {
    match method {
        AuthMethod::Certificate => "certificate",
        AuthMethod::Password => "password",
        AuthMethod::Presumed => "presumed",
    }
}

fn status(state: &State, node: &NodeKey, publisher: &Publisher) -> &'static str {
    match state.nodes.get(node) {
        _ if publisher.released => "released",
        Some(node) if node.epoch == publisher.epoch && node.status == NodeStatus::Up => "live",
        Some(node) if node.epoch == publisher.epoch => "silent",
        _ => "registered",
    }
}
