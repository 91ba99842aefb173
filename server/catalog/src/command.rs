//! Commands, the payload of Raft log entries, and their encoding.
//!
//! The encoding is a disk format: a version byte, a compression byte, then the body. Versions 1 to 6 are postcard and
//! frozen; later ones are protobuf (`unum/storage/catalog.proto`). A replica rejects an unknown version.

use prost::Message;
use serde::{Deserialize, Serialize};
use unum_proto::model::{
    ChangeId, ConfigReport, FeatureLevel, Invalid, NodeKey, Push, PushOutcome, Registered, Registration, UserName,
    limits,
};
use unum_proto::stored;
use unum_proto::stored::change::Kind as ChangeKind;
use xxhash_rust::xxh3::xxh3_64;

use crate::change::{CatalogChange, Changed};
use crate::config::{ConfigDone, ConfigProposal, ConfigRefusal, ConfigStep};
use crate::push_encoding::{AllUnchanged, Packed, PackedPush, PackedPushBefore, Placements};
use crate::rbac::ActiveRoles;
use crate::{Abandoned, Deltas, NodeStatus, Place, compression, push_encoding};

/// A command as it is.
const VERSION: u8 = 1;

/// Pushes, with each schema once, before tables of a push were refused one by one.
const VERSION_PACKED_BEFORE: u8 = 2;

/// Pushes, with each schema once.
const VERSION_PACKED: u8 = 3;

/// The same, and then where rows belong that are not all of their table.
const VERSION_PLACED: u8 = 4;

/// The same, and then the tables that are unchanged.
const VERSION_UNCHANGED: u8 = 5;

/// On whose behalf, if it is known, and then a command as it is; also what changes users and roles.
const VERSION_BY: u8 = 6;
/// A protobuf command's version is this plus its feature level, so an older binary rejects it before it enters the log.
const LEVEL_OFFSET: u8 = 5;
const VERSION_PROTOBUF: u8 = version_of(FeatureLevel::V2);
const VERSION_MAX: u8 = version_of(FeatureLevel::NEWEST);

const fn version_of(level: FeatureLevel) -> u8 {
    LEVEL_OFFSET + level.get() as u8
}

const PLAIN: u8 = 0;
const ZSTD: u8 = 1;

/// Shorter commands are stored as they are: compressing them costs more than it saves.
const COMPRESS_FROM_BYTES: usize = 512;

/// The largest command, before compression: a batch, and a closing push beyond it.
const PLAIN_BYTES_MAX: usize = 2 * limits::PUSH_BYTES_MAX;

/// What a reader takes: more than any writer writes, so that what is in the log can be applied.
const DECOMPRESSED_BYTES_MAX: usize = 2 * PLAIN_BYTES_MAX;

