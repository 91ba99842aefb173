//! Administrative commands for cluster membership, nodes and leadership.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Subcommand, ValueEnum};
use unum_sdk::{Address, Change, DiagnosticCode, Error, NodeKey, NodeName, ReplicaId};

use crate::output::note;
use crate::{Connection, print};

/// The remedy for endpoints that belong to different clusters.
pub(crate) const CONFLICTING_CLUSTERS: &str = "check --endpoints and --cluster-id, and stop the replicas of an obsolete \
    cluster. Each --single server is its own cluster, as is a restored one: to form one, start the others with --join \
    and a new --data-dir (docs/operate/CLUSTERING.md#add-a-replica). To repair one member, use `unum member replace`";

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// List the replicas with their roles and replication progress.
    List(Connection),
    /// Add a replica as a learner. Start it with --join afterwards.
    Add {
        /// ID and peer address (--peer-listen) of the new replica. The ID must never have been used in this cluster.
        #[arg(value_name = "ID=HOST:PORT")]
        member: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Promote a learner that has caught up to a voter.
    Promote {
        /// ID of the learner.
        #[arg(value_parser = replica_id)]
        id: ReplicaId,
        /// Skip the quorum check. The cluster may become unavailable.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Change the peer address of a replica. A replica started with --advertise updates its own address.
    Update {
        /// ID of the replica.
        #[arg(value_parser = replica_id)]
        id: ReplicaId,
        /// New peer address (--peer-listen).
        #[arg(long, value_name = "HOST:PORT")]
        addr: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Replace a replica with a new one. Start the new replica with --join; this command waits for it to catch up.
    Replace {
        /// ID of the replica to remove.
        #[arg(value_parser = replica_id)]
        old: ReplicaId,
        /// ID and peer address (--peer-listen) of the new replica. The ID must never have been used in this cluster.
        #[arg(value_name = "ID=HOST:PORT")]
        new: String,
        /// Maximum time to wait for the replacement.
        #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = humantime::parse_duration)]
        within: Duration,
        /// Skip the quorum check. The cluster may become unavailable.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Remove a replica from the cluster. Its ID must not be reused.
    Remove {
        /// ID of the replica.
        #[arg(value_parser = replica_id)]
        id: ReplicaId,
        /// Skip the quorum check. The cluster may become unavailable.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// List the nodes and their status.
    List(Connection),
    /// Remove a node and its rows, or all nodes that have been down for a given time. A node returns if its agent
    /// restarts or lists it in agent.toml.
    Remove {
        /// Node to remove, as NODE_TYPE/ID, for example tikv/tikv_1.
        #[arg(required_unless_present_any = ["status", "older_than"], conflicts_with = "status")]
        node: Option<String>,
        /// Remove all nodes with this status.
        #[arg(long, value_enum, requires = "older_than")]
        status: Option<RemovableStatus>,
        /// With --status: minimum time that a node has been down, for example 7d.
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, requires = "status")]
        older_than: Option<Duration>,
        /// With --status: remove only nodes of this type.
        #[arg(long = "type", value_name = "NODE_TYPE", requires = "status")]
        node_type: Option<NodeName>,
        #[command(flatten)]
        connection: Connection,
    },
}

/// The node status that a bulk removal selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RemovableStatus {
    /// No push received for three times the node's TTL.
    Down,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaderCommand {
    /// Transfer leadership to another voter.
    Transfer {
        /// ID of the new leader. Default: the most up-to-date voter.
        #[arg(long, value_parser = replica_id)]
        to: Option<ReplicaId>,
        #[command(flatten)]
        connection: Connection,
    },
}

fn replica_id(text: &str) -> Result<ReplicaId, &'static str> {
    text.parse().map_err(|_| {
        "not a replica ID; pass only the number that `unum member list` shows. This command changes Unum's own \
         servers; for a monitored database or host, use `unum database` or `unum node` instead"
    })
}

/// The exit code of `status` if no endpoint returns one, whatever the cause.
const NO_STATUS: u8 = 3;

pub(crate) async fn status(connection: Connection) -> Result<ExitCode, Error> {
    let client = connection.builder()?.build()?;
    // Each replica reports the whole cluster's alarms, so deduplicate them.
    let (mut answered, mut alarms, mut asked) = (0, BTreeSet::new(), Vec::new());
    let (mut clusters, mut has_leader, mut is_denied) = (BTreeSet::new(), false, false);
    for (addr, status) in client.statuses().await {
        match status {
            Ok(status) => {
                answered += 1;
                clusters.extend(status.cluster_id);
                has_leader |= status.leader.is_some();
                alarms.extend(status.alarms.iter().cloned());
                let Some(cluster_id) = status.cluster_id else {
                    let (replica, version) = (status.replica, status.version);
                    print(&format!(
                        "{addr}: replica {replica}, version {version}, cluster not bootstrapped; run `unum init` once"
                    ))?;
                    continue;
                };
                let role = status.members.iter().find(|member| member.id == status.replica);
                let leader = status.leader.map_or("no leader known".to_owned(), |id| format!("leader {id}"));
                print(&format!(
                    "{addr}: replica {} ({}), {leader}, term {}, revision {}, state hash {:016x}, version {}, cluster {cluster_id}",
                    status.replica,
                    role.map_or("not a member", |member| member.role.as_str()),
                    status.term,
                    status.revision,
                    status.state_hash,
                    status.version,
                ))?;
            }
            Err(why) => {
                print(&format!("{addr}: no answer ({why})"))?;
                asked.push(addr.to_string());
                is_denied |= why.code == DiagnosticCode::PermissionDenied;
            }
        }
    }
    for alarm in alarms {
        print(&format!("alarm {alarm}"))?;
    }
    let expected: BTreeSet<_> = clusters.iter().chain(&connection.cluster_id).map(ToString::to_string).collect();
    match answered {
        0 if is_denied => {
            let why = "access denied; if the cluster has authentication, pass its credentials with --certs DIR or --profile NAME";
            // A failed write to stderr cannot be reported.
            let _ = writeln!(std::io::stderr(), "error: {why}");
            Ok(ExitCode::from(NO_STATUS))
        }
        0 => Err(Error::Unreachable {
            endpoints: asked,
            last:
                "all status requests failed; check --endpoints, --certs or --profile, and that the replicas are running"
                    .into(),
        }),
        // Succeed if the replicas are running but not yet bootstrapped, because scripts poll this command before they
        // run `unum init`.
        _ if clusters.is_empty() => Ok(ExitCode::SUCCESS),
        _ if expected.len() > 1 => Err(Error::OtherCluster(format!(
            "conflicting cluster IDs {}; {CONFLICTING_CLUSTERS}",
            Vec::from_iter(expected).join(" and "),
        ))),
        _ if !has_leader => Err(Error::Refused(
            "no endpoint reports a leader; check that a quorum of replicas is running and connected".into(),
        )),
        _ => Ok(ExitCode::SUCCESS),
    }
}

async fn change(connection: Connection, change: Change) -> Result<(), Error> {
    print(&connection.open().await?.with_user(user()).change(change).await?)
}

/// The operating system user, from `$USER`.
pub(crate) fn user() -> String {
    std::env::var("USER").unwrap_or_default()
}

/// A new learner, written `ID=HOST:PORT`.
fn added(member: &str) -> Result<(ReplicaId, Change), Error> {
    let invalid = || {
        Error::Refused(format!(
            "invalid member {member:?}; use ID=HOST:PORT with an unused number, as in 4=10.0.0.4:7402, for a new Unum \
             server, or `unum database add URL` for a database"
        ))
    };
    let (id, addr) = member.split_once('=').ok_or_else(invalid)?;
    let id = id.parse().map_err(|_| invalid())?;
    Ok((id, Change::add_member(id, addr)?))
}

async fn table(connection: Connection, sql: &str) -> Result<(), Error> {
    unum_repl::show(&connection.open().await?, sql, &mut std::io::stdout().lock()).await
}

pub(crate) async fn member(command: MemberCommand) -> Result<(), Error> {
    match command {
        MemberCommand::List(connection) => table(connection, "SELECT * FROM replicas ORDER BY id").await,
        MemberCommand::Add { member, connection } => change(connection, added(&member)?.1).await,
        MemberCommand::Update { id, addr, connection } => {
            change(connection, Change::UpdateMember { id, addr: Address::of_peer(&addr)? }).await
        }
        MemberCommand::Replace { old, new, within, force, connection } => {
            let (new, add) = added(&new)?;
            let client = connection.open().await?.with_user(user());
            // Check first, so that a mistyped ID leaves no learner behind. A retry may find only the new member.
            let members = client.status().await?.members;
            if !members.is_empty() && members.iter().all(|member| member.id != old && member.id != new) {
                let why = format!("replica {old} is not a cluster member; choose one from `unum member list`");
                return Err(Error::Refused(why));
            }
            print(&client.change(add).await?)?;
            note(&format!(
                "waiting up to {} for replica {new} to catch up; it must run with --join. If its peer address is wrong, \
                 run `unum member update {new} --addr HOST:PORT`",
                humantime::format_duration(within)
            ));
            let replace = Change::ReplaceMember { old, new, force };
            print(&client.with_timeout(within).change(replace).await?)
        }
        MemberCommand::Promote { id, force, connection } => {
            change(connection, Change::PromoteMember { id, force }).await
        }
        MemberCommand::Remove { id, force, connection } => change(connection, Change::RemoveMember { id, force }).await,
    }
}

pub(crate) async fn node(command: NodeCommand) -> Result<(), Error> {
    match command {
        NodeCommand::List(connection) => {
            let columns = "node_type, id, status, status_since, ip, version, epoch, sequence, received_at";
            table(connection, &format!("SELECT {columns} FROM nodes ORDER BY node_type, id")).await
        }
        NodeCommand::Remove { node: None, older_than, node_type, connection, .. } => {
            let down_for = older_than.unwrap_or_default();
            change(connection, Change::ReapNodes { node_type, down_for }).await
        }
        NodeCommand::Remove { node: Some(node), connection, .. } => {
            let (node_type, id) = node.split_once('/').ok_or_else(|| {
                Error::Refused(format!(
                    "invalid node {node:?}; use NODE_TYPE/ID, for example tikv/tikv_1, from `unum node list`"
                ))
            })?;
            change(connection, Change::RemoveNode { node: NodeKey::parse(node_type, id)? }).await
        }
    }
}

pub(crate) async fn leader(command: LeaderCommand) -> Result<(), Error> {
    let LeaderCommand::Transfer { to, connection } = command;
    change(connection, Change::TransferLeader { to }).await
}
