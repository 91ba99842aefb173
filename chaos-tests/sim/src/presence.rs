//! Compares the nodes' statuses with their processes.
//!
//! A process that runs and can reach the cluster must stay up, and keep its lease. Its predecessor's end must not show.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, bail};
use unum_catalog::{Node, NodeStatus};
use unum_proto::model::{FeatureLevel, NodeKey};

use crate::fleet::{App, Run};
use crate::observer::NodeChange;

/// The time that a new process has to ask for its lease.
const START_TIME: Duration = Duration::from_secs(2);

/// The time that a process has to reconnect after an outage, in addition to its TTL.
const RECONNECT_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct Presence {
    /// Each node after its last change.
    nodes: BTreeMap<NodeKey, Node>,
}

impl Presence {
    /// Fails at the first change that wrongs a healthy process.
    pub(crate) fn check(&mut self, apps: &[App], changes: Vec<NodeChange>) -> anyhow::Result<()> {
        for change in changes {
            let NodeChange { at, key, node, .. } = &change;
            let app = apps.iter().find(|app| app.key == *key).context("the observed node has no app")?;
            let before = self.nodes.insert(key.clone(), node.clone());
            if let Some(fault) = fault(app, before.as_ref(), &change) {
                bail!("{key} turned {:?} in epoch {} at {at:.3?}, while {fault}", node.status, node.epoch);
            }
        }
        Ok(())
    }
}

fn fault(app: &App, before: Option<&Node>, change: &NodeChange) -> Option<String> {
    let NodeChange { at, node, level, fault_end, .. } = change;
    let ttl = Duration::from_millis(node.description.ttl_ms.into());
    let is_recent = |end: Duration| end.saturating_add(ttl + RECONNECT_TIME) > *at;
    if app.outages.iter().any(|outage| outage.start < *at && is_recent(outage.end)) {
        return None;
    }

    let runs = |run: &Run| *at < run.lifetime.end;
    let publisher = app.publisher_of(node);
    if node.status == NodeStatus::Up {
        let holder = app.publisher_of(before?);
        let is_displaced = holder.process != publisher.process && runs(holder);
        return is_displaced.then(|| format!("the healthy {} held the lease", holder.process.name()));
    }
    if runs(publisher) {
        return Some(format!("its publisher {} was healthy", publisher.process.name()));
    }

    // A stopped process's rows leave at once. Faulty replicas can delay a successor beyond the handover.
    let hands_over =
        node.status != NodeStatus::Stopped && *level >= FeatureLevel::V6 && !fault_end.is_some_and(is_recent);
    let successor = app.runs.iter().find(|run| hands_over && runs(run) && run.lifetime.start + START_TIME < *at)?;
    Some(format!("the healthy successor {} waited for the lease", successor.process.name()))
}
