//! Decides from the sample index which derived files should exist.

use std::cmp::Reverse;

use unum_catalog::history::{BLOCK_SAMPLES, History, Sample, block_of};
use unum_history::derived::{Content, Header};
use unum_history::{SampleRef, Store};
use unum_proto::model::TableName;

use super::part::Selection;
use super::stored::{self, VERSION};
use crate::history::counters::has_counters;
use crate::history::functions::{is_stored, retain_known};
use crate::history::samples;

/// The number of consecutive samples in an unsealed block whose derived files are merged into one. Merging saves space,
/// because every file repeats the labels.
const SHORT_RUN: u64 = 6;

/// The number of samples covered by a file that stores only totals. 12 blocks minimize the number of files for a week
/// at the default interval.
const LONG_RUN: u64 = 12 * BLOCK_SAMPLES;

/// Lists the derived files that are missing for the samples up to `through`, in build order. Performs no I/O.
pub fn missing_files(store: &Store, history: &History, through: u64) -> Vec<Header> {
    let tables = history.tables().filter(|table| has_counters(table.as_str()));
    let mut missing: Vec<Header> = tables.flat_map(|table| missing_of(store, history, table, through)).collect();
    // Build files of totals last, because they are computed from the per-block files.
    missing.sort_by_key(|header| (header.content == Content::Totals, Reverse(*header.ids().end())));
    missing
}

fn missing_of(store: &Store, history: &History, table: &TableName, through: u64) -> Vec<Header> {
    let mut files = store.derived();
    files.retain(|file| file.header().table == *table);
    // The interval from a summarized sample to the next block cannot be computed again, so merged files take it over.
    let is_continued = |before: &&Sample| {
        let mut headers = files.iter().map(|file| file.header());
        headers.any(|header| header.content != Content::Totals && header.samples[0] == SampleRef::from(*before))
    };
    let mut samples: Vec<Sample> = Vec::new();
    for sample in samples::readable(history) {
        samples.extend(history.summarized(sample.id - 1).filter(is_continued));
        samples.push(*sample);
    }
    retain_known(history, table, &mut samples);
    let mut missing = Vec::new();
    for length in [SHORT_RUN, BLOCK_SAMPLES, LONG_RUN] {
        let content = if length == LONG_RUN { Content::Totals } else { Content::IncreasesAndTotals };
        let mut start = 0;
        for ends in samples.get(1..).unwrap_or_default().chunk_by(|a, b| a.id.div_ceil(length) == b.id.div_ceil(length))
        {
            let (run, last) = (&samples[start..=start + ends.len()], ends[0].id.next_multiple_of(length));
            start += ends.len();
            let is_wanted = match length {
                SHORT_RUN => block_of(last) == block_of(through + 1),
                // Skip a range whose first samples have expired. Its file would be rebuilt whenever another block
                // expires.
                LONG_RUN => run[0].id <= last - length + 1,
                _ => true,
            };
            let covers = |header: &Header| {
                let newest_first = header.samples.iter().rev().take(run.len()).copied();
                header.content == content && newest_first.eq(run.iter().rev().map(SampleRef::from))
            };
            if is_wanted
                && last <= through
                && !files.iter().any(|file| covers(file.header()))
                && run.iter().any(|sample| is_stored(history, table, sample))
                && (run[0].is_summarized || store.has((&run[0]).into()))
                && ends.iter().all(|sample| !sample.is_summarized && store.has(sample.into()))
                && let Some(selection) = Selection::complete(history, table, run.to_vec())
            {
                missing.push(stored::header(&selection, content));
            }
        }
    }
    missing
}

/// Discards derived files that have a different format version, or whose source data was purged, has expired or is no
/// longer stored on this replica. Those of summarized blocks stay.
pub fn discard_invalid(store: &Store, history: &History) {
    store.derived().iter().filter(|file| !is_valid(store, history, file.header())).for_each(|file| file.discard());
}

/// Whether [`discard_invalid`] would keep a file.
pub fn is_valid(store: &Store, history: &History, header: &Header) -> bool {
    // Files can be newer than the sample index while a restart replays the Raft log.
    let is_retained = |own: &SampleRef| {
        let is_own = |sample: Option<&Sample>| sample.map(SampleRef::from) == Some(*own);
        is_own(history.summarized(own.id))
            || ((own.id > history.latest_id() || is_own(history.sample(own.id))) && store.has(*own))
    };
    let Header { version, table, samples, content } = header;
    // While a restart replays the Raft log, the index can still list a summary's samples, or not list them yet.
    let last = &samples[samples.len() - 1];
    let is_early = *content == Content::Summary
        && (last.id > history.latest_id() || history.sample(last.id).map(SampleRef::from) == Some(*last));
    // Samples expire by block, so check one per block. Skip the file's first sample, which belongs to the previous
    // block and may expire earlier.
    let mut own = samples[1..].iter().step_by(BLOCK_SAMPLES as usize).chain(samples.last());
    let is_purged = history.purged_through(table) >= Some(samples[0].id);
    *version == VERSION && !is_purged && (is_early || own.all(is_retained))
}
