//! The encodings of records' names and values. New kinds use [`Postcard`] names and [`Protobuf`] values.

use std::fmt::Display;

use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use unum_proto::model::{NodeKey, TableName, UserName, Who};

use super::state_hash::{Hashed, part_of};

/// The format from before per-table refusals and type widening. Only node and schema records differ.
pub(crate) const VERSION_1: u8 = 1;
pub(crate) const VERSION_POSTCARD: u8 = 2;
pub(crate) const VERSION_PROTOBUF: u8 = 3;
/// A table snapshot that is stored by column.
pub(crate) const VERSION_COLUMNS: u8 = 4;

/// An encoding of the part of a key that follows the kind.
pub(crate) trait NameCodec<K> {
    fn encode_name(name: &K) -> Vec<u8>;

    fn decode_name(bytes: &[u8]) -> Result<K, String>;
}

/// An encoding of values, which also determines their hash.
pub(crate) trait ValueCodec<V> {
    fn encode_value(value: &V) -> Vec<u8>;

    fn decode_value(bytes: &[u8]) -> Result<V, String>;

    fn hash(kind: u8, name: &impl Serialize, value: V) -> Hashed<V>;
}

#[derive(Debug, Clone)]
pub(crate) struct Postcard;

#[derive(Debug, Clone)]
pub(crate) struct Protobuf;

/// A name as it is displayed.
#[derive(Debug, Clone)]
pub(crate) struct Text;

#[derive(Debug, Clone)]
pub(crate) struct BigEndian;

impl<K: Serialize + DeserializeOwned> NameCodec<K> for Postcard {
    fn encode_name(name: &K) -> Vec<u8> {
        postcard::to_stdvec(name).expect("model types always encode")
    }

    fn decode_name(bytes: &[u8]) -> Result<K, String> {
        postcard::from_bytes(bytes).map_err(|error| error.to_string())
    }
}

impl<V: Serialize + DeserializeOwned> ValueCodec<V> for Postcard {
    fn encode_value(value: &V) -> Vec<u8> {
        postcard::to_extend(value, vec![VERSION_POSTCARD]).expect("model types always encode")
    }

    fn decode_value(bytes: &[u8]) -> Result<V, String> {
        match bytes {
            [VERSION_1 | VERSION_POSTCARD, body @ ..] => postcard::from_bytes(body).map_err(|error| error.to_string()),
            [version, ..] => Err(format!(
                "it has format version {version}, but this unumd supports {VERSION_POSTCARD}; run the version that wrote it"
            )),
            [] => Err("it is empty".to_owned()),
        }
    }

    fn hash(kind: u8, name: &impl Serialize, value: V) -> Hashed<V> {
        Hashed::named(kind, name, value)
    }
}

impl Protobuf {
    /// The value of a record whose message is already encoded.
    pub(crate) fn wrap(body: &[u8]) -> Vec<u8> {
        [&[VERSION_PROTOBUF], body].concat()
    }

    /// The encoded message in a record's value.
    pub(crate) fn body(bytes: &[u8]) -> Result<&[u8], String> {
        bytes.strip_prefix(&[VERSION_PROTOBUF]).ok_or_else(|| "invalid format version".to_owned())
    }
}

impl<V: Message + Default> ValueCodec<V> for Protobuf {
    fn encode_value(value: &V) -> Vec<u8> {
        Self::wrap(&value.encode_to_vec())
    }

    fn decode_value(bytes: &[u8]) -> Result<V, String> {
        V::decode(Self::body(bytes)?).map_err(|error| error.to_string())
    }

    fn hash(kind: u8, name: &impl Serialize, value: V) -> Hashed<V> {
        Hashed::from_parts(part_of(kind, &(name, value.encode_to_vec())), value)
    }
}

impl NameCodec<u64> for BigEndian {
    fn encode_name(name: &u64) -> Vec<u8> {
        name.to_be_bytes().to_vec()
    }

    fn decode_name(bytes: &[u8]) -> Result<u64, String> {
        bytes.try_into().map(u64::from_be_bytes).map_err(|_| "its key has no revision".to_owned())
    }
}

/// A name that can be read back from its display.
pub(crate) trait TextName: Display + Sized {
    fn parse_name(text: &str) -> Option<Self>;
}

impl<K: TextName> NameCodec<K> for Text {
    fn encode_name(name: &K) -> Vec<u8> {
        name.to_string().into_bytes()
    }

    fn decode_name(bytes: &[u8]) -> Result<K, String> {
        std::str::from_utf8(bytes).ok().and_then(K::parse_name).ok_or_else(|| "its key has an invalid name".to_owned())
    }
}

impl TextName for NodeKey {
    fn parse_name(text: &str) -> Option<Self> {
        let (node_type, id) = text.split_once('/')?;
        Self::of_record(node_type, id).ok()
    }
}

impl TextName for TableName {
    fn parse_name(text: &str) -> Option<Self> {
        Self::of_record(text).ok()
    }
}

impl TextName for UserName {
    fn parse_name(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

impl TextName for Who {
    fn parse_name(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

impl TextName for String {
    fn parse_name(text: &str) -> Option<Self> {
        Some(text.to_owned())
    }
}
