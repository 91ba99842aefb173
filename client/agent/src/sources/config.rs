//! What the sources share to read and change settings: outcomes, and JSON documents flattened into keys.

use serde_json::{Map, Value as Json};
use unum_proto::model::config::parse_boolean;
use unum_proto::model::{ConfigOutcome, ConfigType};
use unum_sdk::config::{ConfigEntry, ConfigRequest};

use super::source::{SetOutcome, Source};

/// [`Source::set`] for a source that implements [`Source::update`].
pub(super) async fn set_by_update(source: &impl Source, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
    let updates: Vec<_> = requests.iter().cloned().map(Into::into).collect();
    source.update(&updates).await.into_iter().map(|updated| updated.settled).collect()
}

/// Whether a server that accepted `sent` and now shows `actual` changed the value, as opposed to its spelling.
///
/// Servers clamp and round numbers, and reset switches that only trigger an action. They either accept a word or list
/// or return an error, so any other difference is an alias, another order or an expansion.
pub(super) fn is_adjusted(sent: &str, actual: &str) -> bool {
    fn differ<T: PartialEq>(parse: impl Fn(&str) -> Option<T>, a: &str, b: &str) -> Option<bool> {
        Some(parse(a)? != parse(b)?)
    }
    differ(|text| text.parse::<i128>().ok(), sent, actual)
        .or_else(|| differ(|text| text.parse::<f64>().ok().filter(|number| number.is_finite()), sent, actual))
        .or_else(|| differ(parse_boolean, sent, actual))
        .unwrap_or(false)
}

/// Integers below this are exactly representable as `f64`.
const EXACT: i64 = 1 << 53;

/// Flattens `{"log": {"level": "info"}}` to `log.level`. An array is a single value.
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
            // Some booleans are encoded as strings.
            Json::String(text) if matches!(text.as_str(), "true" | "false") => (text.clone(), ConfigType::Boolean),
            Json::String(text) => (text.clone(), ConfigType::Text),
            Json::Bool(value) => (value.to_string(), ConfigType::Boolean),
            Json::Number(number) if number.is_f64() => (number.to_string(), ConfigType::Number),
            // A float setting may currently be integral, so leave stricter validation to the source.
            Json::Number(number) if number.as_i64().is_some_and(|number| number.abs() < EXACT) => {
                (number.to_string(), ConfigType::Number)
            }
            Json::Number(number) => (number.to_string(), ConfigType::Integer),
            Json::Array(_) => (value.to_string(), ConfigType::Text),
        };
        entries.push(ConfigEntry::new(key, text, data_type));
    }
}

/// Converts `value` to the JSON type that `key` has in `settings`. Booleans encoded as strings stay strings.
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

/// Looks up a dotted path. Member names may themselves contain dots.
fn at<'a>(json: &'a Json, path: &str) -> Option<&'a Json> {
    json.as_object()?.iter().find_map(|(name, value)| match path.strip_prefix(name.as_str())? {
        "" => Some(value),
        rest => at(value, rest.strip_prefix('.')?),
    })
}

/// Compares the requested value with the one that the source reports after the change.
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
    fn new_value_keeps_the_existing_json_type() {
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
