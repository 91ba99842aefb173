//! Why the agent's configuration file is not in effect. Each node reports it, so that it shows in `cluster_agents`.

use tokio::sync::watch;

/// The current problem, if any. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct FileProblem(watch::Sender<Option<String>>);

impl FileProblem {
    pub(super) fn set(&self, problem: Option<String>) {
        self.0.send_replace(problem);
    }

    pub(super) fn get(&self) -> Option<String> {
        self.0.borrow().clone()
    }
}
