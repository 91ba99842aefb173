//! Compile-time type checking for rows defined with [`crate::typed_rows`].
//!
//! Each column is one line with its name, type, comment and value expression. An expression that does not match the
//! type fails to compile. Use an `Option` for a nullable value, and [`Null`] for one that is always NULL.

use super::{ChangeId, DataType, QueryId, ReplicaId, Value};

/// A marker type for the [`DataType`] variant of the same name.
pub trait Kind {
    /// The corresponding column type.
    const TYPE: DataType;
}

/// A Rust type that can be stored in a column of type `K`.
pub trait Cell<K: Kind> {
    /// Converts `self` to a column value.
    fn into_value(self) -> Value;
}

/// Converts a value for a column of type `K`.
pub fn cell<K: Kind>(value: impl Cell<K>) -> Value {
    value.into_value()
}

/// SQL NULL, for a column of any type.
#[derive(Debug, Clone, Copy)]
pub struct Null;

impl<K: Kind> Cell<K> for Null {
    fn into_value(self) -> Value {
        Value::Null
    }
}

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident: $($from:ty),+;)+) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy)]
        pub struct $kind;

        impl Kind for $kind {
            const TYPE: DataType = DataType::$kind;
        }

        $(
            impl Cell<$kind> for $from {
                fn into_value(self) -> Value {
                    Value::$kind(self.into())
                }
            }

            impl Cell<$kind> for Option<$from> {
                fn into_value(self) -> Value {
                    self.map_or(Value::Null, |value| Value::$kind(value.into()))
                }
            }
        )+
    )+};
}

kinds! {
    /// True or false.
    Bool: bool;
    /// A signed integer.
    Int64: i64, i32, u32;
    /// An unsigned integer.
    UInt64: u64, u32, ChangeId, QueryId, ReplicaId;
    /// A double.
    Float64: f64, f32;
    /// Text.
    Text: &str, String, &String;
    /// Bytes.
    Bytes: Vec<u8>;
    /// Microseconds since 1970-01-01T00:00:00Z.
    Timestamp: i64;
}

/// Defines a table's column list and row constructor, with one line per column.
///
/// ```
/// unum_proto::typed_rows! {
///     /// The queues of a host.
///     pub const COLUMNS;
///     fn row(name: &str, depth: Option<u64>) {}
///     "queue": Text, "which" => name;
///     "depth": UInt64, "jobs that wait" => depth;
/// }
/// assert_eq!(COLUMNS[1].0, "depth");
/// assert_eq!(row("mail", None), vec!["mail".into(), unum_proto::model::Value::Null]);
/// ```
///
/// A trailing `fn NAME;` also defines a function of a position and the row's arguments, which computes only that column.
#[macro_export]
macro_rules! typed_rows {
    (
        $(#[$doc:meta])*
        $vis:vis const $columns:ident;
        $(#[$row_doc:meta])*
        $row_vis:vis fn $row:ident($($arg:ident: $type:ty),* $(,)?) { $($before:tt)* }
        $($name:literal: $kind:ident, $comment:literal => $value:expr;)+
        fn $cell:ident;
    ) => {
        $crate::typed_rows! {
            $(#[$doc])*
            $vis const $columns;
            $(#[$row_doc])*
            $row_vis fn $row($($arg: $type),*) { $($before)* }
            $($name: $kind, $comment => $value;)+
        }

        fn $cell(position: usize, $($arg: $type),*) -> $crate::model::Value {
            $($before)*
            let mut positions = 0..;
            $(if positions.next() == Some(position) {
                return $crate::model::typed::cell::<$crate::model::typed::$kind>($value);
            })+
            panic!("the table has no column {position}")
        }
    };
    (
        $(#[$doc:meta])*
        $vis:vis const $columns:ident;
        $(#[$row_doc:meta])*
        $row_vis:vis fn $row:ident($($arg:ident: $type:ty),* $(,)?) { $($before:tt)* }
        $($name:literal: $kind:ident, $comment:literal => $value:expr;)+
    ) => {
        $(#[$doc])*
        $vis const $columns: &[(&str, $crate::model::DataType, &str)] =
            &[$(($name, $crate::model::DataType::$kind, $comment)),+];

        $(#[$row_doc])*
        $row_vis fn $row($($arg: $type),*) -> $crate::model::Row {
            $($before)*
            vec![$($crate::model::typed::cell::<$crate::model::typed::$kind>($value)),+]
        }
    };
}
