//! Publisher registration: acquiring and releasing the lease on a node name.
//!
//! Epochs are assigned here, without a clock. A new epoch exceeds all earlier epochs of the name and is at least the
//! entry's revision, so no two publishers of a name share one.

use unum_proto::model::{NodeKey, NotRegistered, Registered, Registration};

use crate::NODES_MAX;
use crate::nodes::publisher::{Publisher, Rival};
use crate::settings::Exit;
use crate::transition::Transition;
use crate::{NodeStatus, State};

impl Transition<'_> {
    pub(crate) fn register(&mut self, registration: Registration) -> Registered {
        let Registration { node, instance, take_over, after } = registration;
        let last = self.state.last_epoch(&node);
        if after.is_some_and(|after| after != last) {
            // A delayed request must not displace a newer lease. A publisher that is still waiting will retry.
            return Err(NotRegistered::Late(last));
        }
        let holder = self.state.holder_against(&node, &instance, self.at_us);
        if let (Some(holder), false) = (holder, take_over) {
            // Each client adds its own way to take over.
            let message = format!(
                "node {node} already has a live publisher ({}); use another node ID, or stop that publisher and wait \
                 for its lease to end",
                holder.described(),
            );
            let since_us = match &holder.rival {
                Some(rival) if rival.instance.is_same(&instance) => rival.since_us,
                _ => self.at_us,
            };
            let rival = Some(Rival { instance, since_us, last_us: self.at_us });
            self.put_publisher(node, Publisher { rival, ..holder.clone() });
            return Err(NotRegistered::Held(message));
        }
        if !self.state.publishers.contains_key(&node) && self.state.publishers.len() >= NODES_MAX {
            let Some(unused) = self.state.oldest_unused_publisher(self.at_us) else {
                return Err(NotRegistered::Held(format!(
                    "cannot register node {node}: the limit is {NODES_MAX} nodes; remove unused nodes with \
                     `unum node remove`"
                )));
            };
            self.remove_publisher(&unused);
            self.forget_sealing_key(&unused);
        }
        let Some(above) = last.checked_add(1) else {
            let message = format!("node {node} has reached the maximum epoch, {last}; use a different node ID");
            return Err(NotRegistered::Held(message));
        };
        let epoch = above.max(self.state.revision);
        if let Some(ended) =
            self.state.publishers.get(&node).filter(|old| !old.released && !old.instance.is_same(&instance))
        {
            self.record_exit(&node, ended.epoch, Exit::Abrupt);
        }
        self.abandon_all(|owner, _| *owner == node);
        let publisher = Publisher { epoch, instance, since_us: self.at_us, released: false, rival: None };
        self.put_publisher(node, publisher);
        Ok(epoch)
    }

    /// Releases the lease if `epoch` still holds it, and returns whether it did.
    pub(crate) fn release(&mut self, node: &NodeKey, epoch: u64) -> bool {
        match self.state.publishers.get(node) {
            Some(publisher) if publisher.epoch == epoch => {
                let released = Publisher { released: true, rival: None, ..publisher.value().clone() };
                self.put_publisher(node.clone(), released);
                self.record_exit(node, epoch, Exit::Announced);
                self.abandon_all(|owner, _| owner == node);
                true
            }
            _ => false,
        }
    }
}

