//! Hashes, checksums, and UUIDs.

use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use unum_common::text::hex;

use crate::functions::definition::{Call, Definition, Outcome, Stop};
use crate::functions::returns;
use crate::value::Value;

pub(crate) static FUNCTIONS: &[Definition] = &[
    Definition::new("md5", "md5(text)", (1, 1), returns::text, |call| digits(&Md5::digest(call.bytes(0)?))),
    Definition::new("sha", "sha(text)", (1, 1), returns::text, |call| digits(&Sha1::digest(call.bytes(0)?))),
    Definition::new("sha1", "sha1(text)", (1, 1), returns::text, |call| digits(&Sha1::digest(call.bytes(0)?))),
    Definition::new("sha2", "sha2(text, bits)", (2, 2), returns::text, sha2),
    Definition::new("crc32", "crc32(text)", (1, 1), returns::uint, |call| {
        Ok(Value::UInt(crc32fast::hash(&call.bytes(0)?).into()))
    }),
    Definition::new("is_uuid", "is_uuid(text)", (1, 1), returns::bool, |call| {
        Ok(Value::bool(uuid(&call.text(0)?).is_some()))
    }),
    Definition::new("uuid_to_bin", "uuid_to_bin(uuid[, swapped])", (1, 2), returns::bytes, uuid_to_bin),
    Definition::new("bin_to_uuid", "bin_to_uuid(bytes[, swapped])", (1, 2), returns::text, bin_to_uuid),
];

fn digits(hash: &[u8]) -> Outcome {
    Ok(Value::text(hex(hash)))
}

/// Returns NULL for an unsupported hash length. A length of 0 means 256.
fn sha2(call: &Call<'_>) -> Outcome {
    let (bytes, bits) = (call.bytes(0)?, call.int(1)?);
    match bits {
        224 => digits(&Sha224::digest(bytes)),
        0 | 256 => digits(&Sha256::digest(bytes)),
        384 => digits(&Sha384::digest(bytes)),
        512 => digits(&Sha512::digest(bytes)),
        _ => Err(Stop::Null),
    }
}

/// Parses a UUID: 32 hex digits, the dashed form, or the dashed form in braces.
fn uuid(text: &str) -> Option<[u8; 16]> {
    // MySQL accepts the plain, hyphenated and braced forms, but no URN.
    uuid::Uuid::try_parse(text).ok().filter(|_| !text.contains(':')).map(uuid::Uuid::into_bytes)
}

fn incorrect(call: &Call<'_>) -> Stop {
    let text = call.any(0).to_text().unwrap_or_default();
    Stop::error(format!("Incorrect string value: '{text}' for function {}", call.name))
}

fn swapped(call: &Call<'_>) -> Result<bool, Stop> {
    Ok(call.count() > 1 && call.any(1).to_bool() == Some(true))
}

/// The swap flag puts the high timestamp bits first, so that version 1 UUIDs sort by time.
fn uuid_to_bin(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    let bytes = uuid(&text).ok_or_else(|| incorrect(call))?;
    Ok(Value::Bytes(match swapped(call)? {
        false => bytes.to_vec().into(),
        true => [&bytes[6..8], &bytes[4..6], &bytes[..4], &bytes[8..]].concat().into(),
    }))
}

fn bin_to_uuid(call: &Call<'_>) -> Outcome {
    let given = call.bytes(0)?;
    let bytes: [u8; 16] = given.as_ref().try_into().map_err(|_| incorrect(call))?;
    let bytes = match swapped(call)? {
        false => bytes.to_vec(),
        true => [&bytes[4..8], &bytes[2..4], &bytes[..2], &bytes[8..]].concat(),
    };
    Ok(Value::text(uuid::Uuid::from_slice(&bytes).map_err(|_| incorrect(call))?.to_string()))
}
