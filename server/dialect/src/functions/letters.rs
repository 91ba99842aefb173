//! A common representation of character strings and binary strings.
//!
//! MySQL's string functions operate on the characters of text and on the bytes of binary strings. Mapping each byte to
//! the character with that code point lets one implementation serve both.

use std::borrow::Cow;

use crate::functions::definition::{Call, Outcome, Stop};
use crate::types::Type;
use crate::value::Value;

/// Whether the call operates on bytes. One binary argument makes all arguments binary.
pub(super) fn is_binary(call: &Call<'_>) -> bool {
    call.returns == Type::Bytes || call.args.iter().any(Value::is_binary)
}

/// Returns a string argument. In a binary call, each byte maps to one character.
#[inline]
pub(super) fn letters<'a>(call: &Call<'a>, at: usize) -> Result<Cow<'a, str>, Stop> {
    match is_binary(call) {
        true => Ok(Cow::Owned(call.bytes(at)?.iter().map(|byte| char::from(*byte)).collect())),
        false => call.text(at),
    }
}

/// Converts a string to the call's return type, reversing the byte mapping of `letters`.
pub(super) fn made(call: &Call<'_>, text: impl Into<String>) -> Outcome {
    let text = text.into();
    match call.returns {
        // Every character came from an argument's byte, so the conversion is lossless.
        Type::Bytes => Ok(Value::Bytes(text.chars().map(|c| u8::try_from(u32::from(c)).unwrap_or(b'?')).collect())),
        _ => Ok(Value::text(text)),
    }
}

/// Returns a count as a BIGINT.
pub(super) fn count(number: usize) -> Outcome {
    Ok(Value::Int(i64::try_from(number).unwrap_or(i64::MAX)))
}
