//! Tests of input as people, spreadsheets and databases save it: it is read like the clean file, or a message names the
//! line and the cause.

use clap::Parser;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use unum_proto::model::Value;

use super::*;

/// The parser flags of `unum push`.
#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    options: Options,
    #[arg(long)]
    schema: Option<Columns>,
    #[arg(long)]
    null: Vec<String>,
    #[arg(long)]
    format: Option<Format>,
    #[arg(long)]
    path: Option<RowsPath>,
}

/// Parses `text` from a file with this extension, or from standard input if it is `-`.
pub(super) fn parse_with(extension: &str, text: &str, flags: &[&str]) -> Result<Parsed, ParseError> {
    let Flags { options, schema, null, format, path } = Flags::parse_from([&["push"], flags].concat());
    let file = format!("input.{extension}");
    let reading = Reading { format, path, nulls: null, columns: schema, ..Reading::default() };
    reading.parse("t", (extension != "-").then_some(Path::new(&file)), text.as_bytes(), &options)
}

/// The columns and rows, as in `a BIGINT, b TEXT | 1, "x" | 2, NULL`.
pub(super) fn shown(parsed: Parsed) -> String {
    let lines = parsed.preview(std::iter::empty(), usize::MAX);
    let rows = lines[3..].iter().map(|row| row.trim_start());
    [lines[1].trim_start_matches("columns: ")].into_iter().chain(rows).collect::<Vec<_>>().join(" | ")
}

/// Checks the table, and that a warning matches `warning`, in which `…` is a wildcard. An empty `warning` allows none.
/// Unless the extension is `-`, the same is required of standard input.
#[track_caller]
pub(super) fn check_with(extension: &str, text: &str, flags: &[&str], expected: &str, warning: &str) {
    for extension in [extension, "-"] {
        let parsed = parse_with(extension, text, flags).unwrap_or_else(|e| panic!("{extension} {text:?}: {e}"));
        let warnings = parsed.warnings.clone();
        assert_eq!(shown(parsed), expected, "{extension} {text:?}");
        let is_reported = warnings.iter().any(|actual| warning.split('…').all(|part| actual.contains(part)));
        assert!(
            if warning.is_empty() { warnings.is_empty() } else { is_reported },
            "{extension} {text:?}: {warnings:?}"
        );
    }
}

#[track_caller]
pub(super) fn check(extension: &str, text: &str, expected: &str, warning: &str) {
    check_with(extension, text, &[], expected, warning);
}

#[track_caller]
pub(super) fn check_error(extension: &str, text: &str, flags: &[&str], message: &str) {
    for extension in [extension, "-"] {
        let error = parse_with(extension, text, flags).map(shown).expect_err(text).to_string();
        assert!(message.split('…').all(|part| error.contains(part)), "{extension} {text:?}: {error}");
    }
}

const CLEAN: &str = r#"host TEXT, ms BIGINT | "a", 9 | "b", 10"#;

#[test]
fn delimiters_padding_and_quoting_do_not_change_the_parsed_rows() {
    for text in [
        "host,ms\na,9\nb,10\n",
        "host, ms\na, 9\nb, 10\n",
        " host , ms \n a ,9\u{a0}\n \"b\" ,\t10\n",
        "\u{feff}host;ms\r\na;9\r\nb;10",
        "host,ms\ra,9\rb,10\r",
        "host\tms\na\t 9\n  \nb\t10\n",
        "\n\nhost,ms\na,9\n   \n\nb,10\n\n\n",
        "sep=;\nhost;ms\na;9\nb;10\n",
        "\"sep=:\"\r\nhost:ms\r\na:9\r\nb:10\r\n",
        "\"host\",\"ms\"\n\"a\",\"9\"\n\"b\",\"10\"\n",
        "host,ms,\na,9,\nb,10,\n",
        "host,ms\na,9,\nb,10,\n",
        "host,ms,\na,9\nb,10\n",
        ",host,ms\n,a,9\n,b,10\n",
        "| host | ms |\n|------|---:|\n| a | 9 |\n| b | 10 |\n",
    ] {
        check("csv", text, CLEAN, "");
    }
}

