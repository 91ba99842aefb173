//! `unum token`: creates enrollment tokens, which agents and replicas exchange for certificates.

use std::time::Duration;

use clap::{ArgGroup, Subcommand};
use unum_host::is_loopback;
use unum_proto::model::HostName;
use unum_proto::pki::enrollment::EnrollmentScope;
use unum_sdk::{Address, Client, Error, Invalid, NodeKey, ReplicaId};

use crate::enrollment::Token;
use crate::output::note;
use crate::{Connection, print};

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create an enrollment token, which an agent (`unum agent --enroll`) or a replica (`unumd serve --join … --token`)
    /// exchanges for a certificate.
    #[command(group = ArgGroup::new("whom").required(true))]
    Create {
        /// Allow the agent of this host to enroll. It may publish host/NAME and nodes whose ID starts with NAME__, such
        /// as its databases. The token includes the endpoints.
        #[arg(long, value_name = "NAME", group = "whom")]
        host: Option<HostName>,
        /// Allow the agent of this node (TYPE/ID) to enroll.
        #[arg(long, value_parser = node, group = "whom")]
        node: Option<NodeKey>,
        /// Allow the agent of any node of this type to enroll. * allows all types.
        #[arg(long = "type", value_name = "TYPE", value_parser = of_type, group = "whom")]
        node_type: Option<EnrollmentScope>,
        /// Allow the replica with this ID to enroll.
        #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..), group = "whom")]
        replica: Option<u64>,
        /// Time until the token expires.
        #[arg(long, default_value = "1h", value_parser = humantime::parse_duration)]
        ttl: Duration,
        /// Maximum number of enrollments.
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
        uses: u32,
        /// With --host, the comma-separated addresses at which that host reaches the cluster. Default: --endpoints or,
        /// if those are loopback addresses, the members' own.
        #[arg(long, value_name = "ENDPOINTS", value_delimiter = ',', value_parser = Address::parse)]
        #[arg(conflicts_with_all = ["node", "node_type", "replica"])]
        advertise: Vec<Address>,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Parses a node type or `*`. A trailing `/*` is optional.
fn of_type(text: &str) -> Result<EnrollmentScope, Invalid> {
    match text.strip_suffix("/*").unwrap_or(text) {
        "*" => Ok(EnrollmentScope::Nodes),
        node_type => node_type.parse().map(EnrollmentScope::OfType),
    }
}

fn node(text: &str) -> Result<NodeKey, String> {
    let (node_type, id) = text.split_once('/').ok_or("expected TYPE/ID, for example tikv/tikv_1")?;
    NodeKey::parse(node_type, id).map_err(|e| e.to_string())
}

fn is_remote(endpoint: &str) -> bool {
    Address::of_peer(endpoint).is_ok_and(|address| !is_loopback(&address.host()))
}

/// The endpoints for another host, to which a loopback address, such as that of a port-forward, means nothing.
async fn endpoints_for_host(client: &Client, own: Vec<String>) -> Result<Vec<String>, Error> {
    if own.iter().any(|endpoint| is_remote(endpoint)) {
        return Ok(own);
    }
    let mut members = client.discover_endpoints().await?;
    members.retain(|endpoint| is_remote(endpoint));
    if members.is_empty() {
        return Ok(own);
    }
    note("the token has the members' own addresses; if the host cannot reach them, pass --advertise HOST:PORT");
    Ok(members)
}

pub(crate) async fn run(command: TokenCommand) -> Result<(), Error> {
    let TokenCommand::Create { host, node, node_type, replica, ttl, uses, advertise, connection } = command;
    let replica = replica.map(|id| EnrollmentScope::Replica(ReplicaId::from(id)));
    let node = node.or(host.as_ref().map(HostName::identity));
    let whom = node.map(EnrollmentScope::Node).or(node_type).or(replica);
    let whom = whom.ok_or_else(|| Error::Refused("one of --host, --node, --type and --replica is required".into()))?;
    let client = connection.open().await?;
    let secret = client.create_enrolment_token(&whom, ttl, uses).await?.parse()?;
    let host = match host {
        Some(host) if advertise.is_empty() => Some((host, endpoints_for_host(&client, connection.endpoints).await?)),
        Some(host) => Some((host, advertise.iter().map(ToString::to_string).collect())),
        None => None,
    };
    print(&Token { secret, host }.to_string())
}
