//! Replica health alarms.
//!
//! Each replica sends its alarms with its progress reports, so they propagate even when the cluster cannot commit.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

/// The condition that an alarm reports. Each variant also documents the alarm's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AlarmKind {
    /// Free disk space is below the reserve. Value: free bytes.
    DiskFull,
    /// Disk writes are persistently slow. Value: the longest write, in milliseconds.
    SlowDisk,
    /// The catalog is close to its quota. Value: its size in bytes.
    CatalogFull,
    /// The leader cannot reach a member. Value: the member's id.
    Silent,
    /// No leader with a quorum is reachable. Value: the duration in seconds.
    NoLeader,
    /// The data directory was rolled back. Value: the minimum number of lost entries.
    FromThePast,
    /// The data directory was copied. Value: the number of voters yet to report this replica's last log position.
    Copied,
    /// The cluster continued without entries that this replica committed. Value: their number.
    LeftBehind,
    /// Authentication is disabled.
    Insecure,
    /// A certificate of this replica expires soon. Value: the remaining hours.
    CertificateEnds,
    /// Two processes recently ran as the same replica. Value: that replica's id.
    DuplicateReplica,
    /// The round trip to a member is close to the heartbeat interval, or longer. Value: the round-trip time in
    /// milliseconds.
    PeerLatency,
    /// The push queue keeps rejecting pushes, or nodes are paced. Value: the number rejected in five seconds.
    Overloaded,
    /// No member has a key for signing certificates.
    NoSigner,
    /// The latest samples were not written to this replica's disk. Value: the number of consecutive skipped samples.
    HistorySkipped,
    /// This replica has lacked the files of some samples for a while. Value: the number of samples.
    HistoryIncomplete,
    /// This replica cannot deliver alerts. Value: the number of failing destinations.
    NotificationsFailing,
    /// No member has the files of some recent samples. Value: the number of samples.
    HistoryLost,
    /// Samples expire before the retention period ends. Value: the length of the retained history in seconds.
    HistoryRetention,
    /// The last evaluation of some rules failed. Value: the number of rules.
    RuleFailing,
    /// Some rules returned more rows than they can record. Value: the number of rules.
    RuleTruncated,
    /// Some enabled rules have missed two evaluations. Value: their number.
    RuleStalled,
    /// This replica lacks alert destinations that other members have. Value: the number of missing destinations.
    NotificationsDiffer,
    /// The wall clock differs from the clocks of most members, or of the alert destinations. Value: the offset in
    /// seconds.
    ClockOffset,
    /// A member of the cluster that this one was recovered or restored from has made contact recently. Value: 1 if that
    /// cluster was not fenced.
    OldClusterRunning,
    /// A recent sample was still unwritten when the next one was due. Value: how long the sample had waited, in
    /// seconds.
    HistoryBehind,
    /// The guards of some rollouts have missed two evaluations. Value: their number.
    GuardLate,
}

pub(crate) const ORIGINAL_RUNNING: &str = "a restored cluster and its original are both running, and each may have writes \
    that the other lacks; stop the unwanted one, and keep its data directories. A restore cannot repair a member: use \
    `unum member replace` for that";

impl AlarmKind {
    /// Every kind of alarm.
    pub const ALL: [Self; 27] = [
        Self::DiskFull,
        Self::SlowDisk,
        Self::CatalogFull,
        Self::Silent,
        Self::NoLeader,
        Self::FromThePast,
        Self::Copied,
        Self::LeftBehind,
        Self::Insecure,
        Self::CertificateEnds,
        Self::DuplicateReplica,
        Self::PeerLatency,
        Self::Overloaded,
        Self::NoSigner,
        Self::HistorySkipped,
        Self::HistoryIncomplete,
        Self::NotificationsFailing,
        Self::HistoryLost,
        Self::HistoryRetention,
        Self::RuleFailing,
        Self::RuleTruncated,
        Self::RuleStalled,
        Self::NotificationsDiffer,
        Self::ClockOffset,
        Self::OldClusterRunning,
        Self::HistoryBehind,
        Self::GuardLate,
    ];

