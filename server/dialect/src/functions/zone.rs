//! Time zone functions. They read no settings: the session time zone is passed as an argument.

use std::ops::Range;
use std::str::FromStr;

use arrow::array::{ArrayRef, TimestampMicrosecondArray};
use chrono::{DateTime, Datelike, Duration, LocalResult, NaiveDateTime, Offset, TimeZone, Timelike};
use chrono_tz::{TZ_VARIANTS, Tz};
use unum_proto::model::SqlSession;

use crate::functions::calendar::{YEAR_MAX, time_of_micros};
use crate::functions::definition::{Argument, Call, Definition, Outcome, Stop, some};
use crate::functions::interval::{SECOND, micros_of};
use crate::functions::kernel::Batch;
use crate::functions::returns::{second_digits, unit_digits};
use crate::numbers::{self, Numbers, Values};
use crate::types::Type;
use crate::value::{Decimal, Value, datetime_text, parse_instant};
use crate::variables;

pub(crate) static FUNCTIONS: &[Definition] = &[
    Definition::new("unix_timestamp_in", "unix_timestamp(time)", (2, 2), unix_timestamp_type, unix_timestamp)
        .with_kernel(unix_timestamps),
    Definition::new("from_unixtime_in", "from_unixtime(seconds)", (2, 2), from_unixtime_type, from_unixtime)
        .with_kernel(from_unixtimes),
    Definition::new("convert_tz", "convert_tz(time, from, to)", (3, 3), |args| datetime_type(args, 0), convert_tz),
    Definition::new(
        "to_session_zone",
        "to_session_zone(zone, time)",
        (2, 2),
        |args| datetime_type(args, 1),
        |call| {
            let (zone, time) = (zone(call, 0)?, call.datetime(1)?.0);
            datetime(call, some(zone.local(time))?)
        },
    )
    .with_kernel(|batch| batch.datetimes(shifted(batch, &batch.times(1)?.0, Zone::local)?)),
    Definition::new(
        "from_session_zone",
        "from_session_zone(zone, time)",
        (2, 2),
        |args| datetime_type(args, 1),
        |call| {
            let (zone, time) = (zone(call, 0)?, call.datetime(1)?.0);
            datetime(call, some(zone.utc(time))?)
        },
    )
    .with_kernel(|batch| batch.datetimes(shifted(batch, &batch.times(1)?.0, Zone::utc)?)),
];

/// Applies [`Zone::local_text`] to a string, which may be JSON. Other values are unchanged.
pub(crate) static LOCAL_TEXT: Definition = Definition::new(
    "#local_text",
    "local_text(zone, text)",
    (2, 2),
    |args| args[1].data_type,
    |call| {
        let value = call.value(1)?;
        Ok(match (zone(call, 0)?.local_text(call.text(1)?.trim_matches('"')), value) {
            (None, _) => value.clone().into_owned(),
            (Some(local), Value::Json(_)) => Value::Json(format!("\"{local}\"").into()),
            (Some(local), _) => Value::text(local),
        })
    },
);

/// The largest Unix timestamp that MySQL 8.4 converts (in January 3001).
const SECONDS_MAX: i64 = 32_536_771_199;
const UNIX_MICROS: Range<i64> = 0..(SECONDS_MAX + 1) * SECOND;

/// A time zone.
#[derive(Debug, Clone, Copy)]
pub enum Zone {
    /// A fixed offset, in seconds east of UTC.
    Fixed(i64),
    /// A zone from the IANA database.
    Named(Tz),
}

impl Zone {
    /// Parses an offset from `-13:59` to `+14:00`, `SYSTEM` (UTC), or a case-insensitive zone name.
    pub fn parse(name: &str) -> Option<Self> {
        if name.starts_with(['+', '-']) {
            return offset(name).map(Self::Fixed);
        }
        if name.eq_ignore_ascii_case("SYSTEM") || name.eq_ignore_ascii_case("UTC") {
            return Some(Self::Fixed(0));
        }
        let known = || TZ_VARIANTS.iter().copied().find(|zone| zone.name().eq_ignore_ascii_case(name));
        Tz::from_str(name).ok().or_else(known).map(Self::Named)
    }

