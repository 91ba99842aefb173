//! Fixture tables for both databases, with every type, NULLs, extreme values, and strings that contain numbers, dates
//! or JSON.
//!
//! `cluster_v` has a column of each type. The other tables join with it to cover duplicate keys, NULL keys and empty
//! input. `cluster_m` has the counters and documents of a service, and `cluster_z` has special doubles and words that
//! differ in case.

use unum_client::{DataType, Value};

#[derive(Debug, Clone)]
pub struct Table {
    /// The pushed name. Table `v` is queried as `cluster_v`.
    pub name: &'static str,
    pub columns: &'static [Column],
    pub rows: Vec<Vec<Value>>,
}

#[derive(Debug, Clone, Copy)]
pub struct Column {
    pub name: &'static str,
    pub data_type: DataType,
    /// The generator slots that the column can fill.
    pub letters: &'static str,
}

const fn column(name: &'static str, data_type: DataType, letters: &'static str) -> Column {
    Column { name, data_type, letters }
}

/// How many rows `cluster_v` has.
const MAIN_ROWS: i64 = 40;

/// The columns of `cluster_v`.
pub const MAIN: &[Column] = &[
    column("k", DataType::Int64, "ik"),
    column("b", DataType::Bool, "bBx"),
    column("s", DataType::Int64, "nikx"),
    column("i", DataType::Int64, "nx"),
    column("u", DataType::UInt64, "nx"),
    column("f", DataType::Float64, "gndx"),
    column("d", DataType::Float64, "ndx"),
    column("t", DataType::Text, "tcx"),
    column("n", DataType::Text, "tcx"),
    column("dt", DataType::Text, "TcxD"),
    column("j", DataType::Text, "jcx"),
    column("ts", DataType::Timestamp, "TxDS"),
    column("bl", DataType::Bytes, "yx"),
];

/// The columns of `cluster_w`.
pub const SIDE: &[Column] = &[
    column("k", DataType::Int64, "ik"),
    column("v", DataType::Int64, "ik"),
    column("s", DataType::Int64, "nikx"),
    column("t", DataType::Text, "tcx"),
    column("f", DataType::Float64, "gndx"),
];

/// The columns of `cluster_x` and `cluster_e`.
pub const SMALL: &[Column] = &[
    column("k", DataType::Int64, "ik"),
    column("t", DataType::Text, "tcx"),
    column("i", DataType::Int64, "nikx"),
    column("ts", DataType::Timestamp, "TxDS"),
];

/// The columns of `cluster_m`, which only the patterns read.
const METRICS: &[Column] = &[
    column("k", DataType::Int64, ""),
    column("g", DataType::Int64, ""),
    column("n", DataType::UInt64, ""),
    column("errors", DataType::UInt64, ""),
    column("calls", DataType::UInt64, ""),
    column("big", DataType::Int64, ""),
    column("raw", DataType::Text, ""),
    column("at", DataType::Text, ""),
    column("doc", DataType::Text, ""),
];

/// The columns of `cluster_z`, which only the patterns read.
const SPECIAL: &[Column] = &[
    column("k", DataType::Int64, ""),
    column("g", DataType::Int64, ""),
    column("f", DataType::Float64, ""),
    column("word", DataType::Text, ""),
];

pub fn all() -> Vec<Table> {
    vec![
        Table { name: "v", columns: MAIN, rows: main_rows() },
        Table { name: "w", columns: SIDE, rows: side_rows() },
        Table { name: "x", columns: SMALL, rows: small_rows() },
        Table { name: "e", columns: SMALL, rows: Vec::new() },
        Table { name: "m", columns: METRICS, rows: metrics_rows() },
        Table { name: "z", columns: SPECIAL, rows: special_rows() },
    ]
}

/// Each column cycles through its own values. The cycles differ in length, to vary the combinations.
fn main_rows() -> Vec<Vec<Value>> {
    let (b, s, i, u) = (bools(), small_integers(), integers(), unsigned());
    let (f, d, t, n) = (tame_doubles(), doubles(), texts(), numbers_as_text());
    let (dt, j, ts, bl) = (times_as_text(), json(), times(), bytes());
    let at = |list: &[Value], k: i64| list[k as usize % list.len()].clone();
    let row = |k: i64| {
        let mut row = vec![Value::Int64(k)];
        row.extend([&b, &s, &i, &u, &f, &d, &t, &n, &dt, &j, &ts, &bl].map(|list| at(list, k)));
        row
    };
    (1..=MAIN_ROWS).map(row).collect()
}

/// The row of `cluster_v` with that key.
pub fn main_row(key: i64) -> Option<Vec<Value>> {
    main_rows().into_iter().find(|row| row.first() == Some(&Value::Int64(key)))
}