    /// The name used in SQL and in `docs/operate/MONITORING.md`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::DiskFull => "disk_full",
            Self::SlowDisk => "slow_disk",
            Self::CatalogFull => "catalog_full",
            Self::Silent => "silent",
            Self::NoLeader => "no_leader",
            Self::FromThePast => "from_the_past",
            Self::Copied => "copied",
            Self::LeftBehind => "left_behind",
            Self::Insecure => "insecure",
            Self::CertificateEnds => "certificate_ends",
            Self::DuplicateReplica => "duplicate_replica",
            Self::PeerLatency => "peer_latency",
            Self::Overloaded => "overloaded",
            Self::NoSigner => "no_signer",
            Self::HistorySkipped => "history_skipped",
            Self::HistoryIncomplete => "history_incomplete",
            Self::NotificationsFailing => "notifications_failing",
            Self::HistoryLost => "history_lost",
            Self::HistoryRetention => "history_retention",
            Self::RuleFailing => "rule_failing",
            Self::RuleTruncated => "rule_truncated",
            Self::RuleStalled => "rule_stalled",
            Self::NotificationsDiffer => "notifications_differ",
            Self::ClockOffset => "clock_offset",
            Self::OldClusterRunning => "old_cluster_running",
            Self::HistoryBehind => "history_behind",
            Self::GuardLate => "guard_late",
        }
    }

    /// Whether the leader raises it on behalf of the cluster.
    pub fn is_raised_by_leader(self) -> bool {
        matches!(
            self,
            Self::Silent
                | Self::CatalogFull
                | Self::NoSigner
                | Self::HistoryLost
                | Self::HistoryRetention
                | Self::RuleFailing
                | Self::RuleTruncated
                | Self::RuleStalled
                | Self::GuardLate
        )
    }
}

/// An active health problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Alarm {
    /// The condition.
    pub kind: AlarmKind,
    /// A measurement or id, depending on the kind.
    pub value: u64,
}

impl Alarm {
    /// Whether this alarm makes a replica unsuitable as the target of a leadership transfer.
    pub fn keeps_from_leading(&self) -> bool {
        self.is_of_disk() || matches!(self.kind, AlarmKind::FromThePast | AlarmKind::Copied | AlarmKind::LeftBehind)
    }

    /// Whether this is a disk alarm, on which a leader should transfer leadership.
    pub fn is_of_disk(&self) -> bool {
        matches!(self.kind, AlarmKind::DiskFull | AlarmKind::SlowDisk)
    }
}

