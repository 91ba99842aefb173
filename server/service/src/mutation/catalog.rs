//! Translation of a statement that changes the catalog into one command.

use std::sync::Arc;

use unum_catalog::access::{Denied, Rights};
use unum_catalog::change::{CatalogChange, Changed};
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_proto::model::{ReplicaId, Who};
use unum_proto::stored::change::Kind;
use unum_raft::Group;

use super::{Attempt, Author, PAUSE, TRIES_MAX};
use crate::audit;
use crate::builtin_tables::replica_named;
use crate::error::Error;

/// Commits a statement's change, exactly once per change key, and returns a state that includes it. `force` skips the
/// quorum check of a revocation.
pub(crate) async fn make(
    author: &Author<'_>,
    change: &CatalogChange,
    change_key: Option<&str>,
    force: bool,
) -> Result<Arc<State>, Error> {
    check(author.group, change)?;
    let change_key = author.change_key(change_key);
    let revoked = match change {
        CatalogChange::RevokeCertificates { of: Who::Replica(id) } if !force => Some(*id),
        _ => None,
    };
    let proposal = || Proposal::change(clock::now_us(), change_key.clone(), change.clone());
    attempts(author, proposal, revoked).await.map_err(|error| author.tries.reported_error(error))
}

/// The result of [`start`]: whether the change was already applied or is new.
#[derive(Debug)]
pub(crate) enum Start {
    /// An earlier attempt has made the change, and this state contains it.
    Made(Arc<State>),
    /// The author is authorized, and the change can be validated against this state.
    New(Arc<State>),
}

/// Reads the current state, and checks the author's privileges.
pub(crate) async fn start(
    author: &Author<'_>,
    change_key: &str,
    permit: fn(&Rights) -> Result<(), Denied>,
) -> Result<Start, Error> {
    let state = author.group.read_barrier(author.deadline).await?;
    if state.change_keys.revision_of(change_key).is_some() {
        author.mark_already_committed();
        return Ok(Start::Made(state));
    }
    author.asker.rights(&state, &author.roles()).and_then(|rights| permit(&rights)).map_err(unum_sql::Error::denied)?;
    Ok(Start::New(state))
}

/// Commits a change that [`start`] has allowed, exactly once for its change key. Returns a state that contains it.
pub(crate) async fn commit(author: &Author<'_>, change_key: &str, change: &Kind) -> Result<Arc<State>, Error> {
    let proposal = || Proposal::stored_change(clock::now_us(), change_key.to_owned(), change.clone());
    attempts(author, proposal, None).await.map_err(|error| author.tries.reported_error(error))
}

/// Rejects dropping data that the cluster itself publishes: it would be lost permanently or reappear at once.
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
/// If the node is a cluster member. The message gives the remedy.
pub(crate) fn check_node(group: &Group, node: &str) -> Result<(), String> {
    match replica_named(node).filter(|replica| group.has_member(*replica)) {
        Some(replica) => {
            Err(format!("{node} is replica {replica} of this cluster; remove it with DROP REPLICA {replica}"))
        }
        None => Ok(()),
    }
}

/// Proposes a change with retries, and returns a state that includes it. If `revoked` is set, first checks that
/// revoking that replica would not lose quorum.
async fn attempts(
    author: &Author<'_>,
    proposal: impl Fn() -> Proposal<Result<Changed, String>>,
    revoked: Option<ReplicaId>,
) -> Result<Arc<State>, Error> {
    let mut last = String::from("no attempt was made");
    for _ in 0..TRIES_MAX {
        let state = author.group.read_barrier(author.deadline).await?;
        let proposal = proposal().by(&author.asker.who, &author.roles());
        match state.draft(&proposal).map_err(unum_sql::Error::denied)?.1 {
            Ok(Changed::Before) => {
                author.mark_already_committed();
                return Ok(state);
            }
            Ok(Changed::Nothing) => return Ok(state),
            Ok(Changed::Made) => {
                if let Some(id) = revoked {
                    author.group.check_revocation(id).await.map_err(Error::ChangeRefused)?;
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
