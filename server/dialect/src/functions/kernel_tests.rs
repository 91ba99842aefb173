//! Whole columns must give the results and warnings of single rows, which `checks` compares with MariaDB's.

use arrow::array::ArrayRef;
use datafusion::common::Result;
use datafusion::logical_expr::ColumnarValue;
use futures::FutureExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use super::all::all;
use super::definition::{Argument, Definition};
use crate::arithmetic::Arithmetic;
use crate::columns::{Builder, literal};
use crate::comparison::{GREATEST, LEAST};
use crate::conversion::{BITS, CONVERT, DECIMAL, FINITE, SIGNED, UNSIGNED};
use crate::evaluation::Arguments;
use crate::operator::Binary;
use crate::running::{Running, scope};
use crate::scalar_udf::Evaluated;
use crate::types::Type;
use crate::value::Value;
use crate::warnings;

const ROWS: usize = 3;

/// Each function must have used its kernel this often.
const USES: usize = 150;

const NUMBERS: [Type; 8] = [
    Type::Bool,
    Type::Int,
    Type::UInt,
    Type::Double,
    Type::Decimal(4, 1),
    Type::Decimal(30, 6),
    Type::Decimal(45, 0),
    Type::Decimal(70, 9),
];

const TIMES: [Type; 4] = [Type::Date, Type::DateTime(0), Type::DateTime(3), Type::DateTime(6)];

const DOCUMENTS: &[&str] = &[
    r#"{"a": 1, "b": {"a": "x"}}"#,
    r#"{"a": {"b": 1}, "a": {"c": [1,2.50]}}"#,
    r#"{"\u0061":"q\"\u00e9", "b": null}"#,
    r#"{"a": -0, "b": 18446744073709551616}"#,
    r#"{"a": true, "b": 1e999}"#,
    r#"{"a": "é"} x"#,
    r#" [{"a": 1}] "#,
    r#""a\nb""#,
    r#""a"b""#,
    r#""""#,
    "12",
];

const TEXTS: &[&str] = &["", " a b ", "a.b.c", "Ab.éß.É", "aaaaa", "...", "%a_", "3x", "a\\b"];

/// The constants that make sense for an argument, by a part of the function's name.
fn options(name: &str, at: usize) -> &'static [&'static str] {
    match (name, at) {
        ("date_add" | "date_sub", 2) | ("timestampadd" | "timestampdiff", 0) => {
            &["MICROSECOND", "SECOND", "HOUR", "DAY", "MONTH", "YEAR", "DAY_HOUR"]
        }
        ("date_format", 1) => &["%Y-%m-%d %H", "%r %T %f %D %%%", "%a %b %c %e %j %k %l %M %U %v %W %w %X %y é", ""],
        ("like", 1) => &["%", "", "a%", "%b%", "%.c", "a_b%", "%\\%%", "%a%b%", "%é%", "a.b.c", "%%"],
        ("like", 2) => &["\\", "", "a", "%"],
        ("json_extract" | "json_value", 1) => &["$", "$.a", "$.b", "$.b.a", "$.a.b", "$.a.c", "$[0]", "$.*", "a"],
        (name, 0) if name.ends_with("_in") || name.ends_with("_zone") => &["UTC", "-03:30", "Europe/Berlin", "Mars"],
        _ => &[".", "a", "aa", " ", "é", "", "2", "-1", "1.5"],
    }
}

fn value(data_type: Type, random: &mut SmallRng) -> Value<'static> {
    let texts: &[&str] = match data_type {
        _ if random.random_ratio(1, 8) => return Value::Null,
        Type::Double if random.random_ratio(1, 8) => {
            return Value::Double(*[f64::NAN, f64::INFINITY, f64::MAX, 1e-300, -0.0].choose(random).unwrap());
        }
        Type::Json => DOCUMENTS,
        Type::Text | Type::Bytes => [TEXTS, DOCUMENTS].choose(random).unwrap(),
        Type::Date | Type::DateTime(_) => &[
            "2024-02-29 23:59:59.999999",
            "2024-03-31 02:30:00",
            "2024-10-27 02:30:00.5",
            "1969-12-31 23:59:59.25",
            "0001-01-01 00:00:00",
            "0000-03-01 10:00:00",
            "9999-12-31 23:59:59",
        ],
        _ if random.random_ratio(1, 4) => &[
            "9223372036854775807",
            "-9223372036854775808",
            "18446744073709551615",
            "9007199254740993",
            "999.95",
            "1711852200.000001",
            "170141183460469231731687303715884105727",
            "-99999999999999999999999999999999999999999",
        ],
        _ => &["0", "1", "-1", "2", "3", "-7", "0.5", "-2.5", "1.25", "0.000001", "1024", "86399.9995"],
    };
    let value = Value::text(*texts.choose(random).unwrap());
    match value.to_decimal().filter(|_| NUMBERS.contains(&data_type)).map(Value::Decimal) {
        Some(number) if literal(&number, data_type).is_ok() => number,
        Some(_) => Value::Int(1),
        None => value,
    }
}

/// A constant or a column.
fn argument(data_type: Type, constant: Option<Value<'static>>, random: &mut SmallRng) -> (Argument, ColumnarValue) {
    let column = match &constant {
        Some(value) => ColumnarValue::Scalar(literal(value, data_type).unwrap()),
        None => {
            let mut column = Builder::new(data_type, ROWS + 1);
            (0..=ROWS).for_each(|_| column.push(&value(data_type, random), "a test").unwrap());
            ColumnarValue::Array(column.finish().unwrap().slice(1, ROWS))
        }
    };
    (Argument { data_type, constant }, column)
}

