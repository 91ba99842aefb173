//! The encoding of commands and their outcomes.
//!
//! The encoding is a disk format: a version byte, a compression byte, then the body. Versions 1 to 6 are postcard and
//! frozen; later ones are protobuf (`unum/storage/catalog.proto`). A replica rejects an unknown version.

use std::borrow::Cow;

use prost::Message;
use prost::bytes::Bytes;
use unum_proto::model::{FeatureLevel, Invalid, NodeKey, Push, UserName, limits};
use unum_proto::stored;

use super::large::{self, ENTRY_BYTES_MAX, LARGE_BYTES_MAX};
use super::push_encoding::{self, AllUnchanged, Packed, PackedPush, PackedPushV2, Placements};
use super::{Command, Outcome, StampedPush, batch, level};
use crate::Deltas;
use crate::access::ActiveRoles;
use crate::encoding::compression;

/// A command in plain postcard.
const VERSION: u8 = 1;

/// Pushes with deduplicated schemas, from before tables could be refused individually. No longer written.
const VERSION_PACKED_BEFORE: u8 = 2;

/// Pushes with deduplicated schemas.
const VERSION_PACKED: u8 = 3;

/// `VERSION_PACKED`, followed by the placements of multipart and append pushes.
const VERSION_PLACED: u8 = 4;

/// `VERSION_PLACED`, followed by the unchanged tables.
const VERSION_UNCHANGED: u8 = 5;

/// An optional user, then a plain command. Access control changes always use this version.
const VERSION_WITH_USER: u8 = 6;
/// The offset that is added to a protobuf command's feature level to form its version byte. An older binary therefore
/// rejects a newer command before it enters the log.
const LEVEL_OFFSET: u8 = 5;
const VERSION_PROTOBUF: u8 = version_of(FeatureLevel::V2);
const VERSION_LARGE: u8 = version_of(FeatureLevel::V4);
const VERSION_MAX: u8 = version_of(FeatureLevel::NEWEST);

const fn version_of(level: FeatureLevel) -> u8 {
    LEVEL_OFFSET + level.get() as u8
}

const PLAIN: u8 = 0;
const ZSTD: u8 = 1;

/// The minimum size at which a command is compressed. Below it, compression costs more than it saves.
const COMPRESS_FROM_BYTES: usize = 512;

/// The uncompressed size limit: a full batch plus the push that overflows it.
const PLAIN_BYTES_MAX: usize = 2 * limits::PUSH_BYTES_MAX;

/// The largest command that every release can read.
const DECOMPRESSED_BYTES_MAX: usize = 2 * PLAIN_BYTES_MAX;

/// Where an encoded command is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Nesting {
    /// It is the log entry.
    Outermost,
    /// Inside another command.
    Wrapped,
    /// Inside a batch, at any depth. Only the whole batch is compressed, which bounds its decoded size.
    Batched,
}

impl Nesting {
    /// The nesting of a command inside this one.
    fn inner(self) -> Self {
        if self == Self::Batched { self } else { Self::Wrapped }
    }
}

/// A command exceeds the size limit of a log entry.
#[derive(Debug, thiserror::Error)]
#[error("the command has {0} bytes; the limit is {1}")]
pub struct TooLarge(usize, usize);

/// Why a command cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// Written by a newer version.
    #[error("the command has format version {0}, but this unumd supports versions up to {VERSION_MAX}; upgrade it")]
    UnknownVersion(u8),
    /// The bytes are truncated or invalid.
    #[error("malformed command: {0}")]
    Malformed(String),
}