impl fmt::Display for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.value;
        match self.kind {
            AlarmKind::DiskFull => write!(
                f,
                "the disk has {value} bytes free, less than storage.disk_reserve_bytes: pushes are rejected while \
                 this replica is the leader; free disk space"
            ),
            AlarmKind::SlowDisk => write!(f, "disk writes are persistently slow, taking up to {value} ms"),
            AlarmKind::CatalogFull => {
                write!(
                    f,
                    "the catalog is nearly full at {value} bytes: pushes that exceed the quota are rejected; drop \
                     unneeded data or raise limits.catalog_bytes_max"
                )
            }
            AlarmKind::Silent => write!(f, "replica {value} is unreachable from the leader"),
            AlarmKind::NoLeader => write!(
                f,
                "no leader for {value} s: writes fail and only `stale` reads are served until a quorum of voters is \
                 reachable"
            ),
            AlarmKind::FromThePast => write!(
                f,
                "the data directory was rolled back and lacks at least {value} log entries: the replica cannot become \
                 leader until it has caught up"
            ),
            AlarmKind::Copied => write!(
                f,
                "the data directory was copied: the replica cannot vote until {value} more voters report its last \
                 known log position"
            ),
            AlarmKind::LeftBehind => write!(
                f,
                "the cluster continued without {value} revisions that this replica committed: the replica is excluded \
                 and its data directory is preserved"
            ),
            AlarmKind::DuplicateReplica => write!(
                f,
                "a copy of replica {value} was started and rejected; stop it, because it can take over if the original stops"
            ),
            AlarmKind::Insecure => {
                write!(f, "started with --insecure: authentication is disabled and every client has full access")
            }
            AlarmKind::PeerLatency => write!(
                f,
                "the round trip to another replica takes {value} ms, too long for raft.heartbeat_interval_ms, so \
                 elections can fail; use the WAN preset (see docs/operate/CLUSTERING.md)"
            ),
            AlarmKind::Overloaded if value == 0 => write!(
                f,
                "pushes arrive faster than they can be committed; push less often or give the replicas more CPU or \
                 faster disks"
            ),
            AlarmKind::Overloaded => write!(
                f,
                "pushes arrive faster than they can be committed, and {value} were rejected in the last 5 s; push \
                 less often or give the replicas more CPU or faster disks"
            ),
            AlarmKind::NoSigner => write!(
                f,
                "no member can sign certificates, so agents cannot enroll or renew; reissue a replica's certificates \
                 with `unum cert issue`"
            ),
            AlarmKind::HistorySkipped => write!(
                f,
                "the last {value} history samples were not written because the disk is nearly full or failing; free \
                 disk space or check the log"
            ),
            AlarmKind::HistoryBehind => write!(
                f,
                "a history sample was still unwritten after {value} s, so samples are late or skipped; give this \
                 replica more CPU or a faster disk, or raise the sample interval"
            ),
            AlarmKind::HistoryIncomplete => write!(
                f,
                "this replica lacks the files of {value} history samples, so it cannot answer queries that need them; \
                 it copies them from other members once they are reachable and its disk has space"
            ),
            AlarmKind::NotificationsFailing => write!(
                f,
                "alerts cannot be delivered to {value} of the configured destinations; see this replica's log, or \
                 run `unumd test-alert` on its host"
            ),
            AlarmKind::HistoryLost => write!(
                f,
                "{value} history samples are lost because no member has their files; restore the history directory \
                 if it was moved or unmounted"
            ),
            AlarmKind::HistoryRetention => write!(
                f,
                "history keeps only {value} s, less than its RETENTION; raise ALTER HISTORY SIZE, free disk space \
                 or exclude a table"
            ),
            AlarmKind::RuleFailing => write!(
                f,
                "{value} of the rules failed, so their problems go undetected; see the messages in \
                 inspection.rules"
            ),
            AlarmKind::RuleTruncated => write!(
                f,
                "{value} of the rules returned too many rows, so some findings are missing; see inspection.rules"
            ),
            AlarmKind::RuleStalled => {
                write!(f, "{value} of the rules have not run for two sample intervals; check the leader's load and log")
            }
            AlarmKind::GuardLate => write!(
                f,
                "{value} of the rollout guards have not run for two sample intervals; check the leader's load and log, \
                 and consider rolling back the unguarded changes"
            ),
            AlarmKind::NotificationsDiffer => write!(
                f,
                "this replica lacks {value} of the alert destinations that other members have; give all replicas \
                 the same [alertmanager] and [[webhook]] settings"
            ),
            AlarmKind::ClockOffset => write!(
                f,
                "this replica's clock differs from those of other hosts by {value} s, so timestamps may be wrong; \
                 synchronize the clocks with NTP"
            ),
            AlarmKind::OldClusterRunning if value > 0 => f.write_str(ORIGINAL_RUNNING),
            AlarmKind::OldClusterRunning => write!(
                f,
                "a member of the replaced cluster was still running and has been fenced; if it had a quorum, its \
                 data directory can contain writes that this cluster lacks"
            ),
            AlarmKind::CertificateEnds if value == 0 => {
                write!(f, "a certificate of this replica has expired or expires within an hour; run `unum cert issue`")
            }
            AlarmKind::CertificateEnds => write!(
                f,
                "a certificate of this replica expires in {value} hours, after which connections will fail; renew it \
                 with `unum cert issue`"
            ),
        }
    }
}

/// The alarms raised by this replica. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Alarms {
    raised: Arc<Mutex<BTreeSet<Alarm>>>,
    pub(super) details: Arc<Mutex<BTreeMap<AlarmKind, String>>>,
}

impl Alarms {
    /// Replaces all alarms of `kind` with one per value.
    pub(crate) fn set(&self, kind: AlarmKind, values: impl IntoIterator<Item = u64>) {
        let mut alarms = self.lock();
        alarms.retain(|alarm| alarm.kind != kind);
        alarms.extend(values.into_iter().map(|value| Alarm { kind, value }));
    }

    pub(crate) fn all(&self) -> Vec<Alarm> {
        self.lock().iter().copied().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<Alarm>> {
        self.raised.lock()
    }
}
