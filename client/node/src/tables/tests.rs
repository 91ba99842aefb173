//! The mapping from structs to columns and rows.

use std::collections::HashMap;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use unum_sdk::{DataType, Value};

use super::columns::schema_of;
use super::rows::convert;

#[derive(Serialize, Deserialize)]
struct Field<T> {
    value: T,
}

fn column_and_value<T: Serialize + Deserialize<'static>>(value: T) -> (DataType, Value) {
    let schema = schema_of::<Field<T>>("t").unwrap();
    (schema.columns[0].data_type, convert(&schema, [Field { value }]).unwrap().remove(0).remove(0))
}

fn schema_error<R: Deserialize<'static>>() -> String {
    schema_of::<R>("t").unwrap_err().to_string()
}

fn row_error<R: Serialize + Deserialize<'static>>(rows: impl IntoIterator<Item = R>) -> String {
    convert(&schema_of::<R>("t").unwrap(), rows).unwrap_err()
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Idle,
    ShuttingDown,
}

#[derive(Serialize, Deserialize)]
struct Id(u16);

#[test]
fn each_supported_type_has_a_column_type_and_a_value() {
    let text = |text: &str| (DataType::Text, Value::from(text));
    for (actual, expected) in [
        (column_and_value(true), (DataType::Bool, Value::Bool(true))),
        (column_and_value(-7_i8), (DataType::Int64, Value::Int64(-7))),
        (column_and_value(7_u8), (DataType::UInt64, Value::UInt64(7))),
        (column_and_value(u64::MAX), (DataType::UInt64, Value::UInt64(u64::MAX))),
        (column_and_value(NonZeroU32::MIN), (DataType::UInt64, Value::UInt64(1))),
        (column_and_value(Some(Box::new(Id(3)))), (DataType::UInt64, Value::UInt64(3))),
        (column_and_value(None::<i32>), (DataType::Int64, Value::Null)),
        (column_and_value(0.5_f32), (DataType::Float64, Value::Float64(0.5))),
        (column_and_value(Duration::from_millis(1500)), (DataType::Float64, Value::Float64(1.5))),
        (column_and_value(UNIX_EPOCH + Duration::new(2, 3999)), (DataType::Timestamp, Value::Timestamp(2_000_003))),
        (column_and_value(None::<SystemTime>), (DataType::Timestamp, Value::Null)),
        (column_and_value(vec![0xca_u8, 0xfe]), (DataType::Bytes, Value::Bytes(vec![0xca, 0xfe]))),
        (column_and_value("static"), text("static")),
        (column_and_value('é'), text("é")),
        (column_and_value(IpAddr::from([192, 0, 2, 7])), text("192.0.2.7")),
        (column_and_value(State::Idle), text("idle")),
        (column_and_value(Some(State::ShuttingDown)), text("shutting_down")),
    ] {
        assert_eq!(actual, expected);
    }
}

#[test]
fn renamed_and_skipped_fields_follow_serde() {
    #[derive(Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Job {
        #[serde(skip)]
        _cache: HashMap<u8, u8>,
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        #[serde(rename = "kind")]
        job_type: i64,
    }
    let schema = schema_of::<Job>("jobs").unwrap();
    assert_eq!(schema.columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>(), ["owner", "kind"]);
    let job = Job { _cache: HashMap::new(), owner: None, job_type: 4 };
    assert_eq!(convert(&schema, [job]).unwrap(), [[Value::Null, Value::Int64(4)]]);
}

#[test]
#[allow(dead_code, reason = "these types are only probed")]
fn unsupported_shapes_and_names_are_errors() {
    #[derive(Deserialize)]
    enum Shape {
        Point,
        Circle(f64),
        Line,
    }
    #[derive(Deserialize)]
    struct Endless(Option<Box<Endless>>);
    #[derive(Deserialize)]
    struct Flattened {
        #[serde(flatten)]
        inner: Field<u8>,
    }
    #[derive(Deserialize)]
    struct Aliased {
        #[serde(alias = "size")]
        depth: u64,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Camel {
        max_depth: u64,
    }
    #[derive(Deserialize)]
    struct Reserved {
        node_id: String,
    }
    #[derive(Deserialize)]
    struct Empty {}

    const FIELD: &str = "the type of t.value is unsupported";
    const ROW: &str = "the row type of table t is unsupported";
    for (error, expected) in [
        (schema_error::<Field<Vec<String>>>(), FIELD),
        (schema_error::<Field<Vec<Vec<u8>>>>(), FIELD),
        (schema_error::<Field<HashMap<String, u8>>>(), FIELD),
        (schema_error::<Field<(u8, u8)>>(), FIELD),
        (schema_error::<Field<u128>>(), FIELD),
        (schema_error::<Field<Field<u8>>>(), FIELD),
        (schema_error::<Field<Shape>>(), FIELD),
        (schema_error::<Field<Endless>>(), FIELD),
        (schema_error::<u64>(), ROW),
        (schema_error::<(String, u64)>(), ROW),
        (schema_error::<Flattened>(), ROW),
        (schema_error::<Aliased>(), "remove #[serde(alias)]"),
        (schema_error::<Camel>(), "\"maxDepth\" is not a column name"),
        (schema_error::<Reserved>(), "t.node_id is reserved"),
        (schema_error::<Empty>(), "table t has no columns"),
    ] {
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn disagreement_between_serialize_and_deserialize_names_the_field() {
    fn as_text<S: serde::Serializer>(number: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(number)
    }
    #[derive(Serialize, Deserialize)]
    struct Retyped {
        #[serde(serialize_with = "as_text")]
        depth: u64,
    }
    #[derive(Serialize, Deserialize)]
    struct Extra {
        depth: u64,
        #[serde(skip_deserializing)]
        age: u64,
    }
    assert_eq!(row_error([Retyped { depth: 1 }]), "row 1: field depth: Serialize and Deserialize disagree on its type");
    assert!(row_error([Extra { depth: 1, age: 2 }]).starts_with("row 1: field age: Serialize writes it"));
}

#[test]
fn endless_table_and_oversized_row_are_errors() {
    let endless = std::iter::repeat_with(|| Field { value: "x".repeat(10_000) });
    assert_eq!(row_error(endless), "the table exceeds 32 MiB; publish fewer rows");
    assert_eq!(row_error([Field { value: "x".repeat(70_000) }]), "row 1: field value: the row exceeds 64 KiB");
    assert_eq!(row_error([Field { value: vec![0_u8; 70_000] }]), "row 1: field value: the row exceeds 64 KiB");
}
