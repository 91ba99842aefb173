//! Rows of the simulated tables.

use unum_sdk::Value;

/// Values by column name. Other columns are NULL.
pub(super) type Row = Vec<(&'static str, Value)>;

macro_rules! row {
    ($($column:ident: $value:expr),* $(,)?) => {
        vec![$((stringify!($column), Value::from($value))),*]
    };
}

pub(super) use row;
