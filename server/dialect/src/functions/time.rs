//! Functions that construct dates and times and extract their fields.
//!
//! They do not read the clock, so `lower::dates` adds the date to a TIME. Arithmetic is in `time_arithmetic` and time
//! zones are in `zone`.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use arrow::datatypes::Date32Type;
use chrono::{Datelike, NaiveDate, Timelike};

use crate::functions::definition::{Argument, Call, Definition, Outcome, Stop, some};
use crate::functions::interval::{DAY, SECOND};
use crate::functions::kernel::{Batch, Times};
use crate::functions::time_format::joined;
use crate::functions::{calendar, interval, returns, time_format};
use crate::types::Type;
use crate::value::{Clock, Decimal, TIME_MICROS_MAX, Value, is_timestamp};

/// Defines a function that computes a number from a date.
macro_rules! of_date {
    ($name:literal, $of:expr) => {
        Definition::new($name, concat!($name, "(date)"), (1, 1), returns::int, |call| int($of(call.date(0)?)))
            .with_kernel(|batch| batch.times(0)?.map(|micros| i64::from($of(calendar::date_of_micros(micros)))))
    };
}

/// Defines a function that computes a number from a TIME, or from the time of day.
macro_rules! of_clock {
    ($name:literal, $of:expr) => {
        Definition::new($name, concat!($name, "(time)"), (1, 1), returns::int, |call| int($of(call.time(0)?.0)))
            .with_kernel(|batch| batch.times(0)?.map(|micros| $of(Clock::clamped(micros.rem_euclid(DAY)))))
    };
}

pub(crate) static FUNCTIONS: &[Definition] = &[
    of_date!("year", |date: NaiveDate| date.year()),
    of_date!("quarter", |date: NaiveDate| date.month0() / 3 + 1),
    of_date!("month", |date: NaiveDate| date.month()),
    of_date!("day", |date: NaiveDate| date.day()),
    of_date!("dayofmonth", |date: NaiveDate| date.day()),
    of_date!("dayofweek", |date: NaiveDate| date.weekday().number_from_sunday()),
    of_date!("dayofyear", |date: NaiveDate| date.ordinal()),
    of_date!("weekday", |date: NaiveDate| date.weekday().num_days_from_monday()),
    Definition::new("week", "week(date[, mode])", (1, 2), returns::int, |call| {
        int(calendar::week(call.date(0)?, week_mode(call)).0)
    }),
    of_date!("weekofyear", |date| calendar::week(date, 3).0),
    Definition::new("yearweek", "yearweek(date[, mode])", (1, 2), returns::int, yearweek),
    of_clock!("hour", |clock: Clock| clock.parts().0),
    of_clock!("minute", |clock: Clock| clock.parts().1),
    of_clock!("second", |clock: Clock| clock.parts().2),
    of_clock!("microsecond", |clock: Clock| clock.parts().3),
    Definition::new("dayname", "dayname(date)", (1, 1), returns::text, |call| {
        Ok(Value::text(calendar::weekday_name(call.date(0)?)))
    }),
    Definition::new("monthname", "monthname(date)", (1, 1), returns::text, |call| {
        Ok(Value::text(calendar::month_name(call.date(0)?)))
    }),
    Definition::new("last_day", "last_day(date)", (1, 1), returns::date, |call| {
        Ok(Value::Date(some(calendar::last_day(call.date(0)?))?))
    }),
    Definition::new("date", "date(time)", (1, 1), returns::date, |call| Ok(Value::Date(call.date(0)?)))
        .with_kernel(dates),
    Definition::new("time", "time(time)", (1, 1), returns::time, |call| clock(call, call.time(0)?.0)),
    Definition::new("timestamp", "timestamp(date[, time])", (1, 2), timestamp_type, timestamp),
    of_date!("to_days", calendar::day_number),
    Definition::new("from_days", "from_days(days)", (1, 1), returns::date, |call| {
        Ok(Value::Date(some(calendar::date_of_number(call.int(0)?))?))
    }),
    Definition::new("to_seconds", "to_seconds(time)", (1, 1), returns::int, to_seconds),
    of_clock!("time_to_sec", |clock: Clock| clock.micros() / SECOND),
    Definition::new("sec_to_time", "sec_to_time(seconds)", (1, 1), sec_to_time_type, sec_to_time),
    Definition::new("makedate", "makedate(year, day)", (2, 2), returns::date, makedate),
    Definition::new("maketime", "maketime(hours, minutes, seconds)", (3, 3), maketime_type, maketime),
    Definition::new("date_format", "date_format(time, format)", (2, 2), returns::text, date_format)
        .with_kernel(date_formats),
    Definition::new("time_format", "time_format(time, format)", (2, 2), returns::text, time_formatted),
    Definition::new("get_format", "get_format(DATE, standard)", (2, 2), returns::text, get_format),
    Definition::new("str_to_date", "str_to_date(text, format)", (2, 2), str_to_date_type, str_to_date),
];

