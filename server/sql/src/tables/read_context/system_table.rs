//! The definition of a table whose rows the server generates.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use unum_catalog::tables::columnar;
use unum_proto::model::{DataType, Row};

use super::ReadContext;
use super::display::SHOWN_AS;

/// The name, type and description of each column.
pub type Columns = &'static [(&'static str, DataType, &'static str)];

/// The rows of a system table, built on demand.
pub type RowIter<'a> = Box<dyn Iterator<Item = Row> + Send + 'a>;

/// A table whose rows the server generates.
#[derive(Debug)]
pub struct SystemTable {
    /// The SQL schema that contains the table.
    pub schema: &'static str,
    /// The unqualified table name.
    pub name: &'static str,
    /// The description shown in table listings.
    pub comment: &'static str,
    /// The name, type and description of each column.
    pub columns: Columns,
    /// The nodes that the rows come from.
    pub reads: Reads,
    /// Builds all rows. Scans call this only for tables that are registered as small.
    pub rows: fn(&ReadContext) -> Vec<Row>,
}

/// The nodes that a system table's rows come from, for reporting how many are up.
#[derive(Debug, Clone, Copy)]
pub enum Reads {
    /// The rows do not depend on nodes.
    Nothing,
    /// All nodes.
    Nodes,
    /// The nodes that pushed the named table.
    Pushed(&'static str),
}

impl SystemTable {
    pub(crate) fn schema(&self) -> SchemaRef {
        let field = |(name, data_type, comment): &(&str, DataType, &str)| {
            let plain = columnar::field(&name.to_lowercase(), *data_type, comment);
            if plain.name() == name {
                return plain;
            }
            let mut metadata = plain.metadata().clone();
            metadata.insert(SHOWN_AS.to_owned(), (*name).to_owned());
            plain.with_metadata(metadata)
        };
        Arc::new(Schema::new(self.columns.iter().map(field).collect::<Vec<_>>()))
    }
}
