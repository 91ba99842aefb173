//! Reading one stored row, whatever its layout.

use unum_proto::model::{PackedRows, PackedRowsBuilder, Row, RowRef, Value, ValueRef};

use super::columns::Columns;

/// One row of [`super::StoredRows`].
#[derive(Debug, Clone, Copy)]
pub struct StoredRow<'a>(pub(super) Location<'a>);

#[derive(Debug, Clone, Copy)]
pub(super) enum Location<'a> {
    Packed(RowRef<'a>),
    Columns(&'a Columns, usize),
}

impl<'a> StoredRow<'a> {
    /// The value of a column. A row may end before its table's last column; the rest is NULL.
    #[inline]
    pub fn value(self, position: usize) -> ValueRef<'a> {
        match self.0 {
            Location::Packed(row) => row.value(position),
            Location::Columns(columns, row) => columns.get(position).map_or(ValueRef::Null, |column| column.value(row)),
        }
    }

    /// The position and the value of each column that is not NULL.
    #[inline]
    pub fn non_null(self) -> impl Iterator<Item = (usize, ValueRef<'a>)> {
        let (mut packed, mut columns, row) = match self.0 {
            Location::Packed(row) => (Some(row.non_null()), [].iter(), 0),
            Location::Columns(columns, row) => (None, columns.list.iter(), row),
        };
        std::iter::from_fn(move || match &mut packed {
            Some(packed) => packed.next(),
            None => columns.find_map(|(position, column)| match column.value(row) {
                ValueRef::Null => None,
                value => Some((*position, value)),
            }),
        })
    }

    /// The values up to the end of the row. A row that is stored by column has no trailing NULLs.
    pub fn values(self) -> impl ExactSizeIterator<Item = ValueRef<'a>> {
        let count = match self.0 {
            Location::Packed(row) => row.values().len(),
            Location::Columns(columns, row) => {
                let last = columns.list.iter().rfind(|(_, column)| !matches!(column.value(row), ValueRef::Null));
                last.map_or(0, |(position, _)| position + 1)
            }
        };
        let mut values = self.non_null().peekable();
        (0..count).map(move |at| values.next_if(|(position, _)| *position == at).map_or(ValueRef::Null, |next| next.1))
    }

    /// Decodes the row.
    pub fn to_row(self) -> Row {
        self.values().map(Value::from).collect()
    }
}

/// Rows are equal if their packed encodings are.
impl PartialEq for StoredRow<'_> {
    fn eq(&self, other: &Self) -> bool {
        PackedRows::from_iter([*self]) == PackedRows::from_iter([*other])
    }
}

impl<'a> From<RowRef<'a>> for StoredRow<'a> {
    fn from(row: RowRef<'a>) -> Self {
        Self(Location::Packed(row))
    }
}

impl<'a> FromIterator<StoredRow<'a>> for PackedRows {
    fn from_iter<I: IntoIterator<Item = StoredRow<'a>>>(rows: I) -> Self {
        let mut builder = PackedRowsBuilder::default();
        for row in rows {
            match row.0 {
                Location::Packed(row) => builder.push_row(row),
                Location::Columns(..) => builder.push(row.values()),
            }
        }
        builder.finish()
    }
}

/// The first string in a column of these rows.
pub(crate) fn first_string<'a>(rows: impl IntoIterator<Item = StoredRow<'a>>, position: usize) -> Option<&'a str> {
    rows.into_iter().find_map(|row| match row.value(position) {
        ValueRef::Text(text) => Some(text),
        _ => None,
    })
}