fn metrics_rows() -> Vec<Vec<Value>> {
    let cycles = [
        [0, 1, 2].map(Value::Int64).into(),
        with_null([40_u64, 0, 140, 3, 1, 7, 2]),
        with_null([40_u64, 140, 0, 100, 1, 149]),
        [1_000_000, 1_000_000, 3_000_000, 0, 999_999].map(Value::UInt64).into(),
        with_null([9, i64::MAX, 100, -20, i64::MAX - 1]),
        with_null(["3", "(", "a", "30"]),
        with_null([
            "2026-03-02T05:00:00+02:00",
            "2026-03-01 22:00:00.25-08:00",
            "2026-03-02 04:00:00",
            "2026-01-01T00:10:00+05:45",
        ]),
        with_null([
            r#"{"ms": 9, "ok": true, "v": 9, "list": [10, 2, 300], "at": "2026-03-02T05:00:00+02:00"}"#,
            r#"{"ms": 100, "ok": null, "v": 9.0, "list": []}"#,
            r#"{"ms": 20, "v": "9", "list": ["abc", "7", null]}"#,
            r#"{"ms": -3, "ok": false, "v": "abc", "at": "2026-02-28T23:00:00-03:00"}"#,
            r#"{"ms": 20.5, "v": null, "list": [2.5, {"ms": 4}, [5, 6]]}"#,
            r#"{"ms": 1000, "ok": true, "v": true, "list": [9]}"#,
            r#"{"ms": -20, "v": 100, "list": [true, "longer"], "at": "2026-03-02T03:00:00+00:00"}"#,
            r#"{"ms": 0, "v": "ab c"}"#,
            r#"{"v": "ab"}"#,
            "{}",
        ]),
    ];
    let row = |k: usize| {
        let values = cycles.iter().map(|cycle| cycle[k % cycle.len()].clone());
        std::iter::once(Value::Int64(k as i64)).chain(values).collect()
    };
    (1..=24).map(row).collect()
}

fn special_rows() -> Vec<Vec<Value>> {
    let doubles = with_null([-0.0, f64::NAN, f64::INFINITY, 0.0, 0.995, f64::NEG_INFINITY, -2.5, 7.0]);
    let words = with_null(["a", "B", "A", "b", "aB", "Ab", "c", "AB", "Z", "_"]);
    let row = |k: usize| {
        let [k_value, g] = [k, k % 4].map(|number| Value::Int64(number as i64));
        vec![k_value, g, doubles[k % doubles.len()].clone(), words[k % words.len()].clone()]
    };
    (1..=26).map(row).collect()
}

fn side_rows() -> Vec<Vec<Value>> {
    let keys: [Option<i64>; 14] = [
        Some(1),
        Some(1),
        Some(2),
        Some(3),
        Some(3),
        Some(3),
        None,
        None,
        Some(7),
        Some(12),
        Some(99),
        Some(-1),
        Some(40),
        Some(5),
    ];
    let (s, t, f) = (small_integers(), texts(), tame_doubles());
    let row = |(position, key): (usize, &Option<i64>)| {
        let at = |list: &[Value]| list[(position * 2) % list.len()].clone();
        vec![Value::Int64(position as i64 + 1), (*key).into(), at(&s), at(&t), at(&f)]
    };
    keys.iter().enumerate().map(row).collect()
}

fn small_rows() -> Vec<Vec<Value>> {
    let rows = [(1, "a"), (2, "abc"), (2, "ABC"), (3, ""), (7, "zzz"), (50, "日本語")];
    let ts = times();
    let row = |(position, (k, t)): (usize, &(i64, &str))| {
        let i = if position == 3 { Value::Null } else { Value::Int64(position as i64 % 3) };
        vec![Value::Int64(*k), Value::from(*t), i, ts[position].clone()]
    };
    rows.iter().enumerate().map(row).collect()
}

fn with_null<T: Into<Value>>(values: impl IntoIterator<Item = T>) -> Vec<Value> {
    let mut values: Vec<Value> = values.into_iter().map(Into::into).collect();
    values.insert(values.len() / 2, Value::Null);
    values
}

fn bools() -> Vec<Value> {
    with_null([true, false])
}

fn small_integers() -> Vec<Value> {
    with_null([0_i64, 1, 2, 3, -2, 5])
}

fn integers() -> Vec<Value> {
    with_null([0, 1, -1, 42, -7, i64::MAX, i64::MIN, 2_147_483_647, -2_147_483_648, 100, 10, 255, 65_536, 20_240_229])
}

fn unsigned() -> Vec<Value> {
    with_null([0, 1, u64::MAX, 1 << 63, 18, 3, 255, 20_240_229_123_456])
}

fn tame_doubles() -> Vec<Value> {
    with_null([0.5, 1.25, -3.75, 100.0, 0.0, 2.5])
}

fn doubles() -> Vec<Value> {
    with_null([
        0.0,
        -0.0,
        1.5,
        -2.5,
        1e308,
        -1e308,
        2.225_073_858_507_201_4e-308,
        0.1,
        std::f64::consts::PI,
        1e15,
        1e16,
        123_456_789.125,
        0.5,
        -0.5,
        1e-7,
        2.5,
    ])
}

