//! Judges a survey. A check that lacks the facts of any member reports that instead of passing.

use std::collections::BTreeSet;
use std::time::Duration;

use super::alarms::{self, CERTIFICATES, DISK, OTHER, PEER_LATENCY, QUORUM};
use super::report::Check;
use super::report::Verdict::{Failed, Unknown, Warning};
use super::survey::{Clock, Survey, unix_time};
use crate::admin::CONFLICTING_CLUSTERS;

/// The clock skew that triggers a warning, because it makes timestamps misleading.
const SKEW_WARNING_S: f64 = 1.0;
/// The clock skew between replicas that fails the check, because it visibly reorders history samples and audit entries
/// after a leader change.
const SKEW_FAILURE_S: f64 = 10.0;

/// The client certificate is reported when this much time, or a sixth of its lifetime if that is shorter, is left.
const EXPIRY_WARNING: Duration = Duration::from_secs(30 * 24 * 3600);

const FIX_QUORUM: &str = "resolve the problems under quorum, then run `unum doctor` again";
const FIX_QUERY: &str = "resolve that error, then run `unum doctor` again";

pub(super) fn all(survey: &Survey) -> Vec<Check> {
    let disk = Check::new(DISK, "no replica reports a full or slow disk");
    vec![
        with_alarms(quorum(survey), QUORUM, survey),
        versions(survey),
        clocks(survey),
        from_alarms(peer_latency(survey), PEER_LATENCY, survey),
        from_alarms(disk, DISK, survey),
        from_alarms(certificates(survey), CERTIFICATES, survey),
        from_alarms(Check::new(OTHER, "none"), OTHER, survey),
    ]
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// A remark about the members that were examined through another replica, if there are any.
fn if_relayed(survey: &Survey, remark: &str) -> String {
    if survey.relayed.is_empty() {
        return String::new();
    }
    format!("; replica {}: {remark}", list(survey.relayed.iter().map(|member| member.id)))
}

/// Marks the check as incomplete unless every member responded.
fn require_all_members(check: &mut Check, survey: &Survey) {
    let missing = survey.missing();
    if survey.replicas.is_empty() {
        check.add(Unknown, "not checked: no replica responded", FIX_QUORUM);
    } else if !missing.is_empty() {
        check.add(Unknown, format!("not checked on replica {}: no response", list(missing)), FIX_QUORUM);
    }
}

/// Adds the alarms that belong to the check `name`.
fn with_alarms(mut check: Check, name: &str, survey: &Survey) -> Check {
    for (id, alarms_of_replica) in survey.alarms() {
        match alarms_of_replica {
            Ok(raised) => {
                for alarm in raised {
                    let (owner, verdict, remedy) = alarms::classify(alarm);
                    if owner == name {
                        check.add(verdict, format!("replica {id} reports {}: {}", alarm.name, alarm.message), remedy);
                    }
                }
            }
            Err(why) => check.add(Unknown, format!("cannot read the alarms of replica {id}: {why}"), FIX_QUERY),
        }
    }
    check
}

/// Completes a check that relies on the alarms of every member.
fn from_alarms(mut check: Check, name: &str, survey: &Survey) -> Check {
    require_all_members(&mut check, survey);
    with_alarms(check, name, survey)
}

fn quorum(survey: &Survey) -> Check {
    let voters = survey.members().iter().filter(|member| member.role != "learner").count();
    let spare = voters.saturating_sub(1) / 2;
    let passed =
        format!("all members respond and a linearizable read succeeded; voters: {voters}, failures tolerated: {spare}");
    let relayed = if_relayed(survey, "not reachable from this host, so examined through the cluster");
    let mut check = Check::new(QUORUM, format!("{passed}{relayed}"));
    let verdict = if survey.replicas.is_empty() { Failed } else { Warning };
    for (endpoint, why) in &survey.dead_endpoints {
        let remedy =
            "check the address, the credentials and that the replica is running; see docs/operate/TROUBLESHOOTING.md";
        let why = why.strip_prefix(&format!("{endpoint}: ")).unwrap_or(why);
        check.add(verdict, format!("endpoint {endpoint} does not respond: {why}"), remedy);
    }
    if survey.replicas.is_empty() {
        return check;
    }
    for id in survey.missing() {
        let remedy = format!(
            "start replica {id} and add its client address to --endpoints; if it is permanently lost, see \
             docs/operate/CLUSTERING.md#replace-a-failed-replica"
        );
        check.add(Failed, format!("replica {id} does not respond"), remedy);
    }
    let found: BTreeSet<_> = survey.replicas.iter().filter_map(|replica| replica.status.cluster_id).collect();
    let clusters: BTreeSet<_> = found.iter().chain(&survey.expected_cluster).collect();
    if found.is_empty() {
        check.add(Failed, "the cluster is not bootstrapped", "run `unum init` once");
    } else if clusters.len() > 1 {
        check.add(Failed, format!("conflicting cluster IDs: {}", list(clusters)), CONFLICTING_CLUSTERS);
    } else if let Err(why) = &survey.read {
        let remedy = format!(
            "start or reconnect replicas until {} of the {voters} voters can reach each other; if they are permanently \
             lost, see docs/operate/BACKUP.md#disaster-recovery-after-quorum-loss",
            voters / 2 + 1
        );
        check.add(Failed, format!("a linearizable read failed: {why}"), remedy);
    }
    check
}

fn versions(survey: &Survey) -> Check {
    let versions: BTreeSet<_> = survey.versions().map(|(_, version)| version).collect();
    let mut check = Check::new("versions", format!("all members run {}", list(&versions)));
    require_all_members(&mut check, survey);
    if versions.len() > 1 {
        let each = survey.versions().map(|(id, version)| format!("replica {id} runs {version}"));
        check.add(Warning, list(each), "complete the upgrade; see docs/operate/UPGRADES.md#rolling-upgrade");
    }
    match &survey.upgrade {
        Ok(upgrade) => {
            let levels = upgrade.members.iter().map(|member| Some(member.build.as_ref().ok()?.feature_level_max));
            // `None` sorts first, so an unreachable member prevents this warning.
            if let Some(supported) = levels.min().flatten().filter(|level| *level > upgrade.feature_level) {
                let level = upgrade.feature_level;
                check.add(
                    Warning,
                    format!("the cluster is at feature level {level}, but all members support level {supported}"),
                    "run `unum upgrade finalize` when you no longer need to roll back",
                );
            }
        }
        Err(_) if survey.replicas.is_empty() => {}
        Err(_) if survey.read.is_err() => check.add(Unknown, "reading the feature level needs a quorum", FIX_QUORUM),
        Err(why) => check.add(Unknown, format!("cannot read the feature level: {why}"), FIX_QUERY),
    }
    check
}

/// The largest difference between two clocks that measurement errors cannot explain.
fn skew_s(clocks: &[Clock]) -> f64 {
    let gaps = clocks.iter().flat_map(|a| clocks.iter().map(|b| (a.offset_s - a.error_s) - (b.offset_s + b.error_s)));
    gaps.fold(0.0, f64::max)
}

fn clocks(survey: &Survey) -> Check {
    const REMEDY: &str = "synchronize the clocks with NTP; `timedatectl` shows the state on each host";
    let measured = || survey.replicas.iter().filter_map(|r| Some((r.status.replica, *r.clock.as_ref().ok()?)));
    let offsets = list(measured().map(|(id, clock)| format!("replica {id} {:+.3} s", clock.offset_s)));
    let relayed = if_relayed(survey, "covered only by the alarm clock_offset");
    let mut check = Check::new("clocks", format!("relative to this host: {offsets}{relayed}"));
    require_all_members(&mut check, survey);
    for replica in &survey.replicas {
        let id = replica.status.replica;
        match &replica.clock {
            Ok(clock) if clock.error_s > SKEW_WARNING_S / 2.0 => check.add(
                Unknown,
                format!("replica {id} takes {:.1} s to respond, too long to compare clocks", clock.error_s * 2.0),
                "check the replica's load, or run `unum doctor` on a closer host",
            ),
            Ok(_) => {}
            Err(why) => check.add(Unknown, format!("cannot read the clock of replica {id}: {why}"), FIX_QUERY),
        }
    }
    let mut clocks: Vec<_> = measured().map(|(_, clock)| clock).collect();
    let between_replicas = skew_s(&clocks);
    clocks.push(Clock { offset_s: 0.0, error_s: 0.0 });
    if between_replicas > SKEW_WARNING_S {
        let verdict = if between_replicas > SKEW_FAILURE_S { Failed } else { Warning };
        let message = format!("the replicas differ by {between_replicas:.1} s; relative to this host: {offsets}");
        check.add(verdict, message, REMEDY);
    } else if skew_s(&clocks) > SKEW_WARNING_S {
        check.add(Warning, format!("this host differs from the cluster: {offsets}"), REMEDY);
    }
    check
}

fn peer_latency(survey: &Survey) -> Check {
    if survey.members().len() == 1 {
        return Check::skipped(PEER_LATENCY, "the cluster has one member");
    }
    let mut check =
        Check::new(PEER_LATENCY, "no replica reports round trips above two thirds of the heartbeat interval");
    // A probe that gets no reply raises no latency alarm.
    let mut raised = survey.alarms().flat_map(|(_, raised)| raised.iter().flatten());
    let is_partitioned = survey.read.is_err() || raised.any(|alarm| alarms::classify(alarm).0 == QUORUM);
    if is_partitioned && !survey.replicas.is_empty() && survey.missing().is_empty() {
        check.add(Unknown, "not measured between replicas that cannot reach each other", FIX_QUORUM);
    }
    check
}

fn certificates(survey: &Survey) -> Check {
    let Some(certificates) = &survey.certificates else {
        return Check::skipped(CERTIFICATES, "the cluster does not use TLS");
    };
    let mut check = Check::new(CERTIFICATES, "no certificate of a replica or of this client expires soon");
    let remedy = "check this host's clock, then run `unum cert issue user/NAME --authority DIR --out DIR`";
    if let Err(invalid) = certificates.check_validity() {
        check.add(Failed, format!("this client: {invalid}"), remedy);
    } else if let Some(validity) = certificates.validity() {
        let left = validity.not_after.saturating_sub(unix_time());
        if left < EXPIRY_WARNING.min(validity.not_after.saturating_sub(validity.not_before) / 6) {
            check.add(Warning, format!("this client's certificate expires in {} hours", left.as_secs() / 3600), remedy);
        }
    }
    check
}

#[cfg(test)]
mod tests {
    use unum_sdk::{ClusterId, FeatureLevel, MemberStatus, ReplicaStatus, UpgradeStatus};

    use super::super::survey::{Alarm, Relayed, Replica};
    use super::*;

    fn healthy() -> Survey {
        let member = |id: u64| MemberStatus { id: id.into(), addr: String::new(), role: "follower".into() };
        let replica = |id: u64| Replica {
            status: ReplicaStatus {
                cluster_id: Some(ClusterId::from(std::num::NonZeroU64::MIN)),
                replica: id.into(),
                version: "0.2.0".into(),
                term: 1,
                leader: Some(1.into()),
                revision: 1,
                state_hash: 0,
                members: (1..=3).map(member).collect(),
                alarms: Vec::new(),
            },
            clock: Ok(Clock { offset_s: 0.0, error_s: 0.001 }),
            alarms: Ok(Vec::new()),
        };
        Survey {
            replicas: (1..=3).map(replica).collect(),
            relayed: Vec::new(),
            dead_endpoints: Vec::new(),
            read: Ok(()),
            upgrade: Ok(UpgradeStatus::new(FeatureLevel::NEWEST, Vec::new())),
            expected_cluster: None,
            certificates: None,
        }
    }

    fn raise(survey: &mut Survey, name: &str, value: u64) {
        survey.replicas[0].alarms = Ok(vec![Alarm { name: name.into(), value, message: "a\nok b".into() }]);
    }

    /// Makes replica 3 reachable only through the cluster.
    fn relay(survey: &mut Survey, version: &str, alarm: Option<&str>) {
        let alarms = alarm.into_iter().map(|name| Alarm { name: name.into(), value: 1, message: String::new() });
        survey.replicas.truncate(2);
        survey.relayed.push(Relayed { id: 3.into(), version: version.into(), alarms: Ok(alarms.collect()) });
    }

    /// Each case lists the first label of every check: quorum, versions, clocks, peer latency, disk, certificates and
    /// other alarms.
    #[test]
    fn checks_warn_on_faults_and_report_unknown_without_data() {
        type Case = (fn(&mut Survey), &'static str);
        let cases: [Case; 13] = [
            (|_| {}, "ok ok ok ok ok skipped ok"),
            (|s| s.replicas[1].status.version = "0.3.0".into(), "ok WARNING ok ok ok skipped ok"),
            (|s| s.replicas[1].clock = Ok(Clock { offset_s: -3.0, error_s: 0.1 }), "ok ok WARNING ok ok skipped ok"),
            (|s| s.replicas[1].clock = Ok(Clock { offset_s: 1.2, error_s: 0.4 }), "ok ok ok ok ok skipped ok"),
            (|s| s.replicas[1].clock = Ok(Clock { offset_s: 0.0, error_s: 2.0 }), "ok ok UNKNOWN ok ok skipped ok"),
            (|s| s.replicas[1].alarms = Err("denied".into()), "UNKNOWN ok ok UNKNOWN UNKNOWN UNKNOWN UNKNOWN"),
            (|s| raise(s, "silent", 2), "FAILED ok ok UNKNOWN ok skipped ok"),
            (|s| raise(s, "certificate_ends", 0), "ok ok ok ok ok FAILED ok"),
            (|s| raise(s, "added_later", 0), "ok ok ok ok ok skipped FAILED"),
            (|s| s.replicas.truncate(2), "FAILED UNKNOWN UNKNOWN UNKNOWN UNKNOWN UNKNOWN UNKNOWN"),
            (|s| relay(s, "0.2.0", None), "ok ok ok ok ok skipped ok"),
            (|s| relay(s, "0.3.0", None), "ok WARNING ok ok ok skipped ok"),
            (|s| relay(s, "0.2.0", Some("disk_full")), "ok ok ok ok FAILED skipped ok"),
        ];
        for (change, expected) in cases {
            let mut survey = healthy();
            change(&mut survey);
            let reports: Vec<_> = all(&survey).iter().map(Check::lines).collect();
            let labels: Vec<_> = reports.iter().filter_map(|lines| lines[0].split(' ').next()).collect();
            assert_eq!(labels.join(" "), expected, "{reports:#?}");
            assert!(!reports.concat().concat().contains('\n'), "{reports:#?}");
        }
    }
}
