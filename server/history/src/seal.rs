//! Sealing: merges the samples of a finished block into one file, in which the records of each node are adjacent.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use arrow::compute::{SortColumn, lexsort_to_indices, take_arrays};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;

use crate::chunk::SEALED_CHUNK_BYTES_MAX;
use crate::columns::{INTERNAL_ROW_COLUMNS, concatenate, memory_bytes, version_columns};
use crate::file::FileWriter;
use crate::index::CHUNK_ROWS_MAX;
use crate::manifest::{Layout, Manifest, Section};
use crate::merge::{Slice, SpanReader};
use crate::section::{SectionHeader, SectionWriter};
use crate::units::{Span, Units};
use crate::{Error, Result, SampleRef, Store, Unit, Version};

/// The maximum decoded size of the row versions sorted in one batch. Sorting only improves compression, so a larger
/// node is sorted in several batches.
const SORT_BYTES_MAX: usize = 32 * 1024 * 1024;

pub(crate) type BlockWriter<'f> = SectionWriter<'f, Vec<ArrayRef>, Vec<ArrayRef>>;

impl Store {
    /// Seals a block with `samples`, which are ascending, and deletes their files once their readers finish. The result
    /// replaces a sealed block with other samples.
    ///
    /// # Errors
    /// If a sample is missing or corrupt, or the file cannot be written. The block then stays as it was.
    pub fn seal(&self, samples: &[SampleRef]) -> Result<()> {
        self.seal_with_pauses(samples, &mut || {})
    }

    /// Like [`Self::seal`], but calls `pause` after each node of each table, with no lock held.
    ///
    /// # Errors
    /// See [`Self::seal`].
    pub fn seal_with_pauses(&self, samples: &[SampleRef], pause: &mut dyn FnMut()) -> Result<()> {
        let block_of = |sample: &SampleRef| Unit::Sample(sample.id).block();
        let block = samples.first().map(block_of).filter(|block| samples.iter().all(|one| block_of(one) == *block));
        let unit = Unit::Block(block.ok_or_else(|| Error::Invalid("sealing needs the samples of one block".into()))?);
        if self.file(unit).is_some_and(|file| !file.is_corrupt() && file.manifest.samples == samples) {
            return Ok(());
        }
        let spans = plan(&self.units(), samples)?;
        let mut file = self.create_file()?;
        let sections = spans.into_iter().map(|span| self.write_span(&mut file, span, pause)).collect::<Result<_>>()?;
        self.commit(file.finish(&Manifest { unit, samples: samples.to_vec(), base: None, sections })?)
    }

    fn write_span(&self, file: &mut FileWriter, span: Span, pause: &mut dyn FnMut()) -> Result<Section> {
        let table = span.table().clone();
        let mut reader = SpanReader::open(self, span, None, &None, &Default::default())?;
        let header = SectionHeader {
            table,
            layout: reader.layout,
            schema: Arc::clone(&reader.schema),
            first_sample: reader.samples[0],
            last_sample: reader.samples[reader.samples.len() - 1],
            is_complete: true,
            chunk_bytes_max: SEALED_CHUNK_BYTES_MAX,
        };
        let mut section = SectionWriter::new(file, header);
        while let Some((node, readings)) = reader.next_node()? {
            if reader.layout == Layout::Cells {
                reader.copy_cells(&node, &mut section)?;
            } else {
                let mut sorter = Sorter::default();
                reader.versions(&node, &readings, |slice| sorter.push(slice, &mut section))?;
                sorter.flush(&mut section)?;
                section.end_node(&node, &readings)?;
            }
            pause();
        }
        section.finish()
    }
}

/// The spans of all tables. A span ends at a sample that lacks its table.
fn plan(units: &Units, samples: &[SampleRef]) -> Result<Vec<Span>> {
    let files = samples.iter().map(|sample| Ok((*sample, units.file_of(*sample)?))).collect::<Result<Vec<_>>>()?;
    let sections = files.iter().flat_map(|(_, file)| &file.manifest.sections);
    let tables: BTreeSet<_> = sections.map(|section| &section.table.name).collect();
    let mut spans = Vec::new();
    for table in tables {
        for run in files.split(|(sample, file)| file.manifest.section_of(table, sample.id).is_none()) {
            spans.extend(units.plan(table, &run.iter().map(|(sample, _)| *sample).collect::<Vec<_>>())?);
        }
    }
    Ok(spans)
}

/// Buffers the versions of one node in the row layout.
#[derive(Default)]
struct Sorter {
    versions: Vec<Version>,
    slices: Vec<Vec<ArrayRef>>,
    bytes: usize,
}

impl Sorter {
    fn push(&mut self, slice: Slice, section: &mut BlockWriter<'_>) -> Result<()> {
        self.bytes += memory_bytes(&slice.columns) + size_of_val(slice.versions.as_slice());
        self.versions.extend(slice.versions);
        self.slices.push(slice.columns);
        if self.bytes >= SORT_BYTES_MAX { self.flush(section) } else { Ok(()) }
    }

    fn flush(&mut self, section: &mut BlockWriter<'_>) -> Result<()> {
        let Self { versions, slices, .. } = std::mem::take(self);
        if versions.is_empty() {
            return Ok(());
        }
        let mut columns = version_columns(&versions);
        columns.extend(concatenate(&slices)?);
        drop(slices);
        // An append-only table stays in arrival order, and so do rows that never changed.
        let is_log = versions.iter().any(|version| version.came.is_some());
        if !is_log && versions.iter().any(|version| version.first_sample != versions[0].first_sample) {
            columns = sort(columns).map_err(Error::encoding)?;
        }
        let mut start = 0;
        while start < versions.len() {
            let mut rows = CHUNK_ROWS_MAX.min(versions.len() - start);
            let slice = |rows| columns.iter().map(|column| column.slice(start, rows)).collect::<Vec<_>>();
            let mut item = slice(rows);
            while rows > 1 && memory_bytes(&item) > SEALED_CHUNK_BYTES_MAX {
                rows /= 2;
                item = slice(rows);
            }
            let bytes = memory_bytes(&item);
            section.push_rows(item, rows, bytes)?;
            start += rows;
        }
        Ok(())
    }
}

/// Sorts versions by their text columns and then by first sample. Schemas declare no keys, but text columns usually
/// identify a row. Its versions become adjacent, and their counters compress as differences.
fn sort(columns: Vec<ArrayRef>) -> Result<Vec<ArrayRef>, ArrowError> {
    let is_key = |column: &&ArrayRef| *column.data_type() == DataType::Utf8 && column.null_count() < column.len();
    let keys = columns[INTERNAL_ROW_COLUMNS..].iter().filter(is_key).chain(&columns[..1]);
    let keys: Vec<_> = keys.map(|column| SortColumn { values: Arc::clone(column), options: None }).collect();
    take_arrays(&columns, &lexsort_to_indices(&keys, None)?, None)
}
