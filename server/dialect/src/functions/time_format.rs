//! Formatting and parsing with the format specifiers of DATE_FORMAT, TIME_FORMAT and STR_TO_DATE. Pure functions.

use chrono::{Datelike, NaiveDate, NaiveDateTime, Timelike};

use crate::functions::calendar;
use crate::functions::calendar::{MONTHS, WEEKDAYS, month_name, week, weekday_name};
use crate::types::Type;
use crate::value::Clock;

/// A value to format: a time with an optional date.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    date: Option<NaiveDate>,
    clock: Clock,
}

impl From<NaiveDateTime> for Moment {
    fn from(time: NaiveDateTime) -> Self {
        Self { date: Some(time.date()), clock: Clock::of_day(time.time()) }
    }
}

impl From<Clock> for Moment {
    fn from(clock: Clock) -> Self {
        Self { date: None, clock }
    }
}

/// Appends a value, formatted with MySQL's specifiers, which differ from `strftime`. Returns `None` if a specifier
/// requires a date and there is none.
pub(crate) fn push(moment: Moment, format: &str, out: &mut String) -> Option<()> {
    if moment.clock < Clock::ZERO {
        out.push('-');
    }
    push_specifiers(moment, format, out)
}

fn push_specifiers(moment: Moment, format: &str, out: &mut String) -> Option<()> {
    let mut letters = format.chars();
    while let Some(c) = letters.next() {
        match c {
            '%' => push_letter(moment, letters.next().unwrap_or('%'), out)?,
            c => out.push(c),
        }
    }
    Some(())
}

#[inline]
fn push_letter(moment: Moment, letter: char, out: &mut String) -> Option<()> {
    let hours = || moment.clock.parts().0;
    let hour12 = || (hours() % 24 + 11) % 12 + 1;
    let year = || moment.date.map_or(0, |date| date.year());
    let month = || moment.date.map_or(0, |date| date.month());
    let day = || moment.date.map_or(0, |date| date.day());
    match letter {
        'a' => out.push_str(weekday_name(moment.date?).get(..3)?),
        'b' => out.push_str(month_name(moment.date?).get(..3)?),
        'c' => push_number(month(), 1, out),
        'D' => {
            push_number(day(), 1, out);
            out.push_str(ordinal_suffix(day()));
        }
        'd' => push_number(day(), 2, out),
        'e' => push_number(day(), 1, out),
        'f' => push_number(moment.clock.parts().3, 6, out),
        'H' => push_number(hours(), 2, out),
        'h' | 'I' => push_number(hour12(), 2, out),
        'i' => push_number(moment.clock.parts().1, 2, out),
        'j' => push_number(moment.date?.ordinal(), 3, out),
        'k' => push_number(hours(), 1, out),
        'l' => push_number(hour12(), 1, out),
        'M' => out.push_str(month_name(moment.date?)),
        'm' => push_number(month(), 2, out),
        'p' => out.push_str(if hours() % 24 < 12 { "AM" } else { "PM" }),
        'r' => push_specifiers(moment, "%h:%i:%s %p", out)?,
        'S' | 's' => push_number(moment.clock.parts().2, 2, out),
        'T' => push_specifiers(moment, "%H:%i:%s", out)?,
        'U' => push_number(week(moment.date?, 0).0, 2, out),
        'u' => push_number(week(moment.date?, 1).0, 2, out),
        'V' => push_number(week(moment.date?, 2).0, 2, out),
        'v' => push_number(week(moment.date?, 3).0, 2, out),
        'W' => out.push_str(weekday_name(moment.date?)),
        'w' => push_number(moment.date?.weekday().num_days_from_sunday(), 1, out),
        'X' => push_number(week(moment.date?, 2).1, 4, out),
        'x' => push_number(week(moment.date?, 3).1, 4, out),
        'Y' => push_number(year(), 4, out),
        'y' => push_number(year().rem_euclid(100), 2, out),
        // MySQL prints an unknown specifier literally.
        other => out.push(other),
    }
    Some(())
}

/// Appends a number with at least `width` digits. The usual ones avoid `format!`, which is many times slower.
#[inline(always)]
fn push_number(number: impl Into<i64>, width: u32, out: &mut String) {
    match number.into() {
        number if (0..10_i64.pow(width)).contains(&number) => {
            for place in (0..width).rev() {
                out.push(char::from(b'0' + (number as u32 / 10_u32.pow(place) % 10) as u8));
            }
        }
        number => out.push_str(&format!("{number:0width$}", width = width as usize)),
    }
}

