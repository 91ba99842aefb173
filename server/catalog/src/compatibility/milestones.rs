//! Recorded workloads for the versions of node types.

use unum_proto::stored::milestone::Detail;

use super::recorder::{Recorder, Workload};

pub(super) const WORKLOADS: &[Workload] = &[a_deploy_counts_once, old_versions_are_forgotten];

fn start(log: &mut Recorder, id: &str, version: &str) {
    let mut push = log.next_push(id, Vec::new());
    version.clone_into(&mut push.node.version);
    log.send(push);
}

fn versions(log: &Recorder) -> Vec<String> {
    let describe = |detail: &Detail| match detail {
        Detail::NewVersion(new) => format!("{}: {}>{}", new.node_id, new.previous, new.version),
        Detail::Reset(reset) => reset.key.clone(),
    };
    log.state.milestones().filter_map(|(_, milestone)| milestone.detail.as_ref()).map(describe).collect()
}

fn a_deploy_counts_once(log: &mut Recorder) {
    // The old version restarts during the deploy. A pod with a new ID brings it back.
    for (id, version) in [("a", "1"), ("b", "1"), ("c", ""), ("a", "2"), ("b", "1"), ("b", "2"), ("d", "2"), ("e", "1")]
    {
        start(log, id, version);
    }
    assert_eq!(versions(log), ["a: >1", "a: 1>2", "e: 2>1"]);
}

fn old_versions_are_forgotten(log: &mut Recorder) {
    (1..=102).for_each(|version| start(log, "a", &version.to_string()));
    let versions = versions(log);
    assert_eq!((versions.len(), versions[0].as_str()), (100, "a: 2>3"));
}
