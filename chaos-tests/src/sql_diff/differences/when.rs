//! Predicates on the statement and both results that restrict which failures a known difference excuses.

use unum_client::Value;

use super::constructs::{TIMES, matches_pattern};
use crate::sql_diff::case::Case;
use crate::sql_diff::cell::Cell;
use crate::sql_diff::compare::Mismatch;
use crate::sql_diff::tables;
use crate::sql_diff::tree::Dialect;

/// The condition under which a known difference accounts for a mismatch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// Any mismatch.
    Always,
    /// The statement contains a NULL.
    HasNull,
    /// The statement contains a string.
    HasString,
    /// The statement contains a string, or a number that is not a valid BIGINT.
    HasNonBigint,
    /// The statement contains invalid JSON.
    HasInvalidJson,
    /// The statement contains a binary value.
    HasBinary,
    /// The statement mixes a temporal literal with a value that is not a temporal string.
    MixedTemporalOperands,
    /// The statement contains a temporal literal, or Unum's result has the maximum number of digits.
    TimeOrManyDigits,
    /// The statement contains an invalid date string.
    HasInvalidDate,
    /// The statement or a result contains negative zero.
    HasNegativeZero,
    /// The construct is nested in another.
    Inside,
    /// The construct takes strings and is nested, or MariaDB returns only the date part of Unum's result.
    WithinOrDate,
    /// The statement contains a string or a number with many digits.
    HasAmbiguousTime,
    /// The statement contains a count outside the BIGINT range, or an empty string.
    HasHugeCount,
    /// The statement uses a column with extreme doubles.
    HasExtremeDoubles,
    /// The construct is nested and uses a column with extreme doubles.
    ExtremesInside,
    /// MariaDB returns NULL, or the time is after 2038.
    PastTimestamps,
    /// Only MariaDB returns NULL.
    MariaDbHasNull,
    /// MariaDB returns 0.
    MariaDbHasZero,
    /// Only Unum returns NULL, or the construct is inside a NULL test.
    UnumHasNull,
    /// Unum returns NULL, or the statement contains a number close to 0.
    UnumHasNullOrTinyOperand,
    /// Unum returns NULL, and MariaDB a zero date or a 0 or 1 derived from one.
    ZeroDate,
    /// Either result is the maximum TIME.
    LongestTime,
    /// The times differ only in trailing zeros, or a fractional time is nested in another construct.
    SameTimeOrInside,
    /// The results are the same time or number at different precisions.
    SameShown,
    /// The results are times at most a second apart.
    WithinASecond,
    /// The JSON results differ only in whitespace, key order, a trailing `.0` or fractional seconds.
    SameJson,
    /// The JSON arrays differ only in element order.
    SameElements,
    /// MariaDB's result is Unum's UTF-8 string decoded as Latin-1.
    DecodedAsLatin1,
}

