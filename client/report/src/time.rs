//! Timestamps, and times as people type them.

use std::str::FromStr;
use std::time::Duration;

use chrono::{DateTime, Days, MappedLocalTime, NaiveDate, NaiveTime, Offset, SecondsFormat, TimeZone, Utc};
use serde::{Serialize, Serializer};

/// The longest time that can be subtracted from now: 100 years.
const AGO_MAX: Duration = Duration::from_secs(100 * 366 * 86_400);

/// The length of the longest accepted input.
const TEXT_BYTES_MAX: usize = 64;

/// Microseconds since the epoch. Serialized as RFC 3339 in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// This time, moved by a number of seconds.
    #[must_use]
    pub fn plus(self, seconds: f64) -> Self {
        Self(self.0.saturating_add((seconds * 1e6).round() as i64))
    }

    /// Seconds since an earlier time.
    pub fn since(self, earlier: Self) -> f64 {
        self.0.saturating_sub(earlier.0) as f64 / 1e6
    }

    /// Nodes can push any 64-bit time. One that has no date becomes the epoch.
    pub(crate) fn utc(self) -> DateTime<Utc> {
        const YEAR_10000_US: i64 = 253_402_300_800_000_000;
        DateTime::from_timestamp_micros(self.0).filter(|_| (0..YEAR_10000_US).contains(&self.0)).unwrap_or_default()
    }

    pub(crate) fn literal(self) -> String {
        self.utc().format("'%Y-%m-%d %H:%M:%S%.6f'").to_string()
    }
}

impl std::fmt::Display for Timestamp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.utc().to_rfc3339_opts(SecondsFormat::Secs, true))
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.utc().to_rfc3339_opts(SecondsFormat::Micros, true))
    }
}

/// Why a typed time does not identify an instant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// The text has no known form.
    #[error("not a valid time; use 03:12, 'yesterday 15:00', '10m ago', -1h, now or 2026-03-01T03:12+01:00")]
    Invalid,
    /// The local time occurs twice.
    #[error("{local} occurs twice, because the clocks go back; add an offset: '{local}{first}' or '{local}{second}'")]
    Ambiguous {
        /// The local date and time.
        local: String,
        /// The offset of the earlier occurrence.
        first: String,
        /// The offset of the later occurrence.
        second: String,
    },
    /// The local time never occurs.
    #[error("{0} does not exist, because the clocks go forward; use another time or add an offset")]
    Skipped(String),
}

