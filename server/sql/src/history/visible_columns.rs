//! Looks up the columns of a sampled table, subject to the reader's privileges.

use unum_catalog::access::Denied;
use unum_catalog::history::History;
use unum_proto::model::TableName;

use super::types::{self, Ids, Stored};
use crate::{Error, Named};

/// The columns of a sampled table, split by the reader's privileges.
pub(super) struct Columns {
    pub(super) table: TableName,
    pub(super) visible: Vec<Stored>,
    pub(super) hidden: Vec<Stored>,
    pub(super) denied: Denied,
}

impl Columns {
    /// The columns for a reader with all privileges.
    pub(super) fn all(history: &History, table: &TableName, ids: &Ids) -> Self {
        let visible = types::columns(history, table, ids);
        Self { table: table.clone(), visible, hidden: Vec::new(), denied: Denied(String::new()) }
    }

    pub(super) fn are_all_visible(&self) -> bool {
        self.hidden.is_empty()
    }

    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.visible.iter().position(|column| column.name == name)
    }

    /// Returns the index of the column `name`. As in a SELECT, a column that the reader may not see is reported as
    /// unknown.
    pub(super) fn named(&self, name: &str) -> Result<usize, Error> {
        let unknown = || format!("unknown column {name} in history.{0}; see DESCRIBE history.{0}", self.table);
        self.position(name).ok_or_else(|| Error::Unknown(Named::Column, unknown()))
    }

    /// Resolves a comma-separated list of column names to indexes, without duplicates.
    pub(super) fn list(&self, names: &str) -> Result<Vec<usize>, Error> {
        let mut positions = Vec::new();
        for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            let position = self.named(name)?;
            if !positions.contains(&position) {
                positions.push(position);
            }
        }
        Ok(positions)
    }

    /// The indexes of the columns in `names` that the table has. Fails unless the reader may see them all.
    pub(super) fn existing(&self, names: &[&str]) -> Result<Vec<usize>, Error> {
        match self.hidden.iter().any(|column| names.contains(&column.name.as_str())) {
            true => Err(Error::Denied(format!("{}, or on its columns {}", self.denied, names.join(", ")))),
            false => Ok(names.iter().filter_map(|name| self.position(name)).collect()),
        }
    }
}