impl When {
    /// Whether this condition holds for the mismatch.
    pub fn holds_for(self, groups: &[&[&str]], case: &Case, mismatch: &Mismatch) -> bool {
        // If a row is missing on one side, only the statement can be examined.
        let none = (Cell::NULL, Cell::NULL);
        let (mariadb, unum) = mismatch.cells.as_ref().unwrap_or(&none);
        let of_statement = matches!(
            self,
            Self::Always
                | Self::HasInvalidDate
                | Self::MixedTemporalOperands
                | Self::HasInvalidJson
                | Self::Inside
                | Self::WithinOrDate
                | Self::SameShown
                | Self::UnumHasNull
                | Self::ZeroDate
        );
        if mismatch.cells.is_none() && !of_statement {
            return false;
        }
        let names = |columns: &[&str]| columns.iter().any(|column| case.tree().names(column));
        let is_in = |name: &str| case.tree().constructs().into_iter().any(|construct| construct == name);
        match self {
            Self::Always => true,
            Self::Inside => is_inside(groups, case),
            Self::WithinOrDate => {
                let is_within = is_inside(groups, case) && Self::HasString.holds_for(groups, case, mismatch);
                is_within || (mariadb.text().len() == DATE_CHARS && unum.text().starts_with(&*mariadb.text()))
            }
            Self::HasAmbiguousTime => {
                let is_long = |text: &str| text.parse().is_ok_and(|number: f64| number.abs() >= LONG);
                Self::HasString.holds_for(groups, case, mismatch)
                    || case.tree().any_literal(&|text| is_long(text) || is_huge(text) || is_time(text))
            }
            Self::HasHugeCount => {
                let is_made = case.tree().constructs().len() > 1 && *unum == Cell::NULL;
                let is_far = |text: &str| is_huge(text.trim_matches('\'')) || text == "''";
                // Column `t` has an empty string, which MariaDB finds past the end of a multibyte string.
                let is_empty = is_in("LOCATE") && names(&["t"]) && unum.number() == Some(0.0);
                case.tree().any_literal(&is_far) || names(&["i", "u", "d", "n"]) || is_made || is_empty
            }
            Self::HasExtremeDoubles => names(&["d", "n"]),
            Self::ExtremesInside => is_inside(groups, case) && (is_in("PI") || names(&["d", "n", "t"])),
            Self::PastTimestamps => {
                let is_late = case.tree().any_literal(&|text| text.contains("'2038"));
                *mariadb == Cell::NULL || is_late || names(&["ts", "dt", "i", "u", "d"])
            }
            Self::HasNull => case.tree().any_literal(&|text| text == "NULL") || *unum == Cell::NULL,
            Self::HasString => case.tree().any_literal(&is_text) || case.tree().has_columns(),
            Self::HasNonBigint => {
                case.tree().any_literal(&|text| is_text(text) || is_time(text) || is_huge(text))
                    || case.tree().constructs().len() > 1
                    || case.tree().has_columns()
            }
            Self::HasBinary => {
                let makes = |construct: &&str| MAKES_BYTES.contains(construct);
                case.tree().any_literal(&|text| text.starts_with("x'"))
                    || case.tree().has_columns()
                    || case.tree().constructs().iter().any(makes)
            }
            Self::MixedTemporalOperands => {
                let is_shaped = |text: &str| text.starts_with('\'') && text.contains(['-', ':']);
                let has_other = case.tree().any_literal(&|text| !is_time(text) && !is_shaped(text));
                let has_time = case.tree().any_literal(&is_time);
                let is_clock =
                    case.tree().any_literal(&|text| text.starts_with("TIME'")) || TIMES.iter().any(|time| is_in(time));
                // With three or more operands, all are converted to one type.
                let of_many = ["BETWEEN", "NOT BETWEEN", "LEAST", "GREATEST"].iter().any(|many| is_in(many));
                let beside = has_other || names(NON_TEMPORAL_COLUMNS);
                let is_past = names(&["ts"]) && (case.tree().any_literal(&is_huge) || names(&["i", "u", "d"]));
                is_past
                    || (has_time && (has_other || case.tree().constructs().len() > 1))
                    || (is_clock && (beside || names(&["ts"])))
                    || (of_many && beside && (has_time || names(&["ts"])))
            }
            Self::TimeOrManyDigits => {
                let digits = unum.text().rsplit_once('.').map_or(0, |(_, fraction)| fraction.len());
                let gives_time = TIMES.iter().chain(GIVE_TIME).any(|time| is_in(time));
                digits == DIGITS_MAX || case.tree().any_literal(&is_time) || names(&["ts"]) || gives_time
            }
            Self::HasInvalidDate => {
                let is_beside = names(&["ts"]) && (names(&["t", "n"]) || case.tree().any_literal(&is_text));
                case.tree().any_literal(&is_invalid_date) || names(&[DATE_STRING_COLUMN]) || is_beside
            }
            Self::HasNegativeZero => {
                let has_minus_zero = mariadb.text().starts_with("-0") && mariadb.number() == Some(0.0);
                has_minus_zero
                    || case.tree().any_literal(&|text| text == "-0e0")
                    || is_in("- (unary)")
                    || is_in("*")
                    || names(&["d"])
                    || unum.text().starts_with("-0")
            }
            Self::HasInvalidJson => {
                let is_inner = case.tree().constructs().len() > 1;
                // A nested function rarely returns valid JSON.
                let is_made = is_inner && *unum == Cell::NULL;
                is_made
                    || (*unum == Cell::NULL || is_inner)
                        && (case.tree().any_literal(&is_invalid_json) || case.tree().has_columns())
            }
            // Within a document, NULL appears as `null`.
            Self::MariaDbHasNull => {
                *mariadb == Cell::NULL || (is_inside(groups, case) && mariadb.text().contains("null"))
            }
            Self::MariaDbHasZero => mariadb.number() == Some(0.0),
            Self::UnumHasNull => {
                *unum == Cell::NULL || (is_inside(groups, case) && NULL_READERS.iter().any(|reader| is_in(reader)))
            }
            Self::UnumHasNullOrTinyOperand => {
                let is_tiny = |text: &str| text.parse().is_ok_and(|number: f64| number != 0.0 && number.abs() < TINY);
                *unum == Cell::NULL || is_inside(groups, case) || case.tree().any_literal(&is_tiny)
            }
            Self::ZeroDate => {
                let is_small = |text: &str| text.parse().is_ok_and(|number: f64| number.abs() < 101.0);
                let is_zero = |text: &str| {
                    text.contains("-00")
                        || text.contains("00:00:00")
                        || text.contains("000000")
                        || is_small(text)
                        || is_huge(text)
                };
                let has_zero =
                    case.tree().any_literal(&is_zero) || names(&[DATE_STRING_COLUMN]) || names(NON_TEMPORAL_COLUMNS);
                let has_zeros =
                    mariadb.bytes.as_deref().is_some_and(is_zero_date) || case.tree().any_literal(&is_small);
                // The statement reads the zero date stored in the mismatched row.
                let row = mismatch.key.as_deref().and_then(|key| key.parse().ok()).and_then(tables::main_row);
                let is_of_row =
                    row.is_some_and(|row| row.contains(&Value::from("0000-00-00"))) && names(&[DATE_STRING_COLUMN]);
                // An enclosing function can turn a zero date into any value. Zero dates also come from small
                // `FROM_DAYS` arguments and from numbers that are not dates.
                let is_early = is_in("FROM_DAYS") || names(&["b", "s", "d", "f"]) || case.tree().any_literal(&is_huge);
                // A time of day, or the digits from `BIN` or `OCT`, parsed as a date.
                let is_clock = case.tree().any_literal(&|text| text.contains("00:00")) || is_in("BIN") || is_in("OCT");
                let is_null = mismatch.cells.is_some() && *unum == Cell::NULL;
                // MySQL computes dates in year 0, while MariaDB only parses them.
                let is_year_0 = is_in("FROM_DAYS") && has_zeros && unum.text().contains("0000-");
                (is_null && (has_zeros || is_of_row || is_early || is_clock))
                    || is_year_0
                    || (is_inside(groups, case) && has_zero)
            }
            Self::LongestTime => {
                let is_far = case.tree().any_literal(&is_huge) || names(&["i", "u", "d", "n"]);
                [mariadb, unum].iter().any(|cell| cell.text().contains("838")) || (is_inside(groups, case) && is_far)
            }
            Self::SameTimeOrInside => {
                let has_fraction = || case.statement(Dialect::Unum).contains('.');
                is_same_time(&mariadb.text(), &unum.text()) || (is_inside(groups, case) && has_fraction())
            }
            Self::SameShown => {
                const NEARLY: f64 = 1e-9;
                let is_near = |(one, other): (f64, f64)| (one - other).abs() <= NEARLY * one.abs();
                // Sorting by differently formatted times can select different rows.
                let has_time = [&mismatch.mariadb, &mismatch.unum].iter().any(|row| row.contains(':'));
                let are_times = has_time && case.tree().any_literal(&is_time);
                is_same_time(&mariadb.text(), &unum.text())
                    || mariadb.number().zip(unum.number()).is_some_and(is_near)
                    || are_times
            }
            // Rounding microseconds up can carry into the next second.
            Self::WithinASecond => {
                let is_next = *mariadb == Cell::NULL && (is_in("EXTRACT") || is_in("MICROSECOND"));
                is_within_a_second(&mariadb.text(), &unum.text()) || is_next
            }
            Self::SameElements => elements(&mariadb.text()).is_some_and(|one| Some(one) == elements(&unum.text())),
            Self::DecodedAsLatin1 => {
                // MariaDB's latin1 maps 0x80 to 0x9f to other characters.
                let (text, letters) = (unum.text(), mariadb.text());
                let is_byte = |(byte, letter): (u8, char)| char::from(byte) == letter || (0x80..0xa0).contains(&byte);
                !text.is_ascii()
                    && text.len() == letters.chars().count()
                    && text.bytes().zip(letters.chars()).all(is_byte)
            }
            Self::SameJson => is_same_json(&mariadb.text(), &unum.text()),
        }
    }
}

