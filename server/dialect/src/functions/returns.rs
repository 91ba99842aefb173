//! Fixed return types, and return type rules shared by several functions.
//!
//! A rule used by only one function is defined next to that function.

use crate::functions::definition::Argument;
use crate::types::Type;

/// Maximum fractional-second precision, also used when the precision is unknown.
const DIGITS_MAX: u8 = 6;

pub(super) fn int(_: &[Argument]) -> Type {
    Type::Int
}

/// A boolean: BIGINT in numeric contexts, and true or false in JSON.
pub(super) fn bool(_: &[Argument]) -> Type {
    Type::Bool
}

pub(super) fn uint(_: &[Argument]) -> Type {
    Type::UInt
}

pub(super) fn double(_: &[Argument]) -> Type {
    Type::Double
}

pub(super) fn text(_: &[Argument]) -> Type {
    Type::Text
}

pub(super) fn bytes(_: &[Argument]) -> Type {
    Type::Bytes
}

pub(super) fn json(_: &[Argument]) -> Type {
    Type::Json
}

pub(super) fn date(_: &[Argument]) -> Type {
    Type::Date
}

/// BLOB if any argument is binary, otherwise TEXT.
pub(super) fn letters(args: &[Argument]) -> Type {
    match args.iter().any(|arg| arg.data_type == Type::Bytes) {
        true => Type::Bytes,
        false => Type::Text,
    }
}

/// Rounds a fractional-second precision up to 0, 3 or 6.
pub(super) fn unit_digits(digits: u8) -> u8 {
    match digits {
        0 => 0,
        1..=3 => 3,
        _ => DIGITS_MAX,
    }
}

/// An argument's fractional-second precision as a temporal value. For a constant string, it depends on the content.
pub(super) fn second_digits(arg: Option<&Argument>) -> u8 {
    let Some(arg) = arg else { return 0 };
    if let (true, Some(constant)) = (arg.data_type.is_textual(), &arg.constant) {
        // The string may be a DATETIME or a TIME, and only the correct parse finds its fraction.
        let (datetime, time) = (constant.to_datetime(), constant.to_time());
        let digits = datetime.map(|(_, digits)| digits).max(time.map(|(_, digits)| digits));
        return unit_digits(digits.unwrap_or(DIGITS_MAX));
    }
    unit_digits(arg.data_type.second_digits())
}

/// TIME with the precision of the first argument.
pub(super) fn time(args: &[Argument]) -> Type {
    Type::Time(second_digits(args.first()))
}

/// TIME with the highest precision of any argument.
pub(super) fn time_of_all(args: &[Argument]) -> Type {
    Type::Time(args.iter().map(|arg| second_digits(Some(arg))).max().unwrap_or(0))
}
