//! The encoding of a variable-length record as key-value pairs of the engine.
//!
//! A record `key` with n parts is stored under `key ++ be16(0)` … `key ++ be16(n-1)`. Each part is
//! `crc32 (4, little endian) ++ remaining parts (2, little endian) ++ payload`. The checksum covers the key, the count
//! and the payload, so a missing, misplaced or altered part is detected.

use crate::encrypted::ADDED_BYTES;
use crate::{Error, Pairs};

/// The size limit of a part. sled writes pages above about 128 KiB to blob files that it never syncs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartSize {
    /// Small enough that a sled leaf full of such parts stays below the blob file threshold.
    Small,
    /// So large that each part needs its own sled leaf; see `sled::spacers`.
    Large,
}

impl PartSize {
    pub(crate) const fn stored_bytes(self) -> usize {
        match self {
            Self::Small => 6 * 1024,
            Self::Large => 96 * 1024,
        }
    }

    /// The maximum payload of a part: its stored size minus the header and the encryption overhead.
    pub(crate) const fn payload_bytes(self) -> usize {
        self.stored_bytes() - HEADER_BYTES - ADDED_BYTES
    }
}

const HEADER_BYTES: usize = 6;
const SUFFIX_BYTES: usize = 2;

/// The maximum number of parts per record. Names in keys have no byte below 0x20, so all part keys of `writer_1`, and
/// its end key, sort before a longer key such as `writer_13`.
const PARTS_MAX: usize = 0x2000;

/// The largest record.
pub(crate) const RECORD_BYTES_MAX: usize = PARTS_MAX * PartSize::Small.payload_bytes();

/// The engine key of one part.
pub(crate) fn part_key(key: &[u8], part: u16) -> Vec<u8> {
    [key, &part.to_be_bytes()].concat()
}

/// The exclusive upper bound of a record's parts. It sorts before any record whose key extends `key`.
pub(crate) fn end_key(key: &[u8]) -> Vec<u8> {
    part_key(key, PARTS_MAX as u16)
}

/// Splits a record into checksummed parts with their engine keys.
///
/// # Panics
///
/// If the record exceeds [`RECORD_BYTES_MAX`]. Request validation enforces much lower limits.
pub(crate) fn split(key: &[u8], value: &[u8], size: PartSize) -> Vec<(Vec<u8>, Vec<u8>)> {
    assert!(value.len() <= RECORD_BYTES_MAX, "a record of {} bytes is over {RECORD_BYTES_MAX}", value.len());
    let payloads: Vec<&[u8]> = match value.is_empty() {
        true => vec![&[]],
        false => value.chunks(size.payload_bytes()).collect(),
    };
    let last = payloads.len() - 1;
    let part = |(number, payload): (usize, &&[u8])| {
        let key = part_key(key, number as u16);
        let following = (last - number) as u16;
        let value = [&checksum(&key, following, payload).to_le_bytes(), &following.to_le_bytes()[..], payload].concat();
        (key, value)
    };
    payloads.iter().enumerate().map(part).collect()
}

fn checksum(key: &[u8], following: u16, payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(key);
    hasher.update(&following.to_le_bytes());
    hasher.update(payload);
    hasher.finalize()
}

/// Reassembles records from parts in key order. Fails if a part is damaged or a record is incomplete.
pub(crate) fn join(parts: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> Result<Pairs, Error> {
    let mut records = Vec::new();
    let mut open: Option<(Vec<u8>, Vec<u8>, u16, u16)> = None; // key, value so far, next part, parts that follow
    for (part_key, bytes) in parts {
        let Part { key, number, following, payload } = parse(&part_key, &bytes)?;
        let (key, mut value) = match open.take() {
            None if number == 0 => (key.to_vec(), Vec::new()),
            Some((open_key, value, next, left)) if open_key == key && next == number && left == following + 1 => {
                (open_key, value)
            }
            None => return Err(corrupt(&part_key, "the preceding part is missing")),
            Some((open_key, ..)) => return Err(corrupt(&open_key, "a part is missing")),
        };
        value.extend_from_slice(payload);
        match following {
            0 => records.push((key, value)),
            _ => open = Some((key, value, number + 1, following)),
        }
    }
    match open {
        None => Ok(records),
        Some((key, ..)) => Err(corrupt(&key, "its last part is missing")),
    }
}

struct Part<'a> {
    key: &'a [u8],
    number: u16,
    following: u16,
    payload: &'a [u8],
}

fn parse<'a>(part_key: &'a [u8], bytes: &'a [u8]) -> Result<Part<'a>, Error> {
    let Some((key, suffix)) = part_key.split_last_chunk::<SUFFIX_BYTES>() else {
        return Err(corrupt(part_key, "the key is too short"));
    };
    let Some((header, payload)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
        return Err(corrupt(part_key, "the value is too short"));
    };
    let [c0, c1, c2, c3, f0, f1] = *header;
    let following = u16::from_le_bytes([f0, f1]);
    if u32::from_le_bytes([c0, c1, c2, c3]) != checksum(part_key, following, payload) {
        return Err(corrupt(part_key, "the checksum does not match"));
    }
    Ok(Part { key, number: u16::from_be_bytes(*suffix), following, payload })
}

fn corrupt(key: &[u8], why: &str) -> Error {
    Error::Corrupt(format!("record {}: {why}", key.escape_ascii()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const PAYLOAD_BYTES_MAX: usize = PartSize::Small.payload_bytes();

    fn records() -> impl Strategy<Value = std::collections::BTreeMap<Vec<u8>, Vec<u8>>> {
        let value = prop_oneof![
            proptest::collection::vec(any::<u8>(), 0..20),
            proptest::collection::vec(any::<u8>(), PAYLOAD_BYTES_MAX - 1..3 * PAYLOAD_BYTES_MAX),
        ];
        proptest::collection::btree_map("[a-z/.]{1,6}".prop_map(String::into_bytes), value, 0..6)
    }

    fn split_all(records: &std::collections::BTreeMap<Vec<u8>, Vec<u8>>) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut parts: Vec<_> = records.iter().flat_map(|(key, value)| split(key, value, PartSize::Small)).collect();
        parts.sort();
        parts
    }

    proptest! {
        #[test]
        fn records_round_trip_when_split_into_fragments(records in records()) {
            let parts = split_all(&records);
            prop_assert!(parts.iter().all(|(_, value)| value.len() <= 6 * 1024));
            prop_assert_eq!(join(parts).unwrap(), records.into_iter().collect::<Vec<_>>());
        }

        #[test]
        fn damaged_record_is_detected(records in records(), pick: prop::sample::Index, bit: prop::sample::Index) {
            let parts = split_all(&records);
            prop_assume!(!parts.is_empty());
            let pick = pick.index(parts.len());

            let mut altered = parts.clone();
            let bits = altered[pick].1.len() * 8;
            let bit = bit.index(bits);
            altered[pick].1[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(matches!(join(altered), Err(Error::Corrupt(_))));

            let mut missing = parts.clone();
            let (key, _) = missing.remove(pick);
            let whole = !parts.iter().any(|(other, _)| other != &key && other[..other.len() - 2] == key[..key.len() - 2]);
            prop_assert_eq!(join(missing).is_ok(), whole, "only the loss of a single-part record goes undetected");
        }
    }
}
