//! The samples at which a history table omits a node, because its process had ended.

use unum_catalog::NodeStatus;
use unum_catalog::history::History;
use unum_catalog::tables::columnar::Rows;

use super::lookup::is_nodes;
use super::request::Request;
use super::timeline::{Step, Timeline};

/// Whether a scan omits the rows that a node's table has at a step. Appended rows stay regardless.
pub(super) fn omits(request: &Request, timeline: &Timeline, step: usize) -> bool {
    let step = &timeline.steps[step];
    let Some(reading) = step.reading.filter(|reading| reading.status.is_silent()) else { return false };
    if request.rows == Rows::LastKnown || is_nodes(&request.table.name) {
        return false;
    }

    let state = &request.view.state;
    let node = state.nodes.get(&timeline.node);
    if request.view.sample_id().is_some() {
        return node.is_some_and(|node| node.has_ended());
    }
    // A reading does not tell whether its node has a process, so the node's latest record decides.
    let has_ended = match reading.status {
        NodeStatus::Stopped => true,
        NodeStatus::Down => node.is_none_or(|node| node.has_process()),
        NodeStatus::Up | NodeStatus::Stale | NodeStatus::Removed => false,
    };
    has_ended && repeats(state.history(), step)
}

/// Whether the sample before a step already had its rows. A process's last rows appear once.
fn repeats(history: &History, Step { sample, reading }: &Step) -> bool {
    reading.is_some_and(|reading| match history.sample(sample.id.saturating_sub(1)) {
        Some(previous) => reading.came.revision <= previous.revision,
        None => {
            let age_s = sample.at_us.saturating_sub(reading.came.received_at_us) / 1_000_000;
            sample.id > 1 && u64::try_from(age_s).is_ok_and(|age_s| age_s >= sample.interval_s)
        }
    })
}
