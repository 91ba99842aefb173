//! The records that make up a state: the units of Raft snapshots and of the state hash.
//!
//! This module defines the key, value, hash and encoding of each kind; `snapshot_records` maps them to the state's
//! fields. The encoding is a disk format. A key starts with the kind's letter and `/`. A value is a version byte
//! followed by postcard, or by protobuf for the kinds of feature level 2 and later.

use std::borrow::Cow;

use prost::Message;
use serde::{Deserialize, Serialize};
use unum_proto::model::{ChangeId, NodeDescription, NodeKey, PackedRows, TableName, UserName, Who};
use unum_proto::stored::{Collector, Kill, Level, PublisherIdentity, Refusals, Rollout, TargetDetails, View};

use crate::access::{Account, EnrolmentGrant, TokenHash};
use crate::encoding::record_kind::{
    ACCOUNT, CHANGE_KEY, COLLECTOR, CONFIG, HISTORY, KILL, LEVEL, NODE, PIECE, PUBLISHER, PUBLISHER_IDENTITY, REFUSALS,
    REVOKED, ROLLOUT, RULES, SCHEMA, SNAPSHOT, TARGET_DETAILS, TOKEN, UNFINISHED, UNUSED, VIEW,
};
use crate::encoding::state_hash::Hashed;
use crate::history::{HistoryKey, HistoryRecord};
use crate::rules::{RuleKey, RuleRecord};
use crate::settings::{ConfigRecord, ConfigRecordKey, Setting};
use crate::{
    KnownSchema, Node, NodeStatus, Piece, Provenance, Publisher, Snapshot, StoredRows, Unused, UploadProgress,
};

/// The format from before per-table refusals and type widening. Only node and schema records differ.
const VERSION_1: u8 = 1;

const VERSION: u8 = 2;
const VERSION_PROTOBUF: u8 = 3;

/// A table snapshot that is stored by column.
const VERSION_COLUMNS: u8 = 4;

fn prefix(kind: u8) -> [u8; 2] {
    [kind, b'/']
}

/// The key of a record.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordKey {
    Node(NodeKey),
    /// A table's schema.
    Schema(TableName),
    /// A node's rows of a table.
    Snapshot(NodeKey, TableName),
    /// A configuration management record.
    Config(ConfigRecordKey),
    /// The idempotency key of the change applied at a revision.
    ChangeKey(u64),
    /// The publisher of a node.
    Publisher(NodeKey),
    /// Since when a table or its columns have been unused.
    Unused(TableName),
    /// A segment of a node's table, numbered in arrival order.
    Piece(NodeKey, TableName, u64),
    /// An unfinished multipart upload.
    Unfinished(NodeKey, TableName),
    /// A user or a role.
    Account(UserName),
    /// The certificate revocation cutoff of an identity.
    Revoked(Who),
    /// An enrollment token.
    Token(TokenHash),
    /// The feature level.
    Level,
    /// The tables that `apply` left out of a node's last push.
    Refusals(NodeKey),
    /// Additions to one target of a configuration change.
    TargetDetails(ChangeId, Setting),
    View(TableName),
    /// The kill request that was created at a revision.
    Kill(u64),
    /// A part of the history index.
    History(HistoryKey),
    /// A rule or a finding.
    Rules(RuleKey),
    /// The stages of a configuration change.
    Rollout(u64),
    /// The identity that pushes under a node's lease.
    PublisherIdentity(NodeKey),
    /// A current or dropped collector.
    Collector(String),
}

