//! Tests of input that has a plausible wrong reading: it is read correctly, or a message names the cause.

use proptest::prelude::*;

use super::saved_files_tests::{check, check_error, check_with, config, parse_with};

#[test]
fn comma_separated_number_lists_stay_text_or_are_refused() {
    let lists = "a,\"80,443\"\nb,22\nc,\"25,465,587\"\n";
    let as_text = r#"h TEXT, ports TEXT | "a", "80,443" | "b", "22" | "c", "25,465,587""#;
    check("csv", &format!("h,ports\n{lists}"), as_text, "line 2…looks like a list");
    let as_numbers = r#"h TEXT, n BIGINT | "a", 80443 | "b", 22 | "c", 25465587"#;
    check_error("csv", &format!("h,n\n{lists}"), &[], "line 2…one number or a list…--schema");
    check_with("csv", &format!("h,n\n{lists}"), &["--decimal", "point"], as_numbers, "");
    check("csv", "h,n\na,\"1,000,443\"\n", r#"h TEXT, n BIGINT | "a", 1000443"#, "");
    check_error("csv", "h,n\na,\"80,443\"\nb,1.5\n", &[], "line 2…one number");
    check_error("csv", "n;p\n100 200;3,5\n", &[], "line 2…one number");
    check("csv", "user_ids;p\n3,4;3,5\n", r#"user_ids TEXT, p DOUBLE | "3,4", 3.5"#, "line 2…looks like a list");
    check(
        "csv",
        "id_list;price_list\n3,4;3,50\n",
        r#"id_list TEXT, price_list DOUBLE | "3,4", 3.5"#,
        "looks like a list",
    );
    check("csv", "version;p\n1.100.200;3,5\n", r#"version TEXT, p DOUBLE | "1.100.200", 3.5"#, "");
    check("csv", "h,ports\na,22\n", r#"h TEXT, ports BIGINT | "a", 22"#, "");
}

#[test]
fn unselected_json_lists_are_reported() {
    for (text, warning) in [
        (r#"{"items":[{"n":1}],"errors":[{"m":"x"}]}"#, "one row…--path '.items[]' or --path '.errors[]'"),
        (r#"{"status":"success","data":{"result":[{"n":1}]}}"#, "one row…--path '.data.result[]'"),
        (r#"{"took":1,"hits":{"hits":[]}}"#, "one row…--path '.hits.hits[]'"),
        (r#"{"a":{"0":1},"b":{"0":3}}"#, "one row…records"),
        (r#"{"a":[1,2],"b":[3,4]}"#, "one row…records"),
        (r#"{"pods":[{"n":1},null]}"#, "one row…--path '.pods[]'"),
        (r#"{"columns":["n"],"rows":[[1]]}"#, "one row…--path '.rows[]'"),
        (r#"{"errors":[{"m":"x"}]}"#, "read from .errors…--path"),
        ("{\"items\":[{\"n\":1}]}\n{\"other\":[{\"n\":2}]}\n", "--path"),
    ] {
        for extension in ["json", "-"] {
            let warnings = parse_with(extension, text, &[]).unwrap().warnings;
            let is_reported = |actual: &String| warning.split('…').all(|part| actual.contains(part));
            assert!(warnings.iter().any(is_reported), "{extension} {text}: {warnings:?}");
            assert_eq!(parse_with(extension, text, &["--path", "."]).unwrap().warnings, [""; 0], "{text}");
        }
    }
    for (text, error) in [
        (r#"{"data":{"pods":[{"n":1}]},"errors":[{"m":"x"}]}"#, ".errors[]…would drop \"data\"…--path"),
        (r#"{"items":[],"links":[{"rel":"self"}]}"#, ".links[]…would drop \"items\"…--path"),
        (r#"{"site":"a","hosts":[{"n":1}]}"#, ".hosts[]…would drop \"site\"…--path"),
    ] {
        check_error("json", text, &[], error);
    }
    check("json", r#"{"items":[{"n":1}],"errors":[]}"#, "n BIGINT | 1", "");
    check("json", r#"{"pods":[{"n":1}],"warnings":[]}"#, "n BIGINT | 1", "");
    check("json", r#"{"n":1,"tags":["a"]}"#, r#"n BIGINT, tags TEXT | 1, "[\"a\"]""#, "");
    check("jsonl", "{\"d\":[{}]}\n{\"d\":[]}\n", r#"d TEXT | "[{}]" | "[]""#, "");
}

#[test]
fn failed_json_responses_do_not_replace_the_table() {
    for text in [
        r#"{"items":[],"errors":[{"m":"timeout"}]}"#,
        r#"{"items":null,"errors":[{"m":"timeout"}]}"#,
        r#"{"items":[],"errors":["timeout"]}"#,
        r#"{"items":[],"error":{"code":504}}"#,
    ] {
        check_error("json", text, &[], "line 1: the response has no rows in .items…failure in .error");
        check_error("json", text, &["--path", ".items[]", "--schema", "n BIGINT"], "reports a failure in .error");
    }
    check_with("json", r#"{"items":[],"error":null,"errors":[]}"#, &["--schema", "n BIGINT"], "n BIGINT", "");
}

#[test]
fn comments_are_reported_or_skipped() {
    let clean = r#"h TEXT, n BIGINT | "a", 1 | "c", 3"#;
    for (prefix, comment) in [("#", "# b"), ("#", "#b"), ("#", "  # b"), ("//", "//b"), ("--", "-- b")] {
        let text = format!("h,n\na,1\n{comment},2\nc,3\n");
        let rows = format!(r#"h TEXT, n BIGINT | "a", 1 | "{}", 2 | "c", 3"#, comment.trim());
        check("csv", &text, &rows, "line 3…looks like a comment…--comment");
        check_with("csv", &text, &["--comment", prefix], clean, "");
        check_with("csv", &text, &["--comment", ""], &rows, "");
    }
    let everywhere = "# a, \"b\nh;n\n# unit\na;1\nc;3\n# end";
    check_with("csv", everywhere, &["--comment", "#"], clean, "");
    check_with("csv", "h,n\n\"a\n# b\",1\n", &["--comment", "#"], r#"h TEXT, n BIGINT | "a\n# b", 1"#, "");
    check_error("csv", "h,n\na,1\n# end\n", &["--format", "csv"], "line 3…--comment '#'");
    check("csv", "# a, b\nh,r\nx,y\n", r#"no_a TEXT, b TEXT | "h", "r" | "x", "y""#, "line 1…as the header…comment");
    check("csv", "h,r\na,db # old\n", r#"h TEXT, r TEXT | "a", "db # old""#, "line 2…end with a comment");
    check("csv", "#,c\n#f00,1\n#0f0,2\n", r##"no TEXT, c BIGINT | "#f00", 1 | "#0f0", 2"##, "");
    check("csv", "p,n\n//nas/a,1\n--all,2\n", r#"p TEXT, n BIGINT | "//nas/a", 1 | "--all", 2"#, "");
    check("txt", "H   N\na   1\n#b  2\n", r##"h TEXT, n BIGINT | "a", 1 | "#b", 2"##, "line 3…looks like a comment");
    let logfmt = "a BIGINT, no BOOLEAN | 1, NULL | 2, true";
    check_with("log", "a=1\n# a=2\n", &["--format", "logfmt"], logfmt, "line 2…looks like a comment");
}

#[test]
fn rows_after_a_gap_in_aligned_columns_are_not_dropped() {
    check_error("txt", "H  N\na  1\n\nb  2\n", &[], "line 4…looks like a row…--empty-rows skip");
}

#[test]
fn non_breaking_spaces_can_align_columns() {
    for text in ["H\u{a0}\u{a0}N\na  1\n", "H\u{a0}N\na\u{a0}1\n", "H  N\na\u{a0} 1\n"] {
        check("txt", text, r#"h TEXT, n BIGINT | "a", 1"#, "");
    }
    check("txt", "H    N\na\u{a0}b  1\n", r#"h TEXT, n BIGINT | "a\u{a0}b", 1"#, "");
}

/// The expected values are those of Python's `csv` module.
#[test]
fn line_breaks_in_quoted_fields_are_preserved() {
    check("csv", "a,b\r\n\"x\r\ny\",1\r\n", r#"a TEXT, b BIGINT | "x\r\ny", 1"#, "");
    check("csv", "a,b\n\"x\r\ny\rz\",1\n", r#"a TEXT, b BIGINT | "x\r\ny\rz", 1"#, "");
    check("csv", "a,b\r\"x\ny\",1\r", r#"a TEXT, b BIGINT | "x\ny", 1"#, "");
}

#[test]
fn mixed_line_ends_do_not_merge_rows_silently() {
    check("log", "a=1\ra=2\r\n", "a BIGINT | 1 | 2", "");
    check("log", "a=1\ra=2\na=3\n", "a BIGINT | 2 | 3", "line 1: a CR is not read as a line end");
}

#[test]
fn ascii_tables_warn_about_lines_that_are_not_parsed() {
    check("txt", "  a  \n-----\n ab .\n.日\n", r#"a TEXT | "ab日""#, "line 3: a space before a wrapped");
    let cut = " a  | b \n----+---\n x +| 1\n y  | 2\n";
    check("txt", cut, r#"a TEXT, b BIGINT | "x +", 1 | "y", 2"#, "line 3…continuation mark");
    check_error("txt", " a \n---\n 1\n(2 rows)\n", &[], "the footer counts 2 rows, but 1 were read");
    check_error(
        "txt",
        "+---+---+\n| a | b |\n+---+---+\n| 1 | x\n| 2 | y |\n+---+---+\n",
        &[],
        "line 4: the row has…cells",
    );
    check("txt", "+---+---+\n|  a|  b|\n+---+---+\n|c++|  1|\n+---+---+\n", r#"a TEXT, b BIGINT | "c++", 1"#, "");
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn ascii_table_parser_never_panics(
        top in prop::sample::select(&[" a | b \n---+---\n", " a \n───\n", "t\n┌─┬─┐\n│ a │ b │\n├─┼─┤\n", "+--+\n"][..]),
        body in "( \\| | │ |\\+--\\+|\\(1 row\\)|1 row in |[|│+↵.… \r\n#aé日─]){0,24}",
        flag in prop::sample::select(&["--null=0", "--verbatim", "--comment=#", "--skip-lines=1"][..]),
    ) {
        if let Ok(parsed) = parse_with("-", &format!("{top}{body}"), &[flag]) {
            let table = parsed.table.snapshot();
            prop_assert!(table.rows.iter().all(|row| row.len() == table.schema.columns.len()));
        }
    }
}

#[test]
fn dropped_and_oddly_quoted_values_are_reported() {
    for (text, expected) in [
        ("# TYPE a gauge\na 1 1700000000000\n", "timestamps are not stored"),
        ("n,name\n1,'mail'\n", "keeps its quotes"),
        ("n,code\n1,=\"007\"\n", "keeps its quotes"),
    ] {
        let parsed = parse_with("-", text, &[]).unwrap();
        let messages = [parsed.notes, parsed.warnings].concat();
        assert!(messages.iter().any(|message| message.contains(expected)), "{text}: {messages:?}");
    }
}

#[test]
fn declared_types_accept_exported_spellings_and_explain_the_rest() {
    let flags = ["--schema", "n BIGINT, ok BOOL"];
    check_with("csv", "n,ok\n3.0,t\n4,OFF\n", &flags, "n BIGINT, ok BOOLEAN | 3, true | 4, false", "");
    check_error("csv", "n,ok\n3.5,t\n", &flags, "is BIGINT, not");
    check_error("csv", "n,ok\n85%,t\n", &flags, "is BIGINT, not \"85%\"");
    check_error(
        "csv",
        "n,at\n1,0000-00-00 00:00:00\n",
        &["--schema", "n INT, at TIMESTAMP"],
        "is TIMESTAMP, not…--null",
    );
}

#[test]
fn path_may_end_at_an_array_but_not_skip_one() {
    check_with("json", r#"{"a":[{"n":1}]}"#, &["--path", ".a"], "n BIGINT | 1", "");
    check_error("json", r#"[{"a":[{"n":1}]}]"#, &["--path", ".a[]"], "expected an object with the key");
    check_error("json", "[[1,2]]", &[], "is not a JSON object");
}