impl State {
    /// The oldest lease whose publisher is not live and whose node is absent or removed.
    fn oldest_unused_publisher(&self, at_us: i64) -> Option<NodeKey> {
        let has_node = |key: &NodeKey| self.nodes.get(key).is_some_and(|node| node.status != NodeStatus::Removed);
        let unused = self.publishers.iter().filter(|(key, one)| !has_node(key) && !self.is_live(key, one, at_us));
        unused.min_by_key(|(_, publisher)| publisher.since_us).map(|(key, _)| key.clone())
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{Evidence, FeatureLevel, Instance, NodeDescription, Push, PushOutcome};

    use super::*;
    use crate::{Command, LivenessChange, Outcome, StampedPush};

    const NODE: &str = "one";

    fn key() -> NodeKey {
        NodeKey::parse("tikv", NODE).unwrap()
    }

    fn instance(id: &str, boot: &str) -> Instance {
        let evidence = Evidence { host: format!("host-{id}"), boot_id: boot.into(), ..Evidence::default() };
        Instance::new(id, evidence).unwrap()
    }

    /// Simulates an earlier publisher's request being delivered after a network partition heals.
    #[test]
    fn delayed_registration_does_not_displace_the_lease_holder() {
        let mut cluster = Cluster(State::default());
        let delayed = cluster.ask(0, instance("a", "1"), false, Some(0));
        let first = delayed.unwrap();
        let late = Err(NotRegistered::Late(first));
        assert_eq!(cluster.ask(1, instance("a", "1"), false, Some(0)), late, "a repeated request");
        let second = cluster.ask(1, instance("a", "1"), false, Some(first)).unwrap();
        cluster.push(second, 1).unwrap();
        let late = Err(NotRegistered::Late(second));
        assert_eq!(cluster.ask(2, instance("a", "1"), false, Some(first)), late);
        assert_eq!(cluster.ask(2, instance("b", "1"), true, Some(first)), late, "a late takeover");
        cluster.push(second, 2).unwrap();
        assert!(cluster.ask(3, instance("a", "1"), false, None).unwrap() > second, "an unconditional request");
    }

    struct Cluster(State);

    impl Cluster {
        fn apply(&mut self, command: Command) -> Outcome {
            self.0.apply(self.0.revision + 1, command).outcome
        }

        fn register(&mut self, at_us: i64, instance: Instance, take_over: bool) -> Result<u64, String> {
            self.ask(at_us, instance, take_over, Some(self.0.last_epoch(&key()))).map_err(|refused| match refused {
                NotRegistered::Held(message) => message,
                late @ NotRegistered::Late(_) => panic!("{late:?}"),
            })
        }

        fn ask(&mut self, at_us: i64, instance: Instance, take_over: bool, after: Option<u64>) -> Registered {
            let registration = Registration { node: key(), instance, take_over, after };
            match self.apply(Command::Register { at_us, registration }) {
                Outcome::Registered(registered) => registered,
                other => panic!("{other:?}"),
            }
        }

        fn push(&mut self, epoch: u64, sequence: u64) -> Result<u64, String> {
            let push = Push::new(NodeDescription::new(key()), epoch, sequence, Vec::new()).unwrap();
            match self.apply(Command::Pushes { received_at_us: 1, pushes: vec![StampedPush::new(push)] }) {
                Outcome::Pushes(outcomes) => match &outcomes[0] {
                    PushOutcome::Accepted { revision, .. } => Ok(*revision),
                    PushOutcome::Refused { message } => Err(message.clone()),
                    PushOutcome::RowsNeeded => panic!("the push included all rows"),
                },
                other => panic!("{other:?}"),
            }
        }

        fn silent(&mut self) {
            let node = self.0.nodes[&key()].value();
            let silence =
                LivenessChange { node: key(), epoch: node.epoch, sequence: node.sequence, status: NodeStatus::Stale };
            self.apply(Command::Silences { at_us: 1, silences: vec![silence] });
        }
    }

    #[test]
    fn second_publisher_is_rejected_unless_it_takes_over() {
        let mut cluster = Cluster(State::default());
        let first = cluster.register(0, instance("a", "1"), false).unwrap();
        cluster.push(first, 1).unwrap();
        for at_us in [7, 9] {
            let told = cluster.register(at_us, instance("b", "1"), false).unwrap_err();
            assert!(told.contains("instance a, host host-a, since 1970-01-01 00:00:00 UTC"), "{told}");
        }
        let rival = cluster.0.publishers[&key()].rival.clone().unwrap();
        assert_eq!((rival.instance.id(), rival.since_us, rival.last_us), ("b", 7, 9));
        cluster.push(first, 2).unwrap();
        let second = cluster.register(10, instance("b", "1"), true).unwrap();
        let told = cluster.push(first, 3).unwrap_err();
        assert!(told.contains("is held by epoch") && told.contains("instance b"), "{told}");
        cluster.push(second, 1).unwrap();
        assert_eq!(cluster.0.publishers[&key()].rival, None);
    }

    #[test]
    fn only_the_same_instance_can_register_before_the_ttl_expires() {
        let mut cluster = Cluster(State::default());
        let first = cluster.register(0, instance("a", "1"), false).unwrap();
        cluster.push(first, 1).unwrap();
        let again = cluster.register(1, instance("a", "1"), false).unwrap();
        assert!(again > first);
        cluster.push(again, 1).unwrap();
        // A new boot id could be a reboot or a cloned machine, so it must wait for the TTL.
        cluster.register(2, instance("a", "2"), false).unwrap_err();
        cluster.silent();
        let booted = cluster.register(3, instance("a", "2"), false).unwrap();
        assert!(booted > again);
        // The lease of a publisher that never pushes expires.
        cluster.register(4, instance("c", "1"), false).unwrap_err();
        cluster.register(4 + FIRST_PUSH_WITHIN, instance("c", "1"), false).unwrap();
    }

    const FIRST_PUSH_WITHIN: i64 = 15_000_000;

    #[test]
    fn released_or_removed_name_can_be_registered() {
        let mut cluster = Cluster(State::default());
        let first = cluster.register(0, instance("a", "1"), false).unwrap();
        cluster.push(first, 1).unwrap();
        let release = |epoch| Command::Release { at_us: 1, node: key(), epoch };
        assert_eq!(cluster.apply(release(first)), Outcome::Released(true));
        let second = cluster.register(1, instance("b", "1"), false).unwrap();
        cluster.push(second, 1).unwrap();
        assert_eq!(cluster.apply(release(first)), Outcome::Released(false), "another publisher holds the lease");
        cluster.apply(Command::RemoveNode { at_us: 2, node: key() });
        let told = cluster.push(second, 2).unwrap_err();
        assert!(told.contains("was removed"), "{told}");
        let third = cluster.register(3, instance("c", "1"), false).unwrap();
        assert!(third > second);
        cluster.push(second, 2).unwrap_err();
        cluster.push(third, 1).unwrap();
    }

    #[test]
    fn publisher_removes_its_node_idempotently_and_never_a_successor() {
        let mut cluster = Cluster(State::default());
        let remove = |epoch| Command::RemoveOwnNode { at_us: 1, node: key(), epoch };
        for level in 2..=4 {
            assert!(matches!(cluster.apply(remove(0)), Outcome::Illegal(_)), "below level {level}");
            cluster.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::new(level) });
        }
        assert_eq!(cluster.apply(remove(0)), Outcome::Released(false), "the node is unknown");
        // The removal overtakes the first push of a new node, follows a push, and overtakes that of a returning node.
        let mut previous = 0;
        for has_pushed in [false, true, false] {
            let epoch = cluster.register(1, instance("a", "1"), false).unwrap();
            if has_pushed {
                cluster.push(epoch, 1).unwrap();
            }
            assert_eq!(cluster.apply(remove(previous)), Outcome::Released(false));
            assert!(cluster.0.publishers.contains_key(&key()));
            for _ in 0..2 {
                assert_eq!(cluster.apply(remove(epoch)), Outcome::Released(true));
            }
            assert!(cluster.push(epoch, 2).unwrap_err().contains("was removed"));
            assert!(!cluster.0.is_named(&key()));
            previous = epoch;
        }
    }

    /// Older publishers derived epochs from their clocks. This one was ten years ahead.
    #[test]
    fn registration_supersedes_an_epoch_from_a_fast_clock() {
        const AHEAD: u64 = 2_100_000_000_000_000;
        let mut cluster = Cluster(State::default());
        cluster.push(AHEAD, 1).unwrap();
        let first = cluster.register(0, instance("a", "1"), false).unwrap();
        assert_eq!(first, AHEAD + 1);
        cluster.push(first, 1).unwrap();
        let told = cluster.push(AHEAD + 2, 1).unwrap_err();
        assert!(told.contains("was not given"), "{told}");
    }

    #[test]
    fn publishers_survive_a_restore() {
        let mut cluster = Cluster(State::default());
        let first = cluster.register(0, instance("a", "1"), false).unwrap();
        cluster.push(first, 1).unwrap();
        cluster.register(1, instance("b", "1"), false).unwrap_err();
        let restored = cluster.0.restored();
        assert_eq!(restored.part(), cluster.0.part());
        assert_eq!(*restored.publishers, *cluster.0.publishers);
    }
}
