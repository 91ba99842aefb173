//! A recorded workload for the pace.

use unum_proto::stored::change::Kind;

use super::recorder::{Recorder, Workload};

pub(super) const WORKLOADS: &[Workload] = &[overload];

fn overload(log: &mut Recorder) {
    for percent in [150, 400, 99, 10_001, 250] {
        log.statement(Kind::SetPace(percent));
    }
    log.restore();
    assert_eq!([log.state.pace(), log.state.highest_pace_since(0)], [2.5, 4.0]);
    log.statement(Kind::SetPace(100));
}