fn number(random: &mut SmallRng) -> (Argument, ColumnarValue) {
    let data_type = *NUMBERS.choose(random).unwrap();
    argument(data_type, random.random_ratio(1, 3).then(|| value(data_type, random)), random)
}

fn any_argument(name: &str, at: usize, random: &mut SmallRng) -> (Argument, ColumnarValue) {
    let data_type = match random.random_range(0..6) {
        0 | 1 => return argument(Type::Text, Some(Value::text(*options(name, at).choose(random).unwrap())), random),
        2 => return argument(Type::Int, Some(Value::Int(random.random_range(-4..=4))), random),
        3 => return number(random),
        4 => *TIMES.choose(random).unwrap(),
        _ => *[Type::Text, Type::Text, Type::Json, Type::Bytes].choose(random).unwrap(),
    };
    argument(data_type, random.random_ratio(1, 6).then(|| value(data_type, random)), random)
}

fn with_warnings<T>(evaluate: impl FnOnce() -> T) -> (T, Vec<String>) {
    let run = async { (evaluate(), warnings::taken().iter().map(ToString::to_string).collect()) };
    scope(Running::default(), run).now_or_never().unwrap()
}

/// Compares the two paths, and returns whether the first one applied.
fn agree(
    call: impl Fn() -> String,
    by_columns: impl FnOnce() -> Option<ArrayRef>,
    by_rows: impl FnOnce() -> Result<ArrayRef>,
) -> bool {
    let (Some(column), warnings) = with_warnings(by_columns) else { return false };
    let (expected, expected_warnings) = with_warnings(by_rows);
    let expected = expected.unwrap_or_else(|error| panic!("{}: {error}", call()));
    assert_eq!((&column, warnings), (&expected, expected_warnings), "{}", call());
    true
}

fn check(definition: &'static Definition, returns: Type, args: &[ColumnarValue]) -> bool {
    let (function, arguments) = (Evaluated::new(definition, returns), Arguments::new(args).unwrap());
    let call = || format!("{}({args:?}) as {returns:?}", definition.name);
    agree(call, || function.by_columns(&arguments, ROWS).unwrap(), || function.by_rows(&arguments, ROWS))
}

fn assert_used(name: &str, mut is_used: impl FnMut() -> bool) {
    let uses = (0..500 * USES).filter(|_| is_used()).take(USES).count();
    assert_eq!(uses, USES, "{name} rarely evaluates whole columns");
}

#[test]
fn kernels_agree_with_single_rows() {
    let random = &mut SmallRng::seed_from_u64(1);
    for definition in all().filter(|definition| definition.kernel.is_some()) {
        assert_used(definition.name, || {
            let count = random.random_range(definition.least..=definition.most.min(3));
            let (known, args): (Vec<_>, Vec<_>) =
                (0..count).map(|at| any_argument(definition.name, at, random)).unzip();
            check(definition, (definition.returns)(&known), &args)
        });
    }
}

#[test]
fn conversions_of_columns_agree_with_single_rows() {
    let random = &mut SmallRng::seed_from_u64(2);
    for (definition, results) in [
        (&CONVERT, &NUMBERS[..]),
        (&DECIMAL, &NUMBERS[4..7]),
        (&SIGNED, &[Type::Int]),
        (&FINITE, &[Type::Double]),
        (&BITS, &[Type::UInt]),
        (&UNSIGNED, &[Type::UInt]),
    ] {
        for returns in results.iter().filter(|returns| **returns != Type::Bool) {
            assert_used(definition.name, || check(definition, *returns, &[number(random).1]));
        }
    }
    for definition in [&GREATEST, &LEAST] {
        assert_used(definition.name, || {
            let (first, column) = number(random);
            check(definition, first.data_type, &[column, argument(first.data_type, None, random).1])
        });
    }
}

#[test]
fn arithmetic_on_columns_agrees_with_single_rows() {
    use Binary::{
        Add, BitAnd, BitOr, BitXor, Divide, DivideWhole, Multiply, Remainder, ShiftLeft, ShiftRight, Subtract,
    };
    let random = &mut SmallRng::seed_from_u64(3);
    let operators = [Add, Subtract, Multiply, Divide, DivideWhole, Remainder];
    let pairs = operators.into_iter().flat_map(|first| operators.map(|second| (first, second)));
    // Only single rows calculate DIV of a decimal.
    let pairs = pairs.filter(|pair| *pair != (Divide, DivideWhole));
    for (first, second) in pairs.chain([BitAnd, BitOr, BitXor, ShiftLeft, ShiftRight].map(|bits| (bits, Add))) {
        assert_used(first.typed(), || {
            let (known, args): (Vec<_>, Vec<_>) = (0..3).map(|_| number(random)).unzip();
            let middle = first.returns(known[0].data_type, known[1].data_type);
            let function = Arithmetic::new(vec![(first, middle), (second, second.returns(middle, known[2].data_type))]);
            let arguments = Arguments::new(&args).unwrap();
            let call = || format!("{first:?}, {second:?} of {args:?}");
            agree(call, || function.by_columns(&arguments, ROWS), || function.by_rows(&arguments, ROWS))
        });
    }
}