fn ordinal_suffix(day: u32) -> &'static str {
    match day {
        11..=13 => "th",
        _ => match day % 10 {
            1 => "st",
            2 => "nd",
            3 => "rd",
            _ => "th",
        },
    }
}

/// The type that a format parses to: DATE, TIME or DATETIME.
pub(crate) fn format_type(format: &str) -> Type {
    const DATE: &str = "MVUXYWabcjmvuxyDdew";
    const TIME: &str = "fHISThiklprs";
    let letters = || format.split('%').skip(1).filter_map(|behind| behind.chars().next());
    let (has_date, has_time) = (letters().any(|c| DATE.contains(c)), letters().any(|c| TIME.contains(c)));
    let digits = if letters().any(|c| c == 'f') { 6 } else { 0 };
    match (has_date, has_time) {
        (true, true) => Type::DateTime(digits),
        (false, true) => Type::Time(digits),
        _ => Type::Date,
    }
}

/// The date and time fields parsed so far.
#[derive(Debug, Default)]
struct Read {
    year: i64,
    month: i64,
    day: i64,
    hour: i64,
    minute: i64,
    second: i64,
    micros: i64,
    /// Whether the hour uses the 12-hour clock.
    hour_of_half: bool,
    afternoon: bool,
    day_of_year: i64,
    /// The day of the week, where Monday is 1.
    weekday: i64,
    week: Option<i64>,
    week_year: Option<i64>,
    sunday_first: bool,
    strict_week: bool,
}

/// The remaining input.
struct Rest<'a>(&'a str);

impl<'a> Rest<'a> {
    /// Consumes up to `most` digits. Returns their value and count.
    fn number(&mut self, most: usize) -> Option<(i64, usize)> {
        let length = self.0.bytes().take(most).take_while(u8::is_ascii_digit).count();
        let (digits, rest) = self.0.split_at(length);
        self.0 = rest;
        Some((digits.parse().ok()?, length))
    }

    fn two(&mut self) -> Option<i64> {
        self.number(2).map(|(number, _)| number)
    }

    /// Consumes one of `names`, abbreviated to `length` letters, and returns its 1-based index.
    fn name(&mut self, names: &[&str], length: usize) -> Option<i64> {
        for (at, name) in (1..).zip(names) {
            let name = name.get(..length.min(name.len()))?;
            if self.0.get(..name.len()).is_some_and(|head| head.eq_ignore_ascii_case(name)) {
                self.0 = self.0.get(name.len()..)?;
                return Some(at);
            }
        }
        None
    }

    fn skip(&mut self, what: impl Fn(char) -> bool) {
        self.0 = self.0.trim_start_matches(what);
    }
}

/// Parses `text` for `STR_TO_DATE`. Fields missing at the end default to 0, and trailing text is ignored. Returns
/// `None` on a mismatch or an invalid date or time.
pub(crate) fn parse_format(text: &str, format: &str) -> Option<(Option<NaiveDate>, Clock)> {
    let mut read = Read::default();
    read_format(&mut Rest(text), format, &mut read)?;
    if read.hour_of_half {
        (1..=12).contains(&read.hour).then_some(())?;
        read.hour = read.hour % 12 + if read.afternoon { 12 } else { 0 };
    }
    let in_range = read.hour < 24 && read.minute < 60 && read.second < 60;
    let seconds = in_range.then_some(read.hour * 3_600 + read.minute * 60 + read.second)?;
    Some((date_of(&read), Clock::clamped(seconds * 1_000_000 + read.micros)))
}

fn date_of(read: &Read) -> Option<NaiveDate> {
    let year = i32::try_from(read.year).ok()?;
    if read.day_of_year > 0 {
        let first = calendar::day_number(NaiveDate::from_ymd_opt(year, 1, 1)?);
        return calendar::date_of_number(first + read.day_of_year - 1);
    }
    if let (Some(week), 1..) = (read.week, read.weekday) {
        return date_of_week(read, week);
    }
    NaiveDate::from_ymd_opt(year, u32::try_from(read.month).ok()?, u32::try_from(read.day).ok()?)
}