/// A time as typed, before the current time and the time zone are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct When(Form);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Ago(Duration),
    /// A day, a time of day and, optionally, an offset in seconds east of UTC.
    Clock(Day, NaiveTime, Option<i32>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Day {
    Unspecified,
    DaysAgo(u64),
    Date(NaiveDate),
}

impl FromStr for When {
    type Err = TimeError;

    fn from_str(text: &str) -> Result<Self, TimeError> {
        let text = text.trim().to_ascii_lowercase();
        let is_plausible = text.is_ascii() && text.len() <= TEXT_BYTES_MAX;
        is_plausible.then(|| parse(&text)).flatten().map(Self).ok_or(TimeError::Invalid)
    }
}

/// Parses lowercase ASCII.
fn parse(text: &str) -> Option<Form> {
    if text == "now" {
        return Some(Form::Ago(Duration::ZERO));
    }
    if let Some(duration) = text.strip_suffix("ago").or_else(|| text.strip_prefix('-')) {
        return humantime::parse_duration(duration.trim()).ok().filter(|ago| *ago <= AGO_MAX).map(Form::Ago);
    }
    let (day, clock) = if let Some(rest) = text.strip_prefix("today") {
        (Day::DaysAgo(0), rest)
    } else if let Some(rest) = text.strip_prefix("yesterday") {
        (Day::DaysAgo(1), rest)
    } else if text.as_bytes().get(4) == Some(&b'-') && !text[..4].contains(':') {
        let (date, rest) = text.split_at_checked("2026-03-01".len())?;
        let date = NaiveDate::parse_from_str(date, "%Y-%m-%d").ok()?;
        (Day::Date(date), rest.strip_prefix('t').filter(|rest| !rest.is_empty()).unwrap_or(rest))
    } else {
        (Day::Unspecified, text)
    };
    if clock.is_empty() && day != Day::Unspecified {
        return Some(Form::Clock(day, NaiveTime::MIN, None));
    }
    let (time, offset) = clock.split_at(clock.find(['+', '-', 'z', 'u']).unwrap_or(clock.len()));
    let time = ["%H:%M", "%H:%M:%S%.f"].iter().find_map(|form| NaiveTime::parse_from_str(time.trim(), form).ok())?;
    Some(Form::Clock(day, time, if offset.is_empty() { None } else { Some(parse_offset(offset)?) }))
}

/// Parses `z`, `utc`, `+01`, `+0100` or `+01:00`.
fn parse_offset(text: &str) -> Option<i32> {
    let (sign, digits) = match text.split_at(1) {
        ("z", "") | ("u", "tc") => return Some(0),
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) = digits.split_at_checked(2)?;
    let minutes = if minutes.is_empty() { "00" } else { minutes.strip_prefix(':').unwrap_or(minutes) };
    let number = |text: &str, most: i32| {
        let is_two_digits = text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse::<i32>().ok().filter(|number| is_two_digits && *number <= most)
    };
    Some(sign * (number(hours, 14)? * 3600 + number(minutes, 59)? * 60))
}

impl When {
    /// The instant that this time means in `zone`.
    ///
    /// A time of day without a date is its first occurrence after `start` or, without one, its latest occurrence up
    /// to `now`.
    ///
    /// # Errors
    /// If a change of the zone's offset makes the local time ambiguous or skips it.
    pub fn resolve<Z: TimeZone>(
        self,
        now: Timestamp,
        start: Option<Timestamp>,
        zone: &Z,
    ) -> Result<Timestamp, TimeError> {
        let (day, time, offset) = match self.0 {
            Form::Ago(ago) => return Ok(now.plus(-ago.as_secs_f64())),
            Form::Clock(day, time, offset) => (day, time, offset),
        };
        let local = |at: Timestamp| match offset {
            Some(offset) => at.plus(offset.into()).utc().naive_utc(),
            None => at.utc().with_timezone(zone).naive_local(),
        };
        let date = match (day, start.map(local)) {
            (Day::Date(date), _) => date,
            (Day::DaysAgo(days), _) => local(now).date() - Days::new(days),
            (Day::Unspecified, Some(start)) => start.date() + Days::new((time <= start.time()).into()),
            (Day::Unspecified, None) => local(now).date() - Days::new((time > local(now).time()).into()),
        };
        let local = date.and_time(time);
        if let Some(offset) = offset {
            return Ok(Timestamp(local.and_utc().timestamp_micros()).plus(-f64::from(offset)));
        }
        match zone.from_local_datetime(&local) {
            MappedLocalTime::Single(at) => Ok(Timestamp(at.timestamp_micros())),
            MappedLocalTime::Ambiguous(a, b) => {
                let (first, second) = if a < b { (a, b) } else { (b, a) };
                let [first, second] = [first, second].map(|at| at.offset().fix().to_string());
                Err(TimeError::Ambiguous { local: local.to_string(), first, second })
            }
            MappedLocalTime::None => Err(TimeError::Skipped(local.to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use chrono::FixedOffset;
    use chrono_tz::Europe::Berlin;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;
    use rand::{Rng, SeedableRng};

    use super::*;

    fn at(rfc3339: &str) -> Timestamp {
        Timestamp(DateTime::parse_from_rfc3339(rfc3339).unwrap().timestamp_micros())
    }

    /// 10:30 in Berlin, on the day that summer time ends.
    const NOW: &str = "2026-10-25T09:30:00Z";

    fn resolve(text: &str, start: Option<&str>) -> Result<Timestamp, TimeError> {
        text.parse::<When>()?.resolve(at(NOW), start.map(at), &Berlin)
    }

    #[test]
    fn time_arguments_resolve_in_the_local_zone() {
        for (text, expected) in [
            ("now", NOW),
            ("03:12", "2026-10-25T02:12:00Z"),
            ("3:12", "2026-10-25T02:12:00Z"),
            ("01:59:30", "2026-10-24T23:59:30Z"),
            ("15:00", "2026-10-24T13:00:00Z"),
            ("Yesterday 15:00", "2026-10-24T13:00:00Z"),
            ("yesterday", "2026-10-23T22:00:00Z"),
            ("today 15:00", "2026-10-25T14:00:00Z"),
            ("10m ago", "2026-10-25T09:20:00Z"),
            ("10M ago", "2026-10-25T09:20:00Z"),
            ("2 hours ago", "2026-10-25T07:30:00Z"),
            ("-1h30m", "2026-10-25T08:00:00Z"),
            ("2026-03-01", "2026-02-28T23:00:00Z"),
            ("2026-03-01 03:12", "2026-03-01T02:12:00Z"),
            ("2026-03-01T03:12:05.123456Z", "2026-03-01T03:12:05.123456Z"),
            ("2026-03-01T03:12-0330", "2026-03-01T06:42:00Z"),
            ("2026-10-25 02:30:00 +01:00", "2026-10-25T01:30:00Z"),
            ("09:00 UTC", "2026-10-25T09:00:00Z"),
            ("10:00 UTC", "2026-10-24T10:00:00Z"),
            ("1:00-05", "2026-10-25T06:00:00Z"),
        ] {
            assert_eq!(resolve(text, None), Ok(at(expected)), "{text}");
        }
    }

    #[test]
    fn end_time_without_a_date_resolves_to_after_the_start_time() {
        assert_eq!(resolve("11:00", Some("2026-10-25T09:00:00Z")), Ok(at("2026-10-25T10:00:00Z")));
        assert_eq!(resolve("00:10", Some("2026-10-20T21:50:00Z")), Ok(at("2026-10-20T22:10:00Z")));
    }

    #[test]
    fn ambiguous_and_skipped_local_times_are_refused() {
        let message = resolve("02:30", None).unwrap_err().to_string();
        assert!(message.ends_with("'2026-10-25 02:30:00+02:00' or '2026-10-25 02:30:00+01:00'"), "{message}");
        assert_eq!(resolve("2026-03-29 02:30", None), Err(TimeError::Skipped("2026-03-29 02:30:00".into())));
    }

    #[test]
    fn malformed_times_are_refused() {
        for text in [
            "",
            "-",
            "ago",
            "1h",
            "15",
            "25:00",
            "3:12pm",
            "03:12 CET",
            "10:00-11:0",
            "03:12+15",
            "01/02/2026",
            "2026-02-30",
            "2026-03-01T",
            "-999years",
            "１０m ago",
        ] {
            assert_eq!(resolve(text, None), Err(TimeError::Invalid), "{text}");
        }
    }

    #[test]
    fn printed_times_resolve_to_their_instant() {
        let mut random = StdRng::seed_from_u64(59);
        for _ in 0..2_000 {
            // Half of the instants are near the end of summer time.
            let span_s = if random.random() { 20 * 365 * 86_400 } else { 12 * 3600 };
            let instant = Timestamp(at(NOW).0 - random.random_range(0..span_s * 1_000_000));
            let offset = FixedOffset::east_opt(random.random_range(-48..=56) * 900).unwrap();
            let text = instant.utc().with_timezone(&offset).to_rfc3339();
            assert_eq!(resolve(&text, None), Ok(instant), "{text}");

            let local = instant.utc().with_timezone(&Berlin).naive_local().to_string();
            match resolve(&local, None) {
                Err(TimeError::Ambiguous { local, first, second }) => {
                    let remedies = [first, second].map(|offset| resolve(&format!("{local}{offset}"), None));
                    assert!(remedies.contains(&Ok(instant)), "{local}");
                }
                resolved => assert_eq!(resolved, Ok(instant), "{local}"),
            }
        }
    }

    #[test]
    fn arbitrary_text_never_panics() {
        let pieces = [
            "-",
            "+",
            ":",
            " ",
            ".",
            "t",
            "z",
            "u",
            "utc",
            "ago",
            "today",
            "yesterday",
            "0",
            "12",
            "60",
            "0000",
            "9999",
            "-12-31",
            "23:59:60",
            "18446744073709551615",
            "1000000000",
            "ns",
            "s",
            "h",
            "years",
            "é",
        ];
        let (mut random, mut accepted) = (StdRng::seed_from_u64(59), 0);
        for _ in 0..50_000 {
            let text: String = (0..random.random_range(1..7)).map(|_| *pieces.choose(&mut random).unwrap()).collect();
            accepted += usize::from(resolve(&text, random.random_bool(0.5).then_some(NOW)).is_ok());
        }
        assert!(accepted > 100, "only {accepted} texts were valid");
    }
}