impl Outcome {
    /// Encodes the outcome for the replica that forwarded the command.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_extend(self, vec![VERSION]).expect("model types always encode")
    }

    /// Reads what [`Outcome::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        match bytes {
            [VERSION, body @ ..] => postcard::from_bytes(body).map_err(|e| DecodeError::Malformed(e.to_string())),
            [version, ..] => Err(DecodeError::UnknownVersion(*version)),
            [] => Err(DecodeError::Malformed("it is empty".into())),
        }
    }

    /// Encodes the outcomes of one entry. A single one has the bytes of [`Outcome::encode`].
    pub fn encode_all(outcomes: &[Self]) -> Vec<u8> {
        let append = |bytes: Vec<u8>, one: &Self| postcard::to_extend(one, bytes).expect("model types always encode");
        outcomes.iter().fold(vec![VERSION], append)
    }

    /// Reads what [`Outcome::encode_all`] wrote.
    pub fn decode_all(bytes: &[u8]) -> Result<Vec<Self>, DecodeError> {
        // `decode` reports an invalid header.
        let Some(mut rest) = bytes.strip_prefix(&[VERSION]) else { return Self::decode(bytes).map(|one| vec![one]) };
        let mut outcomes = Vec::new();
        while !rest.is_empty() {
            let (outcome, after) =
                postcard::take_from_bytes(rest).map_err(|e| DecodeError::Malformed(e.to_string()))?;
            outcomes.push(outcome);
            rest = after;
        }
        Ok(outcomes)
    }
}

impl Command {
    /// Encodes the command as a log entry payload, unless it exceeds the size limit.
    pub fn encode(&self) -> Result<Vec<u8>, TooLarge> {
        self.encode_at(Nesting::Outermost)
    }

    /// The uncompressed size of the command in a batch.
    pub fn batched_bytes(&self) -> usize {
        self.encode_at(Nesting::Batched).map_or_else(|TooLarge(bytes, _)| bytes, |bytes| bytes.len())
    }

    fn encode_at(&self, nesting: Nesting) -> Result<Vec<u8>, TooLarge> {
        let (version, body) = match self {
            Self::Pushes { received_at_us, pushes } => {
                let placements = push_encoding::placements(pushes.iter().map(|stamped| &stamped.push));
                let unchanged = push_encoding::all_unchanged(pushes.iter().map(|stamped| &stamped.push));
                let pushes = pushes.iter().map(|stamped| (&stamped.push, stamped.content_hash));
                let packed = Packed::of(*received_at_us, pushes);
                match (placements.is_empty(), unchanged.is_empty()) {
                    (true, true) => (VERSION_PACKED, postcard::to_stdvec(&packed)),
                    (false, true) => (VERSION_PLACED, postcard::to_stdvec(&(packed, placements))),
                    (_, false) => (VERSION_UNCHANGED, postcard::to_stdvec(&(packed, placements, unchanged))),
                }
            }
            Self::By { user, roles, command } => match command.to_protobuf(nesting)? {
                Some((version, message)) => (
                    version,
                    Ok(stored::Command { by: Some(user_to_protobuf(user, roles)), ..message }.encode_to_vec()),
                ),
                None => (VERSION_WITH_USER, postcard::to_stdvec(&(Some((user, roles)), command))),
            },
            Self::Change { change, .. } if change.is_access_control() => {
                (VERSION_WITH_USER, postcard::to_stdvec(&(None::<(UserName, ActiveRoles)>, self)))
            }
            other => match other.to_protobuf(nesting)? {
                Some((version, message)) => (version, Ok(message.encode_to_vec())),
                None => (VERSION, postcard::to_stdvec(other)),
            },
        };
        let body = body.expect("model types always encode");
        let is_large = body.len() > PLAIN_BYTES_MAX && self.may_be_large();
        let (version, body) = match is_large && version < VERSION_LARGE {
            true => (VERSION_LARGE, large::wrap([&[version, PLAIN][..], &body[..]].concat())),
            false => (version, body),
        };
        // Padding a built-in table with NULLs can triple a push. Such a push is alone in its batch, and compresses well.
        let is_single_push = matches!(self, Self::Pushes { pushes, .. } if pushes.len() == 1);
        let limit = if is_single_push { DECOMPRESSED_BYTES_MAX } else { PLAIN_BYTES_MAX };
        let limit = if is_large { LARGE_BYTES_MAX } else { limit };
        if body.len() > limit {
            return Err(TooLarge(body.len(), limit));
        }
        let (compression, body) = match body.len() < COMPRESS_FROM_BYTES || nesting == Nesting::Batched {
            true => (PLAIN, body),
            false => (ZSTD, compression::compress(&body)),
        };
        if body.len() > ENTRY_BYTES_MAX {
            return Err(TooLarge(body.len(), ENTRY_BYTES_MAX));
        }
        let mut bytes = Vec::with_capacity(body.len() + 2);
        bytes.extend([version, compression]);
        bytes.extend(body);
        Ok(bytes)
    }