/// Computes the date from a year, week number and weekday.
fn date_of_week(read: &Read, week: i64) -> Option<NaiveDate> {
    // Strict week numbers (`%V`, `%v`) require the week-based year.
    let year = if read.strict_week { read.week_year? } else { read.year };
    let first = calendar::day_number(NaiveDate::from_ymd_opt(i32::try_from(year).ok()?, 1, 1)?);
    // The weekday of January 1, where 0 is the first day of the week.
    let weekday = (first + if read.sunday_first { 6 } else { 5 }) % 7;
    let days = match read.sunday_first {
        true => (if weekday == 0 { 0 } else { 7 }) - weekday + (week - 1) * 7 + read.weekday % 7,
        false => (if weekday <= 3 { 0 } else { 7 }) - weekday + (week - 1) * 7 + read.weekday - 1,
    };
    calendar::date_of_number(first + days)
}

fn read_format(rest: &mut Rest<'_>, format: &str, read: &mut Read) -> Option<()> {
    let mut letters = format.chars();
    while let Some(c) = letters.next() {
        rest.skip(char::is_whitespace);
        if rest.0.is_empty() {
            break;
        }
        match (c, letters.clone().next()) {
            ('%', Some(letter)) => {
                letters.next();
                read_letter(rest, letter, read)?;
            }
            (c, _) if c.is_whitespace() => {}
            (c, _) => rest.0 = rest.0.strip_prefix(c)?,
        }
    }
    Some(())
}

fn read_letter(rest: &mut Rest<'_>, letter: char, read: &mut Read) -> Option<()> {
    match letter {
        'Y' => {
            let (year, length) = rest.number(4)?;
            read.year = if length <= 2 { calendar::full_year(year) } else { year };
        }
        'y' => read.year = calendar::full_year(rest.two()?),
        'm' | 'c' => read.month = rest.two()?,
        'M' => read.month = rest.name(&MONTHS, usize::MAX)?,
        'b' => read.month = rest.name(&MONTHS, 3)?,
        'd' | 'e' => read.day = rest.two()?,
        'D' => {
            read.day = rest.two()?;
            // Skip the ordinal suffix: `st`, `nd`, `rd` or `th`.
            rest.0 = rest.0.char_indices().nth(2).and_then(|(end, _)| rest.0.get(end..)).unwrap_or("");
        }
        'h' | 'I' | 'l' => {
            read.hour = rest.two()?;
            read.hour_of_half = true;
        }
        'H' | 'k' => read.hour = rest.two()?,
        'i' => read.minute = rest.two()?,
        's' | 'S' => read.second = rest.two()?,
        'f' => {
            let (number, length) = rest.number(6)?;
            read.micros = number * 10_i64.pow(u32::try_from(6 - length).ok()?);
        }
        'p' => {
            read.hour_of_half.then_some(())?;
            read.afternoon = rest.name(&["AM", "PM"], 2)? == 2;
        }
        'W' => read.weekday = rest.name(&WEEKDAYS, usize::MAX)?,
        'a' => read.weekday = rest.name(&WEEKDAYS, 3)?,
        'w' => {
            let (number, _) = rest.number(1)?;
            (number < 7).then_some(())?;
            read.weekday = if number == 0 { 7 } else { number };
        }
        'j' => (read.day_of_year, _) = rest.number(3)?,
        'U' | 'u' | 'V' | 'v' => {
            read.sunday_first = matches!(letter, 'U' | 'V');
            read.strict_week = matches!(letter, 'V' | 'v');
            let number = rest.two()?;
            (number <= 53 && !(read.strict_week && number == 0)).then_some(())?;
            read.week = Some(number);
        }
        'X' | 'x' => read.week_year = Some(rest.number(4)?.0),
        'r' => read_format(rest, "%I:%i:%S %p", read)?,
        'T' => read_format(rest, "%H:%i:%S", read)?,
        '.' => rest.skip(|c| c.is_ascii_punctuation()),
        '@' => rest.skip(char::is_alphabetic),
        '#' => rest.skip(|c| c.is_ascii_digit()),
        _ => return None,
    }
    Some(())
}

/// Combines a date and a time of day. Returns `None` if the result is out of range.
pub(crate) fn joined(date: NaiveDate, clock: Clock) -> Option<NaiveDateTime> {
    let time = date.and_hms_opt(0, 0, 0)?.checked_add_signed(chrono::Duration::microseconds(clock.micros()))?;
    (time.year() <= calendar::YEAR_MAX && time.nanosecond() < 1_000_000_000).then_some(time)
}
