//! Garbage collection of incomplete multipart table snapshots, whose parts use memory but are invisible to queries.
//!
//! The leader discards an upload when it has seen no new part for `WAIT` on its monotonic clock. If the publisher stops
//! responding, or releases or loses its lease, `apply` discards the parts immediately.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::{Abandoned, Proposal, State, UploadProgress};
use unum_common::{clock, ticker};
use unum_proto::model::{NodeKey, TableName};
use unum_raft::Group;

/// Timeout for the next part of an upload.
const WAIT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long one proposal may take.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Discards abandoned uploads while this replica leads. Runs until it stops.
pub async fn run(group: Group) {
    let mut watch = Watch::default();
    loop {
        ticker::next(POLL_INTERVAL).await;
        if !group.leads_with_majority() {
            watch = Watch::default();
            continue;
        }
        let abandoned = watch.poll(&group.state_reader().newest(), Instant::now());
        if abandoned.is_empty() {
            continue;
        }
        let proposal = Proposal::abandon(clock::now_us(), abandoned);
        match tokio::time::timeout(PROPOSE_TIMEOUT, group.propose(&proposal)).await {
            Ok(Ok(gone)) => {
                metrics::counter!("unum_unfinished_tables_dropped_total").increment(gone.into());
                tracing::warn!(tables = gone, waited = ?WAIT, "discarded incomplete multipart table uploads");
            }
            Ok(Err(error)) => tracing::debug!(%error, "cannot discard incomplete multipart table uploads"),
            Err(_) => tracing::debug!("timed out discarding incomplete multipart table uploads"),
        }
    }
}

/// Each unfinished upload's progress, and when this leader last saw it advance.
#[derive(Debug, Default)]
struct Watch(BTreeMap<(NodeKey, TableName), (UploadProgress, Instant)>);

impl Watch {
    /// Records each upload's progress, and returns the uploads whose next part has timed out.
    fn poll(&mut self, state: &State, now: Instant) -> Vec<Abandoned> {
        self.0.retain(|(node, table), _| state.unfinished(node, table).is_some());
        let mut abandoned = Vec::new();
        for (node, table, unfinished) in state.all_unfinished() {
            let begun = unfinished.begun();
            let seen = self.0.entry((node.clone(), table.clone())).or_insert_with(|| (begun.clone(), now));
            if seen.0 != *begun {
                *seen = (begun.clone(), now);
            }
            if now - seen.1 >= WAIT {
                abandoned.push(Abandoned { node: node.clone(), table: table.clone(), begun: begun.clone() });
            }
        }
        abandoned
    }
}

#[cfg(test)]
mod tests {
    use unum_catalog::{Command, Outcome, StampedPush};
    use unum_proto::model::{DataType, NodeDescription, Part, Placement, Push, TableSchema, TableSnapshot};

    use super::*;

    fn part(state: &mut State, number: u32) {
        let schema = TableSchema::of("t", &[("a", DataType::Int64, "")]).unwrap();
        let placement = Placement { part: Some(Part { number, is_last: false }), added: None };
        let table = TableSnapshot { placement, ..TableSnapshot::new(schema.into(), vec![vec![1i64.into()]], 0) };
        let node = NodeDescription::new(NodeKey::parse("db", "1").unwrap());
        let push = StampedPush::new(Push::new(node, 1, number.into(), vec![table]).unwrap());
        state.apply(state.revision + 1, Command::Pushes { received_at_us: 0, pushes: vec![push] });
    }

    #[test]
    fn upload_is_abandoned_when_its_next_part_times_out() {
        let (mut state, mut watch, start) = (State::default(), Watch::default(), Instant::now());
        part(&mut state, 1);
        assert!(watch.poll(&state, start).is_empty());
        part(&mut state, 2);
        assert!(watch.poll(&state, start + WAIT).is_empty(), "the upload has advanced");
        assert!(Watch::default().poll(&state, start + 9 * WAIT).is_empty(), "a new leader restarts the timer");
        let abandoned = watch.poll(&state, start + 2 * WAIT);
        let outcome = state.apply(state.revision + 1, Command::Abandon { at_us: 0, abandoned }).outcome;
        assert_eq!(outcome, Outcome::Swept { gone: 1 });
        assert!(watch.poll(&state, start + 9 * WAIT).is_empty() && watch.0.is_empty());
    }
}
