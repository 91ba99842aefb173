//! `unumd check`: a look at the directory of a replica that does not run.
//!
//! It reads everything as a start would, with every check that a start makes, and says what is there. It joins nothing
//! and decides nothing.

use std::path::Path;

use crate::bootstrap::restore::{Inspected, inspect};

/// What is in the directory, one fact a line.
pub async fn run(path: &Path, key_file: Option<&Path>) -> anyhow::Result<String> {
    anyhow::ensure!(
        path.is_dir(),
        "{} is not a directory; set --data-dir to a replica's data directory",
        path.display()
    );
    let Inspected { identity, report, .. } = inspect(path, key_file).await?;
    Ok(format!("cluster {}\nreplica {}\n{report}", identity.cluster_id, identity.replica))
}
