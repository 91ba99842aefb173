//! Function calls and the results that MariaDB 10.11 returns. Each line of a `.tsv` file has a call, a type and a value.
//!
//! A fourth column explains a case where MySQL 8.4 differs from MariaDB or Unum has a deliberate limit. Bytes are in
//! hexadecimal. Trailing zeros of fractional seconds are ignored, because Unum's types have 0, 3 or 6 digits.

mod evaluate;

use evaluate::evaluate;

const TABLES: &[(&str, &str)] = &[
    ("hash", include_str!("hash.tsv")),
    ("json", include_str!("json.tsv")),
    ("net", include_str!("net.tsv")),
    ("number", include_str!("number.tsv")),
    ("readable", include_str!("readable.tsv")),
    ("text", include_str!("text.tsv")),
    ("text_codes", include_str!("text_codes.tsv")),
    ("text_search", include_str!("text_search.tsv")),
    ("time", include_str!("time.tsv")),
    ("time_arithmetic", include_str!("time_arithmetic.tsv")),
    ("zone", include_str!("zone.tsv")),
];

#[test]
fn function_results_match_the_reference_tables() {
    let mut wrong = Vec::new();
    for (name, table) in TABLES {
        for line in table.lines().filter(|line| !line.is_empty()) {
            let mut columns = line.split('\t');
            let (call, expected) = (columns.next().unwrap(), (columns.next().unwrap(), columns.next().unwrap()));
            let (type_name, value) = evaluate(call);
            // Clients see booleans as BIGINT.
            let type_name = if type_name == "BOOLEAN" { "BIGINT".to_owned() } else { type_name };
            if (type_name.as_str(), value.as_str()) != expected {
                wrong.push(format!("{name}: {call}\n   is {type_name} {value}\n  not {} {}", expected.0, expected.1));
            }
        }
    }
    assert!(wrong.is_empty(), "{} calls:\n{}", wrong.len(), wrong.join("\n"));
}
