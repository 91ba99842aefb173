//! Acquiring and releasing the lease on a node name, with an instance ID that survives restarts.

use std::path::Path;
use std::time::Duration;

use unum_host::{Program, SharedFile};
use unum_sdk::{Client, Error, NodeDescription, OwnInstance, Publisher, state_directory};

/// The shortest TTL of a node that is kept alive and names none: a failover must not make it stale.
pub const LIVE_TTL_MIN: Duration = Duration::from_secs(10);

/// What publishes: an agent and a push under one name are two publishers.
#[derive(Debug, Clone, Copy)]
pub enum Kind {
    /// `unum agent`.
    Agent,
    /// `unum push`.
    Push,
}

/// How long a publisher that ends tries to give its name back.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(500);

/// Says no where the state directory does not answer: this process itself keeps a file open there, and would stand in the kernel.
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

/// A node's publisher. It has the instance that is kept in the state directory; where none can be kept there, and none was named,
/// that of this process.
pub fn publisher(
    client: &Client,
    node: NodeDescription,
    kind: Kind,
    state_dir: Option<&Path>,
) -> Result<Publisher, Error> {
    let publisher = client.publisher(node);
    let key = &publisher.node().key;
    let kind = match kind {
        Kind::Agent => "agent",
        Kind::Push => "push",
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
    Ok(publisher.with_instance(instance))
}

/// Gives the name back, so that whoever comes next has it at once. What comes of it is told, and ends nothing.
pub async fn release(publisher: &mut Publisher) {
    match tokio::time::timeout(RELEASE_TIMEOUT, publisher.release()).await {
        Ok(Ok(_)) => {}
        Ok(Err(error)) => tracing::warn!(%error, "cannot release the lease; it will expire after the node's TTL"),
        Err(_) => tracing::warn!("timed out releasing the lease; it will expire after the node's TTL"),
    }
}
