//! The columns of a sampled table, and the types in which a query reads them.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use unum_catalog::history::{History, Sample};
use unum_dialect::warnings;
use unum_proto::model::{DataType, Diagnostic, DiagnosticCode, TableName};

use super::column::ColumnType;

/// A range of sample IDs.
pub(super) type Ids = RangeInclusive<u64>;

pub(super) const ALL_IDS: Ids = 0..=u64::MAX;

const TEXT: ColumnType = ColumnType::Plain(DataType::Text);

/// A column of the sampled table.
#[derive(Debug, Clone)]
pub(super) struct Stored {
    pub(super) name: String,
    /// The name in results, for a column that the history has added.
    pub(super) shown_as: Option<&'static str>,
    pub(super) column_type: ColumnType,
    pub(super) comment: String,
    /// The column's type in each version of the table, oldest first. A column has no type while it has held only NULL.
    versions: Vec<(Ids, ColumnType)>,
}

/// All columns that the table has in any retained sample, in the order in which they appeared. Each gets a type that
/// holds its values in the samples `ids`.
pub(super) fn columns(history: &History, table: &TableName, ids: &Ids) -> Vec<Stored> {
    let mut columns: Vec<Stored> = Vec::new();
    let versions = history.versions(table);
    let mut positions: HashMap<&str, usize> = HashMap::new();
    for version in &versions {
        for (column, facts) in version.schema.columns_and_facts() {
            let position = *positions.entry(column.name.as_str()).or_insert_with(|| {
                columns.push(Stored::new(column.name.as_str(), column.data_type, &column.comment));
                columns.len() - 1
            });
            let (known, column_type) = (&mut columns[position], ColumnType::Plain(column.data_type));
            known.column_type = column_type;
            known.versions.extend(facts.has_type.then_some((version.first_sample..=version.last_sample, column_type)));
        }
    }
    for column in &mut columns {
        let merged = |ids: &Ids| column.types(ids).reduce(ColumnType::merged);
        column.column_type = merged(ids).or_else(|| merged(&ALL_IDS)).unwrap_or(column.column_type);
    }
    columns
}

impl Stored {
    pub(super) fn shown_as(self, name: &'static str) -> Self {
        Self { shown_as: Some(name), ..self }
    }

    /// A column that has only ever had one type.
    pub(super) fn new(name: &str, data_type: DataType, comment: &str) -> Self {
        let column_type = ColumnType::Plain(data_type);
        Self { name: name.to_owned(), shown_as: None, column_type, comment: comment.to_owned(), versions: Vec::new() }
    }

    fn types(&self, ids: &Ids) -> impl Iterator<Item = ColumnType> {
        let overlapping = self.versions.iter().filter(|(own, _)| own.start() <= ids.end() && ids.start() <= own.end());
        overlapping.map(|(_, column_type)| *column_type)
    }

    /// Returns the column's types in the samples `ids` that differ from `column_type`, and so need conversion.
    pub(super) fn other_types(&self, ids: &Ids) -> impl Iterator<Item = ColumnType> {
        self.types(ids).filter(|own| *own != self.column_type)
    }

    /// Whether the column is numeric in its oldest and latest versions, as it is after a bad value was corrected.
    pub(super) fn was_temporarily_text(&self) -> bool {
        [self.versions.first(), self.versions.last()].iter().flatten().all(|(_, own)| own.is_number())
    }

    /// Reads a text column as numeric if any of its versions was numeric. Text that does not parse becomes NULL.
    pub(super) fn read_as_number(&mut self) {
        if self.column_type == TEXT {
            let numeric = self.types(&ALL_IDS).filter(|own| own.is_number()).reduce(ColumnType::merged);
            self.column_type = numeric.unwrap_or(TEXT);
        }
    }

    /// Adds a warning if reading these samples converts between text and numbers.
    pub(super) fn warn_of_conversion(&self, samples: &[Sample]) {
        let is_read = |ids: &Ids| {
            let first = samples.get(samples.partition_point(|sample| sample.id < *ids.start()));
            first.is_some_and(|sample| ids.contains(&sample.id))
        };
        let name = &self.name;
        let warn = |message: String| warnings::add(Diagnostic::new(DiagnosticCode::ColumnConverted, message));
        for (_, own) in self.versions.iter().filter(|(ids, _)| is_read(ids)) {
            if self.column_type.is_number() && *own == TEXT {
                warn(format!(
                    "column {name} was TEXT in some of these samples; values that do not fit its numeric type are \
                     NULL, and AS OF shows them"
                ));
            } else if self.column_type == TEXT && own.is_number() {
                warn(format!(
                    "column {name} is TEXT because some samples have text in it, so its numbers sort as text; use CAST"
                ));
            }
        }
    }
}