#[test]
fn title_lines_are_skipped_and_reported() {
    for (title, lines) in [
        ("Export of today\n", 1),
        ("Export, March 2026\n\n", 2),
        ("Latency report;\n;\n", 2),
        ("\"Q1\" report\n", 1),
        ("# Exported: 2026-03-04\n# Source: a;b\n", 2),
        ("Report\nBy Ann\n\n", 3),
    ] {
        let text = format!("{title}host;ms\na;9\nb;10\n");
        check("csv", &text, CLEAN, &format!("line {}: using this line as the header…--skip-lines {lines}", lines + 1));
        check_with("csv", &text, &["--skip-lines", &lines.to_string()], CLEAN, "");
    }
    check("tsv", "Report\t\n\nhost\tms\na\t9\nb\t10\n", CLEAN, "line 3: using this line");
    check("csv", "Roles\nhost,role\na,db\n", r#"host TEXT, role TEXT | "a", "db""#, "line 2: using this line");
    check("csv", "Where,,How\nhost,zone,ms\na,x,9\n", r#"host TEXT, zone TEXT, ms BIGINT | "a", "x", 9"#, "line 2");
    check("csv", ",host\n0,a\n", r#"column_1 BIGINT, host TEXT | 0, "a""#, "");
    check_error("csv", "junk\n\na,b\n1,2\n3\n", &["--skip-lines", "2"], "line 5: the record has 1 fields");
}

#[test]
fn malformed_rows_are_not_taken_for_titles() {
    check_error("csv", "a,b\n1,2,3\n4,5,6\n", &[], "line 2: the record has 3 fields, but the header has 2");
    check_error("csv", "a,b,c\nx,y\nu,v,w\n1,2,3\n", &[], "line 2: the record has 2 fields");
    check_error("csv", "id,name,note\n1,Ann,\n2,Smith, Bo,\n", &[], "line 3: the record has 4 fields");
}

#[test]
fn empty_rows_totals_rows_and_repeated_headers_cause_warnings() {
    check("csv", "host,ms\na,9\nb,10\n,\n,\n", CLEAN, "line 4: a row without values is skipped…--empty-rows keep");
    let gap = "host,ms\na,9\n,\nb,10\n";
    check("csv", gap, r#"host TEXT, ms BIGINT | "a", 9 | NULL, NULL | "b", 10"#, "line 3…--empty-rows skip");
    check_with("csv", gap, &["--empty-rows", "skip"], CLEAN, "");
    check("csv", "v\n1\n\n2\n\n", "v BIGINT | 1 | 2", "line 3…--empty-rows keep");
    check("csv", "h,n\na,9\nTotal,9\n", r#"h TEXT, n BIGINT | "a", 9 | "Total", 9"#, "line 3: a totals row");
    check("csv", "h,r\na,x\nh,r\n", r#"h TEXT, r TEXT | "a", "x" | "h", "r""#, "line 3: the header is repeated");
    check("csv", "a,9\nb,10\n", r#"a TEXT, _9 BIGINT | "b", 10"#, "line 1: \"9\" is read as a column name…--no-header");
}

#[test]
fn explicit_options_override_the_detected_header_delimiter_and_quoting() {
    check_with("csv", "a,9\nb,10\n", &["--no-header", "--schema", "host TEXT, ms BIGINT"], CLEAN, "");
    check_with("csv", "a,9\n", &["--no-header"], r#"column_1 TEXT, column_2 BIGINT | "a", 9"#, "");
    check_with("csv", "host:ms\na:9\nb:10\n", &["--delimiter", ":"], CLEAN, "");
    check("csv", "a;b,c\nx;y,z\n", r#"a TEXT, b_c TEXT | "x", "y,z""#, "line 1: fields are split at ';'…--delimiter");
    check_with("csv", "a,b\n\"x,y\n", &["--quotes", "false"], r#"a TEXT, b TEXT | "\"x", "y""#, "");
    check_with("jsonl", "{\"a\":1}\n{\"a\":\"N/A\"}\n", &["--null", "N/A"], "a BIGINT | 1 | NULL", "");
    check_error("json", "[{}]", &["--format", "json", "--no-header"], "apply only to CSV and TSV");
    for invalid in ["", "ab", "x", "\"", "\n", "§"] {
        assert!(invalid.parse::<Delimiter>().is_err(), "{invalid:?}");
    }
}

#[test]
fn stray_quotes_never_merge_rows_silently() {
    check_error(
        "csv",
        "id,name,age\n1,\"Ann,25\n2,\"Bob\",35\n3,Cy,40\n",
        &[],
        "line 2: a quoted field is not closed…line 3",
    );
    check_error("csv", "id,msg\n1,\"GET /\" failed\n", &[], "line 2: text follows the closing quote");
    check(
        "csv",
        "a,b\n\"x,1\ny\",2\n",
        r#"a TEXT, b BIGINT | "x,1\ny", 2"#,
        "line 2: a quoted field continues to line 3",
    );
    check("csv", "a,b\n5\" disk,1\n", r#"a TEXT, b BIGINT | "5\" disk", 1"#, "");
    check("csv", "c\n\"a b\nc\"\n", r#"c TEXT | "a b\nc""#, "");
    check("tsv", "id\tmsg\n1\t\"GET /\" failed\n", r#"id BIGINT, msg TEXT | 1, "\"GET /\" failed""#, "");
    let rows = r#"id BIGINT, msg TEXT | 1, "\"start" | 2, "mid" | 3, "end\"""#;
    check("tsv", "id\tmsg\n1\t\"start\n2\tmid\n3\tend\"\n", rows, "line 2: a quote is read as text…--quotes true");
    check("tsv", "id\tmsg\n1\t\"a\n\"\"b\"\"\"\n", r#"id BIGINT, msg TEXT | 1, "a\n\"b\"""#, "");
    check("tsv", "id\tmsg\n1\t\"a\"\n", r#"id BIGINT, msg TEXT | 1, "a""#, "line 2: the quotes…--quotes false");
}

#[test]
fn backslashes_are_unescaped_only_if_every_one_starts_a_valid_escape() {
    let batch = "a\tb\nC:\\\\tmp\tNULL\nx\\ny\t\\N\n";
    check("tsv", batch, r#"a TEXT, b TEXT | "C:\\tmp", NULL | "x\ny", NULL"#, "line 2: backslash…--escapes false");
    check("tsv", "a\tb\nC:\\tmp\t1\n", r#"a TEXT, b BIGINT | "C:\\tmp", 1"#, "");
    check("tsv", "a\tb\nAD\\tom\tAD\\ann\n", r#"a TEXT, b TEXT | "AD\\tom", "AD\\ann""#, "");
    check_with(
        "tsv",
        "a\tb\nAD\\tom\tNULL\n",
        &["--escapes", "false"],
        r#"a TEXT, b TEXT | "AD\\tom", "NULL""#,
        "--null",
    );
    check("csv", "a,b\nx\\ty,1\n", r#"a TEXT, b BIGINT | "x\\ty", 1"#, "");
}

#[test]
fn values_that_resemble_terminal_escapes_or_table_borders_are_kept_as_data() {
    let rows = r#"id BIGINT, msg TEXT | 1, "cut\u{1b}[" | 2, "300" | 3, "next""#;
    check("csv", "id,msg\n1,cut\u{1b}[\n2,300\n3,next\n", rows, "");
    check("csv", "a;b\nx\u{1b}[3;y\n", r#"a TEXT, b TEXT | "x\u{1b}[3", "y""#, "");
    check("csv", "v\n---\na\n", r#"v TEXT | "---" | "a""#, "");
    check("csv", "v\n---\na b\n", r#"v TEXT | "---" | "a b""#, "");
    check("csv", "  v  \n-----\n ---\n a\n(2 rows)\n", r#"v TEXT | "---" | "a""#, "");
}

#[test]
fn a_quoted_empty_field_is_a_string_unless_every_field_is_quoted() {
    check("csv", "a,b,c\n\"\",x,\n", r#"a TEXT, b TEXT, c TEXT | "", "x", NULL"#, "");
    check("csv", "a,b\n\"\",x\n1,y\n", r#"a BIGINT, b TEXT | NULL, "x" | 1, "y""#, "");
    check("csv", "\"a\",\"b\"\n\"\",\"x\"\n", r#"a TEXT, b TEXT | NULL, "x""#, "");
    check("csv", "a\nx\n\"\"\n", r#"a TEXT | "x" | """#, "line 3…--null ''");
    check_with("csv", "a\nx\n\"\"\n", &["--null", ""], r#"a TEXT | "x" | NULL"#, "");
}

#[test]
fn inference_keeps_values_distinct_and_digits_intact() {
    check("csv", "host,version\na,1.10\nb,1.1\n", r#"host TEXT, version TEXT | "a", "1.10" | "b", "1.1""#, "");
    check("csv", "go\n1.10\n1.1\n", r#"go TEXT | "1.10" | "1.1""#, "line 3…\"1.10\" on line 2 would become the same");
    check("csv", "go\n1.10\n1.9\n", "go DOUBLE | 1.1 | 1.9", "line 2: \"1.10\"…--schema");
    check("csv", "price\n1.10\n2.25\n3\n", "price DOUBLE | 1.1 | 2.25 | 3.0", "");
    check("csv", "host,sha\na,\"1234e56\"\n", r#"host TEXT, sha TEXT | "a", "1234e56""#, "");
    check("csv", "sha\n1e00123\n", r#"sha TEXT | "1e00123""#, "");
    check("csv", "n\n1.5E+03\n−2\n.5\n", "n DOUBLE | 1500.0 | -2.0 | 0.5", "");
    check("csv", "n\n0.10000000000000001\n", "n DOUBLE | 0.1", "");
    for long in ["123456789012345678901234", "18446744073709551616", "12345678901234567.89", "1e-999"] {
        let expected = format!("id TEXT | \"{long}\"");
        check("csv", &format!("id\n{long}\n"), &expected, "line 2…does not fit");
        check("jsonl", &format!("{{\"id\":{long}}}\n"), &expected, "line 1…does not fit");
        check("json", &format!("[{{\"o\":[{long}]}}]"), &format!("o TEXT | \"[{long}]\""), "");
    }
    check("csv", "n\n9007199254740993\n0.5\n", r#"n TEXT | "9007199254740993" | "0.5""#, "line 2…does not fit");
    check("csv", "zip\n01234\n12345\n", r#"zip TEXT | "01234" | "12345""#, "");
}

#[test]
fn ambiguous_column_type_inference_causes_a_warning() {
    check(
        "csv",
        "ms\n9\nN/A\nN/A\n",
        r#"ms TEXT | "9" | "N/A" | "N/A""#,
        "line 3: column ms is TEXT because \"N/A\"…--null",
    );
    check("csv", "ms\n9\nabout 5\n", r#"ms TEXT | "9" | "about 5""#, "line 3…is not a number");
    check("csv", "p\n$5\n$12\n", r#"p TEXT | "$5" | "$12""#, "line 2…not a plain number");
    check("jsonl", "{\"a\":1}\n{\"a\":\"2\"}\n", r#"a TEXT | "1" | "2""#, "line 2…is not a number");
    check("csv", "wait_time\n46085\n", "wait_time BIGINT | 46085", "");
}

#[test]
fn decimal_separator_is_detected_or_the_user_is_asked_to_specify_it() {
    check("csv", "n;p\n1.200;3,5\n", "n BIGINT, p DOUBLE | 1200, 3.5", "");
    check("csv", "n;p\n1\u{a0}200;1.234,5\n1 300;0,125\n", "n BIGINT, p DOUBLE | 1200, 1234.5 | 1300, 0.125", "");
    check("csv", "n,p\n\"1,234.5\",1.200\n", "n DOUBLE, p DOUBLE | 1234.5, 1.2", "");
    check("csv", "ip;p\n192.168.100.200;3,5\n", r#"ip TEXT, p DOUBLE | "192.168.100.200", 3.5"#, "");
    check_error("csv", "n;h\n1.200;a\n", &[], "line 2: \"1.200\"…--decimal comma");
    check_with("csv", "n;h\n1.200;a\n", &["--decimal", "comma"], r#"n BIGINT, h TEXT | 1200, "a""#, "");
    check_error("tsv", "n\th\n1.200\ta\n56\tb\n", &[], "line 2…--decimal comma");
    let ports = "h,n\na,\"80,443\"\n";
    check("csv", ports, r#"h TEXT, n TEXT | "a", "80,443""#, "line 2…is ambiguous; pass --decimal point");
    check_with("csv", ports, &["--decimal", "point"], r#"h TEXT, n BIGINT | "a", 80443"#, "");
    check_error("csv", ports, &["--schema", "h TEXT, n DOUBLE"], "line 2…--decimal");
    check("tsv", "h\tn\na\t0,1\n", r#"h TEXT, n TEXT | "a", "0,1""#, "line 2…--decimal comma");
    check("csv", "h;n\na;1,5\nb;2.5\n", r#"h TEXT, n TEXT | "a", "1,5" | "b", "2.5""#, "line 2…different formats");
    check_with("csv", "h;n\na;3,5\n", &["--schema", "h TEXT, n DOUBLE"], r#"h TEXT, n DOUBLE | "a", 3.5"#, "");
}

#[test]
fn timestamps_are_read_in_common_spellings() {
    for spelling in [
        "2026-03-14 10:00:00+00",
        "2026-03-14 10:00",
        "2026-03-14T15:30+05:30",
        "2026-03-14 05:00:00-0500",
        "2026-03-14 11:00:00,000 +01",
        "2026-03-14 11:00:00 +0100 CET",
        "2026-03-14T11:00:00+01:00[Europe/Paris]",
        "2026-03-14 10:00:00 UTC",
        "2026-03-14 12:00:00 GMT+2",
        "2026/3/14 10:00:00",
        "14.03.2026 10:00",
        "14/03/2026 10:00:00",
        "3/14/2026 10:00 AM",
        "3/13/2026, 11:00:00 PM -11:00",
        "14 Mar 2026 10:00:00",
        "14-MAR-26 10:00",
        "March 14, 2026 10:00",
        "14/Mar/2026:11:00:00 +0100",
        "Sat, 14 Mar 2026 10:00:00 GMT",
        "Sat Mar 14 10:00:00 UTC 2026",
        "20260314T100000Z",
    ] {
        check("csv", &format!("t\n\"{spelling}\"\n"), "t TIMESTAMP | 2026-03-14 10:00:00", "");
    }
    check("csv", "t\n2026-03-04\n2026-03-04 12:30 AM\n", "t TIMESTAMP | 2026-03-04 00:00:00 | 2026-03-04 00:30:00", "");
    check("csv", "t\n2026-03-04 10:00:00 CET\n", r#"t TEXT | "2026-03-04 10:00:00 CET""#, "line 2…zone name");
    check("csv", "t\n2026-03-04T10:00:00.123456789Z\n", "t TIMESTAMP | 2026-03-04 10:00:00.123456", "line 2…cut to");
    check("csv", "t\n2026-03-04 10:00-11:00\n", r#"t TEXT | "2026-03-04 10:00-11:00""#, "");
}

#[test]
fn the_order_of_day_and_month_is_never_guessed() {
    let dates = "d\n01/02/2026\n";
    check("csv", dates, r#"d TEXT | "01/02/2026""#, "line 2…ambiguous date; pass --date-order dmy");
    check_with("csv", dates, &["--date-order", "dmy"], r#"d TEXT | "2026-02-01""#, "");
    check_with("csv", dates, &["--date-order", "mdy"], r#"d TEXT | "2026-01-02""#, "");
    check_error("csv", dates, &["--schema", "d TIMESTAMP"], "line 2…--date-order");
    check("csv", "d\n01/02/2026\n13/02/2026\n", r#"d TEXT | "2026-02-01" | "2026-02-13""#, "");
    check("csv", "d\n02/13/2026\n13/02/2026\n", r#"d TEXT | "02/13/2026" | "13/02/2026""#, "different formats");
    check("csv", "d\n13/02/26\n", r#"d TEXT | "13/02/26""#, "--date-order");
    check(
        "csv",
        "a,b,c\n10.11.12,2024.1.2,1.2.3456\n",
        r#"a TEXT, b TEXT, c TEXT | "10.11.12", "2024.1.2", "1.2.3456""#,
        "",
    );
}

#[test]
fn empty_json_lists_have_no_rows() {
    assert_eq!(parse_with("jsonl", "", &[]).unwrap_err(), ParseError::NoColumns);
    for text in ["[]", "{\"kind\":\"List\",\"items\":[]}", "{\"pods\": [ ]}", "{\n\"count\": 0, \"alerts\": []\n}"] {
        for extension in ["json", "-"] {
            assert_eq!(parse_with(extension, text, &[]).unwrap_err(), ParseError::EmptyList, "{text}");
        }
        check_with("json", text, &["--schema", "a BIGINT"], "a BIGINT", "");
    }
    check("json", "{\"host\":\"a\",\"tags\":[]}", r#"host TEXT, tags TEXT | "a", "[]""#, "line 1…one row…--path");
}

#[test]
fn duplicate_json_keys_are_rejected_with_their_line() {
    check_error("json", "[{\"a\":1,\"a\":2}]", &[], "line 1: duplicate key a");
    check_error("json", "{\"items\": [\n{\"a\":1},\n{\"a\":1, \"\\u0061\":2}]}", &[], "line 3: duplicate key a");
    check_error("json", "[{\"o\":{\"a\":1,\"a\":2}}]", &[], "line 1: duplicate key \"a\"");
    check_error("json", "{\"items\":[{\"a\":1}],\"items\":[{\"a\":2}]}", &[], "line 1: duplicate key items");
    check_error("json", "[{\"a\":\"\\ud800\"}]", &[], "line 1: invalid Unicode escape");
    check_error("json", &format!("[{{\"a\":{}{}}}]", "[".repeat(5000), "]".repeat(5000)), &[], "levels deep");
}

/// The input is malformed after the limit, so only a parser that stops there reports the limit.
#[test]
fn every_format_enforces_the_input_limits() {
    for (format, head, row, end) in [
        ("csv", "a,b\n", "1,2\n", "\"\n"),
        ("tsv", "a\tb\n", "1\t2\n", "1\t2\t3\n"),
        ("ndjson", "", "{\"a\":1}\n", "{\n"),
        ("json", "[", "{\"a\":1},\n", "1]"),
        ("columns", "a b c\n", "1 2 3\n", ""),
        ("prometheus", "", "a 1\n", "!\n"),
        ("slow-log", "", "# Time: 2026-03-04T10:00:00Z\nSELECT 1;\n", "# Time: x\n"),
        ("logfmt", "", "a=1\n", "a=\"\n"),
    ] {
        let text = format!("{head}{}{end}", row.repeat(20));
        for (flag, message) in [("--max-rows", "too many rows"), ("--max-bytes", "too much data")] {
            let error = parse_with("-", &text, &["--format", format, flag, "10"]).unwrap_err();
            assert!(matches!(&error, ParseError::TooLarge(e) if e.what.ends_with(message)), "{format}: {error}");
        }
    }
    check_with("csv", "a\n1\n2\n", &["--max-rows", "2", "--max-bytes", "16"], "a BIGINT | 1 | 2", "");
    check_error("csv", "a\n1\n2\n", &["--max-bytes", "15"], "too much data");
}

pub(super) fn config() -> ProptestConfig {
    ProptestConfig { rng_seed: RngSeed::Fixed(57), failure_persistence: None, cases: 500, ..ProptestConfig::default() }
}

fn json_values() -> impl Strategy<Value = serde_json::Value> {
    let scalar = prop_oneof![
        Just(().into()),
        any::<i64>().prop_map(Into::into),
        "[]\\[{}\",:\\\\ aé\n]{0,6}".prop_map(Into::into)
    ];
    scalar.prop_recursive(3, 16, 4, |inner| {
        let object =
            prop::collection::vec(("[a-c\"\\\\]{0,2}", inner.clone()), 0..4).prop_map(serde_json::Value::from_iter);
        prop_oneof![prop::collection::vec(inner, 0..4).prop_map(Into::into), object]
    })
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn nested_json_matches_serde_json(value in json_values()) {
        let value = serde_json::json!([value]);
        let text = serde_json::to_string_pretty(&serde_json::json!([{ "v": value }])).unwrap();
        let rows = parse_with("json", &text, &[]).unwrap().table.snapshot().rows;
        prop_assert_eq!(rows, [[value.to_string().into()]]);
    }

    #[test]
    fn slow_log_entries_always_fit_a_row(length in 32_600..32_800_usize, field in 0..3_usize) {
        // The long value is the statement, a header field, or both.
        let long = |is_long: bool| "é".repeat(if is_long { length } else { 1 });
        let (plan, statement) = (long(field > 0), format!("SELECT '{}';", long(field != 1)));
        let log = format!("# Query_time: 1\n# Plan: {plan}\n{statement}\n# User@Host: a\n# Query_time: 2\nDO 1;\n");
        let parsed = parse_with("-", &log, &[]).unwrap();
        let (is_cut, table) = (parsed.warnings.concat().contains("truncated"), parsed.table.snapshot());
        let sizes: Vec<usize> = table.rows.iter().map(|row| row.iter().map(Value::bytes).sum()).collect();
        prop_assert!(sizes.len() == 2 && sizes[0] <= unum_proto::model::limits::ROW_BYTES_MAX);
        prop_assert_eq!(table.schema.position("cut").is_some(), is_cut);
        prop_assert!(if is_cut { plan.len() + statement.len() > 65_400 } else { table.rows[0].contains(&Value::Text(statement)) }, "{}", length);
    }

    #[test]
    fn parsers_never_panic_on_arbitrary_text(
        text in "(sep=|NULL|u\\{1b\\}|2026-03-04|10:00|\u{1b}\\[|[-+,;|\t\r\n\"\\\\ .:/#=01eaé\u{a0}−{}\\[\\]]){0,24}",
        extension in prop::sample::select(&["csv", "tsv", "json", "-"][..]),
        flag in prop::sample::select(&["--null=0", "--no-header", "--decimal=comma", "--escapes=true"][..]),
    ) {
        if let Ok(parsed) = parse_with(extension, &text, &[flag]) {
            let table = parsed.table.snapshot();
            prop_assert!(table.rows.iter().all(|row| row.len() == table.schema.columns.len()));
        }
    }
}

#[test]
fn schema_names_match_despite_normalization() {
    for (text, name) in [("node_id_\n1\n", "node_id_"), ("node_id\n1\n", "node_id_"), ("a__b\n1\n", "a__b")] {
        let schema = format!("{name} BIGINT");
        assert_eq!(shown(parse_with("csv", text, &["--schema", &schema]).unwrap()), format!("{schema} | 1"));
    }
}

#[test]
fn input_that_contradicts_an_option_or_a_limit_gets_a_remedy() {
    let long = format!("a,b\n1,2\n1,{}\n", "x".repeat(70_000));
    for (text, flag, expected) in [
        ("x,1\ny,2\n", "--schema=a TEXT, b INT", "--no-header"),
        ("a,b\n1,2\n", "--delimiter=;", "omit --delimiter"),
        ("a,b\n1,2\n", "--skip-lines=9", "skip only"),
        (long.as_str(), "--format=csv", "line 3: the row exceeds"),
    ] {
        let message = parse_with("csv", text, &[flag]).map_or_else(|e| e.to_string(), |ok| ok.warnings.concat());
        assert!(message.contains(expected), "{flag}: {message}");
    }
}
