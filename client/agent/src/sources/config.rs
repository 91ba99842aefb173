//! Flattening of a JSON configuration document into settings keyed by path.

use serde_json::{Map, Value as Json};
use unum_proto::model::config::parse_boolean;
use unum_proto::model::{ConfigOutcome, ConfigType};
use unum_sdk::config::ConfigEntry;

/// Whole numbers below are exact as fractions, too.
const EXACT: i64 = 1 << 53;

/// `{"log": {"level": "info"}}` as `log.level`. A list is one value.
pub(super) fn flattened(json: &Json) -> Vec<ConfigEntry> {
    let mut entries = Vec::new();
    if let Json::Object(members) = json {
        flatten("", members, &mut entries);
    }
    entries
}

fn flatten(prefix: &str, members: &Map<String, Json>, entries: &mut Vec<ConfigEntry>) {
    for (name, value) in members {
        let key = if prefix.is_empty() { name.clone() } else { format!("{prefix}.{name}") };
        let (text, data_type) = match value {
            Json::Object(members) => {
                flatten(&key, members, entries);
                continue;
            }
            Json::Null => {
                entries.push(ConfigEntry { value: None, ..ConfigEntry::new(key, "", ConfigType::Text) });
                continue;
            }
            // Some booleans are texts.
            Json::String(text) if matches!(text.as_str(), "true" | "false") => (text.clone(), ConfigType::Boolean),
            Json::String(text) => (text.clone(), ConfigType::Text),
            Json::Bool(value) => (value.to_string(), ConfigType::Boolean),
            Json::Number(number) if number.is_f64() => (number.to_string(), ConfigType::Number),
            // A fraction may be whole now: the source itself knows.
            Json::Number(number) if number.as_i64().is_some_and(|number| number.abs() < EXACT) => {
                (number.to_string(), ConfigType::Number)
            }
            Json::Number(number) => (number.to_string(), ConfigType::Integer),
            Json::Array(_) => (value.to_string(), ConfigType::Text),
        };
        entries.push(ConfigEntry::new(key, text, data_type));
    }
}

/// A value as a JSON document has it: of the kind that the key has there now. Some booleans are texts, and stay such.
pub(super) fn json_of(value: &str, settings: &Json, key: &str) -> Json {
    match at(settings, key) {
        Some(Json::Number(_)) => {
            serde_json::from_str::<serde_json::Number>(value).map_or_else(|_| value.into(), Json::Number)
        }
        Some(Json::Bool(_)) => parse_boolean(value).map_or_else(|| value.into(), Json::Bool),
        Some(Json::String(now)) if matches!(now.as_str(), "true" | "false") => {
            parse_boolean(value).map_or_else(|| value.into(), |value| value.to_string().into())
        }
        _ => value.into(),
    }
}

/// What a document has at a path. Names may have dots themselves.
fn at<'a>(json: &'a Json, path: &str) -> Option<&'a Json> {
    json.as_object()?.iter().find_map(|(name, value)| match path.strip_prefix(name.as_str())? {
        "" => Some(value),
        rest => at(value, rest.strip_prefix('.')?),
    })
}

/// Whether a source has what was wanted, by what it says after the change.
pub(super) fn outcome(entries: &[ConfigEntry], key: &str, value: &str) -> ConfigOutcome {
    match entries.iter().find(|entry| entry.key == key) {
        Some(ConfigEntry { value: Some(now), data_type, .. }) => {
            let kinds = [data_type, &ConfigType::Size, &ConfigType::Duration];
            match now == value || kinds.iter().any(|kind| kind.same(now, value)) {
                true => ConfigOutcome::Applied,
                false => ConfigOutcome::Rejected(format!("the server reports {now} instead of the requested value")),
            }
        }
        _ => ConfigOutcome::Rejected(format!("unknown setting {key}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_value_is_of_the_kind_that_is_there() {
        let settings =
            json!({"schedule": {"one-way": "true", "cache": true, "ratio": 0, "name": "x"}, "a.b": {"c": 1}});
        for (key, value, expected) in [
            ("schedule.one-way", "off", json!("false")),
            ("schedule.cache", "off", json!(false)),
            ("schedule.ratio", "2.5", json!(2.5)),
            ("schedule.ratio", "5", json!(5)),
            ("schedule.name", "5", json!("5")),
            ("a.b.c", "2", json!(2)),
            ("none", "2", json!("2")),
        ] {
            assert_eq!(json_of(value, &settings, key), expected, "{key}");
        }
    }
}
