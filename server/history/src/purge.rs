//! Purging: removes the past of one table by copying each file without the table's sections.

use std::sync::Arc;

use unum_proto::model::TableName;

use crate::file::{UnitFile, pieces};
use crate::manifest::{Manifest, Section};
use crate::{Error, Result, Store};

impl Store {
    /// Deletes a table from all samples up to and including `through`. The next sample must start a new version of the
    /// table. Does no I/O if there is nothing to delete.
    ///
    /// A file that is sealed or installed meanwhile can still contain the table, so call this periodically. A corrupt
    /// file that contains the table is deleted entirely.
    ///
    /// # Errors
    /// If a file cannot be rewritten. The remaining files still contain the table.
    pub fn purge(&self, table: &TableName, through: u64) -> Result<()> {
        let is_purged = |section: &Section| section.first_sample <= through && section.table.name == *table;
        let mut files = self.files();
        files.retain(|file| file.manifest.sections.iter().any(is_purged));
        // Newest first, so that no delta is left without its base. Dropping each file frees its space for the next.
        while let Some(file) = files.pop() {
            match self.rewrite(&file, |section| !is_purged(section)) {
                Err(Error::Corrupt { .. }) if file.is_corrupt() => {
                    self.update_units(|units| units.remove(&file));
                }
                result => result?,
            }
        }
        Ok(())
    }

    fn rewrite(&self, file: &Arc<UnitFile>, keep: impl Fn(&Section) -> bool) -> Result<()> {
        let mut output = self.create_file()?;
        let mut sections = Vec::new();
        for section in file.manifest.sections.iter().filter(|section| keep(section)) {
            sections.push(Section { offset: output.position(), ..section.clone() });
            pieces(section.range()).try_for_each(|range| output.write(&file.read(range)?))?;
        }
        let staged = output.finish(&Manifest { sections, ..file.manifest.clone() })?;
        self.commit_if(staged, |units| units.is_current(file))
    }
}