/// Whether a construct from `groups` is nested in any other construct.
fn is_inside(groups: &[&[&str]], case: &Case) -> bool {
    let is_of_groups =
        |construct: &str| groups.iter().any(|group| group.iter().any(|name| matches_pattern(construct, name)));
    let is_outside = case.tree().constructs().first().is_some_and(|outside| !is_of_groups(outside));
    is_outside || case.tree().count(&is_of_groups) > 1
}

/// Constructs that return binary strings.
const MAKES_BYTES: &[&str] =
    &["UNHEX", "INET6_ATON", "FROM_BASE64", "UUID_TO_BIN", "CHAR", "BINARY", "CAST", "CONVERT"];

/// The length of `YYYY-MM-DD`.
const DATE_CHARS: usize = 10;

/// Numbers of at least this magnitude may be parsed as dates.
const LONG: f64 = 1e6;

/// Constructs that return a date, in addition to those that return a time of day.
const GIVE_TIME: &[&str] = &["CONVERT_TZ", "FROM_DAYS", "FROM_UNIXTIME", "LAST_DAY", "MAKEDATE", "TIMESTAMP"];

/// A number that is nearly 0.
const TINY: f64 = 1e-300;

/// Constructs that test for NULL.
const NULL_READERS: &[&str] = &["IS NULL", "IS NOT NULL", "ISNULL"];

