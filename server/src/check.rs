//! `unumd check`: offline verification of a stopped replica's data directory.
//!
//! It reads all data with the same checks as at startup and reports the contents. It neither joins a cluster nor
//! commits anything.

use std::path::Path;

use crate::bootstrap::restore::{Inspected, inspect};

/// Checks a data directory and describes it, one fact per line.
pub(crate) async fn run(path: &Path, key_file: Option<&Path>) -> anyhow::Result<String> {
    anyhow::ensure!(
        path.is_dir(),
        "{} is not a directory; set --data-dir to a replica's data directory",
        path.display()
    );
    let Inspected { identity, report, .. } = inspect(path, key_file).await?;
    Ok(format!("cluster {}\nreplica {}\n{report}", identity.cluster_id, identity.replica))
}
