//! The column types of stored views.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType as ArrowType, Field, Schema, SchemaRef};
use unum_dialect::types::Type;
use unum_proto::stored;

use super::display::{SHOWN_AS, column_type};

/// The type of a result column as a view stores it.
pub(crate) fn stored_type(arrow: &ArrowType) -> String {
    column_type(&Type::from(arrow).arrow())
}

/// The inverse of [`stored_type`].
fn arrow_type(stored: &str) -> ArrowType {
    let decimal = || {
        let (precision, scale) = stored.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
        Some(Type::Decimal(precision.parse().ok()?, scale.parse().ok()?))
    };
    let others = [Type::Bool, Type::Int, Type::UInt, Type::Double, Type::Bytes, Type::Date, Type::DateTime(6)];
    let other = || others.into_iter().find(|known| column_type(&known.arrow()) == stored);
    decimal().or_else(other).unwrap_or(Type::Text).arrow()
}

/// The columns of a view, with the types that they had when it was created.
pub(super) fn columns(definition: &stored::View) -> SchemaRef {
    let field = |column: &stored::ViewColumn| {
        let field = Field::new(column.name.to_lowercase(), arrow_type(&column.sql_type), true);
        field.with_metadata([(SHOWN_AS.to_owned(), column.name.clone())])
    };
    Arc::new(Schema::new(definition.columns.iter().map(field).collect::<Vec<_>>()))
}
