use super::*;
use crate::engines;
use crate::source::Kind;

fn redis_format() -> &'static LogFormat {
    engines::of(Kind::Redis).logging().formats[0]
}

fn evidence(rows_max: usize) -> Evidence {
    Evidence::new(&SourceSpec { rows_max: Some(rows_max), ..SourceSpec::new(Kind::Postgres) }, Dialect::Postgres, true)
}

fn column(evidence: &mut Evidence, table: &str, name: &str) -> Vec<Value> {
    let table = evidence.table(table).unwrap();
    table.rows.iter().map(|row| row[table.schema.position(name).unwrap()].clone()).collect()
}

fn error(code: usize, sql: &str) -> Record {
    let (code, statement) = (Some(code.to_string()), Some(sql.into()));
    Record::Log(LogEntry { time: LogTime::Utc(1), severity: Severity::Error, code, statement, ..LogEntry::default() })
}

#[test]
fn equal_errors_share_a_row_and_errors_logged_before_startup_are_not_counted() {
    let (mut evidence, format) = (evidence(10), LogFormat { counts_errors: true, ..*redis_format() });
    for number in 0..5 {
        evidence.add(error(1, &format!("SELECT {number}")), &format, number < 2);
    }
    assert_eq!(column(&mut evidence, LOG.name, "repeats"), [5u64.into()]);
    assert_eq!(column(&mut evidence, ERRORS.name, "error_count"), [3u64.into()]);
    assert_eq!(column(&mut evidence, ERRORS.name, "digest_text"), ["SELECT ?".into()]);
}

#[test]
fn errors_without_a_code_or_statement_are_counted_by_message() {
    let (mut evidence, format) = (evidence(10), LogFormat { counts_errors: true, ..*redis_format() });
    for (message, count) in [("no login for role ann", 1), ("unknown role bob", 2), ("unknown role eve", 3)] {
        let entry = LogEntry { severity: Severity::Fatal, message: message.into(), ..LogEntry::default() };
        (0..count).for_each(|_| evidence.add(Record::Log(entry.clone()), &format, false));
    }
    assert_eq!(column(&mut evidence, ERRORS.name, "error_count"), [1u64, 5].map(Value::from));
    assert_eq!(column(&mut evidence, ERRORS.name, "message")[1], Value::from("unknown role ?"));
}

#[test]
fn messages_have_their_own_switch_and_statements_stay_redacted() {
    let mut evidence = evidence(10);
    assert_eq!(evidence.error_message(1644, Some("CALL `p` ( )"), "invalid ann"), "?");
    evidence.redacts_logs = false;
    let entry = LogEntry { message: "invalid ann".into(), statement: Some("SELECT 1".into()), ..LogEntry::default() };
    evidence.add(Record::Log(entry), redis_format(), false);
    assert_eq!(column(&mut evidence, LOG.name, "message"), ["invalid ann".into()]);
    assert_eq!(column(&mut evidence, LOG.name, "digest_text"), ["SELECT ?".into()]);
}

#[test]
fn error_flood_is_counted_in_full_and_does_not_evict_entries_of_other_severities() {
    let (mut evidence, format) = (evidence(2), LogFormat { counts_errors: true, ..*redis_format() });
    evidence.add(Record::Log(LogEntry { time: LogTime::Utc(1), ..LogEntry::default() }), &format, false);
    (0..100).for_each(|code| evidence.add(error(code, "SELECT 1"), &format, false));
    assert_eq!(column(&mut evidence, ERRORS.name, "error_count"), [98u64, 1, 1].map(Value::from));
    assert_eq!(column(&mut evidence, LOG.name, "severity"), ["error", "error", "info"].map(Value::from));
}

#[test]
fn plan_is_stored_once_and_only_a_new_plan_creates_an_event() {
    let mut evidence = evidence(10);
    let mut poll = |plan: &str| {
        evidence.add_plan(Plan { statement: Some("SELECT 1".into()), plan: plan.into(), ..Plan::default() });
        (column(&mut evidence, PLANS.name, "is_current"), column(&mut evidence, EVENTS.name, "kind").len())
    };
    assert_eq!([poll("index"), poll("index")], [(vec![true.into()], 0), (vec![true.into()], 0)]);
    assert_eq!(poll("scan"), (vec![false.into(), true.into()], 1));
    assert_eq!(poll("index"), (vec![true.into(), false.into()], 1));
}

#[test]
fn an_event_in_a_log_has_the_time_of_its_entry_in_utc() {
    let mut evidence = evidence(10);
    evidence.utc_offset_s = Some(3600);
    let time = LogTime::Local("2024-03-01T13:00:00".parse().unwrap());
    for record in [Record::Log(LogEntry { time, ..LogEntry::default() }), Record::Event(Event::default())] {
        evidence.add(record, redis_format(), true);
    }
    assert_eq!(column(&mut evidence, EVENTS.name, "time"), [Value::Timestamp(1_709_294_400_000_000)]);
}
