//! Groups of related SQL constructs for the list of known differences.

/// Concatenates two lists at compile time.
const fn joined<const N: usize>(one: &[&'static str], other: &[&'static str]) -> [&'static str; N] {
    assert!(one.len() + other.len() == N);
    let mut all = [""; N];
    let mut at = 0;
    while at < N {
        all[at] = if at < one.len() { one[at] } else { other[at - one.len()] };
        at += 1;
    }
    all
}

/// Constructs that add an interval to a time.
const INTERVALS: &[&str] =
    &["INTERVAL +", "INTERVAL composite", "ADDDATE", "DATE_ADD", "SUBDATE", "DATE_SUB", "TIMESTAMPADD"];

/// Date and time arithmetic.
pub(super) const DATE_ARITHMETIC: &[&str] = &joined::<9>(INTERVALS, &["ADDTIME", "SUBTIME"]);

/// Constructs that produce fractional seconds.
pub(super) const SECONDS: &[&str] = &joined::<12>(DATE_ARITHMETIC, &["FROM_UNIXTIME", "MAKETIME", "SEC_TO_TIME"]);

/// Constructs that parse a string as a time of day.
pub(super) const TIME_PARSERS: &[&str] = &[
    "HOUR",
    "MINUTE",
    "SECOND",
    "MICROSECOND",
    "EXTRACT",
    "TIME",
    "TIME_TO_SEC",
    "TIME_FORMAT",
    "TIMEDIFF",
    "ADDTIME",
    "SUBTIME",
    "TIMESTAMP",
];

/// Comparisons.
pub(super) const COMPARES: &[&str] = &[
    "=",
    "<>",
    "<",
    "<=",
    ">",
    ">=",
    "<=>",
    "BETWEEN",
    "NOT BETWEEN",
    "IN",
    "NOT IN",
    "LEAST",
    "GREATEST",
    "NULLIF",
    "CASE",
];

/// Constructs that return a time of day.
pub(super) const TIMES: &[&str] =
    &["TIME", "MAKETIME", "TIMEDIFF", "ADDTIME", "SUBTIME", "SEC_TO_TIME", "CAST", "STR_TO_DATE"];

/// Constructs that take or return a date.
pub(super) const DATES: &[&str] = &[
    "DATE",
    "DATE_FORMAT",
    "DAY",
    "DAYNAME",
    "DAYOFWEEK",
    "DAYOFYEAR",
    "EXTRACT",
    "FROM_DAYS",
    "LAST_DAY",
    "MONTH",
    "MONTHNAME",
    "QUARTER",
    "STR_TO_DATE",
    "TIMESTAMP",
    "TO_DAYS",
    "TO_SECONDS",
    "WEEK",
    "WEEKDAY",
    "WEEKOFYEAR",
    "YEAR",
    "YEARWEEK",
    "CAST",
    "LEAST",
    "GREATEST",
    "DATEDIFF",
    "TIMESTAMPDIFF",
    "CONVERT_TZ",
    "UNIX_TIMESTAMP",
];

/// Bitwise and integer operations.
pub(super) const BITS: &[&str] = &[
    "&",
    "|",
    "^",
    "~",
    "<<",
    ">>",
    "BIT_AND",
    "BIT_OR",
    "BIT_XOR",
    "BIT_COUNT",
    "CHAR",
    "PERIOD_ADD",
    "PERIOD_DIFF",
    "EXPORT_SET",
    "MAKE_SET",
    "hexadecimal literal",
];

/// Constructs with a count argument.
pub(super) const COUNTED: &[&str] =
    &joined::<14>(INTERVALS, &["LEFT", "RIGHT", "LOCATE", "SUBSTRING", "SUBSTRING_INDEX", "TRUNCATE", "ROUND"]);

/// All JSON functions and operators.
pub(super) const JSON: &[&str] = &["JSON_*", "->", "->>", "MEMBER OF"];

/// Whether `construct` matches `name`, in which a trailing `*` is a wildcard.
pub(super) fn matches_pattern(construct: &str, name: &str) -> bool {
    match name.strip_suffix('*') {
        Some(beginning) if !beginning.is_empty() && name != "JSON path **" => construct.starts_with(beginning),
        _ => construct == name,
    }
}