fn int(number: impl Into<i64>) -> Outcome {
    Ok(Value::Int(number.into()))
}

fn dates(batch: &Batch<'_>) -> Option<ArrayRef> {
    Some(Arc::new(batch.times(0)?.0.unary::<_, Date32Type>(|micros| micros.div_euclid(DAY) as i32)))
}

/// Returns a TIME with the precision of the declared return type.
pub(crate) fn clock(call: &Call<'_>, clock: Clock) -> Outcome {
    Ok(Value::Time(clock, call.returns.second_digits()))
}

/// Whether to interpret a value as a DATETIME where a TIME is also accepted.
pub(crate) fn is_datetime(value: &Value<'_>) -> bool {
    match value {
        Value::Date(_) | Value::DateTime(..) => true,
        Value::Time(..) => false,
        _ => value.to_text().is_some_and(|text| is_timestamp(&text)),
    }
}

fn week_mode(call: &Call<'_>) -> i64 {
    // As in MySQL, a missing or NULL mode means 0.
    call.any(1).to_i64().unwrap_or(0) & 7
}

/// Returns the year and week as `YYYYWW`. Days before week 1 belong to the last week of the previous year, so the week
/// is never 0.
fn yearweek(call: &Call<'_>) -> Outcome {
    let (week, year) = calendar::week(call.date(0)?, week_mode(call) | 2);
    int(i64::from(year) * 100 + i64::from(week))
}

fn timestamp_type(args: &[Argument]) -> Type {
    Type::DateTime(args.iter().map(|arg| returns::second_digits(Some(arg))).max().unwrap_or(0))
}

fn timestamp(call: &Call<'_>) -> Outcome {
    let (time, _) = call.datetime(0)?;
    let added = match call.count() {
        1 => Clock::ZERO,
        // The second argument must be a duration, not a date.
        _ if is_datetime(call.value(1)?) => return Err(Stop::Null),
        _ => call.time(1)?.0,
    };
    let time = some(calendar::later(time, added.micros().into()))?;
    Ok(Value::DateTime(time, call.returns.second_digits()))
}

fn to_seconds(call: &Call<'_>) -> Outcome {
    let (time, _) = call.datetime(0)?;
    int(calendar::day_number(time.date()) * 86_400 + i64::from(time.num_seconds_from_midnight()))
}

/// The return type of `SEC_TO_TIME`. A string or double argument gives the maximum fractional-second precision.
fn sec_to_time_type(args: &[Argument]) -> Type {
    Type::Time(args.first().map_or(0, |arg| returns::unit_digits(arg.data_type.second_digits())))
}

/// Converts seconds to a TIME, saturating at the ends of its range.
fn clock_of_seconds(seconds: Decimal) -> Clock {
    let longest = if seconds.is_negative() { -TIME_MICROS_MAX } else { TIME_MICROS_MAX };
    Clock::clamped(interval::micros_of(seconds).and_then(|micros| i64::try_from(micros).ok()).unwrap_or(longest))
}

fn sec_to_time(call: &Call<'_>) -> Outcome {
    let number = call.number(0)?;
    let seconds = call.decimal(0).unwrap_or(if number.to_f64() < 0.0 { i64::MIN.into() } else { i64::MAX.into() });
    clock(call, clock_of_seconds(seconds))
}

/// Builds a date from a year and a day of the year. Years below 100 map to 1970 through 2069.
fn makedate(call: &Call<'_>) -> Outcome {
    let (year, day) = (call.int(0)?, call.int(1)?);
    if !(0..=i64::from(calendar::YEAR_MAX)).contains(&year) || day <= 0 {
        return Err(Stop::Null);
    }
    let year = i32::try_from(calendar::full_year(year)).map_err(|_| Stop::Null)?;
    let first = calendar::day_number(some(NaiveDate::from_ymd_opt(year, 1, 1))?);
    Ok(Value::Date(some(first.checked_add(day - 1).and_then(calendar::date_of_number))?))
}

