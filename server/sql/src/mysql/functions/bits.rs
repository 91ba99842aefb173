//! `BIT_COUNT`. Bitwise operators are handled by the planner.

use crate::mysql::functions::definition::{Call, Definition, Outcome};
use crate::mysql::functions::returns;
use crate::mysql::value::Value;

pub(crate) static FUNCTIONS: &[Definition] =
    &[Definition::new("bit_count", "bit_count(bits)", (1, 1), returns::int, bit_count)];

/// Counts the set bits in a binary string, or in any other value converted to a 64-bit integer.
fn bit_count(call: &Call<'_>) -> Outcome {
    Ok(Value::Int(match call.value(0)? {
        Value::Bytes(bytes) => bytes.iter().map(|byte| i64::from(byte.count_ones())).sum(),
        _ => call.bits(0)?.count_ones().into(),
    }))
}