fn texts() -> Vec<Value> {
    with_null([
        "a",
        "A",
        "abc",
        "ABC",
        " abc ",
        "",
        "Ünïcödé",
        "日本語",
        "😀",
        "a%b",
        "a_b",
        "it's",
        "a\\b",
        "straße",
        "The quick brown fox",
        "x,y,z",
        "two\nlines",
        "zzz",
        "e\u{301}",
    ])
}

fn numbers_as_text() -> Vec<Value> {
    with_null([
        "12",
        "12abc",
        " 7",
        "1e3",
        "",
        "-3.5",
        "0x10",
        "abc",
        "007",
        "1e400",
        "9223372036854775808",
        "+5",
        ".5",
        "5.",
        "1 2",
        "3.9999",
        "\t8",
        "-0",
    ])
}

fn times_as_text() -> Vec<Value> {
    with_null([
        "2024-02-29",
        "2024-02-29 12:34:56",
        "2023-12-31 23:59:59.250000",
        "no date",
        "",
        "20240229",
        "2024-02-30",
        "0000-00-00",
        "10:11:12",
        "2024-1-2",
        "1999-01-01T01:02:03",
        "70-01-01",
        "2024-02-29 25:00:00",
    ])
}

fn json() -> Vec<Value> {
    with_null([
        r#"{"a": 1, "b": [1, 2, 3], "c": null}"#,
        r#"[1, "two", 3.5, null, true]"#,
        r#""text""#,
        "12",
        "null",
        "{",
        "",
        r#"{"a": {"b": "x"}, "d": "é"}"#,
        "[]",
        "{}",
        "true",
        "1.5",
        "[[1, 2], [3, 4]]",
    ])
}

/// Epoch microseconds. Avoids fractions that MySQL rounds up, because MariaDB truncates them.
fn times() -> Vec<Value> {
    let mut times: Vec<Value> = [
        1_709_210_096_000_000, // 2024-02-29 12:34:56
        0,
        1_704_067_199_250_000, // 2023-12-31 23:59:59.25
        750_000,
        946_684_800_000_000,     // 2000-01-01
        2_147_483_647_000_000,   // 2038-01-19 03:14:07
        1_719_792_000_250_000,   // 2024-07-01 00:00:00.25
        31_535_999_000_000,      // 1970-12-31 23:59:59
        253_402_300_799_000_000, // 9999-12-31 23:59:59
        1_735_603_200_000_000,   // 2024-12-31
    ]
    .map(Value::Timestamp)
    .into();
    times.insert(4, Value::Null);
    times
}

fn bytes() -> Vec<Value> {
    let mut values: Vec<Value> =
        [&b"abc"[..], &[0, 255, 16], &[], "é".as_bytes(), &[0xff]].map(|bytes| Value::Bytes(bytes.to_vec())).into();
    values.push(Value::Null);
    values
}

/// Formats a SQL literal that both databases accept. NaN and infinity become the values that compare like them.
pub fn literal(value: &Value) -> String {
    match value {
        Value::Null => "NULL".to_owned(),
        Value::Bool(value) => value.to_string().to_uppercase(),
        Value::Int64(value) => value.to_string(),
        Value::UInt64(value) => value.to_string(),
        Value::Float64(value) if value.is_nan() => "NULL".to_owned(),
        Value::Float64(value) => format!("{:e}", value.clamp(f64::MIN, f64::MAX)),
        Value::Text(text) => format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''")),
        Value::Bytes(bytes) => format!("x'{}'", bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>()),
        Value::Timestamp(us) => format!("TIMESTAMP'{}'", time(*us)),
    }
}

/// Quotes an identifier.
pub fn literal_name(name: &str) -> String {
    format!("`{name}`")
}

/// Formats epoch microseconds, which may be negative, as a MySQL DATETIME.
pub fn time(us: i64) -> String {
    let (seconds, fraction) = (us.div_euclid(1_000_000), us.rem_euclid(1_000_000));
    let (days, second) = (seconds.div_euclid(86_400), seconds.rem_euclid(86_400));
    // Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms": civil_from_days.
    let shifted = days + 719_468;
    let (era, day_of_era) = (shifted.div_euclid(146_097), shifted.rem_euclid(146_097));
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = year_of_era + era * 400 + i64::from(month <= 2);
    let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
    format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}.{fraction:06}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_use_the_mysql_format() {
        for (us, expected) in [
            (1_709_210_096_000_000, "2024-02-29 12:34:56.000000"),
            (-1, "1969-12-31 23:59:59.999999"),
            (-2_208_988_800_000_000, "1900-01-01 00:00:00.000000"),
            (253_402_300_799_000_000, "9999-12-31 23:59:59.000000"),
        ] {
            assert_eq!(time(us), expected);
        }
    }
}