fn maketime_type(args: &[Argument]) -> Type {
    Type::Time(args.get(2).map_or(0, |arg| returns::unit_digits(arg.data_type.second_digits())))
}

fn maketime(call: &Call<'_>) -> Outcome {
    let (hours, minutes, seconds) = (call.whole(0)?, call.int(1)?, call.decimal(2)?);
    if !(0..60).contains(&minutes) || seconds.is_negative() || seconds >= Decimal::from(60_i64) {
        return Err(Stop::Null);
    }
    let sign = if hours < 0 { -1 } else { 1 };
    let whole = hours.saturating_abs().saturating_mul(3_600).saturating_add(i128::from(minutes) * 60);
    let micros = whole.saturating_mul(i128::from(SECOND)).saturating_add(some(interval::micros_of(seconds))?);
    let longest = i128::from(TIME_MICROS_MAX);
    clock(call, Clock::clamped(i64::try_from(sign * micros.min(longest)).unwrap_or(TIME_MICROS_MAX)))
}

fn date_format(call: &Call<'_>) -> Outcome {
    formatted(call, call.datetime(0)?.0.into())
}

fn date_formats(batch: &Batch<'_>) -> Option<ArrayRef> {
    let (Times(times), format) = (batch.times(0)?, format_of(batch.constants).ok()?);
    batch.write_texts(times.nulls(), |row, out| {
        some(time_format::push(calendar::time_of_micros(times.value(row)).into(), &format, out))
    })
}

fn time_formatted(call: &Call<'_>) -> Outcome {
    formatted(call, call.time(0)?.0.into())
}

fn format_of<'a>(call: &Call<'a>) -> Result<Cow<'a, str>, Stop> {
    let format = call.text(1)?;
    // The longest expansion of a specifier is `%W` to `Wednesday`.
    call.allow(format.len().saturating_mul(6))?;
    if format.is_empty() { Err(Stop::Null) } else { Ok(format) }
}

fn formatted(call: &Call<'_>, moment: time_format::Moment) -> Outcome {
    let format = format_of(call)?;
    let mut text = String::with_capacity(format.len() + 8);
    some(time_format::push(moment, &format, &mut text))?;
    Ok(Value::text(text))
}

/// Returns the format string for a standard such as `USA` or `EUR`, or NULL if the standard is unknown.
fn get_format(call: &Call<'_>) -> Outcome {
    let (kind, place) = (call.text(0)?.to_ascii_uppercase(), call.text(1)?.to_ascii_uppercase());
    let [usa, jis, eur, internal] = match kind.as_str() {
        "DATE" => ["%m.%d.%Y", "%Y-%m-%d", "%d.%m.%Y", "%Y%m%d"],
        "TIME" => ["%h:%i:%s %p", "%H:%i:%s", "%H.%i.%s", "%H%i%s"],
        _ => ["%Y-%m-%d %H.%i.%s", "%Y-%m-%d %H:%i:%s", "%Y-%m-%d %H.%i.%s", "%Y%m%d%H%i%s"],
    };
    Ok(Value::text(match place.as_str() {
        "USA" => usa,
        "JIS" | "ISO" => jis,
        "EUR" => eur,
        "INTERNAL" => internal,
        _ => return Err(Stop::Null),
    }))
}

/// Infers the type from a constant format. A non-constant format gives DATETIME.
fn str_to_date_type(args: &[Argument]) -> Type {
    match args
        .get(1)
        .and_then(|format| format.constant.as_ref())
        .map(|format| format.to_text().map(|f| time_format::format_type(&f)))
    {
        Some(Some(known)) => known,
        _ => Type::DateTime(6),
    }
}

fn str_to_date(call: &Call<'_>) -> Outcome {
    let (text, format) = (call.text(0)?, call.text(1)?);
    let (date, time) = some(time_format::parse_format(&text, &format))?;
    match call.returns {
        Type::Time(_) => clock(call, time),
        Type::Date => Ok(Value::Date(some(date)?)),
        _ => Ok(Value::DateTime(some(joined(some(date)?, time))?, call.returns.second_digits())),
    }
}
