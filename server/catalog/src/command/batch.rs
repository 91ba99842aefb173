//! Commands that nodes cause, other than pushes. From feature level 4 on, they can share a log entry.
//!
//! The commands of a batch have the same revision, so none of them may identify anything by its revision, as a change
//! key does. An epoch is at least the revision, so a proposer puts at most one registration of a node in a batch.

use unum_proto::model::Invalid;

use super::Command;
use crate::change::CatalogChange;

impl Command {
    /// The maximum number of commands in a [`Command::Batch`]. Part of the data format.
    pub const BATCHED_MAX: usize = 1024;

    /// Whether the command can be part of a [`Command::Batch`]. Part of the data format.
    pub fn is_batchable(&self) -> bool {
        matches!(
            self,
            Self::ReportConfig { .. }
                | Self::DetailedReports { .. }
                | Self::Change { change: CatalogChange::SetSealingKey { .. }, .. }
                | Self::Register { .. }
                | Self::IdentifyPublisher { .. }
                | Self::Release { .. }
                | Self::RemoveOwnNode { .. }
                | Self::StepPresence { .. }
                | Self::StepKill { .. }
        )
    }
}

pub(super) fn check(commands: &[Command]) -> Result<(), Invalid> {
    if (1..=Command::BATCHED_MAX).contains(&commands.len()) && commands.iter().all(Command::is_batchable) {
        return Ok(());
    }
    let remedy = format!("use 1 to {} commands that nodes cause", Command::BATCHED_MAX);
    Err(Invalid::new(format!("the batch of {} commands is invalid", commands.len()), remedy))
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use unum_proto::model::{ConfigOutcome, ConfigReport, Evidence, FeatureLevel, Instance, NodeKey, Registration};
    use unum_proto::stored;

    use super::*;
    use crate::{Affected, DecodeError, Outcome, State};

    fn node(id: &str) -> NodeKey {
        NodeKey::parse("db", id).unwrap()
    }

    fn register(id: &str) -> Command {
        let instance = Instance::new(id, Evidence::default()).unwrap();
        let registration = Registration { node: node(id), instance, take_over: false, after: Some(0) };
        Command::Register { at_us: 0, registration }
    }

    fn release(id: &str, epoch: u64) -> Command {
        Command::Release { at_us: 0, node: node(id), epoch }
    }

    /// A report that is compressed unless it is in a batch.
    fn long_report() -> Command {
        let reports = vec![ConfigReport::new(1.into(), "k".into(), ConfigOutcome::Failed("x".repeat(900)), 1)];
        Command::DetailedReports { at_us: 0, node: node("a"), reports, details: vec![Default::default()] }
    }

    fn batch(commands: Vec<Command>) -> Command {
        Command::Batch { at_us: 9, commands }
    }

    fn at_level(level: u32) -> State {
        let mut state = State::default();
        for level in 2..=level {
            state.apply(level.into(), Command::SetLevel { at_us: 0, level: FeatureLevel::new(level) });
        }
        state
    }

    #[test]
    fn commands_of_a_batch_have_their_own_outcomes_and_the_time_of_the_batch() {
        let command = batch(vec![register("a"), release("b", 7), register("b"), release("a", 7), long_report()]);
        assert_eq!(Command::decode(&command.encode().unwrap()).unwrap(), command);
        let mut state = at_level(4);
        let outcomes = state.apply_tracked(7, command, &mut Affected::default());
        let (registered, reported) = (Outcome::Registered(Ok(7)), Outcome::ConfigReported { new: 0 });
        assert_eq!(
            outcomes,
            [registered.clone(), Outcome::Released(false), registered, Outcome::Released(true), reported]
        );
        assert_eq!(state.publishers[&node("b")].since_us, 9);
        assert_eq!(Outcome::decode_all(&Outcome::encode_all(&outcomes)).unwrap(), outcomes);
        assert_eq!(Outcome::encode_all(&outcomes[..1]), outcomes[0].encode(), "a release reads a single outcome");
    }

    #[test]
    fn batch_requires_level_4() {
        let mut state = at_level(3);
        let outcome = state.apply(7, batch(vec![register("a")])).outcome;
        assert!(matches!(&outcome, Outcome::Illegal(why) if why.contains("feature level 4")), "{outcome:?}");
        assert!(state.publishers.is_empty());
    }

    #[test]
    fn batch_with_foreign_nested_or_compressed_commands_is_malformed() {
        let encoded = |command: Command| command.encode().unwrap();
        for commands in [
            Vec::new(),
            vec![encoded(release("a", 1)); Command::BATCHED_MAX + 1],
            vec![encoded(Command::RemoveNode { at_us: 0, node: node("a") })],
            vec![encoded(batch(vec![release("a", 1)]))],
            vec![encoded(long_report())],
            vec![vec![10, 0]],
        ] {
            let kind = Some(stored::command::Kind::Batch(stored::Batch { commands }));
            let entry = [vec![9, 0], stored::Command { at_us: 0, kind, by: None }.encode_to_vec()].concat();
            assert!(matches!(Command::decode(&entry), Err(DecodeError::Malformed(_))));
        }
    }
}