    /// The version byte and the message of a command of feature level 2 or later.
    fn to_protobuf(&self, nesting: Nesting) -> Result<Option<(u8, stored::Command)>, TooLarge> {
        use stored::command::Kind;
        let (version, kind) = match self {
            Self::SetLevel { level, .. } => (version_of(*level), Kind::SetLevel(level.get())),
            Self::Audited { entry, command } => {
                let audited = stored::Audited { entry: Some(entry.clone()), command: command.encode()? };
                (version_of(Self::level_of(&audited.command).max(FeatureLevel::V2)), Kind::Audited(audited))
            }
            Self::StoredChange { change_key, change, .. } => {
                let version = version_of(level::of_change(change));
                let change = stored::Change { change_key: change_key.clone(), kind: Some(change.clone()) };
                (version, Kind::Change(change))
            }
            Self::DetailedReports { node, reports, details, .. } => {
                let command = Self::ReportConfig { at_us: 0, node: node.clone(), reports: reports.clone() };
                let command = command.encode_at(nesting.inner())?;
                let reports = stored::DetailedReports { command, details: details.clone() };
                (version_of(level::of_reports(details)), Kind::DetailedReports(reports))
            }
            Self::DeltaPushes { pushes, .. } => {
                let (pushes, deltas) = pushes.iter().map(|(push, deltas)| (push.clone(), deltas.to_stored())).unzip();
                let command = Self::Pushes { received_at_us: 0, pushes }.encode()?;
                (VERSION_PROTOBUF, Kind::DeltaPushes(stored::DeltaPushes { command, deltas }))
            }
            Self::StepKill { step, .. } => (VERSION_PROTOBUF, Kind::KillStep(step.clone())),
            Self::StepHistory { step, .. } => {
                (version_of(level::of_history_step(step)), Kind::HistoryStep(stored::HistoryStep { kind: Some(*step) }))
            }
            Self::StepRules { step, .. } => {
                (version_of(level::of_rule_step(step)), Kind::RuleStep(stored::RuleStep { kind: Some(step.clone()) }))
            }
            Self::IdentifyPublisher { step, .. } => {
                (version_of(FeatureLevel::V4), Kind::IdentifyPublisher(step.clone()))
            }
            Self::RemoveOwnNode { node, epoch, .. } => {
                let (node_type, node_id) = (node.node_type.to_string(), node.id.to_string());
                let removal = stored::RemoveOwnNode { node_type, node_id, epoch: *epoch };
                (version_of(FeatureLevel::V4), Kind::RemoveOwnNode(removal))
            }
            Self::StepPresence { node, epoch, step, .. } => {
                let (node_type, node_id) = (node.node_type.to_string(), node.id.to_string());
                let step = stored::PresenceStep { node_type, node_id, epoch: *epoch, kind: Some(*step) };
                (version_of(FeatureLevel::V6), Kind::PresenceStep(step))
            }
            Self::Batch { commands, .. } => {
                let commands = commands.iter().map(|command| command.encode_at(Nesting::Batched));
                let commands = commands.collect::<Result<Vec<_>, _>>()?;
                let level = commands.iter().map(|command| Self::level_of(command)).fold(FeatureLevel::V4, Ord::max);
                (version_of(level), Kind::Batch(stored::Batch { commands }))
            }
            _ => return Ok(None),
        };
        Ok(Some((version, stored::Command { at_us: self.at_us(), kind: Some(kind), by: None })))
    }

