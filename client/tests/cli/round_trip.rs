//! Property test: the output of the shared row writers parses back to the same values.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use unum_client::repl::output::{Destination, Field, RowWriter, Syntax};
use unum_client::rows::{EmptyRows, Format, Options, Reading};
use unum_client::{DataType, Value};

/// String fragments that have a special meaning in at least one input format.
const PIECES: [&str; 32] = [
    "a",
    "é",
    " ",
    "\u{a0}",
    "\t",
    "\n",
    "\r",
    "\r\n",
    "\0",
    "\"",
    "\"\"",
    ",",
    ";",
    "|",
    "\\",
    "\\N",
    "\\t",
    "\\u{1b}",
    "C:",
    "NULL",
    "---",
    "+--+",
    "#",
    "=",
    "(2 rows)",
    "\u{1b}[31m",
    "\u{202e}",
    "\u{9b}",
    "007",
    "1.10",
    "true",
    "1/2/2026",
];

const TYPES: [DataType; 6] =
    [DataType::Text, DataType::Text, DataType::Int64, DataType::Float64, DataType::Bool, DataType::Timestamp];

fn random_value(rng: &mut StdRng, data_type: DataType) -> Value {
    match data_type {
        _ if rng.random_ratio(1, 6) => Value::Null,
        DataType::Int64 => Value::Int64(rng.random::<i64>() >> rng.random_range(0..64)),
        DataType::Float64 => Value::Float64(rng.random::<f64>() * 10f64.powi(rng.random_range(-30..30))),
        DataType::Bool => Value::Bool(rng.random()),
        DataType::Timestamp => Value::Timestamp(rng.random_range(0..4_000_000_000_000_000)),
        _ => Value::Text((0..rng.random_range(0..4)).map(|_| *PIECES.choose(rng).unwrap()).collect()),
    }
}

fn write(syntax: Syntax, names: &[&str], rows: &[Vec<Value>]) -> Vec<u8> {
    let mut out = Vec::new();
    let writer = RowWriter::begin(syntax, Destination::Console, names, &mut out);
    for row in rows {
        for (column, value) in row.iter().enumerate() {
            let text = match value {
                Value::Bool(value) => value.to_string(),
                Value::Int64(value) => value.to_string(),
                Value::Float64(value) => format!("{value:?}"),
                Value::Timestamp(micros) => {
                    chrono::DateTime::from_timestamp_micros(*micros).unwrap().naive_utc().to_string()
                }
                _ => String::new(),
            };
            let field = match value {
                Value::Null => Field::Null,
                Value::Text(text) => Field::Text(text),
                Value::Timestamp(_) => Field::Formatted(&text),
                _ => Field::Literal(&text),
            };
            writer.field(&mut out, column, field);
        }
        writer.end_row(&mut out);
        if syntax == Syntax::Json {
            out.push(b'\n');
        }
    }
    out
}

#[test]
fn csv_tsv_and_json_parse_back_to_the_same_values() {
    for seed in 0..2000 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let types: Vec<DataType> = (0..rng.random_range(1..=4)).map(|_| *TYPES.choose(rng).unwrap()).collect();
        let names = &["a", "b", "c", "d"][..types.len()];
        let mut rows: Vec<Vec<Value>> =
            (0..rng.random_range(1..6)).map(|_| types.iter().map(|of| random_value(rng, *of)).collect()).collect();
        // CSV and TSV carry no types: without a schema, a string column needs one value that can only be a string.
        let has_schema: bool = rng.random();
        if !has_schema {
            rows.push(types.iter().map(|of| if *of == DataType::Text { "x".into() } else { Value::Null }).collect());
        }
        let schema: Vec<String> = names.iter().zip(&types).map(|(name, of)| format!("{name} {of}")).collect();
        let columns = has_schema.then(|| schema.join(", ").parse().unwrap());
        for (syntax, format) in
            [(Syntax::CsvRaw, Format::Csv), (Syntax::Tsv, Format::Tsv), (Syntax::Json, Format::Ndjson)]
        {
            let (mut expected, mut options) = (rows.clone(), Options::default());
            // Two documented CSV cases do not round-trip, and the parser warns about both: NULL in a lone text column,
            // and a final row of only NULLs.
            let is_text = types[0] == DataType::Text || (!has_schema && rows.iter().all(|row| row[0] == Value::Null));
            if syntax == Syntax::CsvRaw && types.len() == 1 && is_text {
                expected.iter_mut().filter(|row| row[0] == Value::Null).for_each(|row| row[0] = "".into());
            } else if syntax == Syntax::CsvRaw && rows.last().unwrap().iter().all(|value| *value == Value::Null) {
                options.empty_rows = Some(EmptyRows::Keep);
            }
            let bytes = write(syntax, names, &rows);
            let context = format!("seed {seed}: {:?}", String::from_utf8_lossy(&bytes));
            // Standard input does not show whether a single column is CSV or TSV.
            let format = (types.len() == 1 || rng.random()).then_some(format);
            let reading = Reading { format, columns: columns.clone(), ..Reading::default() };
            let parsed = reading.parse("t", None, &bytes, &options).unwrap_or_else(|e| panic!("{context}: {e}"));
            assert_eq!(parsed.table.snapshot().rows, expected, "{context}");
        }
    }
}

#[test]
fn json_strings_are_valid_and_free_of_control_characters() {
    let text = PIECES.concat();
    let json = String::from_utf8(write(Syntax::Json, &["a"], &[vec![text.as_str().into()]])).unwrap();
    assert_eq!(serde_json::from_str::<serde_json::Value>(&json).unwrap()["a"], text);
    assert!(!json.trim_end().contains(unum_client::terminal::is_command), "{json:?}");
}
