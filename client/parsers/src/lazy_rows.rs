//! Rows that are built one at a time.
//!
//! A NULL takes no space in a sheet, but a whole [`Value`] in a [`Row`]. All rows of a sparse table can therefore be a
//! thousand times as large as their text.

use std::sync::Arc;

use unum_proto::model::{Row, Value};

use super::conversion::Conversion;
use super::sheet::Sheet;
use super::types::Planned;

/// An iterator over the rows of parsed input. Clones share the cells.
#[derive(Debug, Clone)]
pub struct LazyRows {
    sheet: Arc<Sheet>,
    /// One per column of the table, or `None` if the input lacks the column.
    cursors: Vec<Option<Cursor>>,
    next_row: usize,
}

#[derive(Debug, Clone, Copy)]
struct Cursor {
    /// The column's position in the sheet.
    position: usize,
    conversion: Conversion,
    next_cell: usize,
}

impl LazyRows {
    /// `types::check` must have accepted the sheet with these columns.
    pub(super) fn new(sheet: Sheet, columns: &[Planned]) -> Self {
        let cursor =
            |(_, source): &Planned| source.map(|(position, conversion)| Cursor { position, conversion, next_cell: 0 });
        Self { sheet: Arc::new(sheet), cursors: columns.iter().map(cursor).collect(), next_row: 0 }
    }

    /// The approximate memory that the cells occupy until the last clone is dropped.
    pub fn memory_bytes(&self) -> usize {
        self.sheet.memory_bytes()
    }
}

impl Iterator for LazyRows {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        let (sheet, row) = (&*self.sheet, self.next_row);
        if row == sheet.rows() {
            return None;
        }
        self.next_row += 1;
        let value = |cursor: &mut Option<Cursor>| {
            let Some(Cursor { position, conversion, next_cell }) = cursor else { return Value::Null };
            let Some(entry) = sheet.entry_in_row(*position, *next_cell, row) else { return Value::Null };
            *next_cell += 1;
            conversion.value(entry).expect("every cell was converted once during parsing")
        };
        Some(self.cursors.iter_mut().map(value).collect())
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let left = self.sheet.rows() - self.next_row;
        (left, Some(left))
    }
}

impl ExactSizeIterator for LazyRows {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Format, Options, ParseError, Reading};

    fn parse(format: Format, text: &str, schema: Option<&str>) -> Result<LazyRows, ParseError> {
        let columns = schema.map(|schema| schema.parse().unwrap());
        let reading = Reading { format: Some(format), columns, ..Reading::default() };
        Ok(reading.parse_lazily("t", None, text.as_bytes(), &Options::default())?.1)
    }

    #[test]
    fn rows_have_nulls_for_missing_cells_and_columns() {
        let rows = parse(Format::Csv, "a,b\n1,\n,x\n,\n\"\",yz\n", Some("b TEXT, c BOOL, a BIGINT")).unwrap();
        let expected: [Row; 4] = [
            vec![Value::Null, Value::Null, Value::Int64(1)],
            vec!["x".into(), Value::Null, Value::Null],
            vec![Value::Null; 3],
            vec!["yz".into(), Value::Null, Value::Null],
        ];
        assert_eq!(rows.len(), 4);
        assert_eq!(rows.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn invalid_cells_fail_before_any_row_is_built() {
        for (text, schema, expected) in [
            ("a\n1\nx\n", "a BIGINT", "line 3: column a is BIGINT"),
            ("a,b\n1,1\n,2\n3,3\n", "a BIGINT NOT NULL, b BIGINT", "line 3: column a is NULL"),
            ("a\n1\n", "a BIGINT, b BIGINT NOT NULL", "line 2: column b is NULL"),
        ] {
            let error = parse(Format::Csv, text, Some(schema)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn nulls_take_no_memory() {
        let text: String = (0..20_000).map(|row| format!("c{}=1\n", row % 500)).collect();
        let mut rows = parse(Format::Logfmt, &text, None).unwrap();
        assert!(rows.memory_bytes() < 10 * text.len(), "{}", rows.memory_bytes());
        let row = rows.nth(507).unwrap();
        assert_eq!((row.len(), row.iter().position(|value| *value != Value::Null)), (500, Some(7)));
    }
}