    fn from_protobuf(message: stored::Command, level: FeatureLevel, nesting: Nesting) -> Result<Self, DecodeError> {
        use stored::command::Kind;
        let stored::Command { at_us, kind, by } = message;
        let (is_nested, inner) = (nesting != Nesting::Outermost, nesting.inner());
        Ok(match (kind, by) {
            (Some(Kind::SetLevel(number)), None) if number == level.get() && !is_nested => {
                Self::SetLevel { at_us, level }
            }
            // Allow only one level of nesting, to bound the recursion. Also check the inner command's feature level,
            // because an unknown version byte would stop the replica.
            (Some(Kind::Audited(stored::Audited { entry: Some(entry), command })), None)
                if !is_nested && Self::level_of(&command) <= level =>
            {
                Self::Audited { entry, command: Box::new(Self::decode_at(&command, inner)?) }
            }
            (Some(Kind::Change(stored::Change { change_key, kind: Some(change) })), by)
                if level::of_change(&change) <= level =>
            {
                let command = Self::StoredChange { at_us, change_key, change };
                match by.map(user_from_protobuf).transpose().map_err(|e| DecodeError::Malformed(e.to_string()))? {
                    Some((user, roles)) => Self::By { user, roles, command: Box::new(command) },
                    None => command,
                }
            }
            (Some(Kind::DetailedReports(stored::DetailedReports { command, details })), None)
                if Self::level_of(&command) == FeatureLevel::V1 && level::of_reports(&details) <= level =>
            {
                match Self::decode_at(&command, inner)? {
                    Self::ReportConfig { node, reports, .. } if reports.len() == details.len() => {
                        Self::DetailedReports { at_us, node, reports, details }
                    }
                    _ => return Err(DecodeError::Malformed("the details do not match the reports".into())),
                }
            }
            (Some(Kind::DeltaPushes(stored::DeltaPushes { command, deltas })), None)
                if Self::level_of(&command) == FeatureLevel::V1 =>
            {
                let deltas = deltas.into_iter().map(Deltas::from_stored).collect::<Result<Vec<_>, _>>();
                match (Self::decode_at(&command, inner)?, deltas.map_err(DecodeError::Malformed)?) {
                    (Self::Pushes { pushes, .. }, deltas) if pushes.len() == deltas.len() => {
                        Self::DeltaPushes { received_at_us: at_us, pushes: pushes.into_iter().zip(deltas).collect() }
                    }
                    _ => return Err(DecodeError::Malformed("the deltas do not match the pushes".into())),
                }
            }
            (Some(Kind::IdentifyPublisher(step)), None) if level >= FeatureLevel::V4 => {
                Self::IdentifyPublisher { at_us, step }
            }
            (Some(Kind::RemoveOwnNode(removal)), None) if level >= FeatureLevel::V4 => {
                let node = NodeKey::parse(&removal.node_type, &removal.node_id);
                let node = node.map_err(|invalid| DecodeError::Malformed(invalid.to_string()))?;
                Self::RemoveOwnNode { at_us, node, epoch: removal.epoch }
            }
            (Some(Kind::PresenceStep(stored::PresenceStep { node_type, node_id, epoch, kind: Some(step) })), None)
                if level >= FeatureLevel::V6 =>
            {
                let node = NodeKey::parse(&node_type, &node_id);
                let node = node.map_err(|invalid| DecodeError::Malformed(invalid.to_string()))?;
                Self::StepPresence { at_us, node, epoch, step }
            }
            (Some(Kind::Batch(stored::Batch { commands })), None)
                if !is_nested
                    && level >= FeatureLevel::V4
                    && commands.len() <= Self::BATCHED_MAX
                    && commands.iter().all(|command| Self::level_of(command) <= level) =>
            {
                let commands = commands.iter().map(|command| Self::decode_at(command, Nesting::Batched));
                let commands = commands.collect::<Result<Vec<_>, _>>()?;
                batch::check(&commands).map_err(|invalid| DecodeError::Malformed(invalid.to_string()))?;
                Self::Batch { at_us, commands }
            }
            (Some(Kind::Large(command)), None)
                if level >= FeatureLevel::V4 && Self::level_of(&command) < FeatureLevel::V4 =>
            {
                match Self::decode_at(&command, nesting)? {
                    command if command.may_be_large() => command,
                    _ => return Err(DecodeError::Malformed("only a configuration change can be large".into())),
                }
            }
            (Some(Kind::KillStep(step)), None) => Self::StepKill { at_us, step },
            (Some(Kind::HistoryStep(stored::HistoryStep { kind: Some(step) })), None)
                if level::of_history_step(&step) <= level =>
            {
                Self::StepHistory { at_us, step }
            }
            (Some(Kind::RuleStep(stored::RuleStep { kind: Some(step) })), None)
                if level::of_rule_step(&step) <= level =>
            {
                Self::StepRules { at_us, step }
            }
            _ => return Err(DecodeError::Malformed(format!("not a command of feature level {level}"))),
        })
    }

