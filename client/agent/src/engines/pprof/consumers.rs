//! Sums a heap profile by allocating function, like the column `flat` of `go tool pprof -top`.

use std::collections::HashMap;

use unum_proto::model::TableSnapshot;

use super::profile::{self, Line, Profile, ProfileError};
use crate::readers::memory;

/// The name of a generic function includes its type arguments, so it can be very long.
const NAME_BYTES_MAX: usize = 512;

const FRAMES_MAX: usize = 16;

/// The name of code without symbols.
const UNKNOWN: &str = "(unknown)";

struct Symbols<'a> {
    profile: &'a Profile,
    lines: HashMap<u64, &'a [Line]>,
    /// By function ID.
    names: HashMap<u64, u64>,
}

impl<'a> Symbols<'a> {
    fn of(profile: &'a Profile) -> Self {
        Self {
            profile,
            lines: profile.locations.iter().map(|location| (location.id, location.lines.as_slice())).collect(),
            names: profile.functions.iter().map(|function| (function.id, function.name)).collect(),
        }
    }

    fn string(&self, index: u64) -> Option<&'a str> {
        let bytes = self.profile.strings.get(usize::try_from(index).ok()?)?;
        Some(bytes[..bytes.len().min(NAME_BYTES_MAX)].utf8_chunks().next()?.valid())
    }

    /// The innermost `most` functions of a call path.
    fn frames(&self, path: &[u64], most: usize) -> Vec<&'a str> {
        let name = |line: &Line| self.names.get(&line.function_id).and_then(|index| self.string(*index));
        let of_location = |id: &u64| {
            let lines = self.lines.get(id).copied().unwrap_or_default();
            lines.iter().map(name).chain(lines.is_empty().then_some(None))
        };
        path.iter().flat_map(of_location).take(most).map(|name| name.unwrap_or(UNKNOWN)).collect()
    }
}

#[derive(Default)]
struct Consumer<'a> {
    bytes: i64,
    /// The bytes and locations of its heaviest call path.
    heaviest: (i64, &'a [u64]),
}

/// Builds `memory_consumers` from the response to `/debug/pprof/heap`.
pub(super) fn table(body: &[u8]) -> Result<TableSnapshot, ProfileError> {
    let profile = profile::parse(body)?;
    let symbols = Symbols::of(&profile);
    let in_use = profile.sample_types.iter().position(|own| symbols.string(own.name) == Some("inuse_space"));
    let in_use = in_use.ok_or(ProfileError::NotHeap)?;
    // Go writes one sample for each call path and object size.
    let mut paths: HashMap<&[u64], i64> = HashMap::new();
    for sample in &profile.samples {
        let bytes = *sample.values.get(in_use).ok_or(ProfileError::NotHeap)?;
        if bytes > 0 {
            let sum = paths.entry(sample.location_ids.as_slice()).or_default();
            *sum = sum.saturating_add(bytes);
        }
    }
    let mut consumers: HashMap<&str, Consumer<'_>> = HashMap::new();
    for (path, bytes) in paths {
        let consumer = consumers.entry(symbols.frames(path, 1).pop().unwrap_or(UNKNOWN)).or_default();
        consumer.bytes = consumer.bytes.saturating_add(bytes);
        consumer.heaviest = consumer.heaviest.max((bytes, path));
    }
    let sizes = consumers.iter().map(|(name, consumer)| (*name, consumer.bytes)).collect();
    Ok(memory::table(sizes, |name| Some(symbols.frames(consumers.get(name)?.heaviest.1, FRAMES_MAX).join("\n"))))
}
