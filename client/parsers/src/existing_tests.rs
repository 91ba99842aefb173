//! Tests of input whose reading depends on the columns that the table already has.

use proptest::prelude::*;
use serde_json::json;
use unum_proto::model::{Row, Value};

use super::saved_files_tests::{config, shown};
use super::*;

/// Parses `text` for a node that pushed `before`.
fn after(before: &str, text: &str) -> Result<Parsed, ParseError> {
    let (reading, mut options) = (Reading::default(), Options::default());
    let table = reading.parse("t", None, before.as_bytes(), &options)?.table.snapshot();
    options.existing.remember(&table);
    reading.parse("t", None, text.as_bytes(), &options)
}

#[test]
fn existing_columns_decide_between_an_object_and_its_list() {
    const STATUS: &str = r#"{"status":"ok","count":4}"#;
    const ROWS: &str = r#"[{"name":"a","status":"up"}]"#;
    const NO_ROWS: &str = "name TEXT, status TEXT";
    let object = |errors: &str| format!(r#"count BIGINT, errors TEXT, status TEXT | 5, {errors}, "ok""#);
    for (before, text, expected, warns) in [
        (STATUS, r#"{"status":"ok","count":5,"errors":[]}"#, object(r#""[]""#).as_str(), false),
        (STATUS, r#"{"status":"ok","count":5,"errors":[{}]}"#, object(r#""[{}]""#).as_str(), false),
        (r#"{"Revision":1}"#, r#"{"Revision":2,"items":[]}"#, r#"revision_ BIGINT, items TEXT | 2, "[]""#, false),
        (
            ROWS,
            r#"{"status":"ok","pods":[{"name":"b","status":"up"}]}"#,
            r#"name TEXT, status TEXT | "b", "up""#,
            false,
        ),
        (ROWS, r#"{"pods":[{"name":"b"}],"errors":[{"m":1}]}"#, r#"name TEXT | "b""#, true),
        (ROWS, r#"{"kind":"List","items":[]}"#, NO_ROWS, false),
        (ROWS, r#"{"count":0,"pods":[],"warnings":[]}"#, NO_ROWS, false),
        (r#"[{"name":"a","value":1}]"#, r#"{"value":[]}"#, "name TEXT, value BIGINT", false),
    ] {
        let parsed = after(before, text).unwrap();
        assert_eq!(!parsed.warnings.is_empty(), warns, "{text}: {:?}", parsed.warnings);
        assert_eq!(shown(parsed), expected, "{text}");
    }
    for text in [r#"{"pods":[],"warnings":[{"m":1}]}"#, r#"{"job":"a","errors":[]}"#, r#"{"status":"ok","pods":[]}"#] {
        assert!(after(ROWS, text).is_err(), "{text}");
    }
    let failed = after(ROWS, r#"{"status":"error","pods":[],"errors":[{"m":1}]}"#).unwrap_err().to_string();
    assert!(failed.contains("no rows in .pods and reports a failure in .errors"), "{failed}");
}

/// An agent knows no columns after a restart, and must not turn an empty response into a row.
#[test]
fn empty_envelope_has_no_rows_even_without_columns() {
    let read = |text: &str| Reading::default().parse("t", None, text.as_bytes(), &Options::default());
    assert_eq!(read(r#"{"status":"ok","items":[]}"#).err(), Some(ParseError::EmptyList));
    assert!(read(r#"{"status":"ok","alerts":[]}"#).unwrap_err().to_string().contains("--path '.alerts[]'"));
    for text in [r#"{"status":"ok","errors":[]}"#, r#"{"job":"a","alerts":[]}"#] {
        assert_eq!(read(text).unwrap().table.snapshot().rows.len(), 1, "{text}");
    }
}

/// PostgreSQL 15 printed these quotients, and the expected values as their casts to `float8`.
#[test]
fn long_fractions_are_rounded_unless_the_column_is_already_text() {
    let csv = "r\n33.3333333333333333\n2.5000000000000000\n0.50000000000000000000\n0.000000666666666666666667\n\
               2333333333333333.3333\n0.00000000000000000000\n-66.6666666666666667\n";
    let doubles = "33.333333333333336 2.5 0.5 6.666666666666667e-07 2.3333333333333335e+15 0 -66.66666666666667";
    let doubles: Vec<Row> = doubles.split(' ').map(|text| vec![Value::Float64(text.parse().unwrap())]).collect();
    // A column of only NULLs has no type yet.
    for before in ["r\n1\n", "r,other\n,1\n"] {
        let parsed = after(before, csv).unwrap();
        assert!(parsed.warnings.is_empty() && parsed.notes.concat().contains("rounded"), "{parsed:?}");
        assert_eq!(parsed.table.snapshot().rows, doubles);
    }
    let texts: Vec<Row> = csv.lines().skip(1).map(|text| vec![text.into()]).collect();
    assert_eq!(after("r\nx\n", csv).unwrap().table.snapshot().rows, texts);
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn rounding_changes_the_integer_part_by_at_most_one(whole in any::<u64>(), shift in 0..64_u32, fraction in "[0-9]{16,30}") {
        let whole = whole >> shift;
        let text = format!("{whole}.{fraction}");
        let rows = after("r\n1\n", &format!("r\n{text}\n")).unwrap().table.snapshot().rows;
        match &rows[0][0] {
            Value::Float64(double) => prop_assert!((*double as u64).abs_diff(whole) <= 1),
            other => prop_assert!(whole >= (1 << 53) - 1 && *other == Value::Text(text)),
        }
    }

    #[test]
    fn key_names_and_list_lengths_do_not_change_the_shape_of_a_table(
        key in prop::sample::select(&["status", "count", "job", "Took ms", "node_id"][..]),
        list in prop::sample::select(&["items", "data", "errors", "warnings", "pods"][..]),
        value in 0..3_i64,
        length in 0..3_usize,
        is_indented in any::<bool>(),
    ) {
        let object = json!({ key: value, list: vec![json!({ "name": "a" }); length] });
        let text = if is_indented { format!("{object:#}") } else { object.to_string() };
        let as_row = after(&json!({ key: 1 }).to_string(), &text).unwrap().table.snapshot();
        prop_assert_eq!((as_row.rows.len(), as_row.schema.columns.len()), (1, 2));
        // An empty list does not show that it has the rows.
        match after(r#"[{"name":"b"}]"#, &text).map(|parsed| parsed.table.snapshot()) {
            Ok(as_list) => prop_assert_eq!((as_list.rows.len(), as_list.schema.columns.len()), (length, 1)),
            Err(error) => prop_assert!(length == 0 && error.to_string().contains("--path")),
        }
        // In a new table, the value is either stored or reported.
        if let Ok(first) = Reading::default().parse("t", None, text.as_bytes(), &Options::default()) {
            let is_reported = !first.warnings.is_empty();
            prop_assert!(value == 0 || is_reported || first.table.snapshot().schema.columns.len() == 2);
        }
    }
}
