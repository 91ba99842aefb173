//! Keeps a membership change from removing the only copy of a sample or its totals.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;
use unum_catalog::history::{History, samples_of};
use unum_proto::model::ReplicaId;
use unum_raft::transport::Destination;
use unum_raft::{Group, Member};

use super::totals::Coverage;
use super::transfer::{BLOCKS_PER_LIST_MAX, Files};

/// Timeout for listing a member's history files. It is short, because the member being removed is often unreachable.
const LIST_TIMEOUT: Duration = Duration::from_millis(500);

/// Checks that the other members have every sample and total that `leaving` has. An unreachable member may always leave.
///
/// # Errors
/// Names a sample that would be lost.
pub(crate) async fn check_removal(group: &Group, leaving: ReplicaId) -> Result<(), String> {
    let history = group.state_reader().newest().history().clone();
    let (own, others): (Vec<_>, Vec<_>) = group.members().members.into_iter().partition(|member| member.id == leaving);
    let Some(own) = own.first() else { return Ok(()) };
    for blocks in history.blocks().chunks(BLOCKS_PER_LIST_MAX) {
        let list = async |member: &Member| {
            let to = Destination { replica: member.id, addr: &member.addr };
            timeout(LIST_TIMEOUT, group.peer_client().list_history(to, blocks.to_vec())).await.ok()?.ok()
        };
        let (own, others) = tokio::join!(list(own), join_all(others.iter().map(list)));
        let Some(own) = own else { return Ok(()) };
        let others: Vec<_> = others.into_iter().flatten().collect();
        // Later samples are still being written.
        let settled = others.iter().map(|inventory| inventory.settled_through).max().unwrap_or(0);
        let (own, others) = (Files::of(&own.files), Files::of(others.iter().flat_map(|inventory| &inventory.files)));
        let mut ids = blocks.iter().flat_map(|block| samples_of(*block));
        if let Some(id) = ids.find(|id| *id <= settled && own.can_rebuild(*id) && !others.can_rebuild(*id)) {
            return Err(format!(
                "replica {leaving} has the only reachable copy of history sample {id}; wait until another member has \
                 copied it, or pass --force"
            ));
        }
    }
    check_totals(group, &history, own, &others).await
}

async fn check_totals(group: &Group, history: &History, leaving: &Member, others: &[Member]) -> Result<(), String> {
    if history.summarized_blocks().is_empty() {
        return Ok(());
    }
    let list = async |member: &Member| {
        let to = Destination { replica: member.id, addr: &member.addr };
        timeout(LIST_TIMEOUT, group.peer_client().list_totals(to)).await.ok()?.ok()
    };
    let (own, others) = tokio::join!(list(leaving), join_all(others.iter().map(list)));
    let others = Coverage::of(others.iter().flatten().flatten());
    match own.iter().flatten().find_map(|file| others.lacks(file, history).next()) {
        None => Ok(()),
        Some(id) => Err(format!(
            "replica {} has the only reachable copy of the totals of history sample {id}; wait until another member \
             has copied them, or pass --force",
            leaving.id
        )),
    }
}
