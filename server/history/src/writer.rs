//! Writes samples, each as the changes since the previous one where possible.
//!
//! Any delta between two states can be read on top of any file of the first, so the files of different replicas can be
//! mixed.

use std::borrow::Cow;
use std::collections::BTreeSet;

use unum_catalog::State;
use unum_catalog::access::AUDIT_TABLE;
use unum_catalog::history::block_of;
use unum_proto::model::{FeatureLevel, TableName};

use crate::manifest::{Layout, Manifest};
use crate::{Error, Result, SampleRef, Store, Unit, cells, row_writer};

/// Writes the samples of one replica. Between samples it keeps the rows of the previous one or, below feature level 4,
/// their hashes.
#[derive(Debug)]
pub struct Writer {
    store: Store,
    previous: Option<(SampleRef, Layout)>,
    rows: row_writer::Base,
    cells: cells::write::Base,
}

impl Writer {
    /// Creates a writer whose first sample is complete.
    pub fn new(store: Store) -> Self {
        Self { store, previous: None, rows: Default::default(), cells: Default::default() }
    }

    /// Durably stores the nodes and some tables of a state, unless the store already has the sample.
    ///
    /// `tables` has the first sample of each table's current version. A table is written completely when that or its
    /// schema changes. The whole sample is complete at the start of a block, when the feature level changes the layout,
    /// and whenever this writer did not write the preceding sample or the store has lost it. The audit log is never
    /// stored.
    ///
    /// # Errors
    /// If a table is not in the state, or the file cannot be written. Nothing is left behind.
    pub fn write(&mut self, sample: SampleRef, state: &State, tables: &[(TableName, u64)]) -> Result<()> {
        if sample.id == 0 {
            return Err(Error::Invalid("sample IDs start at 1".into()));
        }
        let Self { previous, mut rows, mut cells, .. } = std::mem::replace(self, Self::new(self.store.clone()));
        // A delta on top of a deleted file would be lost too.
        self.store.forget_absent()?;
        if self.store.has(sample) {
            return Ok(());
        }
        // A sample that is replayed from an old log must get the layout that other members may have stored.
        let layout = if state.level() >= FeatureLevel::V4 { Layout::Cells } else { Layout::Rows };
        let base = previous.filter(|(_, own)| *own == layout).map(|(base, _)| base).filter(|base| {
            base.id == sample.id - 1 && block_of(base.id) == block_of(sample.id) && self.store.has_sample_files(*base)
        });
        if base.is_none() {
            (rows, cells) = Default::default();
        }

        let (mut names, mut stored) = (BTreeSet::from([AUDIT_TABLE]), Vec::new());
        for (name, since) in tables.iter().filter(|(name, _)| names.insert(name.as_str())) {
            let absent = || Error::Invalid(format!("cannot sample table {name}: it is not in the catalog"));
            let table = &**state.tables.get(name).ok_or_else(absent)?;
            stored.push((
                state.table_with_marks(table, sample.id, &|_| true).map_or(Cow::Borrowed(table), Cow::Owned),
                *since,
            ));
        }
        let stored = Vec::from_iter(stored.iter().map(|(table, since)| (table.as_ref(), *since)));
        let mut file = self.store.create_file()?;
        let sections;
        match layout {
            Layout::Rows => (sections, self.rows) = row_writer::sample(&mut file, sample.id, state, &stored, rows)?,
            Layout::Cells => {
                (sections, self.cells) = cells::write::sample(&mut file, sample.id, state, &stored, cells)?
            }
        }
        let manifest = Manifest { unit: Unit::Sample(sample.id), samples: vec![sample], base, sections };
        self.store.commit(file.finish(&manifest)?)?;
        self.previous = Some((sample, layout));
        Ok(())
    }
}
