//! Acquiring and releasing the lease on a node name, with an instance ID that survives restarts.

use std::path::Path;
use std::time::Duration;

use unum_host::{Program, SharedFile};
use unum_sdk::{Client, Error, NodeDescription, OwnInstance, Publisher, TableSnapshot, state_directory};

use super::push_loop::TTL_INTERVALS;

/// The minimum default TTL of a continuously published node, long enough to survive a failover.
pub const LIVE_TTL_MIN: Duration = Duration::from_secs(10);

/// The publishing command. Two commands are distinct publishers even for the same node.
#[derive(Debug, Clone, Copy)]
pub enum Kind {
    /// `unum agent`.
    Agent,
    /// `unum push`.
    Push,
    /// `unum render`.
    Render,
}

/// How long a stopping publisher tries to release its lease.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long the agent tries to mark a node as retired, long enough to survive a failover.
const RETIRE_TIMEOUT: Duration = Duration::from_secs(5);

/// Fails if the state directory is unresponsive. This process opens a file there directly and would block in the
/// kernel.
pub async fn state_answers(program: &Program, state_dir: Option<&Path>) -> Result<(), Error> {
    let directory = state_dir.map_or_else(state_directory, Path::to_owned);
    match SharedFile::new(program, directory.join("instance"), 1).hangs().await {
        true => Err(Error::Refused(format!(
            "state directory {} is not responding; choose a different --state-dir",
            directory.display()
        ))),
        false => Ok(()),
    }
}

/// Creates a publisher whose instance ID persists in the state directory. If the default directory is unusable, uses a
/// per-process ID.
pub fn publisher(
    client: &Client,
    node: NodeDescription,
    kind: Kind,
    state_dir: Option<&Path>,
) -> Result<Publisher, Error> {
    let default_interval = Duration::from_millis(node.ttl_ms.into()) / TTL_INTERVALS;
    let publisher = client.publisher(node).with_backoff_limit(default_interval);
    let key = &publisher.node().key;
    let kind = match kind {
        Kind::Agent => "agent",
        Kind::Push => "push",
        Kind::Render => "render",
    };
    let file = format!("{kind}-{}-{}.instance", key.node_type, key.id);
    let instance = match (state_dir, state_directory()) {
        (Some(directory), _) => OwnInstance::kept_in(&directory.join(file))?,
        (None, directory) => match OwnInstance::kept_in(&directory.join(file)) {
            Ok(instance) => instance,
            Err(error) => {
                tracing::warn!(
                    %error,
                    "cannot store the instance ID, so a restarted publisher may have to wait for the node's TTL \
                     to expire; pass a writable --state-dir that no other publisher of this node uses"
                );
                OwnInstance::of_process()
            }
        },
    };
    let remedy = format!(
        "To replace a live publisher, pass --take-over, or run `unum node remove {key}`, which deletes the node's rows. \
         To publish another node, pass --id. To add a table to an agent's node instead, add a file source to its \
         agent.toml, or use `unum agent --table` if it has no such file"
    );
    Ok(publisher.with_instance(instance).with_lease_remedy(remedy))
}

/// Marks the node as retired, so that its absence raises no alert. Failures are only logged.
pub(super) async fn retire(publisher: &mut Publisher, tables: Vec<TableSnapshot>) {
    publisher.set_label(NodeDescription::RETIRED_LABEL, "true".to_owned());
    let why = match tokio::time::timeout(RETIRE_TIMEOUT, publisher.push(tables)).await {
        Ok(Ok(_)) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "timed out".to_owned(),
    };
    let node = &publisher.node().key;
    tracing::warn!(%node, why, "cannot mark the node as retired; unless another agent publishes it, run `unum node remove`");
}

/// Releases the lease so that a successor can take over immediately. Failures are only logged.
pub async fn release(publisher: &mut Publisher) {
    match tokio::time::timeout(RELEASE_TIMEOUT, publisher.release()).await {
        Ok(Ok(_)) => {}
        Ok(Err(error)) => tracing::warn!(%error, "cannot release the lease; it will expire after the node's TTL"),
        Err(_) => tracing::warn!("timed out releasing the lease; it will expire after the node's TTL"),
    }
}