/// A change to the catalog.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Pushes of any nodes, committed together: each is applied, or refused, on its own.
    Pushes {
        /// The leader's wall clock when it proposed the batch, microseconds since the epoch.
        received_at_us: i64,
        /// In the order of arrival.
        pushes: Vec<StampedPush>,
    },
    /// Nodes that fell silent, as the leader's monotonic clock says.
    Silences {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// By node.
        silences: Vec<Silence>,
    },
    /// A node's rows leave the catalog.
    RemoveNode {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The node.
        node: NodeKey,
    },
    /// The configuration of nodes is to change.
    ProposeConfig {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// How.
        proposal: ConfigProposal,
    },
    /// Such a change goes on, or ends.
    StepConfig {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The change.
        change: ChangeId,
        /// Which.
        step: ConfigStep,
    },
    /// What a node says of its configuration.
    ReportConfig {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The node.
        node: NodeKey,
        /// What came of what it was to set.
        reports: Vec<ConfigReport>,
    },
    /// A statement changes the catalog.
    Change {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// What tells a repetition from another change.
        change_key: String,
        /// How.
        change: CatalogChange,
    },
    /// A publisher takes a node's name.
    Register {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// Who, and which.
        registration: Registration,
    },
    /// A publisher gives a name back.
    Release {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The name.
        node: NodeKey,
        /// The epoch that it was given.
        epoch: u64,
    },
    /// What is unused for long goes.
    Sweep {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// What is unused since then goes.
        before_us: i64,
        /// Where the leader has looked.
        places: Vec<Place>,
    },
    /// Parts of tables whose rest did not come go.
    Abandon {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// Which, as far as the leader has seen them.
        abandoned: Vec<Abandoned>,
    },
    /// Nodes that are down for long go.
    Reap {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// Who is down since then goes.
        before_us: i64,
        /// Where the leader has looked.
        nodes: Vec<NodeKey>,
    },
    /// A user asks for it, and it is applied only if he may have it when its turn comes.
    ///
    /// It is written apart: of no bytes comes a command within a command within a command.
    #[serde(skip)]
    By {
        /// Who.
        user: UserName,
        /// By which of his roles.
        roles: ActiveRoles,
        /// What.
        command: Box<Command>,
    },
    /// [`Command::Pushes`] with deltas.
    #[serde(skip)]
    DeltaPushes {
        /// The leader's wall clock when it proposed the batch, microseconds since the epoch.
        received_at_us: i64,
        /// In the order of arrival.
        pushes: Vec<(StampedPush, Deltas)>,
    },
    /// Raises the feature level.
    #[serde(skip)]
    SetLevel {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The new level.
        level: FeatureLevel,
    },
    /// A command that adds its own audit log entry if it succeeds.
    #[serde(skip)]
    Audited {
        /// Who requested what.
        entry: stored::AuditEntry,
        /// Any other command.
        command: Box<Command>,
    },
    /// [`Command::ReportConfig`] with details.
    #[serde(skip)]
    DetailedReports {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The reporting node.
        node: NodeKey,
        /// The outcomes.
        reports: Vec<ConfigReport>,
        /// One per report.
        details: Vec<stored::ReportDetails>,
    },
    /// A statement's change of feature level 2 or later.
    #[serde(skip)]
    StoredChange {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// Distinguishes a retry from another change.
        change_key: String,
        /// The change.
        change: ChangeKind,
    },
    /// A kill request is claimed, completed or withdrawn.
    #[serde(skip)]
    StepKill {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The request and its next state.
        step: stored::KillStep,
    },
    /// The leader takes a sample, expires blocks or declares samples lost.
    #[serde(skip)]
    StepHistory {
        /// The leader's wall clock, microseconds since the epoch.
        at_us: i64,
        /// The decision.
        step: stored::history_step::Kind,
    },
}

impl Command {
    /// The leader's wall clock when it proposed the command, microseconds since the epoch.
    pub fn at_us(&self) -> i64 {
        match self {
            Self::Pushes { received_at_us, .. } | Self::DeltaPushes { received_at_us, .. } => *received_at_us,
            Self::Silences { at_us, .. }
            | Self::RemoveNode { at_us, .. }
            | Self::ProposeConfig { at_us, .. }
            | Self::StepConfig { at_us, .. }
            | Self::ReportConfig { at_us, .. }
            | Self::DetailedReports { at_us, .. }
            | Self::Change { at_us, .. }
            | Self::Register { at_us, .. }
            | Self::Sweep { at_us, .. }
            | Self::Reap { at_us, .. }
            | Self::Abandon { at_us, .. }
            | Self::SetLevel { at_us, .. }
            | Self::StoredChange { at_us, .. }
            | Self::StepKill { at_us, .. }
            | Self::StepHistory { at_us, .. }
            | Self::Release { at_us, .. } => *at_us,
            Self::By { command, .. } | Self::Audited { command, .. } => command.at_us(),
        }
    }
}

/// A node that did not push for a while, as of its last push: one that pushed since is not silent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// The node.
    pub node: NodeKey,
    /// The incarnation and …
    pub epoch: u64,
    /// … the push since which nothing came.
    pub sequence: u64,
    /// What it is called now: stale or down.
    pub status: NodeStatus,
}

