//! Requests to kill a session of a monitored database.
//!
//! ```text
//! Pending --claim--> Claimed --report--> Killed | NoSession | Failed | Unknown
//!    \--withdrawal, or a late claim--> Expired
//! ```
//!
//! A request leaves `Pending` once, and a node acts only after its own claim was accepted. A request therefore runs at
//! most once, however often it is delivered. The constants are part of the data format.

use std::time::Duration;

use unum_proto::model::{NodeKey, TableName, ValueRef};
use unum_proto::schemas::processlist;
use unum_proto::stored::{Kill, KillState, KillStep, KillTarget};

use crate::State;
use crate::access::{Denied, Privilege, Rights};
use crate::change::Changed;
use crate::encoding::codec::BigEndian;
use crate::encoding::record_map::record_map;
use crate::transition::Transition;

record_map! {
    /// The latest requests, by the revision that created them.
    pub(crate) struct Kills(RecordMap<b'z', u64, Kill, BigEndian>);
}

/// A request expires unless it is claimed within this time.
pub const CLAIM_WITHIN: Duration = Duration::from_secs(4);

/// The number of requests that are kept, so that a retried statement finds its outcome.
const KILLS_MAX: usize = 256;

/// Checks that a user may kill database sessions.
///
/// # Errors
/// Names the missing privilege.
pub fn permit(rights: &Rights) -> Result<(), Denied> {
    rights.need(&Privilege::ConnectionAdmin, "kill database sessions")
}

impl State {
    /// The request that was created at revision `id`, unless newer ones have displaced it.
    pub fn kill(&self, id: u64) -> Option<&Kill> {
        self.kills.get(&id).map(|kill| kill.value())
    }

    /// The first pending request for a node that is newer than request `after`.
    pub fn pending_kill(&self, node: &NodeKey, after: u64) -> Option<(u64, KillTarget)> {
        let pending = self.kills.range(after + 1..).filter(|(_, kill)| kill.state() == KillState::Pending);
        let mut targets = pending.filter_map(|(id, kill)| Some((*id, kill.target.as_ref()?)));
        targets.find(|(_, target)| target.node == node.to_string()).map(|(id, target)| (id, target.clone()))
    }

    /// The nodes that have published a `processlist` table.
    pub fn nodes_with_sessions(&self) -> impl Iterator<Item = &NodeKey> {
        let table = processlist::TABLE.name.parse().ok().and_then(|name: TableName| self.tables.get(&name));
        table.into_iter().flat_map(|table| table.snapshots.keys())
    }

    /// A session as the node's `processlist` table shows it.
    pub fn session(&self, node: &NodeKey, session_id: u64) -> Option<KillTarget> {
        let name: TableName = processlist::TABLE.name.parse().ok()?;
        let table = self.tables.get(&name)?;
        let id = table.schema.position("id")?;
        let row = table.node_rows(node).find(|row| row.value(id) == ValueRef::UInt64(session_id))?;
        let text = |column: &str| match table.schema.position(column).map(|position| row.value(position)) {
            Some(ValueRef::Text(text)) => text.to_owned(),
            _ => String::new(),
        };
        let repeated = self.nodes.get(node)?.repeated.iter().find(|repeated| repeated.table == name);
        let collected_at_us = repeated.map_or(table.snapshots.get(node)?.collected_at_us, |last| last.collected_at_us);
        let (user, host) = (text("user"), text("host"));
        Some(KillTarget { node: node.to_string(), query_only: false, session_id, user, host, collected_at_us })
    }
}

