//! The properties of every log parser, for property tests and the fuzz target `database_log`.

use unum_proto::schemas::evidence::RESTRICTED;

use super::{ALL, mysql, postgres};
use crate::readers::evidence::Evidence;
use crate::readers::logs::lines::Lines;
use crate::readers::logs::{LogFormat, LogSettings, Record};
use crate::readers::redact::{Catalog, Dialect, Message, Origin};
use crate::source::{Kind, SourceSpec};

/// A marker placed around each test value, to detect a value that leaks into a published table.
const MARKER: &str = "zqmarkerqz";

/// Each format once, with the dialect of its first engine.
fn formats() -> Vec<(Dialect, &'static LogFormat)> {
    let mut formats: Vec<(Dialect, &LogFormat)> = Vec::new();
    for logging in ALL.iter().map(|engine| engine.logging()) {
        for format in logging.formats {
            if formats.iter().all(|(_, known)| known.name != format.name) {
                formats.push((logging.dialect, format));
            }
        }
    }
    formats
}

fn parse(format: &'static LogFormat, input: &[u8], chunk_bytes: usize) -> Vec<Record> {
    let (mut lines, mut records) = (Lines::new(format), Vec::new());
    input.chunks(chunk_bytes).for_each(|chunk| lines.feed(chunk, &mut records));
    lines.idle(&mut records);
    records
}

/// The rows of all tables, as text.
fn publish(dialect: Dialect, format: &LogFormat, records: Vec<Record>) -> String {
    let mut evidence = Evidence::new(&SourceSpec::new(Kind::Postgres), dialect, true);
    records.into_iter().for_each(|record| evidence.add(record, format, false));
    let tables = RESTRICTED.iter().filter_map(|table| evidence.table(table.name));
    format!("{:?}", tables.map(|table| table.rows).collect::<Vec<_>>())
}

/// Reads `input` as an InnoDB deadlock report. In every log format, including the slow query log, also reads it as a
/// log and as an application's value within one.
///
/// # Panics
/// If the records depend on how the input is split, or if the value is published.
pub fn check_logs(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    // The input is also a server's message file, and its last line a message.
    let last = text.lines().last().unwrap_or_default();
    Message { text: last, origin: Origin::Server, ..Message::default() }.redacted(&Catalog::new([input.to_vec()]));

    let deadlock = mysql::deadlocks::parse(&text, 3600).map(Record::Event);
    publish(Dialect::MySql, &mysql::error_log::FORMAT, Vec::from_iter(deadlock));

    let value = format!("{MARKER}{text}{MARKER}");
    let statements = mysql::slow_file::check(input, &value).concat();
    // The format has no escapes, so a value can imitate a whole entry.
    let is_imitation = text.to_lowercase().contains("query");
    assert!(is_imitation || !statements.contains(MARKER), "the slow log published {value:?}: {statements}");
    // The first line also serves as PostgreSQL's `log_line_prefix`.
    let line_prefix = text.lines().next().map(|line| line.chars().take(40).collect());
    let mut lines = Lines::new(&postgres::log::STDERR);
    lines.configure(&LogSettings { line_prefix, ..LogSettings::default() });
    lines.feed(input, &mut Vec::new());
    for (dialect, format) in formats() {
        let records = parse(format, input, usize::MAX);
        assert_eq!(format!("{records:?}"), format!("{:?}", parse(format, input, 7)), "{}", format.name);
        publish(dialect, format, records);

        let rows = publish(dialect, format, parse(format, (format.example)(&value).as_bytes(), usize::MAX));
        assert!(!rows.to_lowercase().contains(MARKER), "{} published {value:?}: {rows}", format.name);
    }
}