/// What came of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// One per push, in the command's order.
    Pushes(Vec<PushOutcome>),
    /// Nodes whose status changed.
    Silences {
        /// How many.
        changed: u32,
    },
    /// The node was removed, or why not.
    NodeRemoved(Result<(), String>),
    /// The change was committed, or why not.
    Config(Result<ConfigDone, ConfigRefusal>),
    /// Reports that said something new.
    ConfigReported {
        /// How many.
        new: u32,
    },
    /// The catalog was changed, or why not.
    Changed(Result<Changed, String>),
    /// The epoch that was given, or who holds the name.
    Registered(Registered),
    /// Whether the name was given back.
    Released(bool),
    /// What was unused, or was never finished, went.
    Swept {
        /// How much of it.
        gone: u32,
    },
    /// The entry was no legal command, and changed nothing; why.
    Illegal(String),
    /// Whoever asked may not do that; why.
    Denied(String),
}

/// A push and the hash of its content, computed once by the leader.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StampedPush {
    /// What a node sent.
    pub push: Push,
    /// XXH3-64 of the encoded tables and description: tells a retry from another push under the same sequence.
    pub content_hash: u64,
}

/// A command that no log entry may carry.
#[derive(Debug, thiserror::Error)]
#[error("the command has {0} bytes; the limit is {PLAIN_BYTES_MAX}")]
pub struct TooLarge(usize);

/// Why bytes are not a command.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// Written by a newer version.
    #[error("the command has format version {0}, but this unumd supports versions up to {VERSION_MAX}; upgrade it")]
    UnknownVersion(u8),
    /// Not what was written.
    #[error("malformed command: {0}")]
    Malformed(String),
}

impl Command {
    /// The same command at another wall clock: the leader's, when it proposes what another replica was asked.
    pub fn stamped(mut self, now_us: i64) -> Self {
        self.stamp(now_us);
        self
    }

    fn stamp(&mut self, now_us: i64) {
        match self {
            Self::Pushes { received_at_us: at, .. }
            | Self::DeltaPushes { received_at_us: at, .. }
            | Self::Silences { at_us: at, .. }
            | Self::RemoveNode { at_us: at, .. }
            | Self::ProposeConfig { at_us: at, .. }
            | Self::StepConfig { at_us: at, .. }
            | Self::ReportConfig { at_us: at, .. }
            | Self::DetailedReports { at_us: at, .. }
            | Self::Change { at_us: at, .. }
            | Self::Register { at_us: at, .. }
            | Self::Sweep { at_us: at, .. }
            | Self::Reap { at_us: at, .. }
            | Self::Abandon { at_us: at, .. }
            | Self::SetLevel { at_us: at, .. }
            | Self::StoredChange { at_us: at, .. }
            | Self::StepKill { at_us: at, .. }
            | Self::StepHistory { at_us: at, .. }
            | Self::Release { at_us: at, .. } => *at = now_us,
            Self::By { command, .. } | Self::Audited { command, .. } => command.stamp(now_us),
        }
    }
}

impl Command {
    /// Checks that a cluster at feature level `current` can apply this command.
    ///
    /// # Errors
    /// Names the command and the level that it requires.
    pub fn check_level(&self, current: FeatureLevel) -> Result<(), Invalid> {
        match self {
            Self::By { command, .. } => command.check_level(current),
            Self::Audited { command, .. } => {
                command.check_level(current).and(current.require(FeatureLevel::V2, "the atomic audit log"))
            }
            Self::StoredChange { change: ChangeKind::CreateView(_) | ChangeKind::DropViews(_), .. } => {
                current.require(FeatureLevel::V2, crate::views::FEATURE)
            }
            Self::StoredChange { change: ChangeKind::Kill(_), .. } | Self::StepKill { .. } => {
                current.require(FeatureLevel::V2, crate::kills::FEATURE)
            }
            Self::StoredChange { change: ChangeKind::History(_), .. } | Self::StepHistory { .. } => {
                current.require(FeatureLevel::V2, crate::history::FEATURE)
            }
            Self::DetailedReports { .. } => current.require(FeatureLevel::V2, "detailed configuration reports"),
            Self::DeltaPushes { .. } => current.require(FeatureLevel::V2, "delta pushes"),
            // Levels are raised one at a time.
            Self::SetLevel { level, .. } => {
                current.require(FeatureLevel::new(level.get() - 1), "finalizing this upgrade")
            }
            // Level 1. Do not extend this list.
            Self::Pushes { .. }
            | Self::Silences { .. }
            | Self::RemoveNode { .. }
            | Self::ProposeConfig { .. }
            | Self::StepConfig { .. }
            | Self::ReportConfig { .. }
            | Self::Change { .. }
            | Self::Register { .. }
            | Self::Release { .. }
            | Self::Sweep { .. }
            | Self::Abandon { .. }
            | Self::Reap { .. } => Ok(()),
        }
    }

