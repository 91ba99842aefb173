//! Tells the streams of settings when this replica is cut off. They would otherwise stay open, and miss every change.

use std::time::Duration;

use tokio::sync::watch;
use unum_common::ticker;
use unum_raft::Group;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// This many polls in a row outlast an election, after which a whole fleet need not reconnect.
const POLLS_WITHOUT_LEADER: u32 = 4;

/// Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Isolation(watch::Sender<bool>);

impl Isolation {
    pub async fn run(self, group: Group) {
        let mut polls = 0_u32;
        loop {
            ticker::next(POLL_INTERVAL).await;
            polls = if group.reachable_leader().is_some() { 0 } else { polls.saturating_add(1) };
            let is_isolated = polls >= POLLS_WITHOUT_LEADER;
            self.0.send_if_modified(|known| std::mem::replace(known, is_isolated) != is_isolated);
        }
    }

    /// Completes while the replica has no contact with a quorum.
    pub(super) async fn wait(&self) {
        self.0.subscribe().wait_for(|is_isolated| *is_isolated).await.expect("`self` holds the sender");
    }
}
