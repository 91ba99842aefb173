//! Parsers for `CREATE SAMPLE`, `ALTER HISTORY`, `PURGE HISTORY`, `CREATE BASELINE` and `DROP BASELINE`.

use std::cmp::Ordering;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, TimeZone};
use sqlparser::tokenizer::Token;
use unum_catalog::history::Sample;
use unum_dialect::functions::zone::Zone;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::variables::Context;
use unum_proto::model::TableName;
use unum_proto::stored::{AlterHistory, TableNames};

use super::configure::parsed;
use super::drop_table::pushed_table;
use super::{Select, change_key};
use crate::Error;

pub(super) const DURATIONS: &[(&str, u64)] =
    &[("SECOND", 1), ("MINUTE", 60), ("HOUR", 3600), ("DAY", 86_400), ("WEEK", 604_800)];
const SIZES: &[(&str, u64)] = &[("KIB", 1 << 10), ("MIB", 1 << 20), ("GIB", 1 << 30), ("TIB", 1 << 40)];

/// A statement that changes the history.
#[derive(Debug)]
#[non_exhaustive]
pub struct HistoryStatement {
    /// The operation to perform.
    pub action: HistoryAction,
    /// Whether `EXCLUDE` may omit an excluded table.
    pub force: bool,
    /// The explicit idempotency key.
    pub change_key: Option<String>,
}

/// What a [`HistoryStatement`] does.
#[derive(Debug, PartialEq)]
pub enum HistoryAction {
    /// `CREATE SAMPLE`.
    CreateSample,
    /// `ALTER HISTORY`.
    Alter(AlterHistory),
    /// `PURGE HISTORY OF`.
    Purge(TableName),
    /// `CREATE BASELINE`.
    CreateBaseline {
        /// The baseline's name, in lowercase.
        name: String,
        /// The start of the range.
        from: SampleBound,
        /// The end of the range.
        to: SampleBound,
    },
    /// `DROP BASELINE`.
    DropBaseline {
        /// The baseline's name, in lowercase.
        name: String,
        /// Whether IF EXISTS was specified.
        if_exists: bool,
    },
}

/// An inclusive end of a range of samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SampleBound {
    /// A sample ID.
    Id(u64),
    /// Microseconds since the Unix epoch.
    Time(i64),
}

impl SampleBound {
    /// Whether the bound is before, at or after a sample.
    pub fn compare(self, sample: &Sample) -> Ordering {
        match self {
            Self::Id(id) => id.cmp(&sample.id),
            Self::Time(at_us) => at_us.cmp(&sample.at_us),
        }
    }
}

pub(super) type Grammar = fn(&mut Cursor<'_>, &Context<'_>) -> Result<HistoryAction, Error>;

/// Parses the rest of a history statement, after its leading keywords.
pub(super) fn parse(
    grammar: Grammar,
    statement: &mut Cursor<'_>,
    context: &Context<'_>,
) -> Result<HistoryStatement, Error> {
    let action = grammar(statement, context)?;
    let force = matches!(action, HistoryAction::Alter(_)) && statement.take("FORCE");
    let change_key = statement.take("CHANGE").then(|| change_key::parse(statement)).transpose()?;
    statement.end("end of statement or CHANGE KEY 'text'")?;
    Ok(HistoryStatement { action, force, change_key })
}

pub(super) fn create_sample(_: &mut Cursor<'_>, _: &Context<'_>) -> Result<HistoryAction, Error> {
    Ok(HistoryAction::CreateSample)
}

/// The query for the result of `CREATE SAMPLE`.
///
/// # Errors
/// Never, unless the parser rejects its own statement.
pub fn sample_read(id: u64) -> Result<Select, Error> {
    let sql = format!(
        "SELECT sample_id, sampled_at, revision FROM information_schema.history_samples WHERE sample_id = {id}"
    );
    Ok(Select::metadata(parsed(&sql)?))
}

