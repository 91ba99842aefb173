//! The log of Redis and Valkey, with lines such as `1:M 27 Dec 2026 13:00:00.123 * Ready to accept connections`.

use chrono::{DateTime, NaiveDateTime};

use crate::readers::evidence::{Event, EventKind, LogEntry, LogTime, Severity};
use crate::readers::logs::{LogFormat, LogParser, Record};

pub(in crate::engines) static FORMAT: LogFormat = LogFormat {
    name: "Redis",
    extension: "",
    parser: || Box::new(Parser),
    counts_errors: false,
    templates: &[],
    example,
};

/// Builds a sample log with `value` in a script's `redis.log` output and in a crash report's command arguments. Redis
/// escapes neither.
fn example(value: &str) -> String {
    format!(
        "7:M 27 Dec 2026 13:00:00.123 # {value}\n\n\
         === REDIS BUG REPORT START: Cut & paste starting from here ===\n\
         7:M 27 Dec 2026 13:00:01.000 # Redis 7.0.15 crashed by signal: 11, si_code: 2\n\
         argv[1]: '{value}'\n\
         7:M 27 Dec 2026 13:00:01.002 # key '{value}' found in DB containing the following object:\n"
    )
}

#[derive(Debug)]
struct Parser;

impl LogParser for Parser {
    fn line(&mut self, line: &str, out: &mut Vec<Record>) {
        let Some((role, mut entry)) = entry(line) else { return };
        // Ignore the crash of a forked child (role `C`), because the server survives it.
        let crash = crash(&entry.message).filter(|_| role != "C" && entry.severity == Severity::Warning);
        if crash.is_some() {
            entry.severity = Severity::Fatal;
        }
        out.push(Record::Log(entry));
        out.extend(crash.map(|message| Record::Event(Event { kind: EventKind::Crash, message, ..Event::default() })));
    }
}

/// A line's process role and entry. Debug and verbose lines are omitted.
fn entry(line: &str) -> Option<(&str, LogEntry)> {
    let (pid, rest) = line.split_once(':')?;
    pid.parse::<u32>().ok()?;
    let (role, rest) = rest.split_once(' ')?;
    let (time, rest) = time(rest)?;
    let (severity, message) = match rest.split_at_checked(2) {
        _ if role == "signal-handler" => (Severity::Warning, rest),
        Some(("* ", message)) => (Severity::Info, message),
        Some(("# ", message)) => (Severity::Warning, message),
        _ => return None,
    };
    Some((role, LogEntry { time, severity, message: message.trim().to_owned(), ..LogEntry::default() }))
}

/// Parses the default format, a signal handler's `(seconds)`, and Valkey's other `log-timestamp-format`s.
fn time(text: &str) -> Option<(LogTime, &str)> {
    if let Ok((time, rest)) = NaiveDateTime::parse_and_remainder(text, "%d %b %Y %H:%M:%S%.f") {
        return Some((LogTime::Local(time), rest.trim_start()));
    }
    let (word, rest) = text.split_once(' ')?;
    let time = match word.trim_matches(['(', ')']).parse() {
        Ok(seconds) if word.starts_with('(') => DateTime::from_timestamp(seconds, 0)?,
        Ok(milliseconds) => DateTime::from_timestamp_millis(milliseconds)?,
        Err(_) => DateTime::parse_from_rfc3339(word).ok()?.to_utc(),
    };
    Some((LogTime::Utc(time.timestamp_micros()), rest))
}

fn crash(message: &str) -> Option<String> {
    if message == "=== ASSERTION FAILED ===" || message.starts_with("Guru Meditation: ") {
        return Some("The server crashed after an internal error".into());
    }
    let signal: u8 = message.split_once(" crashed by signal: ")?.1.split(',').next()?.parse().ok()?;
    Some(format!("The server crashed with signal {signal}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_timestamp_format_is_read() {
        let utc = LogTime::Utc(1_709_294_400_000_000);
        for (prefix, time) in [
            ("1:M 01 Mar 2024 12:00:00.000 *", LogTime::Local("2024-03-01T12:00:00".parse().unwrap())),
            ("1:S 2024-03-01T13:00:00.000+01:00 #", utc),
            ("1:C 1709294400000 *", utc),
            ("1:signal-handler (1709294400)", utc),
        ] {
            let entry = entry(&format!("{prefix} Ready")).unwrap().1;
            assert_eq!((entry.time, entry.message.as_str()), (time, "Ready"), "{prefix}");
        }
    }
}
