//! Conversion of small, row-encoded results to Arrow.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryArray, BooleanArray, Float64Array, Int64Array, RecordBatch, RecordBatchOptions, StringArray,
    TimestampMicrosecondArray, UInt64Array,
};
use arrow::datatypes::{DataType as ArrowType, SchemaRef};
use unum_proto::model::{Cells, DataType, ValueRef};

/// Converts all rows to one record batch.
pub(super) fn batch(schema: SchemaRef, cells: &Cells, types: &[DataType]) -> RecordBatch {
    let columns = schema.fields().iter().zip(types).enumerate();
    let columns = columns.map(|(position, (field, of))| column(cells, position, *of, field.data_type())).collect();
    let options = RecordBatchOptions::new().with_row_count(Some(cells.rows()));
    RecordBatch::try_new_with_options(schema, columns, &options).expect("columns of the types of the schema")
}

fn column(cells: &Cells, position: usize, of: DataType, as_arrow: &ArrowType) -> ArrayRef {
    let values = (0..cells.rows()).map(|row| cells.get(row, position, of));
    macro_rules! array {
        ($array:ty, $kind:ident) => {
            Arc::new(
                values
                    .map(|value| if let ValueRef::$kind(value) = value { Some(value) } else { None })
                    .collect::<$array>(),
            )
        };
    }
    match of {
        DataType::Bool => array!(BooleanArray, Bool),
        DataType::Int64 => array!(Int64Array, Int64),
        DataType::UInt64 => array!(UInt64Array, UInt64),
        DataType::Float64 => array!(Float64Array, Float64),
        DataType::Text => array!(StringArray, Text),
        DataType::Bytes => array!(BinaryArray, Bytes),
        DataType::Timestamp => {
            let times = values.map(|value| if let ValueRef::Timestamp(value) = value { Some(value) } else { None });
            // Use the schema's type, which includes the time zone.
            Arc::new(times.collect::<TimestampMicrosecondArray>().with_data_type(as_arrow.clone()))
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{Field, Schema, TimeUnit};
    use unum_proto::model::CellsWriter;

    use super::*;
    use crate::result::{Found, Row, RowLocation};

    /// Values must read the same from row-encoded cells and from Arrow.
    #[test]
    fn row_encoded_and_arrow_results_yield_the_same_values() {
        let in_utc = ArrowType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()));
        let columns = [
            (ArrowType::Boolean, DataType::Bool, ValueRef::Bool(true)),
            (ArrowType::Int64, DataType::Int64, ValueRef::Int64(-7)),
            (ArrowType::UInt64, DataType::UInt64, ValueRef::UInt64(7)),
            (ArrowType::Float64, DataType::Float64, ValueRef::Float64(2.0)),
            (ArrowType::Utf8, DataType::Text, ValueRef::Text("a")),
            (ArrowType::Binary, DataType::Bytes, ValueRef::Bytes(&[0, 0xab])),
            (in_utc, DataType::Timestamp, ValueRef::Timestamp(1_500_000)),
        ];
        let mut writer = CellsWriter::default();
        columns.iter().for_each(|(_, _, value)| writer.push(*value));
        columns.iter().for_each(|_| writer.push(ValueRef::Null));
        let types: Vec<_> = columns.iter().map(|(_, of, _)| *of).collect();
        let cells = Cells::parse(writer.finish(), &types, 2).unwrap();
        let field = |(number, (of, _, _)): (usize, &(ArrowType, DataType, ValueRef<'_>))| {
            Field::new(format!("c{number}"), of.clone(), true)
        };
        let schema = Arc::new(Schema::new(columns.iter().enumerate().map(field).collect::<Vec<_>>()));
        let batch = batch(Arc::clone(&schema), &cells, &types);
        for index in 0..2 {
            let small = Row { schema: &schema, place: RowLocation::Small(&cells, &types, index) };
            let arrow = Row { schema: &schema, place: RowLocation::Batch(&batch, index) };
            for number in 0..columns.len() {
                let (column, array) = (format!("c{number}"), batch.column(number));
                let shown = small.get::<Option<String>>(&column).unwrap();
                assert_eq!(shown, arrow.get::<Option<String>>(&column).unwrap());
                assert_eq!(shown, Found::of(array, index).shown());
                assert_eq!(shown.is_none(), index == 1);
                assert_eq!(small.get::<i64>(&column).ok(), arrow.get::<i64>(&column).ok());
                assert_eq!(small.get::<bool>(&column).ok(), arrow.get::<bool>(&column).ok());
            }
            let bytes = Found::Other(batch.column(5), 0).shown();
            assert_eq!(bytes, Found::of(batch.column(5), 0).shown(), "as arrow itself writes them");
        }
    }
}
