//! Tests of tables with line breaks in their values, as printed by psql 15, MariaDB 10.11 and SQLite 3.
//!
//! The files are in `tests/outputs/drawn/`. `expected.json` is PostgreSQL's `json_agg` of the same rows.

use std::path::{Path, PathBuf};

use unum_client::Value;
use unum_client::rows::{Options, ParseError, Reading};

fn directory() -> PathBuf {
    Path::new("tests/outputs/drawn").to_owned()
}

fn text(name: &str) -> String {
    std::fs::read_to_string(directory().join(name)).unwrap()
}

/// The rows and the warnings.
fn parse(text: &str) -> Result<(Vec<Vec<Value>>, String), ParseError> {
    let parsed = Reading::default().parse("t", None, text.as_bytes(), &Options::default())?;
    Ok((parsed.table.snapshot().rows, parsed.warnings.join("\n")))
}

fn expected(columns: &[&str]) -> Vec<Vec<Value>> {
    let rows: Vec<serde_json::Value> = serde_json::from_str(&text("expected.json")).unwrap();
    let value = |json: &serde_json::Value| {
        json.as_i64().map(Value::Int64).or(json.as_str().map(Value::from)).unwrap_or(Value::Null)
    };
    rows.iter().map(|row| columns.iter().map(|column| value(&row[column])).collect()).collect()
}

#[test]
fn psql_and_mysql_table_output_parses_to_the_original_rows() {
    let names = std::fs::read_dir(directory()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let names: Vec<String> = names.filter(|name| name.starts_with("same-")).collect();
    assert_eq!(names.len(), 11);
    let rows = expected(&["id", "query", "note"]);
    for name in names {
        for text in [text(&name), text(&name).replace('\n', "\r\n"), text(&name).replace("+\n", "+  \n")] {
            assert_eq!(parse(&text), Ok((rows.clone(), String::new())), "{name}");
        }
    }
    assert_eq!(parse(&text("psql-one-column.txt")), Ok((expected(&["query"]), String::new())));
    let (titled, warnings) = parse(&text("psql-title.txt")).unwrap();
    assert_eq!(titled, rows);
    assert!(warnings.contains("--skip-lines 1"), "{warnings}");
}

#[test]
fn ambiguous_table_styles_cause_a_warning_or_an_error() {
    for (name, cause) in [
        ("psql-old-ascii.txt", "line breaks"),
        ("psql-border-0.txt", "not aligned with the header"),
        ("psql-unaligned.txt", "line breaks"),
        ("psql-tuples-only.txt", "continue on the next line"),
        ("psql-expanded.txt", "vertical output"),
        ("mysql-vertical.txt", "vertical output"),
        ("sqlite-box.txt", "line 5: this line is read as a row, but may continue"),
        ("sqlite-table.txt", "line 5: this line is read as a row, but may continue"),
    ] {
        let message = parse(&text(name)).map_or_else(|error| error.to_string(), |(_, warnings)| warnings);
        assert!(message.contains(cause), "{name}: {message}");
    }
}
