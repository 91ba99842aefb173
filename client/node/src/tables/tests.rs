//! The mapping from structs to columns and rows.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::{DateTime, NaiveDate};
use serde::{Deserialize, Serialize};
use serde_json::json;
use unum_sdk::{DataType, TableSnapshot, Value};

use super::TableOptions;
use super::rows::convert;

#[derive(Serialize, Deserialize)]
struct Field<T> {
    value: T,
}

fn snapshot<R: Serialize>(
    options: TableOptions<R>,
    rows: impl IntoIterator<Item = R>,
) -> Result<TableSnapshot, String> {
    Ok(convert(&mut options.columns("t").unwrap(), rows)?.unwrap().snapshot())
}

fn columns_of(table: &TableSnapshot) -> Vec<String> {
    table.schema.columns.iter().map(|column| format!("{} {}", column.name, column.data_type)).collect()
}

fn column_and_value<T: Serialize + Deserialize<'static>>(value: T) -> (DataType, Value) {
    let table = snapshot(TableOptions::new(), [Field { value }]).unwrap();
    (table.schema.columns[0].data_type, table.rows[0][0].clone())
}

fn declared<T: Serialize + Deserialize<'static>>(value: T, data_type: DataType) -> Result<Value, String> {
    Ok(snapshot(TableOptions::new().column("value", data_type), [Field { value }])?.rows[0][0].clone())
}

fn schema_error<R: Deserialize<'static>>() -> String {
    options_error(TableOptions::<R>::new())
}

fn options_error<R>(options: TableOptions<R>) -> String {
    options.columns("t").err().unwrap().to_string()
}

fn row_error<R: Serialize + Deserialize<'static>>(rows: impl IntoIterator<Item = R>) -> String {
    snapshot(TableOptions::new(), rows).unwrap_err()
}

