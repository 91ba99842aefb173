//! The in-memory list of a store's files, and the choice of files for reading a table.

use std::collections::BTreeMap;
use std::sync::Arc;

use unum_catalog::history::{block_of, samples_of};
use unum_proto::model::TableName;

use crate::file::UnitFile;
use crate::manifest::{Layout, Section, TableVersion};
use crate::{Error, Result, SampleRef, Unit};

/// The current file of each unsealed sample and each sealed block.
#[derive(Debug, Default, Clone)]
pub(crate) struct Units(BTreeMap<Unit, Arc<UnitFile>>);

/// A handle to one section of a file. The file stays on disk while the handle exists.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    pub(crate) file: Arc<UnitFile>,
    pub(crate) position: usize,
}

impl Source {
    pub(crate) fn section(&self) -> &Section {
        &self.file.manifest.sections[self.position]
    }

    pub(crate) fn is_sealed(&self) -> bool {
        matches!(self.file.manifest.unit, Unit::Block(_))
    }

    fn of(file: &Arc<UnitFile>, table: &TableName, sample: u64) -> Result<Self> {
        let position = file.manifest.section_of(table, sample);
        let position = position.ok_or_else(|| Error::NotStored { table: table.clone(), sample })?;
        Ok(Self { file: Arc::clone(file), position })
    }
}

/// A group of requested samples that are in the same block, and have the same table version and layout.
#[derive(Debug)]
pub(crate) struct Span {
    /// The sample IDs, in ascending order. Never empty.
    pub(crate) samples: Vec<u64>,
    /// The sections to read: either one section of a sealed block, or sections of sample files in ascending order, with
    /// every delta after its base.
    pub(crate) sources: Vec<Source>,
}

impl Span {
    pub(crate) fn table(&self) -> &TableVersion {
        &self.sources[0].section().table
    }

    pub(crate) fn layout(&self) -> Layout {
        self.sources[0].section().layout
    }

    fn last_source(&self) -> &Source {
        &self.sources[self.sources.len() - 1]
    }
}

impl Units {
    pub(crate) fn get(&self, unit: Unit) -> Option<&Arc<UnitFile>> {
        self.0.get(&unit)
    }

    /// Samples first, then blocks, each in ascending order.
    pub(crate) fn files(&self) -> impl DoubleEndedIterator<Item = &Arc<UnitFile>> {
        self.0.values()
    }

    /// Adds a file, and returns those that became obsolete. Drop them after releasing the lock, because that deletes
    /// them.
    #[must_use]
    pub(crate) fn insert(&mut self, file: Arc<UnitFile>) -> Vec<Arc<UnitFile>> {
        let (unit, samples) = (file.manifest.unit, &file.manifest.samples);
        let obsolete = match unit {
            Unit::Sample(_) if self.is_superseded(samples[0]) => vec![file],
            Unit::Sample(_) => self.0.insert(unit, file).into_iter().collect(),
            Unit::Block(_) => {
                let mut merged: Vec<_> =
                    samples.iter().filter_map(|sample| self.sample_file(*sample).cloned()).collect();
                merged.retain(|file| self.forget(file));
                merged.extend(self.0.insert(unit, file));
                merged
            }
        };
        obsolete.iter().for_each(|file| file.mark_obsolete());
        obsolete
    }

    pub(crate) fn is_current(&self, file: &Arc<UnitFile>) -> bool {
        self.get(file.manifest.unit).is_some_and(|current| Arc::ptr_eq(current, file))
    }

    /// Removes a file unless it has been replaced. It is deleted when the caller and all readers have dropped it.
    pub(crate) fn remove(&mut self, file: &Arc<UnitFile>) -> bool {
        let is_current = self.forget(file);
        if is_current {
            file.mark_obsolete();
        }
        is_current
    }

    /// Like [`Self::remove`], but leaves the disk alone.
    pub(crate) fn forget(&mut self, file: &Arc<UnitFile>) -> bool {
        self.is_current(file) && self.0.remove(&file.manifest.unit).is_some()
    }

