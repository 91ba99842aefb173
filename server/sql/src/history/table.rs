//! The definition of a history table: its columns, and where their values come from.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema, SchemaRef};
use unum_catalog::Table;
use unum_catalog::history::Sample;
use unum_proto::model::{DataType, NodeKey, TableName};

use super::column::ColumnType;
use super::counters::Counters;
use super::increases::totals::Summing;
use super::origin::Origin;
use super::types::Stored;
use crate::tables::read_context::ReadContext;

/// How result rows are derived from samples.
#[derive(Debug)]
pub(super) enum Function {
    /// Every row of every sample.
    Rows,
    Readings,
    /// Differences between consecutive samples. Rows with the same key are paired.
    Changes {
        key: Option<Vec<usize>>,
    },
    Deltas(Arc<Counters>),
}

/// A table whose rows come from samples.
#[derive(Debug)]
pub(crate) struct HistoryTable {
    /// The sampled table.
    pub(super) name: TableName,
    pub(super) stored: Vec<Stored>,
    pub(super) function: Function,
    /// How the increases of `Function::Deltas` are summed, or `None` if they are not summed.
    pub(super) summing: Option<Arc<Summing>>,
    /// The origin and type of each column of `schema`.
    pub(super) columns: Vec<(Origin, ColumnType)>,
    pub(crate) schema: SchemaRef,
    /// The indexes of the columns that the reader may see, or `None` if all are visible.
    pub(crate) visible: Option<Vec<usize>>,
    /// The samples to read. If `None`, the query's conditions select them.
    pub(super) samples: Option<Vec<Sample>>,
    /// The only node to read.
    pub(super) node: Option<NodeKey>,
    /// The view to read instead of the statement's. Its latest sample is the current state, and has no file.
    pub(super) present: Option<Arc<ReadContext>>,
}

/// Returns the origins of the `stored` columns in order, followed by each `provenance` column whose name no stored
/// column uses.
pub(super) fn with_provenance(stored: &[Stored], provenance: &[Origin]) -> Vec<Origin> {
    let is_replaced = |name: &str| stored.iter().any(|column| column.name == name);
    let added = provenance.iter().filter(|origin| origin.definition().is_some_and(|(name, ..)| !is_replaced(name)));
    let needs_other_name = provenance.contains(&Origin::Status) && is_replaced("status") && !is_replaced("node_status");
    let added = added.copied().chain(needs_other_name.then_some(Origin::NodeStatus));
    (0..stored.len()).map(Origin::Stored).chain(added).collect()
}

impl HistoryTable {
    /// A table with these columns. A stored column whose name is taken gets trailing underscores.
    pub(super) fn new(name: TableName, stored: Vec<Stored>, function: Function, origins: Vec<Origin>) -> Self {
        let fixed_name = |origin: &Origin| match origin {
            Origin::Stored(position) => stored[*position].shown_as,
            _ => origin.definition().map(|(name, ..)| name),
        };
        let mut taken: Vec<String> = origins.iter().filter_map(fixed_name).map(str::to_owned).collect();
        let (mut fields, mut columns) = (Vec::<Field>::new(), Vec::new());
        for origin in origins {
            let (prefix, column) = match (origin, &function) {
                (Origin::Stored(position), _) => ("", &stored[position]),
                (Origin::Old(position), _) => ("old_", &stored[position]),
                (Origin::New(position), _) => ("new_", &stored[position]),
                (Origin::Increase(counter) | Origin::Rate(counter), Function::Deltas(counters)) => {
                    ("", &stored[counters.counters[counter]])
                }
                _ => {
                    let (name, data_type, comment) = origin.definition().expect("only deltas() has increases");
                    fields.push(ColumnType::Plain(data_type).field(name, comment));
                    columns.push((origin, ColumnType::Plain(data_type)));
                    continue;
                }
            };
            let mut name = format!("{prefix}{}", column.shown_as.unwrap_or(&column.name));
            if column.shown_as.is_none() && taken.contains(&name) {
                while taken.contains(&name) || stored.iter().any(|other| other.name == name) {
                    name.push('_');
                }
            }
            let is_rate = matches!(origin, Origin::Rate(_));
            let column_type = if is_rate { ColumnType::Plain(DataType::Float64) } else { column.column_type };
            fields.push(column_type.field(&name, &column.comment));
            columns.push((origin, column_type));
            taken.push(name);
        }
        let schema = Arc::new(Schema::new(fields));
        let (summing, visible, samples, node, present) = Default::default();
        Self { name, stored, function, summing, columns, schema, visible, samples, node, present }
    }

    /// Whether this is one of the columns that `cluster_T` adds, which NATURAL JOIN ignores.
    pub(crate) fn is_provenance(&self, column: &str) -> bool {
        let origin = self.schema.index_of(column).map(|position| self.columns[position].0);
        origin.is_ok_and(|origin| origin == Origin::NodeStatus || Origin::PROVENANCE.contains(&origin))
    }

    /// `cluster_T` at one sample, or `T` if a node is given. `table` has the schema of that sample.
    pub(crate) fn at_sample(table: &Table, sample: Sample, node: Option<NodeKey>) -> Self {
        let column = |column: &unum_proto::model::Column| Stored::new(column.name.as_str(), column.data_type, "");
        let stored: Vec<Stored> = table.schema.columns.iter().map(column).collect();
        let origins = with_provenance(&stored, if table.is_operator_table() { &[] } else { &Origin::PROVENANCE });
        Self {
            samples: Some(vec![sample]),
            node,
            ..Self::new(table.schema.name.clone(), stored, Function::Rows, origins)
        }
    }
}
