//! Dates and times as people, spreadsheets and logs write them. The default time zone is UTC.

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};

use super::options::DateOrder;

/// A parsed date or timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Moment {
    /// Microseconds since the epoch.
    pub(super) micros: i64,
    pub(super) has_time: bool,
    /// Whether the date is like `01/02/03`, where even the position of the year is uncertain.
    pub(super) has_short_year: bool,
    /// Whether non-zero digits after the microseconds were dropped.
    pub(super) is_truncated: bool,
}

/// Other formats with an offset.
const ZONED: [&str; 2] = ["%Y%m%dT%H%M%S%z", "%a %b %e %H:%M:%S %Y %z"];

/// Other formats in UTC.
const UTC: [&str; 3] = ["%Y%m%dT%H%M%SZ", "%a %b %e %H:%M:%S %Y", "%a %b %e %H:%M:%S UTC %Y"];

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// Parses a date with an optional time. Without an `order`, `01/02/2024` is rejected and `01.02.2024` is day first.
pub(super) fn parse(text: &str, order: Option<DateOrder>) -> Option<Moment> {
    // Most strings fail this check, which spares them the attempts below.
    let has_digits = || text.bytes().filter(u8::is_ascii_digit).nth(2).is_some();
    if !(6..=64).contains(&text.len()) || !text.as_bytes()[0].is_ascii_alphanumeric() || !has_digits() {
        return None;
    }
    Cursor(text).moment(order).or_else(|| {
        let zoned = || ZONED.iter().find_map(|format| DateTime::parse_from_str(text, format).ok());
        let utc = || UTC.iter().find_map(|format| NaiveDateTime::parse_from_str(text, format).ok());
        let time = DateTime::parse_from_rfc3339(text).or_else(|_| DateTime::parse_from_rfc2822(text)).ok();
        let micros = time.or_else(zoned).map(|time| time.to_utc()).or_else(|| Some(utc()?.and_utc()))?;
        Some(Moment { micros: micros.timestamp_micros(), has_time: true, has_short_year: false, is_truncated: false })
    })
}

/// Whether the text is a date or timestamp in either order.
pub(super) fn is_date(text: &str) -> bool {
    parse(text, Some(DateOrder::Dmy)).or_else(|| parse(text, Some(DateOrder::Mdy))).is_some()
}

/// Whether the text is a timestamp followed by a zone name, such as `CET`. Such names do not identify an offset.
pub(super) fn has_zone_name(text: &str) -> bool {
    text.rsplit_once(' ').is_some_and(|(time, zone)| {
        zone.starts_with(|c: char| c.is_ascii_uppercase()) && time.contains(':') && is_date(time)
    })
}

/// The unparsed rest of a text.
#[derive(Clone, Copy)]
struct Cursor<'a>(&'a str);

impl<'a> Cursor<'a> {
    fn moment(mut self, order: Option<DateOrder>) -> Option<Moment> {
        let (date, has_short_year) = self.date(order)?;
        let has_time = !self.0.is_empty();
        let (mut time, mut is_truncated, mut offset) = (NaiveTime::MIN, false, 0);
        if has_time {
            let is_iso = self.symbol(&['T', 't', ' ', ':', ','])? == 'T';
            self.skip_spaces();
            let clock = self.0;
            (time, is_truncated) = self.time()?;
            // `10:00-11:00` is a range.
            if !is_iso && self.0.starts_with('-') && clock.len() - self.0.len() <= "10:00".len() {
                return None;
            }
            offset = self.offset_seconds()?;
        }
        let micros = date.and_time(time).and_utc().timestamp_micros() - offset * 1_000_000;
        Some(Moment { micros, has_time, has_short_year, is_truncated })
    }

    /// Returns the date, and whether it is all numeric with a two-digit year.
    fn date(&mut self, order: Option<DateOrder>) -> Option<(NaiveDate, bool)> {
        if let Some(month) = self.month_name() {
            self.symbol(&[' '])?;
            self.skip_spaces();
            let day = self.number(1, 2)?;
            self.symbol(&[',']);
            self.symbol(&[' '])?;
            return Some((recent_date(self.number(4, 4)?, month, day)?, false));
        }
        if let Some(year) = self.number(4, 4) {
            let separator = self.symbol(&['-', '/', '.'])?;
            let before = self.0.len();
            let month = self.number(1, 2)?;
            self.symbol(&[separator])?;
            let day = self.number(1, 2)?;
            let date = match separator {
                '-' if before - self.0.len() == "01-31".len() => NaiveDate::from_ymd_opt(year as i32, month, day),
                // `2024.1.2` is more often a version.
                '.' if self.0.is_empty() => None,
                _ => recent_date(year, month, day),
            };
            return Some((date?, false));
        }
        let first = self.number(1, 2)?;
        let separator = self.symbol(&['-', '/', '.', ' '])?;
        if let Some(month) = self.month_name() {
            self.symbol(&[separator])?;
            let year = self.number(4, 4).or_else(|| self.short_year().filter(|_| separator == '-'))?;
            return Some((recent_date(year, month, first)?, false));
        }
        let second = self.number(1, 2).filter(|_| separator != ' ')?;
        self.symbol(&[separator])?;
        let full_year = self.number(4, 4);
        // `10.11.12` is more often a version.
        let year = full_year.or_else(|| self.short_year().filter(|_| separator == '/' || !self.0.is_empty()))?;
        let date = match order.or((separator == '.' && full_year.is_some()).then_some(DateOrder::Dmy))? {
            DateOrder::Dmy => recent_date(year, second, first),
            DateOrder::Mdy => recent_date(year, first, second),
        };
        Some((date?, full_year.is_none()))
    }

