//! Message framing on helper pipes: a 4-byte little-endian length, then the postcard-encoded message.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Message size limit: the largest file that can be pushed, plus headroom.
pub(super) const MESSAGE_BYTES_MAX: usize = crate::TEXT_BYTES_MAX + 1024 * 1024;

/// Size of the length prefix.
pub(super) const LENGTH_BYTES: usize = 4;

pub(super) fn encoded<M: Serialize>(message: &M) -> Result<Vec<u8>, String> {
    let bytes = postcard::to_extend(message, vec![0; LENGTH_BYTES])
        .map_err(|e| format!("cannot encode helper message: {e}"))?;
    let length = bytes.len() - LENGTH_BYTES;
    let too_long = || format!("helper message has {length} bytes; the limit is {MESSAGE_BYTES_MAX}");
    let length = u32::try_from(length).ok().filter(|_| length <= MESSAGE_BYTES_MAX).ok_or_else(too_long)?;
    let mut bytes = bytes;
    bytes[..LENGTH_BYTES].copy_from_slice(&length.to_le_bytes());
    Ok(bytes)
}

/// Decodes and validates a length prefix.
pub(super) fn length(bytes: [u8; LENGTH_BYTES]) -> Result<usize, String> {
    let length = u32::from_le_bytes(bytes) as usize;
    if length > MESSAGE_BYTES_MAX {
        return Err(format!("helper message has {length} bytes; the limit is {MESSAGE_BYTES_MAX}"));
    }
    Ok(length)
}

/// For `#[serde(with)]`. By default serde encodes a `Vec<u8>` element by element, which takes seconds for a large file.
pub(crate) mod as_bytes {
    use std::fmt;

    use serde::{Deserializer, Serializer, de};

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytes)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Vec<u8>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
                Ok(bytes.to_vec())
            }
        }
        from.deserialize_bytes(Visitor)
    }
}

pub(super) fn decoded<M: DeserializeOwned>(bytes: &[u8]) -> Result<M, String> {
    postcard::from_bytes(bytes).map_err(|e| format!("cannot decode helper message: {e}"))
}
