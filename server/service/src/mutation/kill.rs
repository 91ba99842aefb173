//! `KILL … ON NODE`: commits a kill request and waits for the agent's report. See [`unum_catalog::tables::kills`].

use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use unum_catalog::access::{Rights, TableVisibility};
use unum_catalog::tables::kills::{self, CLAIM_WITHIN};
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_proto::model::kill::ACT_WITHIN;
use unum_proto::model::{NodeKey, QueryId, REPLICA_TYPE};
use unum_proto::schemas::processlist;
use unum_proto::stored::change::Kind;
use unum_proto::stored::{Kill, KillState, KillStep, KillTarget};
use unum_sql::{KillSession, Named};

use super::catalog::{self, Start};
use super::{Author, PAUSE};
use crate::error::Error;

/// The time allowed for committing the agent's report of a kill's outcome.
const REPORT_WITHIN: Duration = Duration::from_secs(2);

/// The number of nodes that the error for a plain `KILL` suggests.
const SUGGESTIONS_MAX: usize = 3;

/// Commits the request, unless an earlier attempt has. Returns its ID.
pub(crate) async fn request(author: &Author<'_>, kill: &KillSession) -> Result<u64, Error> {
    let change_key = author.change_key(kill.change_key.as_deref());
    let state = match catalog::start(author, &change_key, kills::permit).await? {
        Start::Made(state) => state,
        Start::New(state) => catalog::commit(author, &change_key, &Kind::Kill(target(&state, kill)?)).await?,
    };
    author.tries.handle.set_may_have_changed();
    // The committed audit entry has only the intent; the outcome gets a second one.
    author.tries.handle.set_audit_committed(false);
    state.change_keys.revision_of(&change_key).ok_or_else(displaced)
}

fn displaced() -> Error {
    Error::KillUnknown("the kill request has been displaced by newer ones".into())
}

fn no_session(why: String) -> Error {
    unum_sql::Error::Unknown(Named::Session, why).into()
}

/// The session as `cluster_processlist` shows it now.
fn target(state: &State, kill: &KillSession) -> Result<KillTarget, Error> {
    let KillSession { node: name, session_id, query_only, .. } = kill;
    let has_name = |node: &NodeKey| node.id.as_str() == name || node.to_string() == *name;
    // Match by node name first, and by instance label only if no node has this name.
    let is_name = state.nodes.keys().any(|node| has_name(node) && state.is_there(node));
    let is_named = |node: &&NodeKey| match is_name {
        true => has_name(node),
        false => state.nodes.get(*node).is_some_and(|node| unum_sql::instance(node) == name),
    };
    let mut named = state.nodes.keys().filter(is_named).filter(|node| state.is_there(node));
    let node = match (named.next(), named.next()) {
        (Some(node), None) => node,
        (None, _) => return Err(Error::refused(format!("unknown node {name}; see SELECT * FROM nodes"))),
        (Some(first), Some(second)) => {
            return Err(Error::refused(format!(
                "{name} is ambiguous: it matches {first} and {second}; specify the node as type/id"
            )));
        }
    };
    if node.node_type.as_str() == REPLICA_TYPE {
        return Err(Error::refused(format!("{node} is a Unum replica; omit ON NODE to kill its queries")));
    }
    let target = state.session(node, *session_id).ok_or_else(|| {
        no_session(format!(
            "no session {session_id} on node {node} in cluster_processlist; check the ID there, or for a new \
             session, retry after the agent's next collection"
        ))
    })?;
    Ok(KillTarget { query_only: *query_only, ..target })
}

/// Waits for the outcome of request `id`, and withdraws the request if no agent claims it.
pub(crate) async fn wait(author: &Author<'_>, id: u64) -> Result<(), Error> {
    let (group, started) = (author.group, Instant::now());
    let give_up_at = author.deadline.min(started + CLAIM_WITHIN + ACT_WITHIN + REPORT_WITHIN);
    let withdraw_at = started + CLAIM_WITHIN.min(give_up_at.saturating_duration_since(started) / 2);
    let mut updates = group.config_updates();
    loop {
        updates.mark_unchanged();
        let kill = group.state_reader().newest().kill(id).cloned().ok_or_else(displaced)?;
        let KillTarget { node, session_id, .. } = kill.target.clone().unwrap_or_default();
        let session = format!("session {session_id} on node {node}");
        if let Some(outcome) = outcome(&kill, &session) {
            if matches!(outcome, Err(Error::ChangeRefused(_) | Error::Sql(_))) {
                author.tries.handle.set_has_not_changed();
            }
            return outcome;
        }
        let wake_at = match kill.state() {
            _ if Instant::now() >= give_up_at => {
                return Err(Error::KillUnknown(format!("the agent did not report whether it killed {session}")));
            }
            KillState::Pending if Instant::now() < withdraw_at => withdraw_at,
            KillState::Pending => {
                let step = KillStep { id, node, state: KillState::Expired.into(), ..KillStep::default() };
                let proposal = Proposal::step_kill(clock::now_us(), step);
                // The next round reads the result from the state, and tries again if there is none.
                if let Ok(Err(error)) = timeout_at(give_up_at, group.propose_anywhere(&proposal)).await {
                    tracing::debug!(%error, "cannot withdraw a kill request");
                }
                Instant::now() + PAUSE
            }
            _ => give_up_at,
        };
        if let Ok(Err(_)) = timeout_at(wake_at.min(give_up_at), updates.changed()).await {
            return Err(Error::Stopping { replica: group.replica() });
        }
    }
}

/// The statement's result, once the request has ended.
fn outcome(kill: &Kill, session: &str) -> Option<Result<(), Error>> {
    let why = &kill.message;
    Some(match kill.state() {
        KillState::Pending | KillState::Claimed => return None,
        KillState::Killed => Ok(()),
        KillState::NoSession => Err(no_session(format!("no {session}: {why}"))),
        KillState::Failed => Err(Error::ChangeRefused(format!("cannot kill {session}: {why}"))),
        KillState::Expired => Err(Error::ChangeRefused(format!(
            "cannot kill {session}: its agent is unreachable or too old for KILL, so the request expired without \
             running; check that the agent is running and upgraded"
        ))),
        KillState::Unknown => Err(Error::KillUnknown(format!("the attempt to kill {session} failed: {why}"))),
    })
}

/// The error for a plain `KILL` that matched no Unum query. Points to `ON NODE` if a database session has the ID.
pub(crate) fn no_query(state: &State, rights: &Rights, id: QueryId, query_only: bool) -> Error {
    let has_session =
        |node: &&NodeKey| node.node_type.as_str() != REPLICA_TYPE && state.session(node, id.into()).is_some();
    let what = if query_only { "KILL QUERY" } else { "KILL" };
    let nodes = state.nodes_with_sessions().filter(has_session).take(SUGGESTIONS_MAX);
    let statements: Vec<String> = nodes.map(|node| format!("{what} {id} ON NODE '{node}'")).collect();
    if statements.is_empty() || rights.seen(processlist::TABLE.name) != TableVisibility::All {
        return Error::NoQuery(id);
    }
    no_session(format!(
        "no Unum query has ID {id}; to kill the database session with that ID, run {}",
        statements.join(" or ")
    ))
}