    /// Whether it is within the limits that its types do not hold; a push is held to its own when it is applied.
    pub(super) fn check(&self) -> Result<(), Invalid> {
        let change_key = match self {
            Self::By { command, .. } | Self::Audited { command, .. } => return command.check(),
            Self::Change { change_key, .. }
            | Self::StoredChange { change_key, .. }
            | Self::ProposeConfig { proposal: ConfigProposal { change_key, .. }, .. } => change_key,
            _ => return Ok(()),
        };
        if change_key.is_empty() || change_key.chars().count() > limits::CHANGE_KEY_CHARS_MAX {
            let what = format!("the change key has {} characters", change_key.chars().count());
            return Err(Invalid::new(what, format!("use 1 to {}", limits::CHANGE_KEY_CHARS_MAX)));
        }
        Ok(())
    }
}

impl Outcome {
    /// The bytes of an outcome on its way to the replica that was asked.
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
}

impl StampedPush {
    /// Stamps a push with the hash of its content.
    pub fn new(push: Push) -> Self {
        let content = (&push.node, &push.tables, &push.refused, push.whole);
        let mut content = postcard::to_stdvec(&content).expect("model types always encode");
        let placements = push_encoding::placements(std::iter::once(&push));
        if !placements.is_empty() {
            content = postcard::to_extend(&placements, content).expect("model types always encode");
        }
        if !push.unchanged.is_empty() {
            content = postcard::to_extend(&push.unchanged, content).expect("model types always encode");
        }
        Self { push, content_hash: xxh3_64(&content) }
    }
}