/// An owned record value.
#[derive(Debug, Clone, PartialEq)]
pub enum Record {
    /// See [`RecordKey::Node`].
    Node(Node),
    /// See [`RecordKey::Schema`].
    Schema(KnownSchema),
    /// See [`RecordKey::Snapshot`].
    Snapshot(Snapshot),
    /// See [`RecordKey::Config`].
    Config(ConfigRecord),
    /// See [`RecordKey::ChangeKey`].
    ChangeKey(String),
    /// See [`RecordKey::Publisher`].
    Publisher(Publisher),
    /// See [`RecordKey::Unused`].
    Unused(Unused),
    /// See [`RecordKey::Piece`].
    Piece(Piece),
    /// See [`RecordKey::Unfinished`].
    Unfinished(UploadProgress),
    /// See [`RecordKey::Account`].
    Account(Account),
    /// See [`RecordKey::Revoked`].
    Revoked(i64),
    /// See [`RecordKey::Token`].
    Token(EnrolmentGrant),
    /// See [`RecordKey::Level`].
    Level(Level),
    /// See [`RecordKey::Refusals`].
    Refusals(Refusals),
    /// See [`RecordKey::TargetDetails`].
    TargetDetails(TargetDetails),
    /// See [`RecordKey::View`].
    View(View),
    /// See [`RecordKey::Kill`].
    Kill(Kill),
    /// See [`RecordKey::Rollout`].
    Rollout(Rollout),
    /// See [`RecordKey::PublisherIdentity`].
    PublisherIdentity(PublisherIdentity),
    /// See [`RecordKey::Collector`].
    Collector(Collector),
    /// See [`RecordKey::History`].
    History(HistoryRecord),
    /// See [`RecordKey::Rules`].
    Rules(RuleRecord),
}