pub(super) fn alter(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<HistoryAction, Error> {
    let mut alter = AlterHistory::default();
    loop {
        if alter.is_paused.is_none() && statement.take("ON") {
            alter.is_paused = Some(false);
        } else if alter.is_paused.is_none() && statement.take("OFF") {
            alter.is_paused = Some(true);
        } else if alter.interval_s.is_none() && statement.take("INTERVAL") {
            alter.interval_s = Some(quantity(statement, DURATIONS)?);
        } else if alter.retention_s.is_none() && statement.take("RETENTION") {
            alter.retention_s = Some(quantity(statement, DURATIONS)?);
        } else if alter.bytes_max.is_none() && statement.take("SIZE") {
            alter.bytes_max = Some(quantity(statement, SIZES)?);
        } else if alter.excluded.is_none() && statement.take("EXCLUDE") {
            alter.excluded = Some(TableNames { names: excluded(statement, context)? });
        } else if alter == AlterHistory::default() {
            return statement.expected("ON, OFF, INTERVAL, RETENTION, SIZE or EXCLUDE");
        } else {
            return Ok(HistoryAction::Alter(alter));
        }
    }
}

/// Parses an integer followed by one of `units`, in singular or plural form. Returns the integer multiplied by the
/// unit's factor.
pub(super) fn quantity(statement: &mut Cursor<'_>, units: &[(&str, u64)]) -> Result<u64, Error> {
    let names = units.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
    let number = statement.number(&format!("an integer and a unit ({names})"))?;
    match units.iter().find(|(name, _)| statement.take(name) || statement.take(&format!("{name}S"))) {
        // The catalog rejects values that are out of range.
        Some((_, factor)) => Ok(number.saturating_mul(*factor)),
        None => statement.expected(&format!("a unit ({names})")),
    }
}

fn excluded(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    if statement.take("NONE") {
        return Ok(names);
    }
    loop {
        names.push(pushed_table(statement, context, "excluded")?.to_string());
        if !statement.take_token(&Token::Comma) {
            return Ok(names);
        }
    }
}

pub(super) fn purge(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<HistoryAction, Error> {
    if !statement.take("OF") {
        return statement.expected("OF and a table");
    }
    Ok(HistoryAction::Purge(pushed_table(statement, context, "purged")?))
}

pub(super) fn create_baseline(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<HistoryAction, Error> {
    let name = statement.lowercase_name("a baseline name")?;
    let (from, to) = (bound("FROM", statement, context)?, bound("TO", statement, context)?);
    Ok(HistoryAction::CreateBaseline { name, from, to })
}

pub(super) fn drop_baseline(statement: &mut Cursor<'_>, _: &Context<'_>) -> Result<HistoryAction, Error> {
    let if_exists = statement.take("IF");
    if if_exists && !statement.take("EXISTS") {
        return statement.expected("EXISTS");
    }
    Ok(HistoryAction::DropBaseline { name: statement.lowercase_name("a baseline name")?, if_exists })
}

fn bound(keyword: &str, statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<SampleBound, Error> {
    if !statement.take(keyword) {
        return statement.expected(keyword);
    }
    if statement.take("SAMPLE") {
        return statement.number("a sample ID").map(SampleBound::Id);
    }
    let _ = statement.take("TIMESTAMP");
    timestamp(&statement.text("SAMPLE and an ID, or a timestamp in quotes")?, context.time_zone())
        .map(SampleBound::Time)
}

/// Reads a time with an offset, or a local time in the session's zone.
pub(crate) fn timestamp(text: &str, zone: &str) -> Result<i64, Error> {
    if let Ok(time) = DateTime::parse_from_rfc3339(text) {
        return Ok(time.timestamp_micros());
    }
    let formats = ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M"];
    let local = formats.iter().find_map(|format| NaiveDateTime::parse_from_str(&text.replace('T', " "), format).ok());
    let local = local.or_else(|| Some(NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()?.and_time(NaiveTime::MIN)));
    let invalid = || Error::Invalid(format!("'{text}' is not a valid timestamp; use 'YYYY-MM-DD HH:MM:SS'"));
    let local = local.ok_or_else(invalid)?;
    match Zone::parse(zone).unwrap_or(Zone::Fixed(0)) {
        Zone::Named(named) => {
            named.from_local_datetime(&local).single().map(|time| time.timestamp_micros()).ok_or_else(|| {
                Error::Invalid(format!(
                    "'{text}' is ambiguous or does not exist in time zone {zone}; add an offset such as +01:00"
                ))
            })
        }
        fixed => fixed.utc(local).map(|time| time.and_utc().timestamp_micros()).ok_or_else(invalid),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_use_their_offset_or_the_session_zone() {
        // The timestamp was computed with `date -u -d '2026-10-25 00:00' +%s`.
        let midnight = 1_792_886_400_000_000;
        for (text, zone) in [
            ("2026-10-25", "UTC"),
            ("2026-10-25 08:00", "+08:00"),
            ("2026-10-24 20:00:00.000", "America/New_York"),
            ("2026-10-25 02:00:00+02:00", "Europe/Berlin"),
            ("2026-10-25T00:00:00Z", "+08:00"),
        ] {
            assert_eq!(timestamp(text, zone).unwrap(), midnight, "{text}");
        }
        assert!(timestamp("2026-10-25 02:30", "Europe/Berlin").unwrap_err().to_string().contains("ambiguous"));
        assert!(timestamp("yesterday", "UTC").unwrap_err().to_string().contains("not a valid timestamp"));
    }
}
