//! Functions that construct JSON from SQL values.

use std::collections::BTreeMap;

use crate::functions::definition::{ANY, Call, Definition, Outcome, Stop, some};
use crate::functions::json::args::shown;
use crate::functions::json::value::{Json, Key, quoted};
use crate::functions::returns;
use crate::functions::text_codes::base64_text;
use crate::value::{Value, datetime_text, time_text};

pub(crate) static FUNCTIONS: &[Definition] = &[
    Definition::new("json_array", "json_array(value, …)", (0, ANY), returns::json, array),
    Definition::new("json_object", "json_object(key, value, …)", (0, ANY), returns::json, object),
    Definition::new("json_quote", "json_quote(text)", (1, 1), returns::text, quote),
];

/// Converts a SQL value to JSON. Text becomes a JSON string and is not parsed.
pub(crate) fn json_of(value: &Value<'_>) -> Result<Json, Stop> {
    /// Fractional-second precision of temporal values in JSON.
    const DIGITS: u8 = 6;
    Ok(match value {
        Value::Null => Json::Null,
        Value::Int(number) => Json::Int(*number),
        Value::UInt(number) => i64::try_from(*number).map_or(Json::UInt(*number), Json::Int),
        Value::Decimal(decimal) => Json::Decimal(*decimal),
        Value::Double(double) if !double.is_finite() => Json::Null,
        Value::Double(double) => Json::Double(*double),
        Value::Text(text) => Json::Text(text.clone().into_owned()),
        Value::Json(text) => {
            Json::parse(text).map_err(|fault| Stop::error(format!("Invalid JSON text: {}", fault.what)))?
        }
        Value::DateTime(time, _) => Json::Text(datetime_text(*time, DIGITS)),
        Value::Time(clock, _) => Json::Text(time_text(*clock, DIGITS)),
        // 252 is MySQL's type code for BLOB.
        Value::Bytes(bytes) => Json::Text(format!("base64:type252:{}", base64_text(bytes, false))),
        Value::Date(_) => Json::Text(some(value.to_text())?.into_owned()),
    })
}

fn array(call: &Call<'_>) -> Outcome {
    let items: Result<Vec<Json>, Stop> = call.args.iter().map(json_of).collect();
    shown(call, &Json::Array(items?))
}

fn object(call: &Call<'_>) -> Outcome {
    let mut members = BTreeMap::new();
    for pair in call.args.chunks(2) {
        let [key, value] = pair else {
            return Err(Stop::error("Incorrect parameter count in the call to native function 'json_object'"));
        };
        let key = some(key.to_text())?;
        members.insert(Key(key.into_owned()), json_of(value)?);
    }
    shown(call, &Json::Object(members))
}

fn quote(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    // An escaped control character takes six bytes.
    call.allow(text.len().saturating_mul(6))?;
    Ok(Value::text(quoted(&text)))
}
