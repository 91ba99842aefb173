//! Process faults: kill, pause and restart.

use crate::harness::cluster::{Cluster, signal};

/// Kills the replicas with SIGKILL and waits for them to exit.
pub fn kill(cluster: &mut Cluster, targets: &[u64]) -> anyhow::Result<()> {
    for id in targets {
        cluster.kill(*id)?;
    }
    Ok(())
}

/// Sends SIGSTOP to each replica, and returns once all have stopped.
pub fn pause(cluster: &Cluster, targets: &[u64]) -> anyhow::Result<Vec<Paused>> {
    let stop = |id: &u64| {
        // Create the guard first, so that the process is resumed even if waiting for it to stop fails.
        let paused = Paused(cluster.process(*id)?.id());
        signal(paused.0, "STOP")?;
        Ok(paused)
    };
    targets.iter().map(stop).collect()
}

/// A rolling restart with SIGTERM.
pub fn restart(cluster: &mut Cluster, targets: &[u64]) -> anyhow::Result<()> {
    for id in targets {
        let code = cluster.stop(*id)?;
        anyhow::ensure!(code == Some(0), "replica {id} exited with {code:?} on SIGTERM");
        cluster.spawn(*id)?;
    }
    Ok(())
}

/// A process paused with SIGSTOP. Dropping this resumes it.
#[derive(Debug)]
pub struct Paused(u32);

impl Drop for Paused {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = signal(self.0, "CONT");
    }
}
