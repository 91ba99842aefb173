//! The `overloaded` alarm, raised while the push queue or the HTTP port keeps refusing requests, or nodes are paced.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use unum_common::ticker;
use unum_raft::{AlarmKind, Group};

const PERIOD: Duration = Duration::from_secs(5);

/// For how many periods the pace must stay above 1. A failover or a fleet-wide change can raise it for a while.
const PACED_PERIODS_MIN: u32 = 12;

/// Counts the requests that were refused for lack of room. Clones share the count.
#[derive(Debug, Clone, Default)]
pub struct ShedPushes(Arc<AtomicU64>);

impl ShedPushes {
    pub fn count(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Updates the overload alarm until the replica stops. The alarm requires shed pushes in two consecutive periods,
    /// because an election also delays pushes. A longer time without a leader has its own alarm.
    pub(super) async fn watch(self, group: Group) {
        let (mut previous, mut paced_periods) = (0, 0u32);
        loop {
            ticker::next(PERIOD).await;
            let shed = self.0.swap(0, Ordering::Relaxed);
            let shed = if group.has_quorum_contact() { shed } else { 0 };
            let pace = group.state_reader().newest().pace();
            let mut detail = String::new();
            if pace > 1.0 {
                paced_periods = paced_periods.saturating_add(1);
                detail = format!("the pace is {pace}, so rows are older and crashes are noticed later");
            } else {
                paced_periods = 0;
            }
            group.set_alarm_detail(AlarmKind::Overloaded, detail);
            let is_paced = paced_periods >= PACED_PERIODS_MIN && group.leads();
            group.raise(AlarmKind::Overloaded, (is_paced || (previous > 0 && shed > 0)).then_some(shed));
            previous = shed;
        }
    }
}
