//! The columns and the primary key of an operator table.

use std::collections::BTreeSet;

use prost::Message;
use unum_proto::model::{Column, DataType, Invalid, PackedRows, RowRef, TableName, TableSchema, Value, ValueRef};
use unum_proto::stored::{ColumnType, OperatorColumn, OperatorTable};

/// The maximum size of a definition, with its defaults and comments.
const DEFINITION_BYTES_MAX: usize = 64 * 1024;

/// The values of a row's primary key. Rows are stored in this order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(Vec<KeyPart>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum KeyPart {
    Number(i128),
    Bytes(Vec<u8>),
    /// No valid key has NULL or a DOUBLE.
    Invalid,
}

impl Key {
    /// Finds this key's position in sorted rows, or the position at which it would be inserted.
    pub fn search(&self, rows: &PackedRows, key: &[usize]) -> Result<usize, usize> {
        let (mut low, mut high) = (0, rows.len());
        while low < high {
            let middle = low.midpoint(high);
            match Self::of_stored(rows.row(middle), key).cmp(self) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Greater => high = middle,
                std::cmp::Ordering::Equal => return Ok(middle),
            }
        }
        Err(low)
    }

    /// The key of a row, which has it at `positions`.
    pub fn of(row: &[Value], positions: &[usize]) -> Self {
        Self(positions.iter().map(|position| ValueRef::from(&row[*position]).into()).collect())
    }

    /// Like [`Self::of`], for a stored row.
    pub fn of_stored(row: RowRef<'_>, positions: &[usize]) -> Self {
        Self(positions.iter().map(|position| row.value(*position).into()).collect())
    }
}

impl From<ValueRef<'_>> for KeyPart {
    fn from(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Bool(truth) => Self::Number(truth.into()),
            ValueRef::Int64(number) | ValueRef::Timestamp(number) => Self::Number(number.into()),
            ValueRef::UInt64(number) => Self::Number(number.into()),
            ValueRef::Text(text) => Self::Bytes(text.into()),
            ValueRef::Bytes(bytes) => Self::Bytes(bytes.into()),
            ValueRef::Null | ValueRef::Float64(_) => Self::Invalid,
        }
    }
}

/// The positions of the primary key's columns.
pub fn key_positions(definition: &OperatorTable) -> Vec<usize> {
    let position = |name: &String| definition.columns.iter().position(|column| column.name == *name);
    definition.key.iter().filter_map(position).collect()
}

/// The type in which a column's values are stored and read.
pub fn data_type(column: &OperatorColumn) -> DataType {
    use ColumnType::{Bigint, Int, Smallint, Tinyint};
    match column.column_type() {
        ColumnType::Boolean => DataType::Bool,
        Tinyint | Smallint | Int | Bigint if column.is_unsigned => DataType::UInt64,
        Tinyint | Smallint | Int | Bigint => DataType::Int64,
        ColumnType::Double => DataType::Float64,
        ColumnType::Varchar | ColumnType::Text => DataType::Text,
        ColumnType::Varbinary | ColumnType::Blob | ColumnType::Unspecified => DataType::Bytes,
        ColumnType::Datetime | ColumnType::Timestamp => DataType::Timestamp,
    }
}

/// The stored form of a default.
pub fn encode_default(value: &Value) -> Option<Vec<u8>> {
    (*value != Value::Null).then(|| postcard::to_stdvec(value).expect("model types always encode"))
}

/// The default of a column that [`check_definition`] has accepted.
pub fn default_of(column: &OperatorColumn) -> Value {
    decode_default(column).unwrap_or(Value::Null)
}

fn decode_default(column: &OperatorColumn) -> Option<Value> {
    let Some(bytes) = &column.default_value else { return Some(Value::Null) };
    let value: Value = postcard::from_bytes(bytes).ok()?;
    (value.data_type() == Some(data_type(column))).then_some(value)
}

/// Validates a definition, and returns the schema of its rows.
///
/// # Errors
/// Names the first thing that is wrong with it.
pub fn check_definition(name: &TableName, definition: &OperatorTable) -> Result<TableSchema, String> {
    if definition.encoded_len() > DEFINITION_BYTES_MAX {
        return Err(format!("the definition of {name} exceeds {DEFINITION_BYTES_MAX} bytes; shorten its defaults"));
    }
    let columns = definition.columns.iter().map(schema_column).collect::<Result<_, _>>()?;
    let schema = TableSchema::new(name.clone(), columns).map_err(|invalid| invalid.to_string())?;

    if definition.key.is_empty() {
        return Err(format!("table {name} has no primary key; add PRIMARY KEY to the column that identifies a row"));
    }
    let mut seen = BTreeSet::new();
    for part in &definition.key {
        let column = schema.position(part).map(|position| &schema.columns[position]);
        let column = column.ok_or_else(|| format!("the primary key names {part}, which is not a column of {name}"))?;
        if !seen.insert(part) {
            return Err(format!("the primary key names {part} twice"));
        }
        if column.nullable || column.data_type == DataType::Float64 {
            return Err(format!("column {part} is part of the primary key, so it can be neither NULL nor a DOUBLE"));
        }
    }
    Ok(schema)
}

fn schema_column(column: &OperatorColumn) -> Result<Column, String> {
    let name = column.name.parse().map_err(|invalid: Invalid| invalid.to_string())?;
    if column.column_type() == ColumnType::Unspecified || decode_default(column).is_none() {
        return Err(format!("column {name} has an invalid type or default"));
    }
    Ok(Column { name, data_type: data_type(column), nullable: !column.is_not_null, comment: column.comment.clone() })
}
