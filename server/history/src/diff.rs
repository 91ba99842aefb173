//! Row identity, and the multiset difference between two samples of a node's table.

use unum_catalog::tables::columnar;
use unum_proto::model::{DataType, TableSchema, ValueRef};
use xxhash_rust::xxh3::xxh3_128;

use crate::columns::{RowHash, StateRow};
use crate::{Error, Result};

/// Hashes a row as it is stored: with the schema's types, and with absent values equal to NULL. `buffer` is left with
/// its encoding.
///
/// # Errors
/// If the schema cannot hold the row without loss, which the catalog rules out.
pub(crate) fn hash_row(schema: &TableSchema, row: StateRow<'_>, buffer: &mut Vec<u8>) -> Result<RowHash> {
    buffer.clear();
    buffer.push(row.came.is_some().into());
    if let Some(came) = row.came {
        buffer.extend(came.collected_at_us.to_le_bytes());
        buffer.extend(came.received_at_us.to_le_bytes());
        buffer.extend(came.revision.to_le_bytes());
    }
    for (position, value) in row.values.non_null() {
        let data_type = column_type(schema, position, value)?;
        buffer.extend((position as u16).to_le_bytes());
        match value.data_type() == Some(data_type) {
            true => append(buffer, value),
            false => append(buffer, (&columnar::converted(value.into(), data_type)).into()),
        }
    }
    Ok(xxh3_128(buffer))
}

/// The type of the column at a position.
///
/// # Errors
/// If there is no such column, or it cannot hold `value` without loss.
#[inline]
pub(crate) fn column_type(schema: &TableSchema, position: usize, value: ValueRef<'_>) -> Result<DataType> {
    let data_type = schema.columns.get(position).map(|column| column.data_type);
    data_type
        .filter(|data_type| value.data_type() == Some(*data_type) || value.fits(*data_type))
        .ok_or_else(|| Error::encoding(format!("value {} of a row does not fit table {}", position + 1, schema.name)))
}

#[inline]
pub(crate) fn append(buffer: &mut Vec<u8>, value: ValueRef<'_>) {
    let mut with_length = |bytes: &[u8]| {
        buffer.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
        buffer.extend_from_slice(bytes);
    };
    match value {
        ValueRef::Null => {}
        ValueRef::Text(text) => with_length(text.as_bytes()),
        ValueRef::Bytes(bytes) => with_length(bytes),
        ValueRef::Bool(value) => buffer.push(value.into()),
        ValueRef::Int64(value) | ValueRef::Timestamp(value) => buffer.extend_from_slice(&value.to_le_bytes()),
        ValueRef::UInt64(value) => buffer.extend_from_slice(&value.to_le_bytes()),
        ValueRef::Float64(value) => buffer.extend_from_slice(&value.to_le_bytes()),
    }
}

/// The difference between two multisets of rows.
#[derive(Debug)]
pub(crate) struct Difference {
    /// The positions of the current rows that have no equal among the previous ones, ascending.
    pub(crate) added: Vec<usize>,
    pub(crate) removed: Vec<RowHash>,
    /// The current rows, sorted for the next comparison.
    pub(crate) sorted: Vec<RowHash>,
}

/// Compares the current rows with the sorted previous ones.
pub(crate) fn difference(previous: &[RowHash], current: &[RowHash]) -> Difference {
    let mut order: Vec<usize> = (0..current.len()).collect();
    order.sort_unstable_by_key(|position| (current[*position], *position));
    let (mut added, mut removed) = (Vec::new(), Vec::new());
    let mut previous = previous.iter().copied().peekable();
    for &position in &order {
        removed.extend(std::iter::from_fn(|| previous.next_if(|hash| *hash < current[position])));
        if previous.next_if_eq(&current[position]).is_none() {
            added.push(position);
        }
    }
    removed.extend(previous);
    added.sort_unstable();
    Difference { added, removed, sorted: order.iter().map(|position| current[*position]).collect() }
}

#[cfg(test)]
mod tests {
    use unum_catalog::Provenance;
    use unum_proto::model::{PackedRows, Value};

    use super::*;

    fn hash(values: &[Value], came: Option<Provenance>) -> Result<RowHash> {
        let columns = [("a", DataType::Text, ""), ("b", DataType::Text, ""), ("c", DataType::Float64, "")];
        let rows = PackedRows::from(vec![values.to_vec()]);
        hash_row(
            &TableSchema::of("t", &columns).unwrap(),
            StateRow { values: rows.row(0).into(), came },
            &mut Vec::new(),
        )
    }

    /// The expected value is from Python's `xxhash`.
    #[test]
    fn the_row_hash_is_frozen() {
        let came = Provenance { collected_at_us: 1, received_at_us: 2, revision: 3 };
        let actual = hash(&["ab".into(), Value::Null, Value::Int64(7)], Some(came)).unwrap();
        assert_eq!(actual, 0x4d67_8676_b653_4a6e_9fc8_9ce1_af46_716e);
    }

    #[test]
    fn a_row_that_the_schema_cannot_hold_is_rejected() {
        for last in [&[Value::Int64(i64::MAX)][..], &["1".into()], &[Value::Null, Value::Int64(1)]] {
            let row = [&[Value::Null, Value::Null], last].concat();
            assert!(matches!(hash(&row, None), Err(Error::Invalid(_))), "{row:?}");
        }
    }

    #[test]
    fn duplicate_rows_are_counted() {
        let Difference { added, removed, sorted } = difference(&[1, 2, 2, 3, 9], &[3, 5, 2, 3, 0]);
        assert_eq!((added, removed, sorted), (vec![1, 3, 4], vec![1, 2, 9], vec![0, 2, 3, 3, 5]));
    }
}