#[derive(Serialize, Deserialize)]
enum Shape {
    Point,
    Circle(f64),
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
        (column_and_value(7_u128), (DataType::UInt64, Value::UInt64(7))),
        (column_and_value(-7_i128), (DataType::Int64, Value::Int64(-7))),
        (column_and_value(Vec::<u8>::new()), (DataType::Bytes, Value::Bytes(Vec::new()))),
        (column_and_value(Vec::<String>::new()), text("[]")),
        (column_and_value(vec![1_u16, 2]), text("[1,2]")),
        (column_and_value(vec![vec![1_u8]]), text("[[1]]")),
        (column_and_value(("é\"", f64::NAN)), text(r#"["é\"",null]"#)),
        (column_and_value(BTreeMap::from([(404, 2)])), text(r#"{"404":2}"#)),
        (column_and_value(Field { value: true }), text(r#"{"value":true}"#)),
        (column_and_value(Shape::Point), text("Point")),
        (column_and_value(Shape::Circle(1.5)), text(r#"{"Circle":1.5}"#)),
        (column_and_value(json!({"a": [null]})), text(r#"{"a":[null]}"#)),
        (column_and_value(json!(5)), text("5")),
        (column_and_value(json!(null)), (DataType::Text, Value::Null)),
        (column_and_value(DateTime::UNIX_EPOCH), text("1970-01-01T00:00:00Z")),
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
    let table = snapshot(TableOptions::new(), [Job { _cache: HashMap::new(), owner: None, job_type: 4 }]).unwrap();
    assert_eq!(columns_of(&table), ["owner TEXT", "kind BIGINT"]);
    assert_eq!(table.rows[0], [Value::Null, Value::Int64(4)]);
}

/// The timestamps are those of `date -d`.
#[test]
fn declared_types_convert_the_values() {
    let time = DateTime::parse_from_rfc3339("2026-03-02T05:00:00.25+02:00").unwrap();
    for (actual, expected) in [
        (declared(time, DataType::Timestamp), Value::Timestamp(1_772_420_400_250_000)),
        (declared(time.naive_utc(), DataType::Timestamp), Value::Timestamp(1_772_420_400_250_000)),
        (declared(NaiveDate::from_ymd_opt(2026, 3, 2), DataType::Timestamp), Value::Timestamp(1_772_409_600_000_000)),
        (declared("9.50", DataType::Float64), Value::Float64(9.5)),
        (declared(7_u64, DataType::Int64), Value::Int64(7)),
        (declared(true, DataType::Int64), Value::Int64(1)),
        (declared(u128::MAX, DataType::Text), "340282366920938463463374607431768211455".into()),
        (declared(vec![1_u8, 2], DataType::Text), "[1,2]".into()),
        (declared(None::<&str>, DataType::Timestamp), Value::Null),
    ] {
        assert_eq!(actual, Ok(expected));
    }
    for error in [declared("soon", DataType::Timestamp), declared(-1, DataType::UInt64), declared(0.5, DataType::Int64)]
    {
        assert!(error.unwrap_err().starts_with("row 1: field value: its value does not convert"));
    }
}

#[test]
fn rows_reveal_the_columns_of_a_type_that_has_only_serialize() {
    #[derive(Serialize)]
    struct Job<'a> {
        owner: Option<&'a str>,
        digest: &'a [u8],
        tags: &'a [&'a str],
        #[serde(flatten)]
        rest: serde_json::Value,
    }
    let job = |owner, rest| Job { owner, digest: b"d", tags: &[], rest };
    let mut columns = TableOptions::<Job<'_>>::from_rows().columns("t").unwrap();
    let mut read = |jobs: Vec<Job<'_>>| convert(&mut columns, jobs).map(|table| table.map(unum_sdk::Table::snapshot));
    assert!(read(Vec::new()).unwrap().is_none());

    let table = read(vec![job(None, json!({})), job(None, json!({"share": 0.5}))]).unwrap().unwrap();
    assert_eq!(columns_of(&table), ["digest BLOB", "tags TEXT", "share DOUBLE"]);
    assert_eq!(table.rows[0], [Value::Bytes(b"d".into()), "[]".into(), Value::Null]);

    for (rest, expected) in [(json!({"share": []}), "field share: its value"), (json!({"Bad": 1}), "field Bad: ")] {
        let error = read(vec![job(None, rest)]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let table = read(vec![job(Some("ann"), json!({"share": 2}))]).unwrap().unwrap();
    assert_eq!(table.rows[0], ["ann".into(), Value::Bytes(b"d".into()), "[]".into(), Value::Float64(2.0)]);
    assert_eq!(columns_of(&read(Vec::new()).unwrap().unwrap()).len(), 4);

    let options = TableOptions::<Job<'_>>::from_rows().column("owner", DataType::Text);
    assert_eq!(columns_of(&snapshot(options, []).unwrap()), ["owner TEXT"]);
    let error = snapshot(TableOptions::from_rows(), [1]).unwrap_err();
    assert_eq!(error, "row 1: it is neither a struct with named fields nor a map");
}

#[test]
#[allow(dead_code, reason = "these types are only probed")]
fn unsupported_shapes_and_names_are_errors() {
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

    const ROW: &str = "the row type of table t is unsupported";
    let text = |name: &str| TableOptions::<Field<u8>>::new().column(name, DataType::Text);
    for (error, expected) in [
        (schema_error::<Field<Endless>>(), "the type of t.value is unknown"),
        (options_error(text("other")), "the rows of table t have no field other"),
        (options_error(text("value").column("value", DataType::Int64)), "names the column value twice"),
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
fn value_that_cannot_be_stored_names_its_field() {
    fn as_word<S: serde::Serializer>(_: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str("many")
    }
    #[derive(Serialize, Deserialize)]
    struct Retyped {
        #[serde(serialize_with = "as_word")]
        value: u64,
    }
    #[derive(Serialize, Deserialize)]
    struct Extra {
        depth: u64,
        #[serde(skip_deserializing)]
        value: u64,
    }
    let deep = (0..101).fold(json!(1), |inner, _| json!([inner]));
    for (error, expected) in [
        (row_error([Retyped { value: 1 }]), "its value does not convert from TEXT to BIGINT UNSIGNED"),
        (row_error([Field { value: u128::MAX }]), "its value does not convert from TEXT to BIGINT UNSIGNED"),
        (row_error([Extra { depth: 1, value: 2 }]), "Serialize writes it"),
        (row_error([Field { value: BTreeMap::from([((1, 2), 3)]) }]), "key must be a string"),
        (row_error([Field { value: deep }]), "the value is nested more than 100 levels deep"),
        (row_error([Field { value: "x".repeat(70_000) }]), "the value exceeds 64 KiB"),
        (row_error([Field { value: vec![0_u8; 70_000] }]), "the value exceeds 64 KiB"),
        (row_error([Field { value: vec![0_u16; 70_000] }]), "the value exceeds 64 KiB"),
        (row_error([Field { value: "x".repeat(65_535) }]), "the row exceeds 64 KiB"),
    ] {
        assert!(error.starts_with(&format!("row 1: field value: {expected}")), "{error}");
    }
}

#[test]
fn endless_rows_and_columns_are_errors() {
    let endless = std::iter::repeat_with(|| Field { value: "x".repeat(10_000) });
    assert_eq!(row_error(endless), "the table exceeds 32 MiB; publish fewer rows");
    let widening = (0..).map(|number| BTreeMap::from([(format!("c{number}"), 1)]));
    assert!(snapshot(TableOptions::from_rows(), widening).unwrap_err().ends_with("the limit is 512"));
}