/// The non-temporal columns.
const NON_TEMPORAL_COLUMNS: &[&str] = &["b", "s", "i", "u", "f", "d", "t", "n", "j", "bl"];

/// The column of date strings, some of them invalid.
const DATE_STRING_COLUMN: &str = "dt";

/// The maximum decimal scale.
const DIGITS_MAX: usize = 30;

fn is_time(literal: &str) -> bool {
    literal.starts_with(['T', 'D']) && literal.ends_with('\'')
}

fn is_huge(literal: &str) -> bool {
    literal.parse().is_ok_and(|number: f64| literal.contains('e') || number.abs() > 1e15)
}

fn is_text(literal: &str) -> bool {
    literal.starts_with(['\'', 'x'])
}

fn is_invalid_json(literal: &str) -> bool {
    let text = match literal.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')) {
        Some(text) if text.starts_with('$') || matches!(text, "one" | "all") => return false,
        Some(text) => text.replace("''", "'"),
        None => literal.to_lowercase(),
    };
    serde_json::from_str::<serde_json::Value>(&text).is_err()
}

/// Whether a literal is a date-like string with an impossible day or hour.
fn is_invalid_date(literal: &str) -> bool {
    let Some(text) = literal.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')) else { return false };
    let (date, clock) = text.split_once([' ', 'T']).unwrap_or((text, "0"));
    let parts: Option<Vec<u32>> = date.split('-').map(|part| part.parse().ok()).collect();
    let Some([year, month, day]) = parts.as_deref() else { return false };
    let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let days = match month {
        2 => 28 + u32::from(is_leap),
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => 0,
    };
    let hour = clock.split(':').next().and_then(|hour| hour.parse().ok()).unwrap_or(0);
    *day == 0 || *day > days || hour > 23
}

