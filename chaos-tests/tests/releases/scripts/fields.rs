//! The structure of JSON documents, as sorted lines of a path and a type.

use std::collections::BTreeSet;

use serde_json::Value;

/// The fields that are listed separately for each `id` of a report's sections, tables and charts.
const FIELDS_BY_ID: [&str; 3] = ["id", "columns", "rows"];

/// Describes a sequence of documents. Fields named in `value_keys` are listed with their values.
///
/// Each path is also listed alone, and `null` has no type, so a field that was null may get a value in a later release.
pub(super) fn describe(json: &str, value_keys: &[String]) -> anyhow::Result<Vec<String>> {
    let mut lines = BTreeSet::new();
    for document in serde_json::Deserializer::from_str(json).into_iter() {
        add(&document?, "", value_keys, &mut lines);
    }
    Ok(lines.into_iter().collect())
}

fn add(value: &Value, path: &str, value_keys: &[String], lines: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => return,
        _ if path.rsplit_once('.').is_some_and(|(_, key)| value_keys.iter().any(|wanted| wanted == key)) => {
            &format!("= {value}")
        }
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(elements) => {
            elements.iter().for_each(|element| add(element, &format!("{path}[]"), value_keys, lines));
            "array"
        }
        Value::Object(fields) => {
            let own_path = value["id"].as_str().map(|id| format!("{}[{id}]", path.trim_end_matches("[]")));
            for (key, field) in fields {
                let parent = own_path.as_deref().filter(|_| FIELDS_BY_ID.contains(&key.as_str())).unwrap_or(path);
                lines.insert(format!("{parent}.{key}"));
                add(field, &format!("{parent}.{key}"), value_keys, lines);
            }
            "object"
        }
    };
    if !path.is_empty() {
        lines.insert(format!("{path} {kind}"));
    }
}
