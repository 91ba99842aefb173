//! The totals of summarized blocks, whose samples have expired.
//!
//! A summary is the block's derived file without the increases of each series and interval. It still has each series'
//! total, and each node's increases per interval.

use std::sync::Arc;

use unum_catalog::history::{BLOCK_SAMPLES, History, Sample};
use unum_dialect::warnings;
use unum_history::Store;
use unum_history::derived::{Content, DerivedFile, DerivedWriter};
use unum_proto::model::{Diagnostic, DiagnosticCode};

use super::schedule::is_valid;
use super::stored::INCREASES;
use crate::history::samples::{Selected, describe};

/// Replaces the derived files of summarized blocks with their summaries. Does no I/O if there are none.
///
/// # Errors
/// If a file cannot be read or written. It then stays in use.
pub fn summarize(store: &Store, history: &History) -> Result<(), unum_history::Error> {
    for file in store.derived() {
        let header = file.header();
        if header.content == Content::IncreasesAndTotals && history.summarized(*header.ids().end()).is_some() {
            store.add_derived(DerivedWriter::summarize(store, &file, INCREASES)?)?;
        }
    }
    Ok(())
}

/// The files with increases that cannot be computed again: those of summarized blocks, and of the interval after one.
pub fn irreplaceable_files(store: &Store, history: &History) -> Vec<Arc<DerivedFile>> {
    let mut files = store.derived();
    files.retain(|file| {
        let (header, ids) = (file.header(), file.header().ids());
        header.content != Content::Totals
            && (history.summarized(*ids.start()).is_some() || history.summarized(*ids.end()).is_some())
            && is_valid(store, history, header)
    });
    files
}

/// Narrows a range that starts or ends inside a summarized block, whose totals cannot be divided.
pub(in crate::history) fn whole_blocks(mut samples: Vec<Sample>) -> Selected {
    let is_boundary = |sample: &Sample| !sample.is_summarized || sample.id.is_multiple_of(BLOCK_SAMPLES);
    let start = samples.iter().position(|sample| sample.id == 1 || is_boundary(sample));
    let end = samples.iter().rposition(is_boundary);
    let cause =
        format!("the samples of this range have expired, and their totals are kept in blocks of {BLOCK_SAMPLES}");
    let Some((start, end)) = start.zip(end).filter(|(start, end)| start < end || samples.len() == 1) else {
        return Err(format!("{cause}; widen the range"));
    };
    for (is_moved, verb, position) in [(start > 0, "starts", start), (end + 1 < samples.len(), "ends", end)] {
        if is_moved {
            let message = format!("{cause}, so the range {verb} at {}", describe(&samples[position]));
            warnings::add(Diagnostic::new(DiagnosticCode::HistoryIncomplete, message));
        }
    }
    samples.truncate(end + 1);
    Ok(samples.split_off(start))
}
