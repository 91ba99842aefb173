//! The new versions and reset settings of each node type, from feature level 6 on. Part of the data format.
//!
//! Samples cannot provide them, because a version can come and go between two.

use unum_proto::model::{NodeDescription, NodeName};
use unum_proto::stored::milestone::Detail;
use unum_proto::stored::{Milestone, Milestones, NewVersion, SettingReset};

use crate::encoding::record_map::record_map;
use crate::transition::Transition;
use crate::{Node, NodeStatus, State};

record_map! {
    /// The milestones by node type.
    pub(crate) struct MilestoneRecords(RecordMap<b'V', NodeName, Milestones>);
}

/// The maximum number of milestones per type. The oldest is deleted first.
const MILESTONES_MAX: usize = 100;

/// The maximum number of types with milestones. Those of the type that has not changed for longest are deleted first.
const TYPES_MAX: usize = 200;

impl State {
    /// The milestones of all types, by type and then by age.
    pub fn milestones(&self) -> impl Iterator<Item = (&NodeName, &Milestone)> {
        self.milestones.iter().flat_map(|(node_type, own)| own.milestones.iter().map(move |one| (node_type, one)))
    }

    fn latest_version(&self, node_type: &NodeName) -> Option<&str> {
        self.milestones.get(node_type)?.milestones.iter().rev().find_map(|milestone| match &milestone.detail {
            Some(Detail::NewVersion(new)) => Some(new.version.as_str()),
            _ => None,
        })
    }
}

impl Transition<'_> {
    /// Call this before a push replaces the `previous` record of its node.
    pub(crate) fn record_version(&mut self, previous: Option<&Node>, described: &NodeDescription) {
        let NodeDescription { key, version, .. } = described;
        let own = previous.filter(|node| node.status != NodeStatus::Removed).map(|node| &node.description.version);
        if version.is_empty() || own == Some(version) || !self.state.apply_rules().records_milestones() {
            return;
        }

        // Only the first node of a deploy counts. Until a type has milestones, its nodes tell its version.
        let (state, own) = (&*self.state, own.map(String::as_str).filter(|own| !own.is_empty()));
        let of_any_node = || state.nodes.get(state.nodes_of_type(&key.node_type).next()?);
        let latest = state.latest_version(&key.node_type).or(own);
        let latest = latest.or_else(|| Some(of_any_node()?.description.version.as_str()));
        if latest == Some(version.as_str()) {
            return;
        }
        let previous = own.or(latest).unwrap_or_default().to_owned();
        let new = NewVersion { version: version.clone(), previous, node_id: key.id.to_string() };
        self.add_milestone(&key.node_type, Detail::NewVersion(new));
    }

    pub(crate) fn record_reset(&mut self, node_type: &NodeName, key: &str) {
        if self.state.apply_rules().records_milestones() {
            let user = self.by.as_ref().map(ToString::to_string).unwrap_or_default();
            self.add_milestone(node_type, Detail::Reset(SettingReset { key: key.to_owned(), user }));
        }
    }

    fn add_milestone(&mut self, node_type: &NodeName, detail: Detail) {
        let records = &mut self.state.milestones;
        let mut milestones = records.get(node_type).map(|own| own.milestones.clone()).unwrap_or_default();
        if milestones.is_empty() && records.len() >= TYPES_MAX {
            let quietest = records.iter().min_by_key(|(_, own)| own.milestones.last().map(|last| last.at_us));
            if let Some(quietest) = quietest.map(|(name, _)| name.clone()) {
                records.put(quietest, None);
            }
        }
        if milestones.len() >= MILESTONES_MAX {
            milestones.remove(0);
        }
        milestones.push(Milestone { at_us: self.at_us, detail: Some(detail) });
        records.put(node_type.clone(), Some(Milestones { milestones }));
    }
}
