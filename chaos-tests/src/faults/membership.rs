//! Membership faults (adding, removing and replacing members), leadership transfers and clock jumps.

use std::time::Duration;

use unum_client::{Change, Client, Error, ReplicaId};

use crate::harness::cluster::{Cluster, WAIT_TIMEOUT, until};

/// Timeout for one membership change, which may involve a Raft snapshot and an election.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a removed replica may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn change(cluster: &Cluster, change: Change) -> anyhow::Result<()> {
    change_with(cluster.client_of_all()?, change).await
}

/// Retries a membership change until it takes effect. Checks before each attempt, because an earlier outcome may be
/// unknown.
pub async fn change_with(client: Client, change: Change) -> anyhow::Result<()> {
    let client = client.with_timeout(CHANGE_TIMEOUT);
    let mut last = None;
    let done = until(&format!("{change:?}"), async || {
        if has_taken_effect(&client, &change).await == Some(true) {
            return Some(());
        }
        match client.change(change.clone()).await {
            Ok(_) => Some(()),
            Err(error) => {
                last = Some(error);
                None
            }
        }
    })
    .await;
    done.map_err(|error| match last {
        Some(last) => error.context(format!("last: {last}")),
        None => error,
    })
}

/// Whether the membership already reflects `change`. `None` if it cannot be read.
async fn has_taken_effect(client: &Client, change: &Change) -> Option<bool> {
    let role = async |id: &ReplicaId| -> Result<Option<String>, Error> {
        let result = client.query(&format!("SELECT role FROM replicas WHERE id = {id}")).await?;
        result.rows().next().map(|row| row.get("role")).transpose()
    };
    Some(match change {
        Change::AddMember { id, .. } => role(id).await.ok()?.is_some(),
        Change::PromoteMember { id, .. } => role(id).await.ok()?.is_some_and(|role| role != "learner"),
        Change::RemoveMember { id, .. } => role(id).await.ok()?.is_none(),
        Change::ReplaceMember { old, new, .. } => {
            role(old).await.ok()?.is_none() && role(new).await.ok()?.is_some_and(|role| role != "learner")
        }
        _ => false,
    })
}

/// Adds a replica with a new ID, promotes it and removes it.
pub async fn join_and_leave(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.choose_join_target().await?;
    let id = cluster.next_id();
    cluster.join(id)?;
    cluster.wait_until_answers(id).await?;
    change(cluster, Change::PromoteMember { id: id.into(), force: false }).await?;
    change(cluster, Change::RemoveMember { id: id.into(), force: false }).await?;
    let (code, log) = cluster.wait_until_ended(id).await?;
    anyhow::ensure!(code == Some(78), "replica {id} was removed and ended with {code:?}:\n{log}");
    cluster.forget(id);
    Ok(())
}

/// Removes and wipes a replica, then adds a voter with a new ID at the same address.
pub async fn replace(cluster: &mut Cluster, id: u64) -> anyhow::Result<()> {
    if cluster.member(id).is_running() {
        match cluster.ended(id)? {
            None => cluster.kill(id)?,
            Some((code, log)) => {
                anyhow::ensure!(matches!(code, Some(1 | 78)), "replica {id} had ended with {code:?}:\n{log}");
            }
        }
    }
    change(cluster, Change::RemoveMember { id: id.into(), force: false }).await?;
    cluster.choose_join_target().await?;
    let new = cluster.replace(id)?;
    cluster.wait_until_answers(new).await?;
    change(cluster, Change::PromoteMember { id: new.into(), force: false }).await?;
    Ok(())
}

/// Atomically replaces a voter with a temporary replica, then replaces that with a new replica at the original address.
pub async fn replace_voter(cluster: &mut Cluster, id: u64) -> anyhow::Result<()> {
    cluster.choose_join_target().await?;
    let guest = cluster.next_id();
    cluster.join(guest)?;
    cluster.wait_until_answers(guest).await?;
    replaced_by(cluster, id, guest).await?;
    cluster.choose_join_target().await?;
    let new = cluster.replace(id)?;
    cluster.wait_until_answers(new).await?;
    replaced_by(cluster, guest, new).await?;
    cluster.forget(guest);
    Ok(())
}

async fn replaced_by(cluster: &mut Cluster, old: u64, new: u64) -> anyhow::Result<()> {
    change(cluster, Change::ReplaceMember { old: old.into(), new: new.into(), force: false }).await?;
    // The replaced replica exits by itself, unless another fault keeps it from learning of its removal.
    match cluster.wait_until_ended_within(old, EXIT_TIMEOUT).await {
        Ok((code, log)) => {
            anyhow::ensure!(code == Some(78), "replica {old} was replaced and ended with {code:?}:\n{log}")
        }
        Err(_) => cluster.kill(old)?,
    }
    Ok(())
}

/// Transfers leadership to the most up-to-date voter. A rejection or unknown outcome is returned as the inner error.
pub async fn transfer_leadership(cluster: &Cluster) -> anyhow::Result<Result<(), String>> {
    let client = cluster.client_of_all()?.with_timeout(WAIT_TIMEOUT);
    match client.change(Change::TransferLeader { to: None }).await {
        Ok(_) => Ok(Ok(())),
        Err(Error::Refused(why)) => Ok(Err(why)),
        Err(error @ Error::OutcomeUnknown { .. }) => Ok(Err(error.to_string())),
        Err(error) => Err(error.into()),
    }
}

/// Moves the wall clocks of these replicas.
pub fn move_clocks(cluster: &Cluster, targets: &[u64], minutes: i32) -> anyhow::Result<()> {
    for id in targets {
        cluster.set_clock(*id, minutes)?;
    }
    Ok(())
}
