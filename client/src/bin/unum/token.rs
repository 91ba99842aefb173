//! `unum token`: creates enrollment tokens, which agents and replicas exchange for certificates.

use std::time::Duration;

use clap::{ArgGroup, Subcommand};
use unum_proto::model::HostName;
use unum_proto::pki::enrollment::EnrollmentScope;
use unum_sdk::{Error, Invalid, NodeKey, ReplicaId};

use crate::enrollment::Token;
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

pub(crate) async fn run(command: TokenCommand) -> Result<(), Error> {
    let TokenCommand::Create { host, node, node_type, replica, ttl, uses, connection } = command;
    let replica = replica.map(|id| EnrollmentScope::Replica(ReplicaId::from(id)));
    let node = node.or(host.as_ref().map(HostName::identity));
    let whom = node.map(EnrollmentScope::Node).or(node_type).or(replica);
    let whom = whom.ok_or_else(|| Error::Refused("one of --host, --node, --type and --replica is required".into()))?;
    let secret = connection.open().await?.create_enrolment_token(&whom, ttl, uses).await?.parse()?;
    print(&Token { secret, host: host.map(|host| (host, connection.endpoints)) }.to_string())
}