    /// A session's zone.
    pub fn of_session(session: &SqlSession) -> Self {
        Self::parse(variables::time_zone(session)).unwrap_or(Self::Fixed(0))
    }

    /// Converts UTC to local time.
    pub(crate) fn local(self, utc: NaiveDateTime) -> Option<NaiveDateTime> {
        let ahead = match self {
            Self::Fixed(seconds) => seconds,
            Self::Named(zone) => zone.offset_from_utc_datetime(&utc).fix().local_minus_utc().into(),
        };
        utc.checked_add_signed(Duration::seconds(ahead))
    }

    /// Converts a text that has a UTC offset to local time.
    pub(crate) fn local_text(self, text: &str) -> Option<String> {
        let (utc, digits) = parse_instant(text)?;
        Some(datetime_text(self.local(utc)?, digits))
    }

    /// Converts local time to UTC. An ambiguous time maps to its first occurrence, and a time in a daylight saving gap
    /// maps to the transition.
    pub fn utc(self, local: NaiveDateTime) -> Option<NaiveDateTime> {
        let zone = match self {
            Self::Fixed(seconds) => return local.checked_sub_signed(Duration::seconds(seconds)),
            Self::Named(zone) => zone,
        };
        match zone.from_local_datetime(&local) {
            LocalResult::Single(time) | LocalResult::Ambiguous(time, _) => Some(time.naive_utc()),
            LocalResult::None => {
                // The number of 15-minute steps to search for the end of a gap in local time. Such gaps are multiples
                // of 15 minutes and last at most a day.
                const QUARTERS: i64 = 4 * 25;
                let past = Duration::seconds(i64::from(local.num_seconds_from_midnight()) % 900)
                    + Duration::nanoseconds(i64::from(local.nanosecond()));
                let quarter = local.checked_sub_signed(past)?;
                (1..=QUARTERS).find_map(|quarters| {
                    let later = quarter.checked_add_signed(Duration::minutes(15 * quarters))?;
                    zone.from_local_datetime(&later).earliest().map(|time| time.naive_utc())
                })
            }
        }
    }
}

/// Parses an offset such as `+02:00` into seconds east of UTC.
fn offset(name: &str) -> Option<i64> {
    let (hours, minutes) = name.get(1..)?.split_once(':')?;
    let number = |digits: &str, lengths: std::ops::RangeInclusive<usize>| {
        let plain = lengths.contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit());
        plain.then(|| digits.parse::<i64>().ok())?
    };
    let (hours, minutes) = (number(hours, 1..=2)?, number(minutes, 2..=2)?);
    let seconds = (minutes < 60).then_some(hours * 3_600 + minutes * 60)?;
    let seconds = if name.starts_with('-') { -seconds } else { seconds };
    (-13 * 3_600 - 59 * 60..=14 * 3_600).contains(&seconds).then_some(seconds)
}

/// Parses argument `at` as a time zone. An unknown zone makes the function return NULL.
fn zone(call: &Call<'_>, at: usize) -> Result<Zone, Stop> {
    some(Zone::parse(&call.text(at)?))
}

/// Converts times between UTC and the zone in the first argument.
fn shifted(
    batch: &Batch<'_>,
    times: &TimestampMicrosecondArray,
    convert: impl Fn(Zone, NaiveDateTime) -> Option<NaiveDateTime>,
) -> Option<TimestampMicrosecondArray> {
    let zone = zone(batch.constants, 0).ok()?;
    let converted = |micros| Some(convert(zone, time_of_micros(micros))?.and_utc().timestamp_micros());
    Some(match zone {
        Zone::Fixed(_) => {
            let shift = converted(0)?;
            times.unary(|micros| micros + shift)
        }
        Zone::Named(_) => times.unary_opt(converted),
    })
}

