//! Decodes the needed fields of pprof's `profile.proto`. Labels are not among them, because they can hold user data.

use std::fmt;
use std::io::Read;

use flate2::read::GzDecoder;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost::{DecodeError, Message};
use unum_proto::model::DiagnosticCode;

use crate::readers::http::{GZIP_MAGIC, PROFILE_BYTES_MAX};

/// The limit on samples, locations, functions and strings together. An empty one takes 2 bytes in the profile, but up
/// to 48 in memory.
pub(super) const ENTRIES_MAX: usize = 500_000;

#[derive(Message)]
pub(super) struct Profile {
    #[prost(message, repeated, tag = "1")]
    pub sample_types: Vec<ValueType>,
    #[prost(message, repeated, tag = "2")]
    pub samples: Vec<Sample>,
    #[prost(message, repeated, tag = "4")]
    pub locations: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    pub functions: Vec<Function>,
    /// Names are indexes into this list.
    #[prost(bytes = "vec", repeated, tag = "6")]
    pub strings: Vec<Vec<u8>>,
}

#[derive(Message)]
pub(super) struct ValueType {
    #[prost(uint64, tag = "1")]
    pub name: u64,
}

#[derive(Message)]
pub(super) struct Sample {
    /// The innermost call first.
    #[prost(uint64, repeated, tag = "1")]
    pub location_ids: Vec<u64>,
    /// One for each sample type.
    #[prost(int64, repeated, tag = "2")]
    pub values: Vec<i64>,
}

#[derive(Message)]
pub(super) struct Location {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// Inlined functions precede their caller.
    #[prost(message, repeated, tag = "4")]
    pub lines: Vec<Line>,
}

#[derive(Message)]
pub(super) struct Line {
    #[prost(uint64, tag = "1")]
    pub function_id: u64,
}

#[derive(Message)]
pub(super) struct Function {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint64, tag = "2")]
    pub name: u64,
}

#[derive(Debug)]
pub(super) enum ProfileError {
    TooLarge,
    Gzip(std::io::Error),
    Protobuf(DecodeError),
    NotHeap,
}

impl ProfileError {
    pub(super) fn code(&self) -> DiagnosticCode {
        if matches!(self, Self::TooLarge) { DiagnosticCode::LimitExceeded } else { DiagnosticCode::DataMissing }
    }
}

impl fmt::Display for ProfileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLarge => write!(f, "the profile exceeds {} MiB or {ENTRIES_MAX} entries", PROFILE_BYTES_MAX >> 20),
            Self::Gzip(error) => write!(f, "cannot decompress the profile: {error}"),
            Self::Protobuf(error) => write!(f, "the response is not a pprof profile: {error}"),
            Self::NotHeap => f.write_str("the response is not a heap profile: it lacks inuse_space"),
        }
    }
}

/// Decodes a profile, which may be compressed.
pub(super) fn parse(body: &[u8]) -> Result<Profile, ProfileError> {
    let mut inflated = Vec::new();
    let plain = if body.starts_with(GZIP_MAGIC) {
        GzDecoder::new(body)
            .take(PROFILE_BYTES_MAX as u64 + 1)
            .read_to_end(&mut inflated)
            .map_err(ProfileError::Gzip)?;
        inflated.as_slice()
    } else {
        body
    };
    if plain.len() > PROFILE_BYTES_MAX || count_entries(plain).map_err(ProfileError::Protobuf)? > ENTRIES_MAX {
        return Err(ProfileError::TooLarge);
    }
    Profile::decode(plain).map_err(ProfileError::Protobuf)
}

fn count_entries(mut rest: &[u8]) -> Result<usize, DecodeError> {
    let mut count = 0;
    while !rest.is_empty() {
        let (tag, wire_type) = decode_key(&mut rest)?;
        skip_field(wire_type, tag, &mut rest, DecodeContext::default())?;
        count += 1;
    }
    Ok(count)
}