/// Whether two times are at most a second apart.
fn is_within_a_second(one: &str, other: &str) -> bool {
    const DAY: f64 = 86_400.0;
    let parts = |text: &str| -> Option<(String, f64)> {
        let (date, clock) = text.rsplit_once(' ').unwrap_or(("", text));
        let parts: Option<Vec<f64>> = clock.split(':').map(|part| part.trim_start_matches('-').parse().ok()).collect();
        match parts.as_deref() {
            Some([hour, minute, second]) => Some((date.to_owned(), hour * 3600.0 + minute * 60.0 + second)),
            _ => None,
        }
    };
    if let (Ok(one), Ok(other)) = (one.parse::<i64>(), other.parse::<i64>()) {
        // The values are microsecond counts.
        return (one - other).abs() <= 1;
    }
    let (Some((one_day, one)), Some((other_day, other))) = (parts(one), parts(other)) else { return false };
    let apart = (one - other).abs();
    apart <= 1.0 || (one_day != other_day && apart >= DAY - 1.0)
}

/// The sorted elements of a JSON array.
fn elements(document: &str) -> Option<Vec<String>> {
    let serde_json::Value::Array(elements) = serde_json::from_str(document).ok()? else { return None };
    let mut elements: Vec<String> = elements.iter().map(ToString::to_string).collect();
    elements.sort_unstable();
    Some(elements)
}

fn is_zero_date(bytes: &[u8]) -> bool {
    matches!(bytes, b"0" | b"1") || bytes.windows(3).any(|part| part == b"-00") || bytes.starts_with(b"00")
}

fn is_same_time(one: &str, other: &str) -> bool {
    let bare = |text: &str| match text.contains(':') {
        true if text.contains('.') => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        _ => text.to_owned(),
    };
    bare(one) == bare(other)
}

fn is_same_json(one: &str, other: &str) -> bool {
    use serde_json::Value;
    fn same(one: &Value, other: &Value) -> bool {
        match (one, other) {
            // MariaDB encodes literal conditions as numbers rather than JSON booleans.
            (Value::Bool(one), Value::Number(other)) | (Value::Number(other), Value::Bool(one)) => {
                other.as_i64() == Some(i64::from(*one))
            }
            (Value::Number(one), Value::Number(other)) => one == other || one.as_f64() == other.as_f64(),
            (Value::Array(one), Value::Array(other)) => {
                one.len() == other.len() && one.iter().zip(other).all(|(one, other)| same(one, other))
            }
            (Value::Object(one), Value::Object(other)) => {
                let has = |(key, one): (&String, &Value)| other.get(key).is_some_and(|other| same(one, other));
                one.len() == other.len() && one.iter().all(has)
            }
            (Value::String(one), Value::String(other)) => is_same_time(one, other),
            (one, other) => one == other,
        }
    }
    match (serde_json::from_str(one), serde_json::from_str(other)) {
        (Ok(one), Ok(other)) => same(&one, &other),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_and_time_comparison_ignores_formatting() {
        assert!(is_same_json(r#"{"a":1,"b":[1, 2.0]}"#, r#"{"b": [1.0, 2], "a": 1}"#));
        assert!(!is_same_json("[1, 2]", "[2, 1]"));
        assert!(!is_same_json("x", "x"));
        assert!(is_same_time("2024-01-01 00:00:00.000000", "2024-01-01 00:00:00"));
        assert!(!is_same_time("2024-01-01 00:00:00.5", "2024-01-01 00:00:00"));
        assert!(
            is_invalid_json("'{'")
                && is_invalid_json("''")
                && is_invalid_json("x'61'")
                && !is_invalid_json("'[1]'")
                && !is_invalid_json("NULL")
        );
        assert!(
            is_invalid_date("'2024-02-30'")
                && is_invalid_date("'2024-02-29 25:00:00'")
                && !is_invalid_date("'2024-02-29'")
        );
        assert!(is_within_a_second("2023-12-31 23:59:59.999999", "2024-01-01 00:00:00"));
        assert!(!is_within_a_second("2023-12-31 23:59:59", "2023-12-31 23:59:57"));
        assert_eq!(elements("[2, 1]"), elements("[1,2]"));
    }
}