impl Command {
    /// The bytes of a log entry. An error says that it is too large to be one.
    pub fn encode(&self) -> Result<Vec<u8>, TooLarge> {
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
            Self::By { user, roles, command } => match command.to_protobuf()? {
                Some((version, message)) => (
                    version,
                    Ok(stored::Command { by: Some(user_to_protobuf(user, roles)), ..message }.encode_to_vec()),
                ),
                None => (VERSION_BY, postcard::to_stdvec(&(Some((user, roles)), command))),
            },
            Self::Change { change, .. } if change.is_about_access() => {
                (VERSION_BY, postcard::to_stdvec(&(None::<(UserName, ActiveRoles)>, self)))
            }
            other => match other.to_protobuf()? {
                Some((version, message)) => (version, Ok(message.encode_to_vec())),
                None => (VERSION, postcard::to_stdvec(other)),
            },
        };
        let body = body.expect("model types always encode");
        if body.len() > PLAIN_BYTES_MAX {
            return Err(TooLarge(body.len()));
        }
        let (compression, body) = match body.len() {
            0..COMPRESS_FROM_BYTES => (PLAIN, body),
            _ => (ZSTD, compression::compress(&body)),
        };
        let mut bytes = Vec::with_capacity(body.len() + 2);
        bytes.extend([version, compression]);
        bytes.extend(body);
        Ok(bytes)
    }

    /// The version byte and the message of a command of feature level 2 or later.
    fn to_protobuf(&self) -> Result<Option<(u8, stored::Command)>, TooLarge> {
        use stored::command::Kind;
        let (version, kind) = match self {
            Self::SetLevel { level, .. } => (version_of(*level), Kind::SetLevel(level.get())),
            Self::Audited { entry, command } => {
                let audited = stored::Audited { entry: Some(entry.clone()), command: command.encode()? };
                (VERSION_PROTOBUF, Kind::Audited(audited))
            }
            Self::StoredChange { change_key, change, .. } => {
                let change = stored::Change { change_key: change_key.clone(), kind: Some(change.clone()) };
                (VERSION_PROTOBUF, Kind::Change(change))
            }
            Self::DetailedReports { node, reports, details, .. } => {
                let command = Self::ReportConfig { at_us: 0, node: node.clone(), reports: reports.clone() }.encode()?;
                let reports = stored::DetailedReports { command, details: details.clone() };
                (VERSION_PROTOBUF, Kind::DetailedReports(reports))
            }
            Self::DeltaPushes { pushes, .. } => {
                let (pushes, deltas) = pushes.iter().map(|(push, deltas)| (push.clone(), deltas.to_stored())).unzip();
                let command = Self::Pushes { received_at_us: 0, pushes }.encode()?;
                (VERSION_PROTOBUF, Kind::DeltaPushes(stored::DeltaPushes { command, deltas }))
            }
            Self::StepKill { step, .. } => (VERSION_PROTOBUF, Kind::KillStep(step.clone())),
            Self::StepHistory { step, .. } => {
                (VERSION_PROTOBUF, Kind::HistoryStep(stored::HistoryStep { kind: Some(*step) }))
            }
            _ => return Ok(None),
        };
        Ok(Some((version, stored::Command { at_us: self.at_us(), kind: Some(kind), by: None })))
    }

    fn from_protobuf(message: stored::Command, level: FeatureLevel, is_nested: bool) -> Result<Self, DecodeError> {
        use stored::command::Kind;
        let stored::Command { at_us, kind, by } = message;
        Ok(match (kind, by) {
            (Some(Kind::SetLevel(number)), None) if number == level.get() && !is_nested => {
                Self::SetLevel { at_us, level }
            }
            // The checks bound the recursion, and keep an inner version byte from stopping the replica.
            (Some(Kind::Audited(stored::Audited { entry: Some(entry), command })), None)
                if !is_nested && Self::level_of(&command) <= level =>
            {
                Self::Audited { entry, command: Box::new(Self::decode_at(&command, true)?) }
            }
            (Some(Kind::Change(stored::Change { change_key, kind: Some(change) })), by) => {
                let command = Self::StoredChange { at_us, change_key, change };
                match by.map(user_from_protobuf).transpose().map_err(|e| DecodeError::Malformed(e.to_string()))? {
                    Some((user, roles)) => Self::By { user, roles, command: Box::new(command) },
                    None => command,
                }
            }
            (Some(Kind::DetailedReports(stored::DetailedReports { command, details })), None)
                if Self::level_of(&command) == FeatureLevel::V1 =>
            {
                match Self::decode_at(&command, true)? {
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
                match (Self::decode_at(&command, true)?, deltas.map_err(DecodeError::Malformed)?) {
                    (Self::Pushes { pushes, .. }, deltas) if pushes.len() == deltas.len() => {
                        Self::DeltaPushes { received_at_us: at_us, pushes: pushes.into_iter().zip(deltas).collect() }
                    }
                    _ => return Err(DecodeError::Malformed("the deltas do not match the pushes".into())),
                }
            }
            (Some(Kind::KillStep(step)), None) => Self::StepKill { at_us, step },
            (Some(Kind::HistoryStep(stored::HistoryStep { kind: Some(step) })), None) => {
                Self::StepHistory { at_us, step }
            }
            _ => return Err(DecodeError::Malformed(format!("not a command of feature level {level}"))),
        })
    }

    fn of_unpacked((received_at_us, pushes): (i64, Vec<(Push, u64)>)) -> Self {
        let stamped = |(push, content_hash)| StampedPush { push, content_hash };
        Self::Pushes { received_at_us, pushes: pushes.into_iter().map(stamped).collect() }
    }

    /// Whether this version knows the encoding of these bytes, by their beginning.
    ///
    /// # Errors
    /// When a newer one wrote them, or none.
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
        Self::decode_at(bytes, false)
    }

    /// `is_nested` is true inside [`Command::Audited`].
    fn decode_at(bytes: &[u8], is_nested: bool) -> Result<Self, DecodeError> {
        let malformed = |why: &dyn std::fmt::Display| DecodeError::Malformed(why.to_string());
        let [version, compression, body @ ..] = bytes else {
            return Err(malformed(&format!("truncated at {} bytes", bytes.len())));
        };
        let plain;
        let body = match *compression {
            PLAIN => body,
            ZSTD => {
                plain = compression::decompress(body, DECOMPRESSED_BYTES_MAX).map_err(|e| malformed(&e))?;
                &plain
            }
            other => return Err(malformed(&format!("unknown compression {other}"))),
        };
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
            VERSION_BY => {
                let (by, command): (Option<(UserName, ActiveRoles)>, Self) =
                    postcard::from_bytes(body).map_err(|e| malformed(&e))?;
                match by {
                    Some((user, roles)) => Self::By { user, roles, command: Box::new(command) },
                    None => command,
                }
            }
            VERSION_PACKED_BEFORE => {
                let packed: Packed<PackedPushBefore<'_>> = postcard::from_bytes(body).map_err(|e| malformed(&e))?;
                Self::of_unpacked(packed.unpack().map_err(|e| malformed(&e))?)
            }
            VERSION_PROTOBUF..=VERSION_MAX => {
                let message = Message::decode(body).map_err(|e| malformed(&e))?;
                Self::from_protobuf(message, Self::level_of(bytes), is_nested)?
            }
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
    use unum_proto::model::{DataType, NodeDescription, TableSchema, TableSnapshot};

    use super::*;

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
        // By the protobuf encoding rules, from the tags in catalog.proto.
        let frozen = b"\x07\x00\x08\x09\x22\x0a\x0a\x01k\x1a\x05\x0a\x01v\x10\x01\x32\x08\x0a\x01u\x10\x01\x1a\x01r";
        assert_eq!(by.encode().unwrap(), frozen);
        let audited = |command| Command::Audited { entry: stored::AuditEntry::default(), command: Box::new(command) };
        let once = audited(by);
        assert_eq!(Command::decode(&once.encode().unwrap()).unwrap(), once);
        assert!(matches!(Command::decode(&audited(once).encode().unwrap()), Err(DecodeError::Malformed(_))));
    }

    #[test]
    fn what_was_written_before_schemas_were_packed_is_read() {
        let command = command("x");
        let mut bytes = vec![VERSION, PLAIN];
        bytes.extend(postcard::to_stdvec(&command).unwrap());
        assert_eq!(Command::decode(&bytes).unwrap(), command);
    }

    /// Its bytes were written by the version before.
    #[test]
    fn what_was_written_when_a_push_was_whole_is_read() {
        let hex = "0200120101740201610101000162040100010474696b760674696b765f310000009875030401000102020d0501780a95beb\
                   dc0d1a2d8eb72";
        let bytes: Vec<u8> =
            (0..hex.len() / 2).map(|at| u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).unwrap()).collect();
        let Command::Pushes { pushes, .. } = Command::decode(&bytes).unwrap() else { unreachable!() };
        let Command::Pushes { pushes: now, .. } = command("x") else { unreachable!() };
        assert_eq!(pushes[0].push, Push { whole: true, ..now[0].push.clone() });
    }

    #[test]
    fn a_batch_has_each_schema_once() {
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
    fn a_command_that_could_not_be_read_again_is_not_written() {
        let Command::Pushes { received_at_us, pushes } = command(&"x".repeat(60_000)) else { unreachable!() };
        let pushes = vec![pushes[0].clone(); 20];
        let error = Command::Pushes { received_at_us, pushes }.encode().unwrap_err();
        assert!(error.to_string().contains("the limit is 1048576"), "{error}");
    }

    #[test]
    fn what_is_not_a_command_is_told_and_never_panics() {
        let mut newer = command("x").encode().unwrap();
        newer[0] = VERSION_MAX + 1;
        assert!(Command::decode(&newer).unwrap_err().to_string().contains("format version 8"));
        let whole = command(&"long ".repeat(1000)).encode().unwrap();
        for length in 0..whole.len() {
            assert!(Command::decode(&whole[..length]).is_err(), "{length} of {} bytes", whole.len());
        }
    }
}
