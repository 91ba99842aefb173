//! How column names and types are displayed.

use datafusion::arrow::datatypes::{DataType as ArrowType, Field};
use unum_proto::model::DataType;

/// The field metadata key for a column's display name, if it differs from the lowercase name.
pub const SHOWN_AS: &str = "shown_as";

/// A column's display name.
pub(crate) fn shown(field: &Field) -> &str {
    field.metadata().get(SHOWN_AS).unwrap_or(field.name())
}

/// The SQL name of an Arrow type.
pub fn type_name(arrow: &ArrowType) -> String {
    let model = match arrow {
        ArrowType::Boolean => DataType::Bool,
        ArrowType::Int64 => DataType::Int64,
        ArrowType::UInt64 => DataType::UInt64,
        ArrowType::Float64 => DataType::Float64,
        ArrowType::Utf8 => DataType::Text,
        ArrowType::Binary => DataType::Bytes,
        ArrowType::Timestamp(..) => DataType::Timestamp,
        ArrowType::Date32 => return "DATE".to_owned(),
        ArrowType::Decimal128(precision, scale) | ArrowType::Decimal256(precision, scale) => {
            return format!("DECIMAL({precision},{scale})");
        }
        other => return other.to_string().to_uppercase(),
    };
    model.to_string()
}

/// A column's type as written in CREATE TABLE.
pub fn column_type(arrow: &ArrowType) -> String {
    let name = type_name(arrow).to_lowercase();
    match arrow {
        // In MySQL, BOOLEAN is an alias for TINYINT(1).
        ArrowType::Boolean => "tinyint(1)".to_owned(),
        ArrowType::Timestamp(..) => format!("{name}(6)"),
        _ => name,
    }
}