    fn of_unpacked((received_at_us, pushes): (i64, Vec<(Push, u64)>)) -> Self {
        let stamped = |(push, content_hash)| StampedPush { push, content_hash };
        Self::Pushes { received_at_us, pushes: pushes.into_iter().map(stamped).collect() }
    }

    /// Checks the header without decoding the body.
    ///
    /// # Errors
    ///
    /// If the format version is unknown or the header is invalid.
    pub fn is_readable(bytes: &[u8]) -> Result<(), DecodeError> {
        match bytes {
            [VERSION..=VERSION_MAX, PLAIN | ZSTD, ..] => Ok(()),
            [VERSION..=VERSION_MAX, ..] | [] => Err(DecodeError::Malformed("invalid header".into())),
            [version, ..] => Err(DecodeError::UnknownVersion(*version)),
        }
    }

    /// The feature level that a binary must support to read this encoded command.
    pub fn level_of(bytes: &[u8]) -> FeatureLevel {
        FeatureLevel::new(bytes.first().map_or(0, |version| version.saturating_sub(LEVEL_OFFSET).into()))
    }

    /// Reads what [`Command::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::decode_at(bytes, Nesting::Outermost)
    }

    fn decode_at(bytes: &[u8], nesting: Nesting) -> Result<Self, DecodeError> {
        let malformed = |why: &dyn std::fmt::Display| DecodeError::Malformed(why.to_string());
        let [version, compression, body @ ..] = bytes else {
            return Err(malformed(&format!("truncated at {} bytes", bytes.len())));
        };
        let bytes_max = if *version >= VERSION_LARGE { LARGE_BYTES_MAX } else { DECOMPRESSED_BYTES_MAX };
        let plain = match *compression {
            PLAIN => Cow::Borrowed(body),
            ZSTD if nesting == Nesting::Batched => return Err(malformed(&"a command in a batch is compressed")),
            ZSTD => compression::decompress(body, bytes_max).map_err(|e| malformed(&e))?.into(),
            other => return Err(malformed(&format!("unknown compression {other}"))),
        };
        let body = &plain[..];
        Ok(match *version {
            VERSION => postcard::from_bytes(body).map_err(|e| malformed(&e))?,
            VERSION_PACKED => {
                let packed: Packed<PackedPush<'_>> = postcard::from_bytes(body).map_err(|e| malformed(&e))?;
                Self::of_unpacked(packed.unpack().map_err(|e| malformed(&e))?)
            }
            VERSION_PLACED => {
                let (packed, placements): (Packed<PackedPush<'_>>, Placements) =
                    postcard::from_bytes(body).map_err(|e| malformed(&e))?;
                let (received_at_us, mut pushes) = packed.unpack().map_err(|e| malformed(&e))?;
                push_encoding::place(&mut pushes, placements).map_err(|e| malformed(&e))?;
                Self::of_unpacked((received_at_us, pushes))
            }
            VERSION_UNCHANGED => {
                let (packed, placements, unchanged): (Packed<PackedPush<'_>>, Placements, AllUnchanged) =
                    postcard::from_bytes(body).map_err(|e| malformed(&e))?;
                let (received_at_us, mut pushes) = packed.unpack().map_err(|e| malformed(&e))?;
                push_encoding::place(&mut pushes, placements).map_err(|e| malformed(&e))?;
                push_encoding::put_unchanged(&mut pushes, unchanged).map_err(|e| malformed(&e))?;
                Self::of_unpacked((received_at_us, pushes))
            }
            VERSION_WITH_USER => {
                let (by, command): (Option<(UserName, ActiveRoles)>, Self) =
                    postcard::from_bytes(body).map_err(|e| malformed(&e))?;
                match by {
                    Some((user, roles)) => Self::By { user, roles, command: Box::new(command) },
                    None => command,
                }
            }
            VERSION_PACKED_BEFORE => {
                let packed: Packed<PackedPushV2<'_>> = postcard::from_bytes(body).map_err(|e| malformed(&e))?;
                Self::of_unpacked(packed.unpack().map_err(|e| malformed(&e))?)
            }
            VERSION_PROTOBUF..=VERSION_MAX => {
                // From a slice, prost would copy each bytes field twice.
                let message = Message::decode(Bytes::from(plain.into_owned())).map_err(|e| malformed(&e))?;
                Self::from_protobuf(message, Self::level_of(bytes), nesting)?
            }
            // An unknown version would stop the replica, and the outer command's version was known.
            unknown if nesting == Nesting::Batched => return Err(malformed(&format!("version {unknown} in a batch"))),
            unknown => return Err(DecodeError::UnknownVersion(unknown)),
        })
    }
}

fn user_to_protobuf(user: &UserName, roles: &ActiveRoles) -> stored::User {
    let (restricts_roles, roles) = match roles {
        ActiveRoles::All => (false, Vec::new()),
        ActiveRoles::Only(roles) => (true, roles.iter().map(ToString::to_string).collect()),
    };
    stored::User { name: user.to_string(), restricts_roles, roles }
}

fn user_from_protobuf(user: stored::User) -> Result<(UserName, ActiveRoles), Invalid> {
    let roles = match user.restricts_roles {
        true => ActiveRoles::Only(user.roles.iter().map(|role| role.parse()).collect::<Result<_, _>>()?),
        false => ActiveRoles::All,
    };
    Ok((user.name.parse()?, roles))
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, NodeDescription, NodeKey, TableSchema, TableSnapshot};
    use unum_proto::stored::change::Kind as ChangeKind;

    use super::*;
    use crate::change::{CatalogChange, Changed};

    fn command(text: &str) -> Command {
        let schema = TableSchema::of("t", &[("a", DataType::Int64, ""), ("b", DataType::Text, "")]).unwrap().into();
        let table = TableSnapshot::new(schema, vec![vec![(-7i64).into(), text.into()]], 5);
        let node = NodeDescription::new(NodeKey::parse("tikv", "tikv_1").unwrap());
        let push = StampedPush::new(Push::new(node, 3, 4, vec![table]).unwrap());
        Command::Pushes { received_at_us: 9, pushes: vec![push] }
    }

    #[test]
    fn the_bytes_of_a_command_are_frozen() {
        let hex: String = command("x").encode().unwrap().iter().map(|b| format!("{b:02x}")).collect();
        insta::assert_snapshot!(hex);
    }

    #[test]
    fn the_bytes_of_a_change_and_its_outcome_are_frozen() {
        let hex = |bytes: Vec<u8>| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
        let change = CatalogChange::DropTable { table: "t".parse().unwrap(), if_exists: true };
        let command = Command::Change { at_us: 9, change_key: "k".into(), change };
        assert_eq!(hex(command.encode().unwrap()), "01000612016b00017401");
        assert_eq!(hex(Outcome::Changed(Ok(Changed::Before)).encode()), "01050001");
        assert_eq!(hex(Outcome::Changed(Err("x".into())).encode()), "0105010178");
    }

    #[test]
    fn a_stored_change_keeps_its_user_and_audit_entry() {
        let change = ChangeKind::DropViews(stored::DropViews { names: vec!["v".into()], if_exists: true });
        let change = Command::StoredChange { at_us: 9, change_key: "k".into(), change };
        let roles = ActiveRoles::Only(["r".parse().unwrap()].into());
        let by = Command::By { user: "u".parse().unwrap(), roles, command: Box::new(change) };
        // The expected bytes are derived from the protobuf encoding rules and the field tags in `catalog.proto`.
        let frozen = b"\x07\x00\x08\x09\x22\x0a\x0a\x01k\x1a\x05\x0a\x01v\x10\x01\x32\x08\x0a\x01u\x10\x01\x1a\x01r";
        assert_eq!(by.encode().unwrap(), frozen);
        let audited = |command| Command::Audited { entry: stored::AuditEntry::default(), command: Box::new(command) };
        let once = audited(by);
        assert_eq!(Command::decode(&once.encode().unwrap()).unwrap(), once);
        assert!(matches!(Command::decode(&audited(once).encode().unwrap()), Err(DecodeError::Malformed(_))));
    }

    #[test]
    fn version_1_push_is_decoded() {
        let command = command("x");
        let mut bytes = vec![VERSION, PLAIN];
        bytes.extend(postcard::to_stdvec(&command).unwrap());
        assert_eq!(Command::decode(&bytes).unwrap(), command);
    }

    /// The bytes come from a build that wrote `VERSION_PACKED_BEFORE`.
    #[test]
    fn version_2_push_is_decoded_as_all_or_nothing() {
        let hex = "0200120101740201610101000162040100010474696b760674696b765f310000009875030401000102020d0501780a95beb\
                   dc0d1a2d8eb72";
        let bytes: Vec<u8> =
            (0..hex.len() / 2).map(|at| u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).unwrap()).collect();
        let Command::Pushes { pushes, .. } = Command::decode(&bytes).unwrap() else { unreachable!() };
        let Command::Pushes { pushes: now, .. } = command("x") else { unreachable!() };
        assert_eq!(pushes[0].push, Push { whole: true, ..now[0].push.clone() });
    }

    #[test]
    fn push_batch_encodes_each_schema_once() {
        let Command::Pushes { received_at_us, pushes } = command("x") else { unreachable!() };
        let bytes = |count: usize| {
            let command = Command::Pushes { received_at_us, pushes: vec![pushes[0].clone(); count] };
            let Packed { schemas, .. } = Packed::of(0, std::iter::repeat_n((&pushes[0].push, 0), count));
            assert_eq!(schemas.len(), 1);
            assert_eq!(Command::decode(&command.encode().unwrap()).unwrap(), command);
        };
        bytes(1);
        bytes(50);
    }

    #[test]
    fn commands_survive_encoding_plain_and_compressed() {
        for text in ["x".to_owned(), "long ".repeat(1000)] {
            let command = command(&text);
            assert_eq!(Command::decode(&command.encode().unwrap()).unwrap(), command);
        }
    }

    #[test]
    fn oversized_command_is_not_encoded() {
        let Command::Pushes { received_at_us, pushes } = command(&"x".repeat(60_000)) else { unreachable!() };
        let pushes = vec![pushes[0].clone(); 20];
        let error = Command::Pushes { received_at_us, pushes }.encode().unwrap_err();
        assert!(error.to_string().contains("the limit is 1048576"), "{error}");
    }

    #[test]
    fn newer_or_truncated_command_is_rejected() {
        let mut newer = command("x").encode().unwrap();
        newer[0] = VERSION_MAX + 1;
        assert!(Command::decode(&newer).unwrap_err().to_string().contains("format version 12"));
        let whole = command(&"long ".repeat(1000)).encode().unwrap();
        for length in 0..whole.len() {
            assert!(Command::decode(&whole[..length]).is_err(), "{length} of {} bytes", whole.len());
        }
    }
}
