//! A common representation of character strings and binary strings.
//!
//! MySQL's string functions operate on the characters of text and on the bytes of binary strings. Mapping each byte to
//! the character with that code point lets one implementation serve both.

use std::borrow::Cow;

use crate::mysql::functions::definition::{Call, Outcome, Stop};
use crate::mysql::types::Type;
use crate::mysql::value::Value;

/// Whether a call is about bytes: one argument that is makes all of them so.
pub(super) fn is_binary(call: &Call<'_>) -> bool {
    call.returns == Type::Bytes || call.args.iter().any(|arg| matches!(arg, Value::Bytes(_)))
}

/// The letters of an argument; ends the evaluation if it is NULL.
pub(super) fn letters<'a>(call: &Call<'a>, at: usize) -> Result<Cow<'a, str>, Stop> {
    match is_binary(call) {
        true => Ok(Cow::Owned(call.bytes(at)?.iter().map(|byte| char::from(*byte)).collect())),
        false => call.text(at),
    }
}

/// The result that those letters are.
pub(super) fn made(call: &Call<'_>, text: impl Into<String>) -> Outcome {
    let text = text.into();
    match call.returns {
        // What is no byte comes from no argument, so that nothing is lost here.
        Type::Bytes => Ok(Value::Bytes(text.chars().map(|c| u8::try_from(u32::from(c)).unwrap_or(b'?')).collect())),
        _ => Ok(Value::text(text)),
    }
}

/// The number that a count of letters is as a result.
pub(super) fn count(number: usize) -> Outcome {
    Ok(Value::Int(i64::try_from(number).unwrap_or(i64::MAX)))
}
