//! `KILL … ON NODE` for a node's database, if its source has `allow_kill = true`.

use std::sync::Arc;

use tokio_util::task::AbortOnDropHandle;
use unum_host::Program;
use unum_sdk::kill::KillOutcome;

use super::manifest::NodeSpec;
use super::push_loop::Node;
use crate::readers::kill::kill;

/// Answers kill requests once the agent holds the node's lease. Without the opt-in, it answers with a refusal.
pub(super) fn start(node: &mut Node, spec: &NodeSpec, program: &Program) -> Result<(), String> {
    // At most one source of a node publishes `processlist`.
    let Some(source) = spec.sources.iter().find(|source| source.has_sessions()) else { return Ok(()) };
    let database = Arc::new(if source.allow_kill { source.engine().sessions(source, program)? } else { None });
    let refusal = format!(
        "its agent does not allow it; to set allow_kill = true, run on the agent's host: unum database allow {}/{} kill \
         --admin USER",
        spec.node_type, spec.id
    );
    let handle = move |request, deadline| {
        let (database, refusal) = (Arc::clone(&database), refusal.clone());
        // A separate task, so that a panic in a driver does not end the subscription.
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            match database.as_deref() {
                Some(database) => kill(database, &request, deadline).await,
                None => KillOutcome::Failed(refusal),
            }
        }));
        async {
            task.await.unwrap_or_else(|error| KillOutcome::Unknown(format!("internal error in the agent: {error}")))
        }
    };
    node.when_registered(move |publisher| Box::pin(publisher.serve_kills(handle)));
    Ok(())
}
