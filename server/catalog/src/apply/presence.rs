//! The effect of a process's presence, lapse or stop on its lease and its node's status.

use unum_proto::model::NodeKey;
use unum_proto::stored::presence_step::Kind as Step;

use crate::NodeStatus;
use crate::transition::Transition;

impl Transition<'_> {
    /// Returns whether the step took effect, or had done so before.
    pub(super) fn step_presence(&mut self, node: &NodeKey, epoch: u64, step: Step) -> bool {
        let Some(lease) = self.state.publishers.get(node).filter(|lease| lease.epoch == epoch) else { return false };
        let known = self.state.nodes.get(node).map(|known| (known.epoch, known.status));
        match step {
            Step::Open(_) | Step::Lapse(_) if lease.released => false,
            Step::Open(stream) => self.open_stream(node, epoch, stream),
            Step::Lapse(lapse) => {
                let has_lapsed = self.lapse_lease(node, epoch, lapse);
                if has_lapsed && !lapse.hands_over && known == Some((epoch, NodeStatus::Up)) {
                    self.set_status(node, NodeStatus::Stale);
                }
                has_lapsed
            }
            Step::Stop(_) => {
                self.release(node, epoch);
                self.mark_stopped(node, epoch);
                match known {
                    Some((_, NodeStatus::Up | NodeStatus::Stale)) => self.set_status(node, NodeStatus::Stopped),
                    // The cached counts distinguish a crash from a stop.
                    _ => self.invalidate_columns(node),
                }
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{Evidence, FeatureLevel, Instance, NodeDescription, Push, Registration};
    use unum_proto::stored::{Lapse, Stop};

    use super::*;
    use crate::{Command, LivenessChange, Outcome, StampedPush, State};

    fn key() -> NodeKey {
        NodeKey::parse("web", "a").unwrap()
    }

    fn lapse(sequence: u64, stream: u64, hands_over: bool) -> Step {
        Step::Lapse(Lapse { sequence, stream, hands_over })
    }

    struct Catalog(State);

    impl Catalog {
        /// A catalog with a registered process, and its epoch.
        fn new() -> (Self, u64) {
            let mut catalog = Self(State::default());
            catalog.0.raise_level_offline(FeatureLevel::V6, 0);
            let epoch = catalog.register("first").unwrap();
            (catalog, epoch)
        }

        fn apply(&mut self, command: Command) -> Outcome {
            let outcome = self.0.apply_entry(self.0.revision + 1, &command.encode().unwrap()).unwrap().outcome;
            self.0 = self.0.restored();
            outcome
        }

        fn register(&mut self, instance: &str) -> Option<u64> {
            let instance = Instance::new(instance, Evidence::default()).unwrap();
            let registration = Registration { node: key(), instance, take_over: false, after: None };
            let Outcome::Registered(epoch) = self.apply(Command::Register { at_us: 0, registration }) else { panic!() };
            epoch.ok()
        }

        fn push(&mut self, epoch: u64, sequence: u64) {
            let push = StampedPush::new(Push::new(NodeDescription::new(key()), epoch, sequence, Vec::new()).unwrap());
            self.apply(Command::Pushes { received_at_us: 0, pushes: vec![push] });
        }

        fn step(&mut self, epoch: u64, step: Step) -> bool {
            let commands = vec![Command::StepPresence { at_us: 0, node: key(), epoch, step }];
            self.apply(Command::Batch { at_us: 0, commands }) == Outcome::Released(true)
        }

        fn silence(&mut self, status: NodeStatus) {
            let (epoch, sequence) = (self.0.nodes[&key()].epoch, self.0.nodes[&key()].sequence);
            let silences = vec![LivenessChange { node: key(), epoch, sequence, status }];
            self.apply(Command::Silences { at_us: 0, silences });
        }

        fn status(&self) -> &'static str {
            self.0.nodes[&key()].status.as_str()
        }
    }

    #[test]
    fn lapse_is_ignored_after_a_newer_stream_or_push() {
        let (mut catalog, epoch) = Catalog::new();
        catalog.push(epoch, 1);
        assert!(catalog.step(epoch, Step::Open(2)));
        assert!(!catalog.step(epoch, Step::Open(1)), "a delayed stream");
        assert!(!catalog.step(epoch, lapse(1, 1, false)));
        catalog.push(epoch, 2);
        assert!(!catalog.step(epoch, lapse(1, 2, false)));
        assert_eq!((catalog.status(), catalog.register("standby")), ("up", None));

        assert!(catalog.step(epoch, lapse(2, 2, false)));
        assert_eq!(catalog.status(), "stale");
    }

    #[test]
    fn handover_frees_the_lease_and_keeps_the_node_up() {
        let (mut catalog, epoch) = Catalog::new();
        catalog.push(epoch, 1);
        assert!(catalog.step(epoch, lapse(1, 0, true)));
        let successor = catalog.register("successor").unwrap();
        assert_eq!((catalog.status(), catalog.register("third")), ("up", None));
        assert!(!catalog.step(epoch, lapse(1, 0, false)), "the lease has moved");

        // The successor crashes before its first push.
        assert!(catalog.step(successor, lapse(0, 0, false)));
        assert!(catalog.register("third").is_some());
    }

    #[test]
    fn push_or_stream_renews_a_lapsed_lease() {
        let (mut catalog, epoch) = Catalog::new();
        catalog.push(epoch, 1);
        catalog.step(epoch, lapse(1, 0, true));
        catalog.push(epoch, 2);
        assert_eq!(catalog.register("standby"), None);
        catalog.step(epoch, lapse(2, 0, true));
        catalog.step(epoch, Step::Open(1));
        assert_eq!(catalog.register("standby"), None);
    }

    #[test]
    fn stopped_node_goes_down_and_returns_only_with_a_new_epoch() {
        let (mut catalog, epoch) = Catalog::new();
        // The stop overtakes the first push.
        assert!(catalog.step(epoch, Step::Stop(Stop {})));
        catalog.push(epoch, 1);
        assert_eq!(catalog.status(), "stopped");
        catalog.silence(NodeStatus::Stale);
        assert_eq!(catalog.status(), "stopped");
        catalog.silence(NodeStatus::Down);
        catalog.push(epoch, 2);
        assert_eq!(catalog.status(), "down");

        let successor = catalog.register("successor").unwrap();
        catalog.push(successor, 1);
        assert!(!catalog.step(epoch, Step::Stop(Stop {})), "a repeated stop");
        assert_eq!(catalog.status(), "up");
        assert!(catalog.step(successor, Step::Stop(Stop {})));
        assert_eq!(catalog.status(), "stopped");
    }

    #[test]
    fn batch_with_a_step_is_unreadable_for_earlier_releases() {
        let commands = vec![Command::StepPresence { at_us: 0, node: key(), epoch: 1, step: Step::Open(1) }];
        assert_eq!(Command::level_of(&Command::Batch { at_us: 0, commands }.encode().unwrap()), FeatureLevel::V6);
    }
}
