//! The requests with which a replica with `--id auto` finds its cluster and takes over its address.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use tokio::net::TcpStream;
use unum_proto::model::{Address, ClusterId, QueryId, ReplicaId};
use unum_raft::{KnownMember, Role};
use unum_sdk::{Change, Client, Row};

/// The timeout for one address to respond.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout of a membership read, including failover.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The range of automatically assigned replica IDs. It is above the IDs that operators assign, and low enough that
/// query IDs stay below 2^53 and are exact in JSON.
const IDS: Range<u64> = 100_000..1 << 21;

/// Returns the cluster at the client's endpoints or, if none is bootstrapped, a description of each response.
pub(super) async fn find_cluster(client: Client) -> anyhow::Result<Result<ClusterId, String>> {
    let statuses = client.with_timeout(PROBE_TIMEOUT).statuses().await;
    let clusters: BTreeSet<_> = statuses.iter().filter_map(|(_, status)| status.as_ref().ok()?.cluster_id).collect();
    let responses = statuses.into_iter().map(|(address, status)| match status.map(|status| status.cluster_id) {
        Ok(Some(cluster_id)) => format!("{address}: cluster {cluster_id}"),
        Ok(None) => format!("{address}: waiting for `unum init`"),
        Err(failure) => failure.message,
    });
    let responses = responses.collect::<Vec<_>>().join("; ");
    ensure!(clusters.len() <= 1, "the --join addresses belong to different clusters ({responses})");
    Ok(clusters.first().copied().ok_or(responses))
}

/// Reads the membership. The read is linearizable, so it includes every completed change.
pub(super) async fn read(client: &Client) -> anyhow::Result<Vec<KnownMember>> {
    let result = client.clone().with_timeout(READ_TIMEOUT).query("SELECT id, addr, role FROM unum.replicas").await;
    let result = result.context("cannot read the membership, which requires a quorum")?;
    let member = |row: Row<'_>| {
        let votes = row.get::<String>("role")? != Role::Learner.as_str();
        Ok(KnownMember { replica: row.get::<u64>("id")?.into(), addr: row.get("addr")?, votes })
    };
    result.rows().map(member).collect()
}

/// Whether `KILL` could confuse replicas `a` and `b`, because a connection ID contains only the low bits of the replica
/// ID.
fn is_ambiguous(a: ReplicaId, b: ReplicaId) -> bool {
    QueryId::of_connection(a, 1).is_of(b)
}

/// Chooses a new replica ID. It is random because no complete list of former IDs exists. The leader rejects any ID that
/// it has seen before.
pub(super) fn choose_id(members: &[KnownMember]) -> ReplicaId {
    loop {
        let id = ReplicaId::from(rand::random_range(IDS));
        if !members.iter().any(|member| is_ambiguous(id, member.replica)) {
            return id;
        }
    }
}

/// Removes the member at `address`, if any. Fails if something is listening there: it must be another process, because
/// this one is not listening yet.
pub(super) async fn vacate(client: &Client, members: &[KnownMember], address: &Address) -> anyhow::Result<()> {
    let address = address.to_string();
    let Some(member) = members.iter().find(|member| member.addr == address) else { return Ok(()) };
    let id = member.replica;
    if let Ok(Ok(_)) = tokio::time::timeout(PROBE_TIMEOUT, TcpStream::connect(address.as_str())).await {
        bail!("{address} belongs to replica {id}, and a process is listening there; stop it or change --advertise");
    }
    let removed = client.change(Change::RemoveMember { id, force: false }).await;
    removed.with_context(|| format!("cannot remove replica {id}, which has this address"))?;
    tracing::warn!(replica = u64::from(id), address, "removed the member that had this address");
    Ok(())
}

/// Adds a learner. If this fails after the change, the next attempt removes the learner again.
pub(super) async fn add(client: &Client, id: ReplicaId, address: &Address) -> anyhow::Result<()> {
    let added = client.change(Change::AddMember { id, addr: address.clone() }).await;
    added.with_context(|| format!("cannot add replica {id}"))?;
    let members = read(client).await?;
    if let Some(other) = members.iter().find(|member| member.replica != id && is_ambiguous(id, member.replica)) {
        bail!("replica {} joined concurrently, and would share connection IDs with replica {id}", other.replica);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_replica_id_does_not_share_a_connection_id_range_with_a_member() {
        let member = |id: u64| KnownMember { replica: id.into(), addr: String::new(), votes: true };
        let members: Vec<_> = (0..1024).filter(|id| *id != 7).map(member).collect();
        assert_eq!(u64::from(choose_id(&members)) % 1024, 7);
    }
}
