//! The node count quota, which includes new nodes whose pushes are still in flight.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use unum_catalog::State;
use unum_common::fair_share::share;
use unum_proto::model::{NodeDescription, NodeKey, Push};

/// New nodes whose first push is proposed but not yet applied, with their addresses. Counting them keeps concurrent
/// arrivals from exceeding the limit.
#[derive(Debug, Default)]
pub(super) struct PendingNodes(Mutex<BTreeMap<NodeKey, String>>);

/// A guard that reserves quota for new nodes while their pushes are in flight.
#[derive(Debug)]
pub(crate) struct NodeReservation<'a> {
    coming: &'a PendingNodes,
    nodes: Vec<NodeKey>,
}

impl PendingNodes {
    /// Checks each push against the node limit and returns any rejection reasons. Admitted new nodes count toward the
    /// limit until the guard is dropped.
    pub(super) fn admit<'a>(
        &self,
        nodes_max: usize,
        state: impl FnOnce() -> Arc<State>,
        pushes: impl Iterator<Item = &'a Push>,
    ) -> (Vec<Option<String>>, NodeReservation<'_>) {
        let mut coming = self.lock();
        // Read under the lock, so that a committed node is either reserved or in the state.
        let state = state();
        let mut nodes = Vec::new();
        let why = |push: &'a Push| {
            let key = &push.node.key;
            if state.nodes.contains_key(key) || coming.contains_key(key) {
                return None;
            }
            let why = over(nodes_max, &state, &push.node, &coming);
            if why.is_none() {
                coming.insert(key.clone(), push.node.ip.clone());
                nodes.push(key.clone());
            }
            why
        };
        (pushes.map(why).collect(), NodeReservation { coming: self, nodes })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeKey, String>> {
        self.0.lock()
    }
}

impl Drop for NodeReservation<'_> {
    fn drop(&mut self) {
        if self.nodes.is_empty() {
            return;
        }
        let mut coming = self.coming.lock();
        self.nodes.iter().for_each(|node| {
            coming.remove(node);
        });
    }
}

/// Returns a rejection reason if the node would exceed the limit, counting reserved nodes.
pub(super) fn over(
    nodes_max: usize,
    state: &State,
    node: &NodeDescription,
    coming: &BTreeMap<NodeKey, String>,
) -> Option<String> {
    let (key, of_one) = (&node.key, share(nodes_max));
    if state.nodes.len() + coming.len() < of_one || state.nodes.contains_key(key) {
        return None;
    }
    let not_yet = || coming.iter().filter(|(key, _)| !state.nodes.contains_key(*key)).map(|(_, ip)| ip);
    let remedy = "remove nodes with `DROP NODE`, or raise limits.nodes_max";
    if state.nodes.addresses().nodes() + not_yet().count() >= nodes_max {
        return Some(format!("node {key} exceeds the node quota; the limit is {nodes_max} nodes: {remedy}"));
    }
    let of_address = state.nodes.addresses().nodes_of(&node.ip) + not_yet().filter(|ip| **ip == node.ip).count();
    (of_address >= of_one && of_one < nodes_max).then(|| {
        format!("node {key} exceeds the node quota of address {:?}, which has {of_address} nodes; {remedy}", node.ip)
    })
}

#[cfg(test)]
mod tests {
    use unum_catalog::{Proposal, StampedPush};

    use super::*;

    fn push(number: usize, ip: &str) -> Push {
        let mut node = NodeDescription::new(NodeKey::parse("test", &format!("n{number}")).unwrap());
        node.ip = ip.to_owned();
        Push::new(node, 1, 1, Vec::new()).unwrap()
    }

    const OF_FOUR: usize = 4;

    #[test]
    fn in_flight_nodes_count_toward_the_node_limit() {
        let (coming, mut state) = (PendingNodes::default(), Arc::new(State::default()));
        let admit = |state: &Arc<State>, pushes: &[Push]| {
            let (whys, on_their_way) = coming.admit(OF_FOUR, || Arc::clone(state), pushes.iter());
            (whys.iter().filter(|why| why.is_none()).count(), on_their_way)
        };
        let (first, second) = ([push(1, "a"), push(2, "b")], [push(3, "a"), push(4, "b"), push(5, "c"), push(1, "a")]);
        let (admitted, first_on_their_way) = admit(&state, &first);
        assert_eq!(admitted, 2);
        let (admitted, second_on_their_way) = admit(&state, &second);
        assert_eq!(admitted, 3, "n3, n4, and n1, which is in flight");
        drop(second_on_their_way);
        // Nodes that are both applied and reserved count once.
        let pushes = first.into_iter().map(StampedPush::new).collect();
        state = Arc::new(state.draft(&Proposal::pushes(0, pushes)).unwrap().0);
        assert_eq!(admit(&state, &second).0, 3);
        drop(first_on_their_way);
        assert_eq!(admit(&state, &second).0, 3);
        assert!(coming.lock().is_empty());
    }

    #[test]
    fn one_address_cannot_use_the_whole_node_quota() {
        let (coming, state) = (PendingNodes::default(), Arc::new(State::default()));
        let pushes: Vec<_> = (1..=4).map(|number| push(number, "a")).chain([push(5, "b")]).collect();
        let (whys, _on_their_way) = coming.admit(OF_FOUR, || state, pushes.iter());
        assert!(whys[3].as_ref().is_some_and(|why| why.contains(r#"of address "a""#)), "{whys:?}");
        assert!(whys.iter().enumerate().all(|(at, why)| why.is_none() == (at != 3)), "{whys:?}");
    }
}
