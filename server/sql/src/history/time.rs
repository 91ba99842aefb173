//! Converts the values of `AS OF` clauses and function arguments to points in history.

use unum_dialect::functions::zone::Zone;
use unum_dialect::value::Value;
use unum_dialect::variables;

use super::samples::Point;
use crate::Error;
use crate::statement::history::timestamp;
use crate::tables::read_context::ReadContext;

/// Converts a value to a time. Without a UTC offset, the session's time zone applies.
pub(crate) fn time(view: &ReadContext, value: &Value<'_>) -> Result<Point, Error> {
    let zone = variables::time_zone(&view.session);
    // MySQL's conversion ignores trailing text, such as an offset, and would select another sample.
    if let Some(text) = value.to_text().filter(|_| value.is_textual()) {
        return timestamp(&text, zone).map(Point::Time);
    }
    let zone = Zone::parse(zone);
    let utc = value.to_datetime().and_then(|(local, _)| zone?.utc(local));
    utc.map(|utc| Point::Time(utc.and_utc().timestamp_micros())).ok_or_else(|| {
        Error::Invalid(format!(
            "{} is not a valid time; use '2026-01-31 03:12:00', FROM_UNIXTIME(seconds) or NOW() - INTERVAL 10 MINUTE",
            shown(value)
        ))
    })
}

/// Converts a value to a sample ID or revision.
pub(crate) fn number(value: &Value<'_>, what: &str) -> Result<u64, Error> {
    let number = value.to_text().and_then(|text| text.parse().ok());
    number.ok_or_else(|| {
        Error::Invalid(format!("{} is not a valid {what}; see information_schema.history_samples", shown(value)))
    })
}

pub(super) fn shown(value: &Value<'_>) -> String {
    const CHARS_MAX: usize = 64;
    value.to_text().map_or_else(|| "NULL".to_owned(), |text| format!("'{text:.CHARS_MAX$}'"))
}

/// Converts a value to a point in history. A number is a sample ID, even if a driver binds it as a string. Any other
/// value is a time.
pub(crate) fn point(view: &ReadContext, value: &Value<'_>) -> Result<Point, Error> {
    match value.to_text().is_some_and(|text| text.parse::<f64>().is_ok()) {
        true => number(value, "sample ID").map(Point::Sample),
        false => time(view, value),
    }
}