    /// Whether a sealed block has a sample and all later ones. Otherwise, a later delta may need the sample's own file.
    fn is_superseded(&self, sample: SampleRef) -> bool {
        self.block_with(sample).is_some_and(|block| {
            let later = block.manifest.samples.iter().filter(|later| later.id > sample.id).count() as u64;
            !block.is_corrupt() && later == samples_of(block_of(sample.id)).end() - sample.id
        })
    }

    pub(crate) fn has(&self, sample: SampleRef) -> bool {
        self.block_with(sample).is_some_and(|block| !block.is_corrupt()) || self.has_sample_files(sample)
    }

    /// Whether the file of a sample and those of its bases are present and not known to be corrupt.
    pub(crate) fn has_sample_files(&self, sample: SampleRef) -> bool {
        let mut next = Some(sample);
        while let Some(sample) = next {
            let Some(file) = self.sample_file(sample).filter(|file| !file.is_corrupt()) else { return false };
            next = file.manifest.base;
        }
        true
    }

    fn block_with(&self, sample: SampleRef) -> Option<&Arc<UnitFile>> {
        self.get(Unit::Block(Unit::Sample(sample.id).block())).filter(|file| file.manifest.contains(sample))
    }

    fn sample_file(&self, sample: SampleRef) -> Option<&Arc<UnitFile>> {
        self.get(Unit::Sample(sample.id)).filter(|file| file.manifest.contains(sample))
    }

    /// The file to read a sample from. A corrupt file is the last resort, because most of its frames are still intact.
    pub(crate) fn file_of(&self, sample: SampleRef) -> Result<&Arc<UnitFile>> {
        let block = self.block_with(sample).filter(|block| !block.is_corrupt() || !self.has_sample_files(sample));
        block.or_else(|| self.sample_file(sample)).ok_or(Error::Missing { sample: sample.id })
    }

    /// Finds the sections that hold a table at some samples.
    pub(crate) fn plan(&self, table: &TableName, samples: &[SampleRef]) -> Result<Vec<Span>> {
        if !samples.is_sorted_by(|a, b| a.id < b.id) {
            return Err(Error::Invalid("history samples must be requested in ascending order".into()));
        }
        let mut spans: Vec<Span> = Vec::new();
        for &sample in samples {
            let source = Source::of(self.file_of(sample)?, table, sample.id)?;
            match spans.last_mut().filter(|span| continues(span, &source, sample.id)) {
                Some(span) => {
                    span.samples.push(sample.id);
                    if !source.is_sealed() {
                        let chain = self.chain(source, Some(span.last_source()))?;
                        span.sources.extend(chain);
                    }
                }
                None => spans.push(Span { samples: vec![sample.id], sources: self.chain(source, None)? }),
            }
        }
        Ok(spans)
    }

    /// Returns a section and its bases in ascending order, starting at a complete section or after `known`.
    fn chain(&self, mut source: Source, known: Option<&Source>) -> Result<Vec<Source>> {
        let mut chain = Vec::new();
        while let Some(base) = source.file.manifest.base.filter(|_| !source.section().is_complete) {
            if known.is_some_and(|known| known.file.manifest.contains(base)) {
                break;
            }
            let Section { table, layout, .. } = source.section();
            let found = self.sample_file(base).and_then(|file| Source::of(file, &table.name, base.id).ok());
            let found = found.filter(|found| found.section().table == *table && found.section().layout == *layout);
            chain.push(std::mem::replace(&mut source, found.ok_or(Error::Missing { sample: base.id })?));
        }
        chain.push(source);
        chain.reverse();
        Ok(chain)
    }
}

fn continues(span: &Span, source: &Source, sample: u64) -> bool {
    let last = span.last_source();
    match (last.is_sealed(), source.is_sealed()) {
        (true, true) => Arc::ptr_eq(&last.file, &source.file) && last.position == source.position,
        (false, false) => {
            let Section { table, layout, .. } = source.section();
            block_of(span.samples[0]) == block_of(sample) && span.table() == table && span.layout() == *layout
        }
        _ => false,
    }
}