/// A record value borrowed from a state.
#[derive(Debug, Clone)]
pub enum RecordRef<'a> {
    /// See [`RecordKey::Node`].
    Node(&'a Node),
    /// See [`RecordKey::Schema`].
    Schema(&'a KnownSchema),
    /// See [`RecordKey::Snapshot`].
    Snapshot(&'a Snapshot),
    /// See [`RecordKey::Config`].
    Config(ConfigRecord),
    /// See [`RecordKey::ChangeKey`].
    ChangeKey(&'a String),
    /// See [`RecordKey::Publisher`].
    Publisher(&'a Publisher),
    /// See [`RecordKey::Unused`].
    Unused(&'a Unused),
    /// See [`RecordKey::Piece`].
    Piece(&'a Piece),
    /// See [`RecordKey::Unfinished`].
    Unfinished(&'a UploadProgress),
    /// See [`RecordKey::Account`].
    Account(&'a Account),
    /// See [`RecordKey::Revoked`].
    Revoked(i64),
    /// See [`RecordKey::Token`].
    Token(&'a EnrolmentGrant),
    /// See [`RecordKey::Level`].
    Level(&'a Level),
    /// See [`RecordKey::Refusals`].
    Refusals(&'a Refusals),
    /// See [`RecordKey::TargetDetails`].
    TargetDetails(&'a TargetDetails),
    /// See [`RecordKey::View`].
    View(&'a View),
    /// See [`RecordKey::Kill`].
    Kill(&'a Kill),
    /// See [`RecordKey::Rollout`].
    Rollout(&'a Rollout),
    /// See [`RecordKey::PublisherIdentity`].
    PublisherIdentity(&'a PublisherIdentity),
    /// See [`RecordKey::Collector`].
    Collector(&'a Collector),
    /// See [`RecordKey::History`].
    History(HistoryRecord),
    /// See [`RecordKey::Rules`].
    Rules(RuleRecord),
}

/// Why a record cannot be decoded.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// Written by a newer version.
    #[error(
        "record {key} has format version {version}, but this unumd supports {VERSION}; run the version that wrote it"
    )]
    Newer {
        /// The record's key, escaped.
        key: String,
        /// The unsupported format version.
        version: u8,
    },
    /// The key or value is invalid.
    #[error("record {key} does not decode: {why}")]
    Corrupt {
        /// The record's key, escaped.
        key: String,
        /// The decoding error.
        why: String,
    },
}

impl Hashed<Node> {
    /// A node's record.
    pub fn node(value: Node) -> Self {
        Self::new(NODE, value)
    }
}

impl Hashed<KnownSchema> {
    /// A table's schema.
    pub fn schema(value: KnownSchema) -> Self {
        Self::new(SCHEMA, value)
    }
}

impl Hashed<Snapshot> {
    /// A node's rows of a table.
    pub fn snapshot(node: &NodeKey, table: &TableName, value: Snapshot) -> Self {
        let rest = value.came();
        Self::with_rows((SNAPSHOT, (node, table)), value, |value| &value.rows, rest)
    }
}

impl Hashed<String> {
    /// The key of the change that was made at a revision.
    pub fn change_key(revision: u64, value: String) -> Self {
        Self::named(CHANGE_KEY, revision, value)
    }
}

impl Hashed<Publisher> {
    /// The publisher of a node.
    pub fn publisher(node: &NodeKey, value: Publisher) -> Self {
        Self::named(PUBLISHER, node, value)
    }
}

impl Hashed<PublisherIdentity> {
    pub(crate) fn publisher_identity(node: &NodeKey, value: PublisherIdentity) -> Self {
        Self::message(PUBLISHER_IDENTITY, node, value)
    }
}

impl Hashed<Unused> {
    /// The record of when a table or its columns became unused.
    pub fn unused(table: &TableName, value: Unused) -> Self {
        Self::named(UNUSED, table, value)
    }
}

impl Hashed<Piece> {
    /// A segment of a node's table.
    pub fn piece(node: &NodeKey, table: &TableName, number: u64, value: Piece) -> Self {
        let rest = value.came;
        Self::with_rows((PIECE, (node, table, number)), value, |value| &value.rows, rest)
    }
}

impl Hashed<UploadProgress> {
    /// The progress of a multipart upload.
    pub fn begun(node: &NodeKey, table: &TableName, value: UploadProgress) -> Self {
        Self::named(UNFINISHED, (node, table), value)
    }
}

impl Hashed<Account> {
    /// A user or a role.
    pub fn account(name: &UserName, value: Account) -> Self {
        Self::named(ACCOUNT, name, value)
    }
}

impl Hashed<i64> {
    /// The certificate revocation cutoff of an identity.
    pub fn revoked(who: &Who, until_us: i64) -> Self {
        Self::named(REVOKED, who, until_us)
    }
}

impl Hashed<EnrolmentGrant> {
    /// An enrollment token.
    pub fn token(hash: TokenHash, value: EnrolmentGrant) -> Self {
        Self::named(TOKEN, hash, value)
    }
}

impl Hashed<TargetDetails> {
    /// Additions to one target of a configuration change.
    pub fn target_details(target: &(ChangeId, Setting), value: TargetDetails) -> Self {
        Self::message(TARGET_DETAILS, target, value)
    }
}

impl Hashed<Level> {
    /// The feature level.
    pub fn level(value: Level) -> Self {
        Self::message(LEVEL, (), value)
    }
}

impl Hashed<Refusals> {
    /// A node's refused tables.
    pub fn refusals(node: &NodeKey, value: Refusals) -> Self {
        Self::message(REFUSALS, node, value)
    }
}

impl Hashed<Collector> {
    pub(crate) fn collector(name: &str, value: Collector) -> Self {
        Self::message(COLLECTOR, name, value)
    }
}

impl Hashed<View> {
    pub fn view(name: &TableName, value: View) -> Self {
        Self::message(VIEW, name, value)
    }
}

impl Hashed<Kill> {
    /// A kill request.
    pub fn kill(id: u64, value: Kill) -> Self {
        Self::message(KILL, id, value)
    }
}

impl Hashed<Rollout> {
    pub(crate) fn rollout(id: u64, value: Rollout) -> Self {
        Self::message(ROLLOUT, id, value)
    }
}

impl RecordKey {
    /// Encodes the key. Names contain neither `/` nor bytes below 0x20, so keys split unambiguously and sort by name.
    pub fn bytes(&self) -> Vec<u8> {
        let key = |kind: u8, name: &[u8]| [&prefix(kind), name].concat();
        match self {
            Self::Node(node) => key(NODE, node.to_string().as_bytes()),
            Self::Schema(table) => key(SCHEMA, table.as_str().as_bytes()),
            Self::Snapshot(node, table) => key(SNAPSHOT, format!("{node}/{table}").as_bytes()),
            Self::Config(name) => key(CONFIG, &postcard::to_stdvec(name).expect("model types always encode")),
            Self::TargetDetails(change, setting) => {
                key(TARGET_DETAILS, &postcard::to_stdvec(&(change, setting)).expect("model types always encode"))
            }
            Self::ChangeKey(revision) => key(CHANGE_KEY, &revision.to_be_bytes()),
            Self::Publisher(node) => key(PUBLISHER, node.to_string().as_bytes()),
            Self::PublisherIdentity(node) => key(PUBLISHER_IDENTITY, node.to_string().as_bytes()),
            Self::Unused(table) => key(UNUSED, table.as_str().as_bytes()),
            // Fixed-width hexadecimal sorts numerically and cannot contain `/`.
            Self::Piece(node, table, number) => key(PIECE, format!("{node}/{table}/{number:016x}").as_bytes()),
            Self::Unfinished(node, table) => key(UNFINISHED, format!("{node}/{table}").as_bytes()),
            Self::Account(name) => key(ACCOUNT, name.as_str().as_bytes()),
            Self::Revoked(who) => key(REVOKED, who.to_string().as_bytes()),
            Self::Token(hash) => key(TOKEN, &hash.0),
            Self::Level => key(LEVEL, &[]),
            Self::Refusals(node) => key(REFUSALS, node.to_string().as_bytes()),
            Self::Collector(name) => key(COLLECTOR, name.as_bytes()),
            Self::View(name) => key(VIEW, name.as_str().as_bytes()),
            Self::Kill(id) => key(KILL, &id.to_be_bytes()),
            Self::Rollout(id) => key(ROLLOUT, &id.to_be_bytes()),
            Self::History(history) => key(HISTORY, &history.name()),
            Self::Rules(rules) => key(RULES, &rules.name()),
        }
    }
}

impl RecordRef<'_> {
    /// Encodes the value that belongs to `key`.
    pub fn bytes(&self, key: &RecordKey) -> Vec<u8> {
        match (key, self) {
            (_, Self::Node(node)) => encode(node),
            (_, Self::Schema(schema)) => encode(schema),
            (_, Self::Snapshot(snapshot)) => encode_rows(&snapshot.rows, &snapshot.came()),
            (_, Self::ChangeKey(change_key)) => encode(change_key),
            (_, Self::Publisher(publisher)) => encode(publisher),
            (_, Self::PublisherIdentity(identity)) => encode_message(*identity),
            (_, Self::Unused(unused)) => encode(unused),
            (_, Self::Piece(piece)) => encode_rows(&piece.rows, &piece.came),
            (_, Self::Unfinished(begun)) => encode(begun),
            (_, Self::Account(account)) => encode(account),
            (_, Self::Revoked(until_us)) => encode(until_us),
            (_, Self::Token(grant)) => encode(grant),
            (_, Self::TargetDetails(details)) => encode_message(*details),
            (_, Self::Level(level)) => encode_message(*level),
            (_, Self::Refusals(refusals)) => encode_message(*refusals),
            (_, Self::Collector(collector)) => encode_message(*collector),
            (_, Self::View(view)) => encode_message(*view),
            (_, Self::Kill(kill)) => encode_message(*kill),
            (_, Self::Rollout(rollout)) => encode_message(*rollout),
            (_, Self::History(record)) => [vec![VERSION_PROTOBUF], record.body()].concat(),
            (_, Self::Rules(record)) => [vec![VERSION_PROTOBUF], record.body()].concat(),
            // The encoded value includes the key, because the decoder reads the key from the value.
            (RecordKey::Config(key), Self::Config(record)) => encode(&(key, record)),
            (_, Self::Config(_)) => unreachable!("a state gives a record of the kind of its key"),
        }
    }
}

impl Record {
    /// Decodes the output of [`RecordKey::bytes`] and [`RecordRef::bytes`].
    ///
    /// # Errors
    ///
    /// If the record is corrupt or has a newer format.
    pub fn read(key: &[u8], bytes: &[u8]) -> Result<(RecordKey, Self), RecordError> {
        let corrupt = |why: &str| RecordError::Corrupt { key: key.escape_ascii().to_string(), why: why.to_owned() };
        let [kind, b'/', name @ ..] = key else { return Err(corrupt("unknown record kind")) };
        Ok(match *kind {
            NODE => {
                let node: Node = match bytes {
                    [VERSION_1, ..] => decode::<NodeV1>(key, bytes)?.into(),
                    _ => decode(key, bytes).or_else(|error| node_without_repeated(bytes).ok_or(error))?,
                };
                (RecordKey::Node(node.description.key.clone()), Self::Node(node))
            }
            SCHEMA => {
                let schema = match bytes {
                    [VERSION_1, ..] => KnownSchema::of_old_record(decode(key, bytes)?),
                    _ => decode::<KnownSchema>(key, bytes)?,
                };
                if !schema.is_whole() {
                    return Err(corrupt("inconsistent column metadata"));
                }
                (RecordKey::Schema(schema.name.clone()), Self::Schema(schema))
            }
            SNAPSHOT => {
                let (node, table) = snapshot_names(name).ok_or_else(|| corrupt("invalid node or table name"))?;
                let snapshot = match bytes {
                    [VERSION_COLUMNS, body @ ..] => decode_columns(body).ok_or_else(|| corrupt("invalid columns"))?,
                    _ => decode(key, bytes)?,
                };
                (RecordKey::Snapshot(node, table), Self::Snapshot(snapshot))
            }
            CONFIG => {
                let (key, record) = decode::<(ConfigRecordKey, ConfigRecord)>(key, bytes)?;
                (RecordKey::Config(key), Self::Config(record))
            }
            TARGET_DETAILS => {
                let (change, setting) = postcard::from_bytes(name).map_err(|_| corrupt("invalid target"))?;
                let details = decode_message(bytes).map_err(|why| corrupt(&why))?;
                (RecordKey::TargetDetails(change, setting), Self::TargetDetails(details))
            }
            CHANGE_KEY => {
                let revision = name.try_into().map_err(|_| corrupt("its key has no revision"))?;
                (RecordKey::ChangeKey(u64::from_be_bytes(revision)), Self::ChangeKey(decode(key, bytes)?))
            }
            PUBLISHER => {
                let node = node_name(name).ok_or_else(|| corrupt("invalid node name"))?;
                (RecordKey::Publisher(node), Self::Publisher(decode(key, bytes)?))
            }
            PUBLISHER_IDENTITY => {
                let node = node_name(name).ok_or_else(|| corrupt("invalid node name"))?;
                let identity = decode_message(bytes).map_err(|why| corrupt(&why))?;
                (RecordKey::PublisherIdentity(node), Self::PublisherIdentity(identity))
            }
            UNUSED => {
                let table = std::str::from_utf8(name).ok().and_then(|name| TableName::of_record(name).ok());
                let table = table.ok_or_else(|| corrupt("invalid table name"))?;
                (RecordKey::Unused(table), Self::Unused(decode(key, bytes)?))
            }
            PIECE => {
                let named = piece_names(name).ok_or_else(|| corrupt("invalid piece key"))?;
                let (node, table, number) = named;
                (RecordKey::Piece(node, table, number), Self::Piece(decode(key, bytes)?))
            }
            UNFINISHED => {
                let (node, table) = snapshot_names(name).ok_or_else(|| corrupt("invalid node or table name"))?;
                (RecordKey::Unfinished(node, table), Self::Unfinished(decode(key, bytes)?))
            }
            ACCOUNT => {
                let name = std::str::from_utf8(name).ok().and_then(|name| name.parse().ok());
                let name = name.ok_or_else(|| corrupt("invalid user name"))?;
                (RecordKey::Account(name), Self::Account(decode(key, bytes)?))
            }
            REVOKED => {
                let who = std::str::from_utf8(name).ok().and_then(|who| who.parse().ok());
                let who = who.ok_or_else(|| corrupt("invalid identity"))?;
                (RecordKey::Revoked(who), Self::Revoked(decode(key, bytes)?))
            }
            TOKEN => {
                let hash = name.try_into().map_err(|_| corrupt("invalid token hash"))?;
                (RecordKey::Token(TokenHash(hash)), Self::Token(decode(key, bytes)?))
            }
            LEVEL => (RecordKey::Level, Self::Level(decode_message(bytes).map_err(|why| corrupt(&why))?)),
            REFUSALS => {
                let node = node_name(name).ok_or_else(|| corrupt("invalid node name"))?;
                (RecordKey::Refusals(node), Self::Refusals(decode_message(bytes).map_err(|why| corrupt(&why))?))
            }
            COLLECTOR => {
                let name = std::str::from_utf8(name).map_err(|_| corrupt("invalid collector name"))?;
                let collector = decode_message(bytes).map_err(|why| corrupt(&why))?;
                (RecordKey::Collector(name.to_owned()), Self::Collector(collector))
            }
            VIEW => {
                let name = std::str::from_utf8(name).ok().and_then(|name| TableName::of_record(name).ok());
                let name = name.ok_or_else(|| corrupt("invalid view name"))?;
                (RecordKey::View(name), Self::View(decode_message(bytes).map_err(|why| corrupt(&why))?))
            }
            KILL => {
                let id = u64::from_be_bytes(name.try_into().map_err(|_| corrupt("its key has no revision"))?);
                (RecordKey::Kill(id), Self::Kill(decode_message(bytes).map_err(|why| corrupt(&why))?))
            }
            ROLLOUT => {
                let id = u64::from_be_bytes(name.try_into().map_err(|_| corrupt("its key has no revision"))?);
                (RecordKey::Rollout(id), Self::Rollout(decode_message(bytes).map_err(|why| corrupt(&why))?))
            }
            HISTORY => {
                let body = bytes.strip_prefix(&[VERSION_PROTOBUF]).ok_or_else(|| corrupt("invalid format version"))?;
                let (key, record) = HistoryRecord::read(name, body).map_err(|why| corrupt(&why))?;
                (RecordKey::History(key), Self::History(record))
            }
            RULES => {
                let body = bytes.strip_prefix(&[VERSION_PROTOBUF]).ok_or_else(|| corrupt("invalid format version"))?;
                let (key, record) = RuleRecord::read(name, body).map_err(|why| corrupt(&why))?;
                (RecordKey::Rules(key), Self::Rules(record))
            }
            _ => return Err(corrupt("unknown record kind")),
        })
    }
}

/// A node as version 1 wrote it.
#[derive(Deserialize)]
struct NodeV1 {
    description: NodeDescription,
    status: NodeStatus,
    epoch: u64,
    sequence: u64,
    content_hash: u64,
    received_at_us: i64,
    revision: u64,
    status_since_us: i64,
}

impl From<NodeV1> for Node {
    fn from(before: NodeV1) -> Self {
        let NodeV1 { description, status, epoch, sequence, content_hash, received_at_us, revision, status_since_us } =
            before;
        let (refused, repeated) = (Vec::new(), Vec::new());
        Self {
            description,
            status,
            epoch,
            sequence,
            content_hash,
            received_at_us,
            revision,
            status_since_us,
            refused,
            repeated,
        }
    }
}

/// Decodes a node record that omits its empty `repeated` field.
fn node_without_repeated(bytes: &[u8]) -> Option<Node> {
    let (node, rest) = postcard::take_from_bytes::<(NodeV1, _)>(bytes.get(1..)?).ok()?;
    let (before, refused) = node;
    rest.is_empty().then(|| Node { refused, ..before.into() })
}

fn snapshot_names(name: &[u8]) -> Option<(NodeKey, TableName)> {
    let mut names = std::str::from_utf8(name).ok()?.split('/');
    let (node_type, id, table) = (names.next()?, names.next()?, names.next()?);
    let node = NodeKey::parse(node_type, id).ok()?;
    names.next().is_none().then_some((node, TableName::of_record(table).ok()?))
}

fn piece_names(name: &[u8]) -> Option<(NodeKey, TableName, u64)> {
    let at = name.iter().rposition(|byte| *byte == b'/')?;
    let (node, table) = snapshot_names(&name[..at])?;
    let number = u64::from_str_radix(std::str::from_utf8(&name[at + 1..]).ok()?, 16).ok()?;
    Some((node, table, number))
}

fn node_name(name: &[u8]) -> Option<NodeKey> {
    let (node_type, id) = std::str::from_utf8(name).ok()?.split_once('/')?;
    NodeKey::parse(node_type, id).ok()
}

pub(super) fn encode_message(message: &impl Message) -> Vec<u8> {
    [vec![VERSION_PROTOBUF], message.encode_to_vec()].concat()
}

pub(super) fn decode_message<T: Message + Default>(bytes: &[u8]) -> Result<T, String> {
    let body = bytes.strip_prefix(&[VERSION_PROTOBUF]).ok_or("invalid format version")?;
    T::decode(body).map_err(|error| error.to_string())
}

fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    postcard::to_extend(value, vec![VERSION]).expect("model types always encode")
}

/// Like [`encode`], for a record that consists of `rows` followed by `rest`. Copies the packed row bytes instead of
/// serializing each value.
fn encode_rows(rows: &StoredRows, rest: &impl Serialize) -> Vec<u8> {
    let (version, packed) = match rows.transposed() {
        Some(columns) => (VERSION_COLUMNS, Cow::Owned(columns)),
        None => (VERSION, rows.packed()),
    };
    let head = postcard::to_extend(&packed.len(), vec![version]).expect("model types always encode");
    let rest = postcard::to_stdvec(rest).expect("model types always encode");
    [&head[..], packed.as_bytes(), &rest].concat()
}

fn decode_columns(body: &[u8]) -> Option<Snapshot> {
    let (columns, Provenance { collected_at_us, received_at_us, revision }) =
        postcard::from_bytes::<(PackedRows, _)>(body).ok()?;
    Some(Snapshot { rows: StoredRows::from_transposed(&columns)?, collected_at_us, received_at_us, revision })
}

fn decode<T: for<'de> Deserialize<'de>>(key: &[u8], bytes: &[u8]) -> Result<T, RecordError> {
    let key = || key.escape_ascii().to_string();
    match bytes {
        [VERSION_1 | VERSION, body @ ..] => {
            postcard::from_bytes(body).map_err(|e| RecordError::Corrupt { key: key(), why: e.to_string() })
        }
        [version, ..] => Err(RecordError::Newer { key: key(), version: *version }),
        [] => Err(RecordError::Corrupt { key: key(), why: "it is empty".to_owned() }),
    }
}

impl RecordRef<'_> {
    /// Clones the value.
    pub fn to_owned(&self) -> Record {
        match self {
            Self::Node(node) => Record::Node((*node).clone()),
            Self::Schema(schema) => Record::Schema((*schema).clone()),
            Self::Snapshot(snapshot) => Record::Snapshot((*snapshot).clone()),
            Self::Config(record) => Record::Config(record.clone()),
            Self::TargetDetails(details) => Record::TargetDetails((*details).clone()),
            Self::Rollout(rollout) => Record::Rollout((*rollout).clone()),
            Self::ChangeKey(key) => Record::ChangeKey((*key).clone()),
            Self::Publisher(publisher) => Record::Publisher((*publisher).clone()),
            Self::PublisherIdentity(identity) => Record::PublisherIdentity((*identity).clone()),
            Self::Unused(unused) => Record::Unused((*unused).clone()),
            Self::Piece(piece) => Record::Piece((*piece).clone()),
            Self::Unfinished(begun) => Record::Unfinished((*begun).clone()),
            Self::Account(account) => Record::Account((*account).clone()),
            Self::Revoked(until_us) => Record::Revoked(*until_us),
            Self::Token(grant) => Record::Token((*grant).clone()),
            Self::Level(level) => Record::Level(**level),
            Self::Refusals(refusals) => Record::Refusals((*refusals).clone()),
            Self::Collector(collector) => Record::Collector((*collector).clone()),
            Self::View(view) => Record::View((*view).clone()),
            Self::Kill(kill) => Record::Kill((*kill).clone()),
            Self::History(record) => Record::History(record.clone()),
            Self::Rules(record) => Record::Rules(record.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, TableRefusal, TableSchema};

    use super::*;

    #[test]
    fn record_key_encoding_is_stable() {
        let node = NodeKey::parse("tikv", "tikv-1.eu").unwrap();
        let table: TableName = "slow_query".parse().unwrap();
        let bytes = |key: RecordKey| key.bytes().escape_ascii().to_string();
        assert_eq!(bytes(RecordKey::Node(node.clone())), "n/tikv/tikv-1.eu");
        assert_eq!(bytes(RecordKey::Schema(table.clone())), "s/slow_query");
        assert_eq!(bytes(RecordKey::Snapshot(node.clone(), table)), "t/tikv/tikv-1.eu/slow_query");
        assert_eq!(bytes(RecordKey::Config(ConfigRecordKey::Since(node))), "c/\\x05\\x04tikv\\ttikv-1.eu");
        let node = NodeKey::parse("tikv", "tikv-1.eu").unwrap();
        assert_eq!(bytes(RecordKey::Publisher(node)), "p/tikv/tikv-1.eu");
        assert_eq!(bytes(RecordKey::Unused("load".parse().unwrap())), "u/load");
        assert_eq!(bytes(RecordKey::ChangeKey(258)), "k/\\x00\\x00\\x00\\x00\\x00\\x00\\x01\\x02");
    }

    #[test]
    fn stored_table_with_a_now_reserved_name_is_decoded() {
        let node = NodeKey::parse("tikv", "1").unwrap();
        let key = RecordKey::Snapshot(node, TableName::of_record("nodes").unwrap());
        let snapshot = Snapshot { rows: StoredRows::default(), collected_at_us: 1, received_at_us: 2, revision: 3 };
        let bytes = RecordRef::Snapshot(&snapshot).bytes(&key);
        assert_eq!(Record::read(&key.bytes(), &bytes), Ok((key, Record::Snapshot(snapshot))));
    }

    #[test]
    fn version_1_nodes_and_schemas_are_decoded() {
        let key = NodeKey::parse("tikv", "1").unwrap();
        let description = NodeDescription::new(key.clone());
        let before = (&description, NodeStatus::Stale, 5u64, 6u64, 7u64, 8i64, 9u64, 10i64);
        let bytes = postcard::to_extend(&before, vec![VERSION_1]).unwrap();
        let (_, Record::Node(node)) = Record::read(&RecordKey::Node(key).bytes(), &bytes).unwrap() else { panic!() };
        assert_eq!((node.status, node.sequence, node.status_since_us), (NodeStatus::Stale, 6, 10));
        let schema = TableSchema::of("t", &[("a", DataType::Int64, "")]).unwrap();
        let bytes = postcard::to_extend(&schema, vec![VERSION_1]).unwrap();
        let key = RecordKey::Schema(schema.name.clone());
        let expected = Record::Schema(KnownSchema::of_old_record(schema));
        assert_eq!(Record::read(&key.bytes(), &bytes), Ok((key, expected)));
    }

    /// The state hash covers these bytes, so changing them would make existing data directories fail to open.
    #[test]
    fn node_without_unchanged_tables_keeps_its_old_encoding() {
        let key = NodeKey::parse("tikv", "1").unwrap();
        let refused = vec![TableRefusal::new("t", "why")];
        let before = (NodeDescription::new(key.clone()), NodeStatus::Up, 5u64, 6u64, 7u64, 8i64, 9u64, 10i64, refused);
        let bytes = postcard::to_extend(&before, vec![VERSION]).unwrap();
        let (key, record) = Record::read(&RecordKey::Node(key).bytes(), &bytes).unwrap();
        let Record::Node(node) = &record else { panic!("{record:?}") };
        assert_eq!((node.sequence, node.refused.len()), (6, 1));
        assert_eq!(RecordRef::Node(node).bytes(&key), bytes);
    }

    #[test]
    fn invalid_record_error_gives_the_key_and_cause() {
        for (key, bytes, part) in [
            (&b"k/1"[..], &[VERSION, 1, b'x'][..], "record k/1 does not decode: its key has no revision"),
            (b"y/1", &[VERSION], "unknown record kind"),
            (b"", &[VERSION], "unknown record kind"),
            (b"t/tikv/1", &[VERSION], "invalid node or table name"),
            (b"n/tikv/1", &[], "it is empty"),
            (b"n/tikv/1", &[VERSION, 3], "record n/tikv/1 does not decode"),
            (b"n/tikv/1", &[9, 3], "has format version 9, but this unumd supports 2; run the version that wrote it"),
        ] {
            let error = Record::read(key, bytes).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }
}