/// An example of each format.
pub fn log_examples() -> Vec<Vec<u8>> {
    let examples = formats().into_iter().map(|(_, format)| (format.example)("value"));
    examples.chain([mysql::slow_file::example("value")]).map(String::into_bytes).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{Index, select};

    use super::*;
    use crate::engines::unified_log;
    use crate::readers::logs::LINE_BYTES_MAX;

    #[test]
    fn recorded_tidb_logs_leak_no_literal() {
        for log in [
            include_str!("unified_log/recorded/tidb-text.txt"),
            include_str!("unified_log/recorded/tidb-json.txt"),
            include_str!("unified_log/recorded/tidb-other.txt"),
        ] {
            let records = parse(&unified_log::FORMAT, log.as_bytes(), usize::MAX);
            let rows = publish(Dialect::MySql, &unified_log::FORMAT, records).to_lowercase();
            assert!(log.contains("Annabel") && rows.contains("duplicate entry") && !rows.contains("annabel"), "{rows}");
        }
    }

    #[test]
    fn every_format_keeps_or_reports_an_oversized_line_and_reads_the_entries_after_it() {
        for (_, format) in formats() {
            let (mut lines, mut records, log) = (Lines::new(format), Vec::new(), (format.example)("value"));
            let oversized = log.lines().next().unwrap().to_owned() + &"a".repeat(LINE_BYTES_MAX);
            lines.feed(format!("{oversized}\n{log}").as_bytes(), &mut records);
            lines.idle(&mut records);
            let usual = parse(format, log.as_bytes(), usize::MAX);
            assert!(records.ends_with(&usual), "{}", format.name);
            assert_eq!(records.len() + lines.oversized as usize, usual.len() + 1, "{}", format.name);
        }
    }

    #[test]
    fn a_postgresql_error_with_a_huge_value_is_kept_without_the_value() {
        let one_line = format!("{MARKER} é\"").repeat(LINE_BYTES_MAX / MARKER.len());
        let many_lines = format!("{MARKER}{}\n", " ".repeat(100)).repeat(LINE_BYTES_MAX / 100);
        for (dialect, format) in formats().into_iter().filter(|(dialect, _)| *dialect == Dialect::Postgres) {
            let errors = |value: &str| {
                let mut records = parse(format, (format.example)(value).as_bytes(), 64 * 1024);
                records.retain(|record| matches!(record, Record::Log(_)));
                records
            };
            for value in [&one_line, &many_lines] {
                let mut records = errors(value);
                assert_eq!(records.len(), errors("x").len(), "{}", format.name);
                records.truncate(2);
                assert!(!publish(dialect, format, records).contains(MARKER), "{}", format.name);
            }
        }
    }

    #[test]
    fn line_endings_a_byte_order_mark_and_another_encoding_lose_no_record() {
        for (_, format) in formats() {
            let log = (format.example)("caf~");
            let usual = parse(format, log.as_bytes(), usize::MAX);
            for variant in [log.replace('\n', "\r\n"), format!("\u{feff}{log}")] {
                assert_eq!(parse(format, variant.as_bytes(), 2), usual, "{}", format.name);
            }
            let latin1: Vec<u8> = log.bytes().map(|byte| if byte == b'~' { 0xe9 } else { byte }).collect();
            assert_eq!(parse(format, &latin1, 2).len(), usual.len(), "{}", format.name);
        }
    }

    #[test]
    fn reading_a_log_from_any_starting_line_leaks_no_literal() {
        for (dialect, format) in formats() {
            let log = (format.example)(&format!("{MARKER}\n{MARKER}"));
            assert!(log.contains(MARKER) && !parse(format, log.as_bytes(), 1).is_empty(), "{}", format.name);
            for (start, _) in log.match_indices('\n') {
                let rows = publish(dialect, format, parse(format, &log.as_bytes()[start + 1..], usize::MAX));
                assert!(!rows.contains(MARKER), "{}: {rows}", format.name);
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 100, rng_seed: prop::test_runner::RngSeed::Fixed(75), failure_persistence: None, ..Default::default() })]

        #[test]
        fn literals_in_logs_are_never_published(value in r#"[ a1é‹›\x1b'"`\\\n\r\t,:;=$%#(){}\[\]*/-]{0,12}"#) {
            check_logs(value.as_bytes());
        }

        #[test]
        fn a_damaged_log_is_read_without_panic(mut log in select(log_examples()), damage: [(Index, u8); 8]) {
            for (position, byte) in damage {
                *position.get_mut(&mut log) = byte;
            }
            mysql::slow_file::check(&log, "");
            for (dialect, format) in formats() {
                publish(dialect, format, parse(format, &log, 61));
            }
        }
    }
}
