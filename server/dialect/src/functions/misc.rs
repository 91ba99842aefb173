//! Miscellaneous functions: `INTERVAL()`, `CHARSET` and `COLLATION`.

use std::cmp::Ordering;

use crate::functions::definition::{ANY, Call, Definition, Outcome};
use crate::functions::letters::count;
use crate::functions::returns;
use crate::value::Value;

pub(crate) static FUNCTIONS: &[Definition] = &[
    Definition::new("interval_of", "interval(number, bound, …)", (2, ANY), returns::int, interval_of),
    Definition::new("charset", "charset(text)", (1, 1), returns::text, |call| named(call, "utf8mb4")),
    Definition::new("collation", "collation(text)", (1, 1), returns::text, |call| named(call, "utf8mb4_bin")),
];

/// Counts the ascending bounds that are less than or equal to the number. Returns -1 if the number is NULL.
fn interval_of(call: &Call<'_>) -> Outcome {
    let Some(number) = call.any(0).to_number() else { return Ok(Value::Int(-1)) };
    let larger = call.args.iter().skip(1).position(|bound| {
        // A bound that is NULL is not larger than anything.
        bound.to_number().is_some_and(|bound| bound.compare(number) == Ordering::Greater)
    });
    count(larger.unwrap_or(call.count() - 1))
}

/// Returns `of_text` for text and JSON, and `binary` for all other types.
fn named(call: &Call<'_>, of_text: &'static str) -> Outcome {
    Ok(Value::text(match call.any(0) {
        Value::Text(_) | Value::Json(_) => of_text,
        _ => "binary",
    }))
}