fn datetime_type(args: &[Argument], at: usize) -> Type {
    Type::DateTime(second_digits(args.get(at)))
}

/// Returns NULL if the zone conversion left the supported range of years.
fn datetime(call: &Call<'_>, time: NaiveDateTime) -> Outcome {
    if !(0..=YEAR_MAX).contains(&time.year()) {
        return Err(Stop::Null);
    }
    Ok(Value::DateTime(time, call.returns.second_digits()))
}

/// BIGINT if the argument has no fractional seconds, otherwise DECIMAL.
fn unix_timestamp_type(args: &[Argument]) -> Type {
    match second_digits(args.get(1)) {
        0 => Type::Int,
        digits => Type::decimal(11, digits),
    }
}

/// Returns 0 outside MySQL's timestamp range.
fn unix_micros(micros: i64) -> i64 {
    if UNIX_MICROS.contains(&micros) { micros } else { 0 }
}

fn unix_timestamps(batch: &Batch<'_>) -> Option<ArrayRef> {
    let (_, micros, nulls) = shifted(batch, &batch.times(1)?.0, Zone::utc)?.into_parts();
    let micros = micros.iter().map(|micros| unix_micros(*micros));
    let values = match batch.constants.returns {
        Type::Int => Values::Int(micros.map(|micros| micros / SECOND).collect()),
        _ => Values::Exact(micros.map(i128::from).collect(), 6),
    };
    Numbers { values, nulls }.into_column(batch.constants.returns)
}

fn unix_timestamp(call: &Call<'_>) -> Outcome {
    let (time, _) = call.datetime(1)?;
    let has_offset = call.any(1).is_textual() && parse_instant(call.text(1)?.trim_matches('"')).is_some();
    let zone = if has_offset { Zone::Fixed(0) } else { zone(call, 0)? };
    let micros = unix_micros(some(zone.utc(time))?.and_utc().timestamp_micros());
    Ok(match call.returns {
        Type::Decimal(_, scale) => Value::Decimal(Decimal::narrow(micros.into(), 6).truncated(scale)),
        _ => Value::Int(micros / SECOND),
    })
}

/// The return type of `FROM_UNIXTIME`: a DATETIME whose precision follows the argument's scale. Doubles and strings
/// give the maximum precision.
fn from_unixtime_type(args: &[Argument]) -> Type {
    Type::DateTime(args.get(1).map_or(0, |arg| unit_digits(arg.data_type.second_digits())))
}

fn from_unixtime(call: &Call<'_>) -> Outcome {
    let (zone, seconds) = (zone(call, 0)?, call.decimal(1)?);
    if seconds.is_negative() {
        return Err(Stop::Null);
    }
    let micros = some(micros_of(seconds).and_then(|micros| i64::try_from(micros).ok()))?;
    if micros / SECOND > SECONDS_MAX {
        return Err(Stop::Null);
    }
    let utc = some(DateTime::from_timestamp_micros(micros))?.naive_utc();
    datetime(call, some(zone.local(utc))?)
}

fn from_unixtimes(batch: &Batch<'_>) -> Option<ArrayRef> {
    let Numbers { values, nulls } = batch.numbers(1).filter(|seconds| seconds.values.scale() <= 6)?;
    let in_range = |micros: &i128| i64::try_from(*micros).ok().filter(|micros| UNIX_MICROS.contains(micros));
    let utc = TimestampMicrosecondArray::new(numbers::all(values.unscaled(6)?.iter().map(in_range))?, nulls);
    batch.datetimes(shifted(batch, &utc, Zone::local)?)
}

/// Returns the time unchanged if it is outside the timestamp range in UTC.
fn convert_tz(call: &Call<'_>) -> Outcome {
    let (time, from, to) = (call.datetime(0)?.0, zone(call, 1)?, zone(call, 2)?);
    let utc = some(from.utc(time))?;
    if !(1..=SECONDS_MAX).contains(&utc.and_utc().timestamp()) {
        return datetime(call, time);
    }
    datetime(call, some(to.local(utc))?)
}
