//! Translation of a statement that changes the catalog into one command.

use std::sync::Arc;

use unum_catalog::change::{CatalogChange, Changed};
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_proto::model::Who;
use unum_raft::Group;

use super::{Attempt, Author, PAUSE, TRIES_MAX};
use crate::service::audit;
use crate::service::builtin_tables::replica_named;
use crate::service::query::Error;

/// Makes the change of a statement, exactly once for its change key; gives a state that has it. `force` skips the quorum
/// check of a revocation.
pub async fn make(
    author: &Author<'_>,
    change: &CatalogChange,
    change_key: Option<&str>,
    force: bool,
) -> Result<Arc<State>, Error> {
    check(author.group, change)?;
    attempts(author, change, &author.change_key(change_key), force).await.map_err(|error| author.tries.told(error))
}

/// What the group itself says cannot be taken out of the catalog: it would be gone for good, or come back at once.
fn check(group: &Group, change: &CatalogChange) -> Result<(), Error> {
    let refused = |why: String| Err(Error::ChangeRefused(why));
    match change {
        CatalogChange::DropNode { node, .. } => check_node(group, node).or_else(refused),
        CatalogChange::DropTable { table, .. } | CatalogChange::DropColumn { table, .. }
            if table.as_str() == audit::TABLE =>
        {
            refused(format!(
                "cluster_{table} is the audit log, so neither it nor its columns can be dropped; old entries \
                 expire automatically"
            ))
        }
        _ => Ok(()),
    }
}

/// Whether a node may leave: one that is a replica of the group may not.
///
/// # Errors
/// Says what to do instead.
pub fn check_node(group: &Group, node: &str) -> Result<(), String> {
    match replica_named(node).filter(|replica| group.has_member(*replica)) {
        Some(replica) => {
            Err(format!("{node} is replica {replica} of this cluster; remove it with DROP REPLICA {replica}"))
        }
        None => Ok(()),
    }
}

async fn attempts(
    author: &Author<'_>,
    change: &CatalogChange,
    change_key: &str,
    force: bool,
) -> Result<Arc<State>, Error> {
    let mut last = String::from("no attempt was made");
    for _ in 0..TRIES_MAX {
        let state = author.group.read_barrier(author.deadline).await?;
        let proposal = Proposal::change(clock::now_us(), change_key.to_owned(), change.clone())
            .by(&author.asker.who, &author.roles());
        match state.draft(&proposal).map_err(unum_sql::Error::from)?.1 {
            Ok(Changed::Before) => {
                author.was_made_before(&state);
                return Ok(state);
            }
            Ok(Changed::Nothing) => return Ok(state),
            Ok(Changed::Made) => {
                if let (CatalogChange::RevokeCertificates { of: Who::Replica(id) }, false) = (change, force) {
                    author.group.check_revocation(*id).await.map_err(Error::ChangeRefused)?;
                }
            }
            Err(why) => return Err(Error::ChangeRefused(why)),
        }
        match author.propose(proposal).await? {
            Attempt::Made(_) => return Ok(author.group.read_barrier(author.deadline).await?),
            Attempt::Refused(why) => return Err(Error::ChangeRefused(why)),
            Attempt::Unknown(why) => last = why,
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(Error::ChangeUnknown(last))
}
