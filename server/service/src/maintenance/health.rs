//! Health checks that raise alarms for this replica's disk, certificate expiry and the catalog size.
//!
//! A leader with a full or slow disk transfers leadership to another voter. All replicas share their alarms, so it
//! never chooses a voter that would transfer leadership again, and it remains leader if all are affected.

use std::time::Duration;

use tokio::time::Instant;
use unum_common::disk::DiskSpace;
use unum_common::tunable::Tunable;
use unum_common::{clock, ticker};
use unum_proto::pki::tls::{Certificates, IdentityMap};
use unum_raft::{Alarm, AlarmKind, Group};

use crate::ingest::quota::Limits;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Consecutive failed disk checks before transferring leadership, since each transfer briefly interrupts service.
const FAILED_CHECKS_MIN: u32 = 3;

/// How long a replica keeps leading with a slow disk after it has transferred leadership once. Disks that are slow only
/// under a leader's load would otherwise pass leadership around. A full disk has no pause, because it rejects all pushes.
const SLOW_DISK_PAUSE: Duration = Duration::from_secs(120);

/// Latency above which a write is slow. Slow writes delay every client.
const SLOW: Duration = Duration::from_millis(500);

/// Consecutive checks with slow writes before the disk counts as slow.
const SLOW_CHECKS_MIN: u32 = 10;

/// Quota usage that raises `catalog_full`. Pushes from a single address are already rejected at 75%.
const FULL_PERCENT: u64 = 70;

/// How long before expiry a certificate is due for renewal. It allows for an absent operator.
const EXPIRY_WARNING: Duration = Duration::from_secs(30 * 24 * 3600);

/// Whether writes are slow, and have been for a while.
#[derive(Debug, Default)]
struct Pace {
    slow_looks: u32,
    longest: Duration,
}

impl Pace {
    /// Records the slowest write since the last check. Returns the latency if writes are persistently slow.
    fn observe(&mut self, longest: Option<Duration>) -> Option<Duration> {
        match longest {
            // An idle interval is no evidence of recovery.
            None => {}
            Some(longest) if longest < SLOW => *self = Self::default(),
            Some(longest) => *self = Self { slow_looks: self.slow_looks + 1, longest: self.longest.max(longest) },
        }
        (self.slow_looks >= SLOW_CHECKS_MIN).then_some(self.longest)
    }
}

/// Monitors the disk, catalog size and certificate expiry until the replica stops.
pub async fn run(group: Group, disk: DiskSpace, limits: Tunable<Limits>, certificates: Option<Certificates>) {
    let (mut pace, mut bad_for) = (Pace::default(), 0);
    let (mut transferred_at, mut failed_target) = (None::<Instant>, None);
    loop {
        ticker::next(POLL_INTERVAL).await;
        group.raise(AlarmKind::DiskFull, disk.exhausted().map(|_| disk.free_bytes()));
        let slow = pace.observe(group.longest_write());
        group.raise(AlarmKind::SlowDisk, slow.map(|longest| longest.as_millis() as u64));
        check_catalog(&group, limits.get().catalog_bytes);
        let hours = certificates.as_ref().and_then(|certificates| expires_soon(certificates, clock::now_us()));
        group.raise(AlarmKind::CertificateEnds, hours);

        let may_be_slow = transferred_at.is_some_and(|at| at.elapsed() < SLOW_DISK_PAUSE);
        let must_transfer = |alarm: &Alarm| alarm.is_of_disk() && !(may_be_slow && alarm.kind == AlarmKind::SlowDisk);
        let why = group.own_alarms().into_iter().find(must_transfer).filter(|_| group.leads());
        bad_for = if why.is_some() { bad_for + 1 } else { 0 };
        let Some(why) = why.filter(|_| bad_for >= FAILED_CHECKS_MIN) else { continue };
        // After a failure, prefer another voter.
        let Some(to) = group.healthy_followers().into_iter().min_by_key(|id| Some(*id) == failed_target) else {
            continue;
        };
        match group.transfer_leader(Some(to)).await {
            Ok(leader) => {
                (transferred_at, failed_target) = (Some(Instant::now()), None);
                tracing::warn!(%why, leader = u64::from(leader), "leadership transferred to a replica with a healthy disk")
            }
            Err(error) => {
                failed_target = Some(to);
                tracing::warn!(%error, %why, to = u64::from(to), "leadership transfer failed; retrying");
            }
        }
    }
}

/// Returns the hours until the certificate expires, if that is soon.
fn expires_soon(certificates: &Certificates, now_us: i64) -> Option<u64> {
    let (from, until) = certificates.holds()?;
    let soon = match *certificates.naming() {
        IdentityMap::Own => EXPIRY_WARNING,
        // An external CA may issue certificates that last only hours, and renew them with a third of their lifetime
        // left. If only a sixth is left, the renewal was missed.
        IdentityMap::Rules(..) => EXPIRY_WARNING.min(until.saturating_sub(from) / 6),
    };
    hours_left(until, soon, now_us)
}

fn hours_left(until: Duration, soon: Duration, now_us: i64) -> Option<u64> {
    let left = until.saturating_sub(Duration::from_micros(u64::try_from(now_us).unwrap_or(0)));
    (left < soon).then_some(left.as_secs() / 3600)
}

/// Reports this replica's capacity. Only the leader raises the alarm for a nearly full catalog.
fn check_catalog(group: &Group, own: u64) {
    group.set_capacity(own);
    let (has, may_have) = (group.state_reader().newest().charged_bytes(), group.cluster_capacity(own));
    let is_full = group.leads() && has > may_have / 100 * FULL_PERCENT;
    group.raise(AlarmKind::CatalogFull, is_full.then_some(has));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_writes_are_reported_only_when_sustained() {
        let mut pace = Pace::default();
        let long = Duration::from_millis(700);
        for _ in 1..SLOW_CHECKS_MIN {
            assert_eq!(pace.observe(Some(long)), None);
        }
        assert_eq!(pace.observe(None), None);
        assert_eq!(pace.observe(Some(SLOW)), Some(long));
        assert_eq!(pace.observe(None), Some(long));
        assert_eq!(pace.observe(Some(Duration::from_millis(3))), None);
        assert_eq!(pace.observe(Some(long)), None);
    }

    #[test]
    fn certificate_expiry_is_reported_30_days_ahead() {
        let (day, until) = (24 * 3_600_000_000, Duration::from_secs(100 * 24 * 3600));
        let told = [70, 71, 100, 101].map(|at| hours_left(until, EXPIRY_WARNING, at * day));
        assert_eq!(told, [None, Some(29 * 24), Some(0), Some(0)]);
    }
}