    /// A two-digit year, in 1969 to 2068 as in POSIX.
    fn short_year(&mut self) -> Option<u32> {
        self.number(2, 2).map(|year| year + if year < 69 { 2000 } else { 1900 })
    }

    /// Returns the time, and whether it had more precision than microseconds.
    fn time(&mut self) -> Option<(NaiveTime, bool)> {
        let mut hour = self.number(1, 2)?;
        self.symbol(&[':'])?;
        let minute = self.number(2, 2)?;
        let (mut second, mut micros, mut is_truncated) = (0, 0, false);
        if self.symbol(&[':']).is_some() {
            second = self.number(2, 2)?;
            if self.symbol(&['.', ',']).is_some() {
                let digits = self.take(|c| c.is_ascii_digit());
                let (kept, dropped) = digits.split_at(digits.len().min(6));
                micros = kept.parse::<u32>().ok()? * 10u32.pow(6 - kept.len() as u32);
                is_truncated = dropped.bytes().any(|digit| digit != b'0');
            }
        }
        let mut ahead = *self;
        ahead.skip_spaces();
        let word = ahead.take(|c| c.is_ascii_alphabetic());
        let is_pm = word.eq_ignore_ascii_case("pm");
        if (is_pm || word.eq_ignore_ascii_case("am")) && (1..=12).contains(&hour) {
            hour = hour % 12 + if is_pm { 12 } else { 0 };
            *self = ahead;
        }
        Some((NaiveTime::from_hms_micro_opt(hour, minute, second, micros)?, is_truncated))
    }

    /// Parses the rest as a UTC offset.
    fn offset_seconds(mut self) -> Option<i64> {
        self.skip_spaces();
        if !matches!(self.take(|c| c.is_ascii_alphabetic()), "" | "Z" | "z" | "UTC" | "GMT") {
            return None;
        }
        if self.0.is_empty() {
            return Some(0);
        }
        let sign = if self.symbol(&['+', '-', '−'])? == '+' { 1 } else { -1 };
        let (hours, minutes) = match self.number(4, 4) {
            Some(both) => (both / 100, both % 100),
            None => (self.number(1, 2)?, if self.symbol(&[':']).is_some() { self.number(2, 2)? } else { 0 }),
        };
        // Go and Java append the zone's name.
        let is_abbreviation = |name: &str| name.len() <= 5 && name.bytes().all(|byte| byte.is_ascii_uppercase());
        let is_end = self.0.is_empty()
            || self.0.strip_prefix(' ').is_some_and(is_abbreviation)
            || (self.0.starts_with('[') && self.0.ends_with(']'));
        (is_end && hours < 24 && minutes < 60).then_some(sign * i64::from(hours * 3600 + minutes * 60))
    }

    fn month_name(&mut self) -> Option<u32> {
        let mut ahead = *self;
        let word = Some(ahead.take(|c| c.is_ascii_alphabetic())).filter(|word| !word.is_empty())?;
        let is_month = |month: &&str| month.eq_ignore_ascii_case(word) || month[..3].eq_ignore_ascii_case(word);
        let index = MONTHS.iter().position(is_month)?;
        *self = ahead;
        Some(index as u32 + 1)
    }

    /// Consumes a run of digits if its length is within the bounds.
    #[inline(always)]
    fn number(&mut self, min: usize, max: usize) -> Option<u32> {
        let (mut number, mut length) = (0, 0);
        for digit in self.0.bytes().take_while(u8::is_ascii_digit).take(max + 1) {
            (number, length) = (10 * number + u32::from(digit - b'0'), length + 1);
        }
        (min..=max).contains(&length).then_some(())?;
        self.0 = &self.0[length..];
        Some(number)
    }

    #[inline(always)]
    fn symbol(&mut self, any_of: &[char]) -> Option<char> {
        let symbol = self.0.chars().next().filter(|c| any_of.contains(c))?;
        self.0 = &self.0[symbol.len_utf8()..];
        Some(symbol)
    }

    fn skip_spaces(&mut self) {
        self.take(|c| matches!(c, ' ' | '\u{a0}' | '\u{202f}'));
    }

    fn take(&mut self, matches: impl Fn(char) -> bool) -> &'a str {
        let (taken, rest) = self.0.split_at(self.0.find(|c| !matches(c)).unwrap_or(self.0.len()));
        self.0 = rest;
        taken
    }
}

/// A date in a format other than ISO 8601. The year range keeps part and build numbers from becoming dates.
fn recent_date(year: u32, month: u32, day: u32) -> Option<NaiveDate> {
    NaiveDate::from_ymd_opt(year as i32, month, day).filter(|_| (1900..2200).contains(&year))
}