impl Transition<'_> {
    pub(crate) fn request_kill(&mut self, target: KillTarget) {
        let kill = Kill { target: Some(target), requested_at_us: self.at_us, ..Kill::default() };
        self.put_kill(self.state.revision, kill);
        if self.state.kills.len() > KILLS_MAX
            && let Some(oldest) = self.state.kills.keys().next().copied()
        {
            self.state.kills.put(oldest, None);
        }
    }

    /// Returns [`Changed::Nothing`] if the step is not accepted, and [`Changed::Before`] if it is a repetition.
    pub(crate) fn step_kill(&mut self, step: KillStep) -> Changed {
        use KillState::{Claimed, Expired, Failed, Killed, NoSession, Pending, Unknown};
        let is_for_node = |kill: &&Kill| kill.target.as_ref().is_some_and(|target| target.node == step.node);
        let Some(mut kill) = self.state.kill(step.id).filter(is_for_node).cloned() else { return Changed::Nothing };
        // A new leader's clock may be behind, which must not extend the request's life without bound.
        let is_late = u128::from(self.at_us.abs_diff(kill.requested_at_us)) > CLAIM_WITHIN.as_micros();
        let is_holder = kill.token == step.token;
        let (state, changed) = match (kill.state(), step.state()) {
            (Pending, Claimed) if is_late => (Expired, Changed::Nothing),
            (Pending, next @ (Claimed | Expired)) => (next, Changed::Made),
            (Claimed, next @ (Killed | NoSession | Failed | Unknown)) if is_holder => (next, Changed::Made),
            (current, next) if current == next && is_holder => return Changed::Before,
            _ => return Changed::Nothing,
        };
        kill.set_state(state);
        self.put_kill(step.id, Kill { token: step.token, message: step.message, ..kill });
        changed
    }

    /// Erases the user and host that kill requests copied from `processlist`. Skips pending requests, which still need
    /// both fields.
    pub(crate) fn purge_kills(&mut self) {
        for (id, kill) in &self.state.kills.clone() {
            let mut kill = kill.value().clone();
            if kill.state() != KillState::Pending {
                kill.target =
                    kill.target.map(|target| KillTarget { user: String::new(), host: String::new(), ..target });
                self.put_kill(*id, kill);
            }
        }
    }

    fn put_kill(&mut self, id: u64, kill: Kill) {
        let name = kill.target.as_ref().and_then(|target| target.node.split_once('/'));
        self.affected.kills.extend(name.and_then(|(node_type, node_id)| NodeKey::parse(node_type, node_id).ok()));
        self.state.kills.put(id, Some(kill));
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::FeatureLevel;
    use unum_proto::stored::change::Kind;

    use super::*;
    use crate::{Command, Outcome};

    const NODE: &str = "db/a";

    /// Applies a command through its encoding, to a state that was restored from its encoded records.
    fn apply(state: &mut State, command: &Command) -> Outcome {
        let restored = state.restored();
        assert_eq!(restored.hash(), state.hash());
        *state = restored;
        state.apply_entry(state.revision + 1, &command.encode().unwrap()).unwrap().outcome
    }

    fn request(key: &str) -> Command {
        let change = Kind::Kill(KillTarget { node: NODE.into(), session_id: 75, ..KillTarget::default() });
        Command::StoredChange { at_us: 10_000_000, change_key: key.into(), change }
    }

    /// A state with pending request 2.
    fn requested() -> State {
        let mut state = State::default();
        apply(&mut state, &Command::SetLevel { at_us: 0, level: FeatureLevel::V2 });
        assert_eq!(apply(&mut state, &request("k")), Outcome::Changed(Ok(Changed::Made)));
        state
    }

    #[test]
    fn kill_request_can_be_taken_only_once_by_its_target_node_and_before_it_expires() {
        use Changed::{Before, Made, Nothing};
        use KillState::{Claimed, Expired, Failed, Killed};
        // A step is (time in seconds, node, token, requested state, expected result). Each case also has the expected
        // final state.
        type Step = (i64, &'static str, u64, KillState, Changed);
        let cases: [(&[Step], KillState); 8] = [
            (&[(11, NODE, 1, Claimed, Made), (11, NODE, 1, Claimed, Before), (11, NODE, 2, Claimed, Nothing)], Claimed),
            (&[(11, NODE, 1, Claimed, Made), (99, NODE, 1, Killed, Made), (99, NODE, 1, Claimed, Nothing)], Killed),
            (&[(11, NODE, 1, Claimed, Made), (11, NODE, 2, Failed, Nothing), (14, NODE, 0, Expired, Nothing)], Claimed),
            (&[(11, NODE, 0, Expired, Made), (11, NODE, 0, Claimed, Nothing)], Expired),
            (&[(15, NODE, 1, Claimed, Nothing), (11, NODE, 1, Claimed, Nothing)], Expired),
            (&[(5, NODE, 1, Claimed, Nothing)], Expired),
            (&[(11, "db/b", 1, Claimed, Nothing)], KillState::Pending),
            (&[(11, NODE, 0, Killed, Nothing)], KillState::Pending),
        ];
        for (steps, last) in cases {
            let mut state = requested();
            for &(second, node, token, next, expected) in steps {
                let step = KillStep { id: 2, node: node.into(), state: next.into(), token, message: String::new() };
                let outcome = apply(&mut state, &Command::StepKill { at_us: second * 1_000_000, step });
                assert_eq!(outcome, Outcome::Changed(Ok(expected)), "{steps:?}");
            }
            assert_eq!(apply(&mut state, &request("k")), Outcome::Changed(Ok(Before)), "a retried statement");
            assert_eq!(state.kill(2).unwrap().state(), last, "{steps:?}");
            let pending = state.pending_kill(&NodeKey::parse("db", "a").unwrap(), 0);
            assert_eq!(pending.is_some(), last == KillState::Pending, "{steps:?}");
        }
    }

    #[test]
    fn retry_does_not_recreate_an_evicted_kill_request() {
        let mut state = requested();
        for number in 0..KILLS_MAX {
            state.apply(state.revision + 1, request(&number.to_string()));
        }
        assert_eq!((state.kill(2), state.kills.len()), (None, KILLS_MAX));
        assert_eq!(apply(&mut state, &request("k")), Outcome::Changed(Ok(Changed::Before)));
    }

    #[test]
    fn feature_level_1_rejects_a_kill_request() {
        let mut state = State::default();
        let outcome = apply(&mut state, &request("k"));
        assert!(matches!(&outcome, Outcome::Illegal(why) if why.contains("feature level 2")), "{outcome:?}");
        assert_eq!(state.hash(), 0);
    }
}
