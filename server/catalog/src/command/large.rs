//! The encoding of a configuration change that exceeds the usual size limit, from feature level 4 on.
//!
//! A change lists its nodes, and a large fleet's names do not fit in the commands of earlier levels. The command is then
//! wrapped in one of level 4, which earlier releases reject by its version instead of skipping it as malformed.

use prost::Message;
use unum_proto::stored;
use unum_proto::stored::change::Kind as ChangeKind;

use super::Command;

/// The uncompressed size limit of a command of feature level 4 or later. It also keeps a rollout's record, which
/// repeats the names, within a snapshot's limit.
pub(super) const LARGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The compressed size limit. A peer message has room for one such entry and a replication read.
pub(super) const ENTRY_BYTES_MAX: usize = 3 * 1024 * 1024;

impl Command {
    /// Whether the command lists the targets of a configuration change. Part of the data format.
    pub(super) fn may_be_large(&self) -> bool {
        match self {
            Self::By { command, .. } | Self::Audited { command, .. } => command.may_be_large(),
            Self::ProposeConfig { .. } | Self::StoredChange { change: ChangeKind::StartRollout(_), .. } => true,
            _ => false,
        }
    }
}

/// The body of the command that wraps an encoded one.
pub(super) fn wrap(command: Vec<u8>) -> Vec<u8> {
    stored::Command { at_us: 0, kind: Some(stored::command::Kind::Large(command)), by: None }.encode_to_vec()
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{FeatureLevel, NodeKey};
    use xxhash_rust::xxh3::xxh3_128;

    use super::*;
    use crate::DecodeError;
    use crate::access::ActiveRoles;
    use crate::settings::{Assignment, ConfigIntent, ConfigProposal};

    /// An audited change of nodes whose IDs are 32 random hexadecimal digits.
    fn change(nodes: u32, keys: usize) -> Command {
        let node = |number: u32| NodeKey::parse("web", &format!("{:032x}", xxh3_128(&number.to_le_bytes()))).unwrap();
        let assignment = Assignment { key: "k".into(), value: "v".into(), nodes: (0..nodes).map(node).collect() };
        let assignments = vec![assignment; keys];
        let wish = ConfigIntent::Set { assignments, seen: 0, canaries: None, if_revision: None, enforce: false };
        let (who, host, statement) = (String::new(), String::new(), String::new());
        let proposal = ConfigProposal { change_key: "k".into(), who, host, statement, wish };
        let command = Box::new(Command::ProposeConfig { at_us: 9, proposal });
        let command = Box::new(Command::By { user: "u".parse().unwrap(), roles: ActiveRoles::All, command });
        Command::Audited { entry: stored::AuditEntry::default(), command }
    }

    #[test]
    fn only_a_change_above_the_usual_size_needs_level_4() {
        for (nodes, level) in [(20_000, FeatureLevel::V2), (100_000, FeatureLevel::V4)] {
            let command = change(nodes, 1);
            let entry = command.encode().unwrap();
            assert_eq!(Command::level_of(&entry), level);
            assert!(Command::decode(&entry).unwrap() == command, "{nodes} nodes");
        }
    }

    #[test]
    fn change_that_does_not_fit_in_a_peer_message_is_not_encoded() {
        let error = change(100_000, 3).encode().unwrap_err().to_string();
        assert!(error.contains("the limit is 3145728"), "{error}");
    }

    #[test]
    fn wrapper_holds_only_a_change_of_an_earlier_level() {
        let wrapped = |command: Vec<u8>| [vec![9, 0], wrap(command)].concat();
        let once = wrapped(change(1, 1).encode().unwrap());
        assert_eq!(Command::decode(&once).unwrap(), change(1, 1));
        let other = Command::RemoveNode { at_us: 0, node: NodeKey::parse("web", "a").unwrap() };
        for inner in [once, other.encode().unwrap(), vec![10, 0]] {
            assert!(matches!(Command::decode(&wrapped(inner)), Err(DecodeError::Malformed(_))));
        }
    }
}
