//! Expected values are from the recorded logs. `logs::check` has the properties of all engines' parsers.

use proptest::prelude::*;

use super::*;
use crate::engines::log_check::check_logs;
use crate::readers::evidence::{LogEntry, LogTime, Severity};
use crate::readers::logs::{LINE_BYTES_MAX, LogSettings, Record};

static FORMATS: [&LogFormat; 3] = [&STDERR, &CSV, &JSON];

fn parse(format: &LogFormat, log: &str) -> Vec<Record> {
    parse_with(format, &LogSettings::default(), log)
}

fn parse_with(format: &LogFormat, settings: &LogSettings, log: &str) -> Vec<Record> {
    let (mut parser, mut records) = ((format.parser)(), Vec::new());
    parser.configure(settings);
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
fn an_entry_with_a_huge_statement_is_kept_and_the_statement_is_cut() {
    for format in [&STDERR, &CSV] {
        let value = ("x".repeat(1023) + "\n").repeat(LINE_BYTES_MAX / 1024 + 1);
        let first = entries(format, &(format.example)(&value)).remove(0);
        assert_eq!((first.code.as_deref(), first.statement.unwrap().len()), (Some("23505"), LINE_BYTES_MAX));
    }
}

/// Each group of lines has a setting, a line of the postmaster, the ID of a session, and that session's error.
#[test]
fn every_field_of_the_stated_prefix_is_read() {
    let lines: Vec<_> = include_str!("recorded/prefixes.txt").lines().collect();
    for group in lines.chunks(5) {
        let (prefix, log) = (group[0].trim_matches('"'), [group[1], group[3], group[4]].join("\n"));
        let settings = LogSettings { line_prefix: Some(prefix.to_owned()), ..LogSettings::default() };
        let records = parse_with(&STDERR, &settings, &log);
        let [Record::Log(postmaster), Record::Log(error)] = &records[..] else { panic!("{prefix}: {records:?}") };
        let has = |escapes: &[&str]| escapes.iter().any(|escape| prefix.contains(escape));
        assert_eq!((postmaster.session_id, postmaster.user.as_deref()), (Some(20578), None), "{prefix}");
        assert_eq!(
            [&error.user, &error.schema, &error.application, &error.client, &error.statement].map(Option::as_deref),
            [
                Some("ann@example.com"),
                Some("shop"),
                has(&["%a"]).then_some("web app"),
                has(&["%h", "%r"]).then_some("127.0.0.1"),
                Some("select 1/0"),
            ],
            "{prefix}"
        );
        let minute = if let LogTime::Utc(time_us) = error.time { Some(time_us / 60_000_000) } else { None };
        assert_eq!(minute, has(&["%m", "%t", "%n"]).then_some(1_798_719_840 / 60), "{prefix}");
        assert_eq!(error.session_id, group[2].parse().ok(), "{prefix}");
    }
}

/// The abbreviations are those that PostgreSQL 15 prints for these zones.
#[test]
fn an_abbreviation_means_utc_unless_the_zone_adds_an_offset_to_it() {
    let local = LogTime::Local("1970-01-01T03:00:00".parse().unwrap());
    for (zone, abbreviation, expected) in [
        ("UTC+3", "UTC", local),
        ("+03", "", local),
        ("<+03>-3", "+03", LogTime::Utc(0)),
        ("Europe/London", "GMT", LogTime::Utc(10_800_000_000)),
        ("UTC", "UTC", LogTime::Utc(10_800_000_000)),
    ] {
        assert_eq!(entry::parse_time(&format!("1970-01-01 03:00:00.000 {abbreviation}"), zone), expected, "{zone}");
    }
}

#[test]
fn a_statement_that_starts_with_a_line_break_is_read_from_the_journal() {
    let entry = entries(&STDERR, "[7] ERROR:  division by zero\n[7] STATEMENT:\n\tSELECT 1/0").remove(0);
    assert_eq!(entry.statement.as_deref(), Some("\nSELECT 1/0"));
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
