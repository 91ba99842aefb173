//! `BIT_COUNT`, and the bitwise operators on binary strings.

use crate::functions::definition::{Call, Definition, Outcome, Stop, some};
use crate::functions::returns;
use crate::operator::Binary;
use crate::value::Value;

pub(crate) static FUNCTIONS: &[Definition] =
    &[Definition::new("bit_count", "bit_count(bits)", (1, 1), returns::int, bit_count)];

/// Counts the set bits in a binary string, or in any other value converted to a 64-bit integer.
fn bit_count(call: &Call<'_>) -> Outcome {
    Ok(Value::Int(match call.value(0)? {
        Value::Bytes(bytes) => bytes.iter().map(|byte| i64::from(byte.count_ones())).sum(),
        _ => call.bits(0)?.count_ones().into(),
    }))
}

/// Applies a bitwise operator to a binary string. The result has the length of `left`.
pub(crate) fn of_bytes(op: Binary, left: &Value<'_>, right: &Value<'_>) -> Outcome {
    let bytes = some(left.to_bytes())?;
    if matches!(op, Binary::ShiftLeft | Binary::ShiftRight) {
        let by = usize::try_from(some(right.to_bits())?).unwrap_or(usize::MAX);
        let (whole, bits) = (by / 8, by % 8);
        let byte = |at: Option<usize>| at.and_then(|at| bytes.get(at)).copied().unwrap_or(0);
        let pair = |high, low| u16::from_be_bytes([byte(high), byte(low)]);
        let shifted = |at: usize| match op {
            Binary::ShiftLeft => (pair(Some(at + whole), Some(at + whole + 1)) << bits).to_be_bytes()[0],
            _ => (pair(at.checked_sub(whole + 1), at.checked_sub(whole)) >> bits).to_be_bytes()[1],
        };
        return Ok(Value::Bytes((0..bytes.len()).map(shifted).collect()));
    }
    let other = some(right.to_bytes())?;
    if bytes.len() != other.len() {
        let (op, left, right) = (op.typed(), bytes.len(), other.len());
        return Err(Stop::error(format!(
            "the binary operands of {op} must have the same length, not {left} and {right}"
        )));
    }
    let combined = |(a, b): (&u8, &u8)| match op {
        Binary::BitAnd => a & b,
        Binary::BitOr => a | b,
        _ => a ^ b,
    };
    Ok(Value::Bytes(bytes.iter().zip(other.iter()).map(combined).collect()))
}
