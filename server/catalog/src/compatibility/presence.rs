//! A recorded workload that mixes presence steps with registrations, pushes, silences and removals, pseudorandomly.

use std::collections::BTreeSet;

use unum_proto::model::{Evidence, Instance, Push, Registration};
use unum_proto::stored::presence_step::Kind as Step;
use unum_proto::stored::{Lapse, Stop};

use super::deploys::Choices;
use super::recorder::{Recorder, Workload, node};
use crate::{Command, LivenessChange, NodeStatus};

pub(super) const WORKLOADS: &[Workload] = &[mix];

const STEPS: usize = 500;

fn mix(log: &mut Recorder) {
    let (choices, key, mut statuses) = (&mut Choices(0), node("a"), BTreeSet::new());
    for _ in 0..STEPS {
        // A command sometimes arrives late.
        let epoch = log.state.last_epoch(&key).saturating_sub(choices.one_of(&[0, 0, 0, 1])).max(1);
        let sequence = log.state.last_sequence(&key, epoch).saturating_sub(choices.one_of(&[0, 0, 0, 1]));
        let stream = log.state.last_stream(&key, epoch);
        let step = |step| Command::StepPresence { at_us: 0, node: key.clone(), epoch, step };
        match choices.below(14) {
            0..=1 => {
                let instance = Instance::new(choices.one_of(&["x", "y"]), Evidence::default()).unwrap();
                let registration = Registration { node: key.clone(), instance, take_over: false, after: None };
                log.apply(Command::Register { at_us: 0, registration });
            }
            2..=5 => log.send(Push { epoch, ..log.next_push("a", Vec::new()) }),
            6..=7 => log.apply(step(Step::Open(stream + choices.one_of(&[0, 1, 1])))),
            8..=9 => log.apply(step(Step::Lapse(Lapse { sequence, stream, hands_over: choices.below(2) == 0 }))),
            10 => log.apply(step(Step::Stop(Stop {}))),
            11..=12 => {
                let status = choices.one_of(&[NodeStatus::Stale, NodeStatus::Down]);
                let silences = vec![LivenessChange { node: key.clone(), epoch, sequence, status }];
                log.apply(Command::Silences { at_us: 0, silences });
            }
            _ => log.apply(Command::RemoveNode { at_us: 0, node: key.clone() }),
        }
        statuses.extend(log.state.nodes.get(&key).map(|node| node.status.as_str()));
    }
    assert_eq!(statuses.len(), NodeStatus::ALL.len(), "{statuses:?}");
}
