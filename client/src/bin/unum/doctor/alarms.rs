//! Assigns each server alarm to a check, with a verdict and a remedy.

use super::report::Verdict::{self, Failed, Warning};
use super::survey::Alarm;

pub(super) const QUORUM: &str = "quorum";
pub(super) const PEER_LATENCY: &str = "peer latency";
pub(super) const DISK: &str = "disk";
pub(super) const CERTIFICATES: &str = "certificates";
pub(super) const OTHER: &str = "other alarms";

const REISSUE: &str = "run `unum cert issue replica/ID --host HOST --authority DIR --out DIR`, install the files and \
                       send SIGHUP; see docs/operate/SECURITY.md#certificate-expiry-and-rotation";

/// Returns the name of the check, the verdict and the remedy.
pub(super) fn classify(alarm: &Alarm) -> (&'static str, Verdict, &'static str) {
    match alarm.name.as_str() {
        "silent" => (QUORUM, Failed, "start that replica and check that its peer port is open, or replace it"),
        "no_leader" => (QUORUM, Failed, "start the missing voters and check that their peer ports are open"),
        "peer_latency" => (
            PEER_LATENCY,
            Failed,
            "fix the network, or apply the WAN preset to every replica; see docs/operate/CLUSTERING.md#network-latency",
        ),
        "disk_full" => (DISK, Failed, "free disk space, lower storage.disk_reserve_bytes, or drop tables or nodes"),
        "slow_disk" => (DISK, Failed, "stop competing I/O, or move the data directory to a faster disk"),
        "history_skipped" => (DISK, Warning, "free disk space, lower ALTER HISTORY SIZE, or check the replica's log"),
        "certificate_ends" if alarm.value == 0 => (CERTIFICATES, Failed, REISSUE),
        "certificate_ends" => (CERTIFICATES, Warning, REISSUE),
        "no_signer" => (CERTIFICATES, Failed, REISSUE),
        "insecure" => {
            (CERTIFICATES, Warning, "enable mTLS; see docs/operate/SECURITY.md#enable-mtls-on-an-existing-cluster")
        }
        "catalog_full" => (OTHER, Warning, "query catalog_usage, then drop data or raise limits.catalog_bytes_max"),
        "history_behind" => (OTHER, Warning, "add CPU, use a faster disk, or raise the sample interval"),
        "history_incomplete" => (OTHER, Warning, "wait for the copy, and start or remove unreachable members"),
        "history_lost" => (OTHER, Warning, "restore the history directory; see docs/reference/HISTORY.md"),
        "history_retention" => (OTHER, Warning, "raise ALTER HISTORY SIZE, free disk space, or lower RETENTION"),
        "notifications_failing" => (OTHER, Warning, "run `unumd test-alert --config FILE` on that replica's host"),
        "notifications_differ" => (OTHER, Failed, "copy the alert settings to that replica and send it SIGHUP"),
        "rule_failing" | "rule_truncated" => (OTHER, Failed, "query inspection.rules, then fix or disable each rule"),
        "guard_late" => (OTHER, Failed, "see docs/reference/ROLLOUTS.md"),
        "rule_stalled" => (OTHER, Failed, "see docs/reference/RULES.md#when-rules-run"),
        "clock_offset" => (OTHER, Failed, "synchronize the clocks of replicas and alert destinations with NTP"),
        "old_cluster_running" => {
            (OTHER, Warning, "keep the old data directories; once they are unused, inspect them with `unumd recover`")
        }
        "overloaded" => (OTHER, Failed, "push less often, or give the replicas more CPU or faster disks"),
        "duplicate_replica" => {
            (OTHER, Failed, "stop the copy; see docs/operate/CLUSTERING.md#change-a-replicas-address")
        }
        "from_the_past" | "copied" | "left_behind" => {
            (OTHER, Failed, "see docs/operate/BACKUP.md#rolled-back-or-copied-data-directories")
        }
        // A newer server can have more alarms.
        _ => (OTHER, Failed, "see docs/operate/MONITORING.md#alarms"),
    }
}
