//! Finds the field of a JSON request that has the wrong type, because serde's errors do not name it.

use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};

/// Names a field of `object` whose type `T` rejects, and the form that it needs. Omits the value, which may be a secret.
pub(super) fn mistyped<T: DeserializeOwned>(object: &Json) -> Option<String> {
    let accepts = |name: &str, value: &Json| {
        T::deserialize(json!({ name: value })).err().is_none_or(|error| error.to_string().starts_with("missing field"))
    };
    let (name, _) = object.as_object()?.iter().find(|(name, value)| !accepts(name, value))?;
    let forms = [
        (json!(""), "a string"),
        (json!(0), "a non-negative integer within its range"),
        (json!([0]), "an array"),
        (json!([""]), "an array of strings"),
    ];
    let (_, form) = forms.iter().find(|(sample, _)| accepts(name, sample))?;
    Some(format!("`{name}` must be {form}"))
}
