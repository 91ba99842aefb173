//! Turns a node's edits and patches into row versions, or copies them to a sealed block.

use arrow::array::ArrayRef;
use arrow::datatypes::DataType as ArrowType;
use unum_proto::model::NodeKey;

use super::replay::{Lifetime, PATCH_BYTES, Replay};
use super::values::Values;
use super::{Edit, slices};
use crate::chunk::SEALED_CHUNK_BYTES_MAX;
use crate::columns::{CELL_BYTES, PROVENANCE, Reading, Version, memory_bytes, provenance_at};
use crate::merge::{Slice, SpanReader, clip};
use crate::seal::BlockWriter;
use crate::{Error, Result};

/// A node's records up to the last requested sample.
struct Replayed {
    /// Includes the samples that the requested ones build on.
    readings: Vec<Reading>,
    versions: Vec<Lifetime>,
    slots: usize,
    extents: Vec<Extent>,
    /// The reserved memory.
    bytes: usize,
}

/// How many of a node's records in one section are needed.
struct Extent {
    part: usize,
    node: usize,
    edits: usize,
    patches: usize,
}

impl SpanReader {
    fn replay_cells(&mut self, key: &NodeKey) -> Result<Replayed> {
        let last_sample = self.samples[self.samples.len() - 1];
        let (mut replay, mut readings, mut extents, mut bytes) = (Replay::default(), Vec::new(), Vec::new(), 0);
        for (number, part) in self.parts.iter_mut().enumerate() {
            let Some(node) = part.position_of(key) else { continue };
            let (stored_edits, stored_patches) = (part.changes.count(node) as usize, part.rows.count(node) as usize);
            bytes += stored_patches * PATCH_BYTES;
            self.replay_memory.grow_to(bytes + stored_edits * size_of::<Edit>())?;
            let own = part.readings_of(key, node)?;
            let invalid = || part.source.file.corrupt(format!("invalid changes of node {key}"));
            let mut edits = Vec::new();
            part.changes.visit(node, |columns, rows| {
                edits.extend(Edit::decode(columns, rows).ok_or_else(invalid)?);
                Ok(())
            })?;

            let (mut edits, before) = (edits.into_iter(), replay.patches());
            let needed = &own[..own.iter().take_while(|reading| reading.sample <= last_sample).count()];
            for reading in needed {
                replay.advance(reading, &mut edits, before + stored_patches).ok_or_else(invalid)?;
            }
            let extent =
                Extent { part: number, node, edits: stored_edits - edits.len(), patches: replay.patches() - before };
            if needed.len() == own.len() && (extent.edits, extent.patches) != (stored_edits, stored_patches) {
                return Err(invalid());
            }
            readings.extend_from_slice(needed);
            extents.push(extent);
        }
        let (versions, slots) = replay.finish();
        Ok(Replayed { readings, versions, slots, extents, bytes })
    }

    /// [`Self::versions`] for the cell layout.
    pub(crate) fn cell_versions(&mut self, key: &NodeKey, mut emit: impl FnMut(Slice) -> Result<()>) -> Result<()> {
        let Replayed { versions, slots, extents, bytes, .. } = self.replay_cells(key)?;
        let Self { parts, samples, columns, replay_memory, .. } = self;
        let types = PROVENANCE.iter().map(|(_, own)| *own).chain(columns.iter().map(|column| column.data_type));
        let mut values: Vec<Values> = types.map(|data_type| Values::new(data_type, slots)).collect();
        let (mut remaining, mut value_bytes) = (versions.as_slice(), 0);
        let mut apply = |patches: &[ArrayRef], values: &mut [Values]| {
            let lifetimes;
            (lifetimes, remaining) = remaining.split_at(patches[0].len());
            let (mut versions, mut is_selected) = (Vec::new(), Vec::with_capacity(lifetimes.len()));
            for lifetime in lifetimes {
                let clipped = clip(samples, lifetime.first_sample, lifetime.last_sample);
                is_selected.push(clipped.is_some());
                versions.extend(clipped.map(|(first, last)| Version {
                    first_sample: samples[first],
                    last_sample: samples[last],
                    came: None,
                }));
            }
            let mut columns = Vec::with_capacity(values.len());
            for (values, patches) in values.iter_mut().zip(patches) {
                value_bytes -= values.bytes();
                columns.push(values.apply(patches, lifetimes, (&is_selected, versions.len()))?);
                value_bytes += values.bytes();
                replay_memory.grow_to(bytes + value_bytes)?;
            }
            let provenance: Vec<ArrayRef> = columns.drain(..PROVENANCE.len()).collect();
            if provenance[0].null_count() < versions.len() {
                (0..).zip(&mut versions).for_each(|(row, version)| version.came = provenance_at(&provenance, row));
            }
            if versions.is_empty() { Ok::<_, Error>(()) } else { emit(Slice { versions, columns }) }
        };
        for Extent { part, node, patches, .. } in extents {
            parts[part].rows.visit_first(node, patches as u64, |columns, rows| {
                // A short patch can inherit long strings, so a chunk does not bound the size of its rows.
                let measured = values.iter_mut().zip(slices(columns, &rows));
                let row_bytes: usize = measured.map(|(values, patches)| CELL_BYTES + values.measure(&patches)).sum();
                let length = (SEALED_CHUNK_BYTES_MAX / row_bytes).max(1);
                let mut starts = rows.clone().step_by(length);
                starts
                    .try_for_each(|start| apply(&slices(columns, &(start..rows.end.min(start + length))), &mut values))
            })?;
        }
        self.replay_memory.free();
        Ok(())
    }

    /// Appends a node's records to a section of a sealed block, after checking that they can be replayed.
    pub(crate) fn copy_cells(&mut self, key: &NodeKey, section: &mut BlockWriter<'_>) -> Result<()> {
        let Replayed { readings, extents, .. } = self.replay_cells(key)?;
        for Extent { part, node, edits, patches } in extents {
            let part = &mut self.parts[part];
            part.changes.visit_first(node, edits as u64, |columns, rows| {
                section.push_changes(slices(columns, &rows), rows.len())
            })?;
            part.rows.visit_first(node, patches as u64, |columns, rows| {
                let item = slices(columns, &rows);
                let absent = item.iter().filter(|column| *column.data_type() == ArrowType::Null).count();
                let bytes = memory_bytes(&item) - absent * CELL_BYTES * rows.len();
                section.push_rows(item, rows.len(), bytes)
            })?;
        }
        section.end_node(key, &readings)
    }
}
