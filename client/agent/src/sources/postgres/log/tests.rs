//! Expected values are from the recorded logs. `logs::check` has the properties of all engines' parsers.

use proptest::prelude::*;

use super::*;
use crate::sources::evidence::{LogEntry, LogTime, Severity};
use crate::sources::logs::check::check_logs;
use crate::sources::logs::{LINE_BYTES_MAX, Record};

static FORMATS: [&LogFormat; 3] = [&STDERR, &CSV, &JSON];

fn parse(format: &LogFormat, log: &str) -> Vec<Record> {
    let (mut parser, mut records) = ((format.parser)(), Vec::new());
    log.lines().for_each(|line| parser.line(line, &mut records));
    parser.idle(&mut records);
    records
}

fn entries(format: &LogFormat, log: &str) -> Vec<LogEntry> {
    let entry = |record| if let Record::Log(entry) = record { Some(entry) } else { None };
    parse(format, log).into_iter().filter_map(entry).collect()
}

#[test]
fn statement_logging_is_recognized_but_not_published() {
    let line = "2026-12-27 12:58:25.486 UTC [9756] LOG:  statement: SELECT 1";
    assert_eq!(parse(&STDERR, line), [Record::Routine]);
}

#[test]
fn errors_and_crash_are_parsed_from_every_log_format() {
    for format in FORMATS {
        let entries = entries(format, &(format.example)("x"));
        let codes: Vec<_> = entries.iter().take(6).map(|entry| entry.code.as_deref().unwrap()).collect();
        assert_eq!(codes, ["23505", "22P02", "42P01", "42601", "23502", "22003"], "{}", format.name);
        assert_eq!(entries[0].time, LogTime::Utc(1_798_376_305_486_000));
        assert_eq!(entries[0].statement.as_deref(), Some("INSERT INTO t\nVALUES (3, 'x');"));
        assert_eq!(entries[3].statement.as_deref(), Some("SELECT 1 FROM t WHERE v = '"));
        assert_eq!((entries[8].severity, entries[8].session_id), (Severity::Fatal, Some(9756)));
    }
}

#[test]
fn text_and_json_plans_give_the_same_tree() {
    let tree = "Aggregate\n  Hash Right Join\n    Seq Scan on public.c child\n    Hash\n      Index Scan using t_v_key on public.t";
    for format in FORMATS {
        let imitation = "\nSeq Scan on x  (cost=1.00..2.00 rows=1 width=4)\nQuery Identifier: 1\n";
        for record in &parse(format, &(format.example)(imitation))[7..9] {
            let Record::Plan(plan) = record else { panic!("{record:?}") };
            assert_eq!((plan.plan.as_str(), plan.digest.as_deref()), (tree, Some("1941453697772859739")));
        }
    }
}

#[test]
fn log_lines_embedded_in_a_value_are_not_parsed_as_log_entries() {
    check_logs(b"\nProcess 9744: ");
    for format in FORMATS {
        let inner = (format.example)("x").replace("t_v_key", "leaked");
        let log = (format.example)(&format!("\n{}\n", inner.lines().take(6).collect::<Vec<_>>().join("\n")));
        for (start, _) in log.match_indices('\n').take(20) {
            for entry in entries(format, &log[start + 1..]) {
                assert!(!entry.message.ends_with("\"leaked\""), "{}: {entry:?}", format.name);
            }
        }
    }
}

#[test]
fn an_oversized_entry_is_dropped_and_the_next_is_read() {
    for format in [&STDERR, &CSV] {
        let value = ("x".repeat(1023) + "\n").repeat(LINE_BYTES_MAX / 1024 + 1);
        let messages: Vec<_> =
            entries(format, &(format.example)(&value)).into_iter().map(|entry| entry.message).collect();
        assert_eq!((messages.len(), messages[0].as_str()), (3, "integer out of range"), "{}", format.name);
    }
}

#[test]
fn session_is_parsed_from_common_log_line_prefixes() {
    // Debian, RDS, pgBadger and Cloud SQL.
    for prefix in [
        ".000 UTC [77] app@shop ",
        " UTC:10.0.0.1(5000):app@shop:[77]:",
        " +00 [77]: user=app,db=shop,app=psql,client=10.0.0.1 ",
        ".000 GMT [77]: [1-1] db=shop,user=app ",
    ] {
        let entry = entries(&STDERR, &format!("1970-01-01 00:00:01{prefix}ERROR:  42704: text")).remove(0);
        assert_eq!((entry.time, entry.session_id), (LogTime::Utc(1_000_000), Some(77)), "{prefix}");
        assert_eq!([entry.user, entry.schema, entry.code].map(Option::unwrap), ["app", "shop", "42704"]);
    }
}

#[test]
fn wrongly_quoted_values_are_cut_from_statements() {
    for (message, statement, kept) in [
        (r#"column "secret" does not exist"#, r#"SELECT v = "secret""#, "SELECT v = "),
        ("column t.c does not exist", r#"SELECT "t"."c""#, r#"SELECT "t"."c""#),
        ("42601: Syntaxfehler bei »x«", "ALTER USER a PASSWORD x", "ALTER"),
    ] {
        let entry = entries(&STDERR, &format!("ERROR:  {message}\nSTATEMENT:  {statement}")).remove(0);
        assert_eq!((entry.statement.as_deref(), entry.message.contains("secret")), (Some(kept), false));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: prop::test_runner::RngSeed::Fixed(75), failure_persistence: None, ..Default::default() })]

    #[test]
    fn all_log_formats_parse_to_the_same_entry_for_any_value(value in r#"x([ a1é'"\\\n\t,]|ERROR:  ){0,12}"#) {
        let [stderr, csv, json] = FORMATS.map(|format| entries(format, &(format.example)(&value)));
        prop_assert_eq!(&csv, &json);
        let texts = |entries: Vec<LogEntry>| entries.into_iter().map(|entry| (entry.message, entry.statement)).collect::<Vec<_>>();
        prop_assert_eq!(texts(stderr), texts(json));
    }
}
