//! Byte strings that compare like the JSON values that they encode, for sorting and grouping.

use super::make::json_of;
use super::value::Json;
use crate::functions::definition::Definition;
use crate::functions::returns;
use crate::value::Value;

pub(crate) static SORT_KEY: Definition =
    Definition::new("#sort_key", "sort_key(json)", (1, 1), returns::bytes, |call| {
        Ok(Value::Bytes(sort_key(&json_of(call.value(0)?)?).into()))
    });

/// Ends a string, array or object. It is less than any byte that could continue one.
const END: u8 = 0;

/// Starts a member of an object.
const MEMBER: u8 = 1;

pub(crate) fn sort_key(json: &Json) -> Vec<u8> {
    let mut key = Vec::new();
    push(json, &mut key);
    key
}

fn push(json: &Json, key: &mut Vec<u8>) {
    key.push(json.rank() + 1);
    match json {
        Json::Null => {}
        Json::Bool(truth) => key.push(u8::from(*truth)),
        Json::Int(number) => push_integer((*number).into(), key),
        Json::UInt(number) => push_integer((*number).into(), key),
        Json::Double(number) => push_number(*number, 0.0, key),
        Json::Decimal(number) => push_number(number.to_f64(), 0.0, key),
        Json::Text(text) => {
            // UTF-8 has no byte 255.
            key.extend(text.bytes().map(|byte| byte + 1));
            key.push(END);
        }
        Json::Array(items) => {
            items.iter().for_each(|item| push(item, key));
            key.push(END);
        }
        Json::Object(members) => {
            for (name, member) in members {
                key.push(MEMBER);
                key.extend((name.0.len() as u32).to_be_bytes());
                key.extend(name.0.bytes());
                push(member, key);
            }
            key.push(END);
        }
    }
}

fn push_integer(number: i128, key: &mut Vec<u8>) {
    let nearest = number as f64;
    push_number(nearest, (number - nearest as i128) as f64, key);
}

/// The `remainder` distinguishes large integers that have the same nearest double.
fn push_number(nearest: f64, remainder: f64, key: &mut Vec<u8>) {
    const SIGN: u64 = 1 << 63;
    for part in [nearest, remainder] {
        let ordered = if part < 0.0 { !part.to_bits() } else { part.to_bits() | SIGN };
        key.extend(ordered.to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_compare_like_their_values() {
        let values = r#"[null, -1e300, -9, -0.0, 0, 0.5, 9, 9.0, 100, 9007199254740992, 9007199254740993,
            18446744073709551614, 18446744073709551615, "", "\u0000", "a", "ab", "b", "é", {}, {"b": 1}, {"b": 1, "c": 0},
            {"b": 2}, {"aa": 0}, [], [null], [1, 5], [2], ["a", 1], ["ab"], [[]], false, true]"#;
        let values = Json::parse(values).unwrap().into_items();
        for left in &values {
            for right in &values {
                assert_eq!(sort_key(left).cmp(&sort_key(right)), left.order(right), "{left} and {right}");
            }
        }
    }
}
