//! Known differences from MySQL, either intended in Unum or specific to MariaDB, by construct and with reasons.
//!
//! An entry excuses a failure only if its construct remains after shrinking. The list is limited to `MAX` entries.
//! It is for the values of single functions, mostly on invalid input. A query that returns other rows is a fault.

mod constructs;
mod when;

use constructs::{
    BITS, COMPARES, COUNTED, DATE_ARITHMETIC, DATES, JSON, SECONDS, TIME_PARSERS, TIMES, matches_pattern,
};
use when::When;

use super::case::Case;
use super::compare::{Mismatch, Verdict};

/// The maximum number of known differences.
pub const MAX: usize = 33;

/// How Unum's behavior differs from MariaDB's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DifferenceKind {
    /// Unum rejects the statement.
    Refused,
    /// The results differ in value, type or format.
    Differs,
}

/// A known and accepted difference from MariaDB.
#[derive(Debug)]
pub struct Difference {
    /// The shrunk statement must contain a construct from each group. A trailing `*` is a wildcard.
    pub constructs: &'static [&'static [&'static str]],
    /// Whether Unum rejects the statement or returns a different result.
    pub way: DifferenceKind,
    /// The condition that a mismatch must also meet.
    pub when: When,
    /// Why Unum's behavior is acceptable.
    pub reason: &'static str,
}

const fn differs(constructs: &'static [&'static [&'static str]], when: When, reason: &'static str) -> Difference {
    Difference { constructs, way: DifferenceKind::Differs, when, reason }
}

const fn refused(constructs: &'static [&'static [&'static str]], reason: &'static str) -> Difference {
    Difference { constructs, way: DifferenceKind::Refused, when: When::Always, reason }
}

/// Every known difference.
#[rustfmt::skip]
pub const DIFFERENCES: &[Difference] = &[
    // JSON.
    differs(&[JSON], When::SameJson, "MariaDB keeps a document's whitespace, key order and number format; MySQL normalizes them"),
    differs(&[JSON], When::HasInvalidJson, "invalid JSON gives NULL, so that one node's bad value cannot fail a query; MySQL fails, and MariaDB returns NULL or a partial document"),
    differs(&[&["JSON_*", "CAST", "CONVERT", "REGEXP_*", "RPAD", "LPAD", "INSERT", "CHAR_LENGTH"]], When::HasBinary, "MySQL encodes binary values in JSON as base64, MariaDB as characters; the replacement for invalid characters also differs"),
    differs(&[&["JSON_ARRAYAGG", "JSON_EXTRACT"]], When::SameElements, "aggregated arrays are unordered; matches of several paths are in path order, but in document order in MariaDB"),
    refused(&[&["JSON_*", "->", "->>"]], "an invalid path, or a mode other than 'one' or 'all', is an error in MySQL and NULL in MariaDB"),
    differs(&[&["JSON_ARRAY_APPEND", "JSON_ARRAY_INSERT", "JSON_CONTAINS_PATH", "JSON_QUOTE", "JSON_SET", "JSON_INSERT", "REGEXP_SUBSTR", "BETWEEN", "NOT BETWEEN"]], When::MariaDbHasNull, "per the MySQL manual: an empty match is an empty string; one BETWEEN bound can decide although the other is NULL; a missing path changes nothing; path evaluation short-circuits; numbers are quoted as strings"),
    differs(&[&["JSON_CONTAINS", "MEMBER OF"]], When::UnumHasNullOrTinyOperand, "per the MySQL manual: a missing path gives NULL, and 0 does not equal 1e-308"),
    differs(&[&["JSON_OBJECT", "JSON_OBJECTAGG"]], When::HasNull, "a NULL key is an error in MySQL, NULL in Unum and the empty key in MariaDB"),
    differs(&[&["JSON_SEARCH", "JSON_TYPE", "JSON_VALID"]], When::Always, "per the MySQL manual: only strings are searched, a SQL number is not a JSON document, and numeric types have distinct names"),
    differs(&[&["JSON path last", "JSON path **", "->", "JSON_PRETTY", "MEMBER OF"]], When::Always, "the MariaDB template for MEMBER OF turns booleans into strings; MariaDB reuses the previous row's last array index, repeats a match for each path to it, returns text for ->, and indents by four"),
    // Times.
    differs(&[DATES], When::ZeroDate, "zero dates are NULL, as under NO_ZERO_DATE"),
    differs(&[SECONDS], When::SameTimeOrInside, "a string keeps its fractional digits, and a temporal value has 0, 3 or 6; MariaDB uses 6 for a column"),
    differs(&[DATE_ARITHMETIC], When::Inside, "a string plus an interval is a string; MariaDB returns a temporal value"),
    differs(&[&["CAST", "CONVERT", "FROM_UNIXTIME", "ADDTIME", "SUBTIME", "STR_TO_DATE", "TIMEDIFF", "TIME", "SEC_TO_TIME", "MAKETIME", "TIMESTAMP", "EXTRACT", "MICROSECOND"]], When::WithinASecond, "per the MySQL manual: excess fractional seconds are rounded; MariaDB truncates them"),
    differs(&[COMPARES], When::HasInvalidDate, "MySQL rejects comparing a temporal value with an invalid date string"),
    differs(&[TIMES], When::LongestTime, "per the MySQL manual: the maximum TIME is 838:59:59.000000"),
    differs(&[TIME_PARSERS], When::HasAmbiguousTime, "MariaDB parses a date-like string or number as a date where MySQL parses a time"),
    differs(&[&["FROM_UNIXTIME", "UNIX_TIMESTAMP", "CONVERT_TZ"]], When::PastTimestamps, "Unix timestamps end in 3001 in MySQL and in 2038 in MariaDB; times before 1970 give 0"),
    differs(&[&["PERIOD_ADD", "PERIOD_DIFF", "STR_TO_DATE", "MINUTE", "SECOND", "HOUR", "MICROSECOND", "EXTRACT", "TIME", "TIME_TO_SEC", "TIME_FORMAT", "ADDTIME", "SUBTIME", "REPLACE"]], When::UnumHasNull, "an invalid period, date or time, or a NULL argument, gives NULL; MariaDB computes a value"),
    differs(&[COUNTED], When::HasHugeCount, "a count outside the BIGINT range saturates or overflows the date range, and nothing matches past a string's end; MariaDB wraps around"),
    // Numbers.
    differs(&[&["MOD", "%", "ATAN", "ATAN2", "FORMAT"]], When::HasNegativeZero, "decimals have no negative zero, and MariaDB's tables do not store it"),
    differs(&[BITS], When::HasNonBigint, "a string converts to its integer prefix, as in CAST, and large values saturate; MariaDB converts through a decimal, rounding halves up, or keeps the low bits"),
    differs(&[COMPARES], When::MixedTemporalOperands, "MariaDB compares as times if any operand is temporal; MySQL converts only strings that are valid times"),
    differs(&[&["FLOOR", "CEIL", "ROUND", "TRUNCATE", "FORMAT"]], When::TimeOrManyDigits, "temporal arguments convert to numbers, and the maximum scale is 30; MariaDB's is 38"),
    differs(&[&["LEAST", "GREATEST"]], When::WithinOrDate, "only the arguments determine the comparison type; MariaDB also uses the context, and truncates to a date"),
    differs(&[&["SUM", "AVG", "STD*", "VAR*", "SUM OVER", "aggregate OVER", "GROUP_CONCAT", "LAST_VALUE", "FIRST_VALUE", "NTH_VALUE", "LEAD", "LAG"]], When::HasExtremeDoubles, "rows are unordered, which affects sums of doubles of very different magnitudes; MariaDB truncates exponents in lists and windows, and returns 0 instead of an overflow error"),
    differs(&[&["PI", "ROUND", "TRUNCATE", "FLOOR", "CEIL", "ORD"]], When::ExtremesInside, "nesting does not change the value; MariaDB limits it to a fixed scale or 31 bits"),
    differs(&[&["CAST", "CONVERT"]], When::MariaDbHasZero, "a negative double cast to UNSIGNED gives its two's complement; MariaDB gives 0"),
    // Strings.
    differs(&[&["CHARSET", "COERCIBILITY", "COLLATE", "SOUNDEX", "SOUNDS LIKE"]], When::Always, "MariaDB has other character set names, coercibilities and collations, and its SOUNDEX includes non-ASCII letters"),
    differs(&[&["MONTHNAME", "DAYNAME", "GET_FORMAT", "REPLACE"]], When::Inside, "day and month names compare bytewise, and a NULL replacement gives NULL; when they are nested, MariaDB ignores case and loses the format or the NULL"),
    refused(&[&["LPAD", "RPAD", "REPEAT", "SPACE", "WEIGHT_STRING"]], "see docs/reference/SQL.md: a function's result size is limited, and strings compare bytewise"),
    differs(&[], When::DecodedAsLatin1, "MariaDB decodes a string as latin1 when it is combined with a number"),
    // Statements.
    differs(&[&["UNION", "UNION ALL", "EXCEPT", "EXCEPT ALL", "INTERSECT", "INTERSECT ALL"]], When::SameShown, "when combined with strings, a double keeps all its digits, and a temporal value keeps its type's precision"),
];

/// The known difference that accounts for this failure, if any.
pub fn listed(case: &Case, verdict: &Verdict) -> Option<&'static Difference> {
    let way = match verdict {
        Verdict::UnumRefuses(_) => DifferenceKind::Refused,
        Verdict::Wrong(_) | Verdict::Shape(_) => DifferenceKind::Differs,
        _ => return None,
    };
    if let (Case::Query { .. }, Verdict::Wrong(Mismatch { cells: None, .. })) = (case, verdict) {
        return None;
    }
    let constructs = case.tree().constructs();
    let is_in =
        |group: &&[&str]| group.iter().any(|name| constructs.iter().any(|construct| matches_pattern(construct, name)));
    let applies = |difference: &&Difference| {
        difference.way == way
            && difference.constructs.iter().all(is_in)
            && match verdict {
                Verdict::Wrong(mismatch) | Verdict::Shape(mismatch) => {
                    difference.when.holds_for(difference.constructs, case, mismatch)
                }
                _ => difference.when == When::Always,
            }
    };
    DIFFERENCES.iter().find(applies)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql_diff::generate;
    use crate::sql_diff::generate::Kind;

    /// A known difference can match a failure only if the generator produces the constructs that it lists.
    #[test]
    fn known_differences_are_limited_in_number_and_refer_only_to_sql_that_the_generator_produces() {
        const CASES: u64 = 4000;
        assert!(DIFFERENCES.len() <= MAX);
        let kinds = [Kind::Expression, Kind::Select].into_iter();
        let cases = kinds.flat_map(|kind| (0..CASES).flat_map(move |number| generate::cases(kind, 1, number)));
        let made: std::collections::BTreeSet<&str> = cases.flat_map(|case| case.tree().constructs()).collect();
        for construct in DIFFERENCES.iter().flat_map(|difference| difference.constructs).flat_map(|group| *group) {
            assert!(made.iter().any(|made| matches_pattern(made, construct)), "{construct}");
        }
    }
}
